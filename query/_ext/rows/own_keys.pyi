"""The keys that a transaction has written or deleted."""

from phantomdb.core._ext.storage.transactions import TransactionCore

def own_keys(core: TransactionCore, start: bytes, stop: bytes, most: int) -> list[bytes] | None:
    """Those of rows with start <= key < stop, in order. None: they are more than `most`, or it has deleted a range
    there."""
