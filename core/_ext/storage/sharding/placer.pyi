"""Where one key lies, and the statements and commits of a transaction that stays within one group."""

from typing import Protocol, Self, final

from phantomdb.core._ext.storage.engine import Engine

from .leading import Checks
from .placement import Rule

class _Rules(Protocol):
    def of(self, number: int, snapshot: int) -> Rule | None: ...
    def hash_slots_of(self, start: bytes, stop: bytes, snapshot: int) -> int: ...

@final
class SmallStatement:
    """What the leader of `group` needs to validate and lock a statement. The next statement reuses it."""

    @property
    def group(self) -> int: ...
    @property
    def hash_slots(self) -> int:
        """A bit for each that it has read or written."""
    @property
    def holder(self) -> int: ...
    @property
    def snapshot(self) -> int: ...
    @property
    def root_reads(self) -> bytes:
        """A batch of keys: parents of foreign keys, definitions, and the fences of clients' sessions."""
    @property
    def fences(self) -> list[bytes]:
        """The keys of those fences. The commit must fail if one has changed."""
    @property
    def definitions(self) -> list[int]:
        """The objects among them whose definitions must not change before the commit."""
    @property
    def checks(self) -> Checks: ...
    @property
    def root_checks(self) -> Checks: ...

@final
class SmallCommit:
    """What the leader of `group` needs to commit a transaction. It outlives the transaction."""

    group: int
    @property
    def hash_slots(self) -> int: ...

@final
class Placer:
    """Places the keys of one root by its `rules`. Thread-safe."""

    def __new__(cls, engine: Engine, rules: _Rules) -> Self: ...
    def hash_prefix_of(self, key: bytes, snapshot: int) -> int:
        """The hash prefix of an internal key in its group; 0: it lies in the root."""
    def hash_slot_of_range(self, start: bytes, stop: bytes, snapshot: int) -> int:
        """The hash slot that has all keys of [start, stop); -1: there is none."""
