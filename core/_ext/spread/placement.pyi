"""Which tree a key of a spread table lies in, and batches divided by group."""

from collections.abc import Callable, Iterable
from typing import Self, final

@final
class Rule:
    """The rule of one table or index. CorruptionError: `data` is none."""

    def __new__(cls, data: bytes) -> Self: ...
    def tree_of(self, key: bytes) -> int:
        """The tree of an internal key."""
    def tree_of_range(self, start: bytes, stop: bytes) -> int:
        """The tree that has all keys of [start, stop), if the bounds agree in the hashed columns; else -1."""

def rule_bytes(columns: Iterable[tuple[int, bool, bool, int]]) -> bytes:
    """The stored form of a rule: (kind, is descending, NULLs are first, place among the hashed columns or 0) for each
    column of the key."""

def divide(
    batch: bytes, owners: bytes, rule_of: Callable[[int], Rule | None], trees_of_range: Callable[[bytes, bytes], int]
) -> dict[int, tuple[bytes, int, int]]:
    """{group: (its operations, a bit for each of its trees that they touch, their bytes in a memtable)}; -1 is the
    root. `owners`: the group of each tree, or empty. trees_of_range(start, stop): a bit for each tree, and the next one
    for the root."""
