"""Reads of the groups that this node leads, from the root's engine straight into the group's."""

from collections.abc import Callable, Iterable
from typing import Literal, Protocol, Self, TypeVar, final

from .placer import Placer

_Range = TypeVar("_Range", bound=tuple[bytes, bytes, bool])
_Fetchers = list[Callable[[], bytes]]

class _Router(Protocol):
    def owners(self) -> bytes: ...
    def led(self, group: int, /) -> object: ...

class _Fetching(Protocol):
    def read(self, key: bytes, snapshot: int) -> bytes | Literal[False] | None: ...
    def scan(
        self, start: bytes, stop: bytes, is_reverse: bool, limit: int | None, snapshot: int
    ) -> tuple[_Fetchers | None, bool]: ...

def take_hash_slots_read() -> int:
    """Returns a bit for each hash slot that this thread has read without `fetching` since its last call."""

@final
class LocalReads:
    """Reads what it can here, and leaves the rest to `fetching`, as also a read that raises one of `refusals`. Keys are
    internal keys, and a snapshot of 0 is present(). Thread-safe."""

    def __new__(
        cls,
        router: _Router,
        placer: Placer,
        fetching: _Fetching,
        present: Callable[[], int],
        refusals: tuple[type[BaseException], ...],
    ) -> Self: ...
    def read(self, key: bytes, snapshot: int) -> bytes | Literal[False] | None:
        """Returns the key's value, None if it has none, or False if the key lies in the root."""
    def scan(
        self, start: bytes, stop: bytes, is_reverse: bool, limit: int | None, snapshot: int
    ) -> tuple[int, _Fetchers | None, bool]:
        """Returns the snapshot, followed by what Fetching.scan() returns."""
    def elsewhere(
        self, keys: Iterable[bytes], ranges: Iterable[_Range], snapshot: int
    ) -> tuple[list[bytes], list[_Range]]:
        """Returns those of the keys and ranges that may need a trip."""
