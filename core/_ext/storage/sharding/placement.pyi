"""Which hash slot a key of a sharded table lies in, and batches divided by group."""

from collections.abc import Callable, Iterable
from typing import Self, final

@final
class Rule:
    """The rule of one table or index. CorruptionError: `data` is none."""

    def __new__(cls, data: bytes) -> Self: ...
    @property
    def has_wrapped_columns(self) -> bool: ...
    def hash_slot_of(self, key: bytes) -> int:
        """The hash slot of an internal key."""
    def hash_slot_of_range(self, start: bytes, stop: bytes) -> int:
        """The hash slot that has all keys of [start, stop), if the bounds agree in the hashed columns; else -1."""

def rule_bytes(columns: Iterable[tuple[int, bool, bool, int]], is_wrapped: bool = False) -> bytes:
    """The stored form of a rule: (kind, is descending, NULLs are first, place among the hashed columns or 0) for each
    column of the key. `is_wrapped`: the hashed ones are, and their kinds are those of the values."""

def with_rule_for_nulls(rule: bytes, for_nulls: bytes) -> bytes:
    """The stored form of a rule whose keys follow `for_nulls` if one of its columns is NULL."""

def divide(
    batch: bytes,
    owners: bytes,
    rule_of: Callable[[int], Rule | None],
    hash_slots_of_range: Callable[[bytes, bytes], int],
) -> dict[int, tuple[bytes, int, int]]:
    """{group: (its operations, a bit for each of its hash slots that they touch, their bytes in a memtable)}; -1 is the
    root. `owners`: the group of each hash slot, or empty. hash_slots_of_range(start, stop): a bit for each hash slot,
    and the next one for the root."""
