"""Writes and deletes rows together with their large values."""

from collections.abc import Callable, Iterable, Iterator

from phantomdb.core._ext.storage.transactions import TransactionCore

from .write_rules import RowRules

def separated(
    core: TransactionCore,
    rules: RowRules,
    pairs: Iterable[tuple[bytes, bytes]],
    take: Callable[[list[tuple[bytes, bytes]]], object],
) -> Iterator[tuple[bytes, bytes]]:
    """Yields the row to store for each (whole key, record), for a caller that writes new rows itself. `take` gets the
    keys and bytes of their large values."""
