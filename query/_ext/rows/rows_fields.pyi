"""The base of RowTransaction: the fences and the locks on tables that direct runs take."""

import datetime
from collections.abc import Callable, Iterable
from weakref import ref

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.sequences import SequenceStore
from phantomdb.query.tables.layout_cache import LayoutCache
from phantomdb.query.tables.row_triggers import Routines
from phantomdb.query.tables.rows import ConstraintModes, PendingChecks, RowTransaction

class RowsFields:
    """The base of RowTransaction, which has `fence()`, `_lock_for_reading()` and `_lock_for_writing()`."""

    transaction: KeyTransaction
    catalog: Catalog
    layouts: LayoutCache
    sequences: SequenceStore
    fenced: set[int]  # the relations whose fences were read
    awaits_snapshot: bool  # no query has run since BEGIN, and the first will move the snapshot
    trusts_locks: bool  # its locks on tables keep all that it relies on, so its fences need no intents
    keeps_snapshot: bool  # its statements are validated and locked, but all read one snapshot
    stays_here: bool  # its session will not move to another node before its end
    has_read: bool  # so that its snapshot stays
    constraint_modes: ConstraintModes | None  # None: as they are declared
    make_routines: Callable[[ref[RowTransaction]], Routines] | None  # of the session that writes
    _pending: PendingChecks | None
    def __init__(
        self,
        transaction: KeyTransaction,
        catalog: Catalog,
        layouts: LayoutCache,
        sequences: SequenceStore,
        clock: Callable[[], datetime.datetime],
    ) -> None: ...
    @property
    def space(self) -> TransactionKeySpace: ...
    @property
    def catalog_space(self) -> TransactionKeySpace: ...
    @property
    def routines(self) -> Routines | None:
        """None: triggers run no blocks."""
    @property
    def now(self) -> datetime.datetime:
        """The time that decides which rows have expired; it is the same for the whole transaction."""
    @now.setter
    def now(self, timestamp: datetime.datetime) -> None: ...
    def begin_locking_tables(self) -> None:
        """Makes the transaction of a statement in autocommit lock the tables that it uses, also in the fast statements
        of its routines."""
    def share_locks(self) -> None:
        """Lets the direct runs of a pessimistic transaction note their locks on tables in its holder."""
    def use_tables(self, relations: Iterable[int]) -> None:
        """Takes the locks of a statement that names the relations. Raises as RowTransaction.after_lock()."""
    def use_for_writing(self, relation: int) -> None:
        """Takes the lock of a statement that changes a table or sequence. Raises as use_tables()."""
    def write_to(self, table: int, relations: Iterable[int]) -> None:
        """use_for_writing(), and reads the fences of the relations on whose definitions the change relies."""
    def fence_all(self, relations: Iterable[int], *, writes: bool) -> None:
        """Reads the fences of the relations that a statement names. In a pessimistic transaction, one that only reads
        needs none: the commit does not depend on it."""
    def skips_last_statement(self) -> bool:
        """Whether the commit may follow at once: no check is deferred, and no write is left to validate and lock. If
        so, what a last query has read at "read committed" is forgotten."""
