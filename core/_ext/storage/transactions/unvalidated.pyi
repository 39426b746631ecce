from .transaction import TransactionCore

def unvalidated_keys(core: TransactionCore, limit: int) -> list[bytes]:
    """The first internal keys written since the last validate_and_lock(); none if these writes are on disk."""
