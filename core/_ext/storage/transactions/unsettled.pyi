from phantomdb.core._ext.storage.transactions.transaction import TransactionCore

def unsettled_keys(core: TransactionCore, limit: int) -> list[bytes]:
    """The first internal keys written since the last settle(); none if these writes are on disk."""
