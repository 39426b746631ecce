"""The read by which a foreign key finds its parent."""

from phantomdb.core._ext.storage.transactions import TransactionCore

def refer_to(core: TransactionCore, key: bytes) -> bool:
    """Whether the internal key exists. If so, the transaction holds it FOR KEY SHARE."""
