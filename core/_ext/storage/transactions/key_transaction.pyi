"""The beginning and the end of a KeyTransaction (core/storage/transactions.py), which every transaction passes."""

from phantomdb.core.storage.locks.holder import LockHolder
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.term import Term
from phantomdb.core.storage.transactions import Isolation

from .transaction import TransactionCore

class KeyTransactionFields:
    """The base of KeyTransaction. One that is dropped while it is open is rolled back."""

    isolation: Isolation
    core: TransactionCore
    term: Term
    holder: LockHolder
    is_pessimistic: bool  # each statement ends with validate_and_lock()
    renews: bool  # each statement sees what is committed by then
    is_holding: bool  # also locks what it has read
    is_programs: bool  # of db.transaction(): its thread may hold another, so FOR SHARE must not wait
    is_passing: bool  # it is pessimistic, but has gone on past the lock of a neighbour (locks/holder.py)
    _changes_catalog: bool  # query/catalog/storage.py has saved one in it
    _draft_key: bytes  # where that keeps its version until the commit; empty: in the version row
    def __init__(self, store: Store, isolation: Isolation, holder: LockHolder, age: int | None, as_of: int) -> None:
        """`holder`: a new one."""
    def _make_pessimistic(self) -> None: ...
    def begin_waiting(self) -> None:
        """Makes a new transaction lock the tables and rows that its statements use, and wait for those of others. A
        serializable one stays optimistic."""
    def commit(self) -> int:
        """Applies all writes at once; returns the commit timestamp. RetryableConflict: nothing was applied."""
    def rollback(self) -> None:
        """Ends the transaction without effect."""
    def __del__(self) -> None: ...
