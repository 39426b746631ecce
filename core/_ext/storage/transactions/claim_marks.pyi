from phantomdb.core._ext.storage.transactions.transaction import TransactionCore

def mark_claims(core: TransactionCore) -> tuple[object, ...] | None:
    """None: its claims cannot return to this moment. It has none, has some on other nodes, or has writes that a later
    statement would claim together with its own."""

def has_claims_since(core: TransactionCore, mark: tuple[object, ...]) -> bool:
    """Whether release_claims() has something to do."""

def release_claims(core: TransactionCore, mark: tuple[object, ...], number: int) -> None:
    """Releases those made since the mark, whose writes must be undone. Others know the rest by `number` from now on."""
