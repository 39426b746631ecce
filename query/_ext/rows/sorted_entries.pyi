"""Writes many entries of an index in the order of their keys."""

from typing import final

from phantomdb.core._ext.storage.transactions import TransactionCore

@final
class SortedEntries:
    """Gathers entries of an index that is not unique. All keys begin with the same `prefix_size` bytes."""

    def __new__(cls, prefix_size: int) -> SortedEntries: ...
    @property
    def is_full(self) -> bool:
        """Whether they take as much memory as should be sorted at once."""
    def add(self, entries: dict[bytes, bytes]) -> None: ...
    def write(self, core: TransactionCore) -> None: ...
