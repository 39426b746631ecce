from collections.abc import Sequence

from phantomdb.core._ext.storage.engine import Engine

from .transaction import TransactionCore

class Speculation:
    """The commits on which one result depends before they are durable. Nobody may learn the result before settle()."""

    def __init__(self, engine: Engine) -> None: ...
    @property
    def has_commit(self) -> bool:
        """Whether log_commit() has succeeded since the last settle()."""
    @property
    def is_settled(self) -> bool:
        """Whether settle() would have nothing to do, and no error."""
    def read_ahead(self, core: TransactionCore, guard: bytes) -> None:
        """Moves the snapshot of a new, optimistic transaction to the newest logged commit. The snapshot stays if the
        value of the internal key `guard` differs there, on a follower, and with sharded tables."""
    def log_commit(self, core: TransactionCore) -> bool:
        """Validates, logs and ends a transaction that has writes and no locks. False: the transaction is large, would
        have to wait or fails, and nothing has happened. After True, settle() must follow soon: closing waits for it."""

def settle(speculations: Sequence[Speculation]) -> list[Exception | None]:
    """Waits for one sync or majority that covers all, which are in the order of their commits. Returns the error of
    each: CommitUnknown if its own commit may be lost, and NotLeader or WritesStopped if it has committed nothing."""
