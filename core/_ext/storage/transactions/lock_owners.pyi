"""The parties of the lock table (core/storage/locks), with what every transaction does to its own."""

from typing import Final

from phantomdb.core.storage.locks.holder import Blocker, RowLock
from phantomdb.core.storage.locks.modes import Mode, Target
from phantomdb.core.storage.locks.table import Locks

from .transaction import TransactionCore

LOCK_TIMEOUT_S: Final[float]

class Owner:
    """A transaction or a session. A transaction and its session are one party: their locks do not conflict, and a wait
    of one is a wait of both."""

    age: int  # smaller for older ones
    pid: int  # of its session, if it has one
    number: int  # by which others wait for its end; 0: nobody does
    session: Owner | None
    thread: int  # that has begun the transaction; 0: unknown
    is_programs: bool  # a transaction of db.transaction(), here or at a client
    timeout_s: float  # of a session: how long its transactions wait
    held: dict[tuple[Target, Mode], int]  # its entries, with their serials
    reads: set[int]  # the relations that it holds in ACCESS SHARE mode
    writes: set[int]  # and in ROW EXCLUSIVE mode
    def __init__(self, age: int = 0, *, pid: int = 0, number: int = 0, session: Owner | None = None) -> None: ...

class HolderFields(Owner):
    """The base of LockHolder. Its KeyTransaction makes it."""

    core: TransactionCore
    table: Locks
    locks_tables: bool  # its statements lock the tables that they use, and so wait for them
    is_implicit: bool  # of a load or a text outside of BEGIN: it runs again after a conflict
    can_repeat: bool  # its running statement starts again after a wait for a lock on a table
    rows: dict[RowLock, int] | None  # its locks in the engine, with their serials
    ranges: dict[tuple[bytes, bytes], int] | None  # those of LOCK TABLE
    for_commit: dict[tuple[Target, Mode], int] | None  # what its definitions have yet to lock
    turn: bytes | None  # the key whose turn its running statement has, but not the row
    blocker: Blocker | None  # of its last statement, in a thread that must not wait
    refused_by: int  # the transaction for which lock_row() has last returned False
    def enter(self) -> int:
        """Returns the transaction's number, by which others can wait for its end from now on."""
    @property
    def ends_without_request(self) -> bool:
        """Whether its end has to wait for no other node: for neither the release of a lock, nor the proof that its
        locks have lasted."""
    def commit(self) -> int:
        """Calls TransactionCore.commit(). A transaction that has only locked rows in other engines has nothing to
        commit there, but must learn if it has lost those locks."""
    def rollback(self) -> None: ...
