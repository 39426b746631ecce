from .transaction import TransactionCore

def log_commit(core: TransactionCore) -> tuple[int, int] | None:
    """TransactionCore.begin_commit(), but the transaction stays open. None: it is large, has parts on other nodes,
    would have to wait or fails; nothing has happened."""

def end_commit(core: TransactionCore, is_committed: bool) -> None:
    """Ends the transaction when the outcome of log_commit() is known."""
