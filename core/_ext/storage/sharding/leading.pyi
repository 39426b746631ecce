"""The engine of a group, or of the root, as its leader serves other nodes: the steps that must be atomic.

Reads and writes are batches (batches.pyi). The exceptions are those of core/storage/sharding/router.py.
"""

from collections.abc import Callable
from typing import Self, final

from phantomdb.core._ext.storage.engine import Engine

@final
class Checks:
    """What a transaction has read and written in one group, and how that is validated. `holder`: its number if it has
    intents here, which leave nothing to validate unless they are `only_locks`. `hash_slots`: a bit for each that it
    touches."""

    def __new__(
        cls,
        since: int,
        reads: bytes,
        writes: bytes,
        validates_writes: bool,
        holder: int = 0,
        hash_slots: int = 0,
        only_locks: bool = False,
    ) -> Self: ...

@final
class Holding:
    """The intents of a transaction whose coordinator is elsewhere. They end with this object. `number` 0: it is
    prepared; `is_optimistic` then says that it had no intents before."""

    def __new__(cls, engine: Engine, number: int, locks_reads: bool, is_optimistic: bool = False) -> Self: ...
    def end(self) -> None:
        """Ends the intents now."""
    def marks(self) -> tuple[object, ...]:
        """Returns the marks with which give_back() returns to the present intents."""
    def give_back(self, number: int, marks: tuple[object, ...] | None, locks: Checks) -> None:
        """Releases the intents since `marks`, unless that is None, and the locks on the keys of `locks`. Its ranges
        become the only ones that are locked. Others know the rest by `number` from now on."""

@final
class LeadingEngine:
    """An engine in one term as leader. `lane`: the number of its group; -1 for the root. NotLeader, unless
    `leads` is False: the term is about to begin, and only adopt() and get() may be called. `is_leased`
    says whether the calling thread's snapshot may lack a timestamp grant."""

    late_ts: int  # the newest commit that another primary, or an earlier leader, may have acknowledged

    def __new__(cls, engine: Engine, lane: int, *, leads: bool = True, is_leased: Callable[[], bool] = ...) -> Self: ...
    def adopt(self, grant_ts: int) -> None:
        """Makes all later stamps lie above `grant_ts`, and those of a group within the range of its newest grant."""
    def reserve_range(self, bound: int) -> tuple[int, int | None]:
        """Reserves a timestamp range at the root, and returns (the grant's timestamp, the index of the newest entry).
        The root stamps nothing within the grant's range. If that would reach beyond `bound`, nothing is reserved, and
        the index is None."""
    @property
    def last(self) -> int:
        """The stamp of the newest entry, which may lack its majority."""
    def close(self, hash_slots: int, to_range_deletes: bool, if_no_intents: bool = False) -> None:
        """From now on, parts that touch these hash slots or delete ranges get MustWait, and all others pass. With
        `if_no_intents` it raises MustWait itself while any transaction is prepared or has intents here."""
    def close_past(self, reads: bytes, snapshot: int) -> None:
        """Makes sure that these keys and ranges get no more versions at or below `snapshot`. Raises MustWait if they
        may yet get some."""
    def get(self, keys: bytes, snapshot: int, may_block: bool) -> bytes:
        """A batch of the rows that these keys have at `snapshot`; 0: in the newest entry, with a majority or not."""
    def row(self, key: bytes, hash_prefix: int, snapshot: int) -> bytes | None:
        """close_past() and get() of one key: its value, or None. It may block, and ends with require_current()."""
    def first_rows(
        self, start: bytes, stop: bytes, is_reverse: bool, snapshot: int, hash_slot: int, rows_max: int, bytes_max: int
    ) -> tuple[bytes, bytes | None]:
        """close_past() and page() of a range within one hash slot. It ends with require_current()."""
    def require_current(self, hash_slots: int, snapshot: int) -> None:
        """Called after a read that may have blocked. Raises NotLeader if the term is over, and MustWait if a split has
        taken one of the hash slots.

        A snapshot without a timestamp grant has all that this leader had committed when it began. But it may lack
        commits up to `late_ts`, and then this raises WouldBlock."""
    def page(
        self, start: bytes, stop: bytes, is_reverse: bool, snapshot: int, hash_slots: int, rows_max: int, bytes_max: int
    ) -> tuple[bytes, bytes | None]:
        """(a batch of the first rows of [start, stop) at `snapshot`, as for get(); its last key, or None if no row
        follows). It reads the run of hash slots that covers the bits of `hash_slots`; 0: all."""
    def holder(self, key: bytes, other_than: int) -> int:
        """Returns what Engine.holder() does. Raises MustWait if a prepared transaction holds the key."""
    def validate_and_lock(
        self,
        checks: Checks,
        to_lock: Checks,
        fresh: Holding | None,
        root: Engine | None = None,
        root_checks: Checks | None = None,
    ) -> int:
        """Ends a statement at "read committed", as TransactionCore.validate_and_lock() does: validates `checks`, and
        locks `to_lock`. `fresh`: takes the intents if the transaction has none here; None: it must have some.

        `root_checks` are validated in the engine `root`. The parents among them are held in this engine."""
    def spill(self, number: int, holding: Holding | None = None) -> None:
        """Moves the intents of `holding`, or else of the transaction `number`, to disk if they are large. It blocks."""
    def holds(self, key: bytes, number: int) -> bool:
        """Whether the transaction holds the key in any mode."""
    def is_locked(self, key: bytes, mode: int, other_than: int) -> bool:
        """Whether lock() would find another transaction in its way. `mode` is the bit that encode_locks() gives a
        RowMode. Raises MustWait if that transaction is prepared."""
    def lock(self, checks: Checks, fresh: Holding | None) -> int:
        """Locks the keys and ranges of the reads, all or none. `fresh` as for validate_and_lock(). It returns the
        number of a transaction that is in the way; or 0, or -1 if what it has locked may have changed since the
        snapshot. MustWait: a prepared transaction is in the way."""
    def locked_reads(self, number: int) -> bytes:
        """Returns what the transaction holds here beside the keys that it writes, as reads. Raises IntentsLost if it
        holds nothing."""
    def hold(self, holding: Holding, to_lock: Checks, prepared_ts: int) -> None:
        """Takes the intents of a transaction that an earlier leader has prepared."""
    def require_room(self, writes: bytes) -> None:
        """Raises LimitExceeded if these writes would not fit into one entry."""
    def append(
        self,
        entry: bytes,
        above: int,
        may_block: bool,
        checks: Checks | None = None,
        *,
        is_stamped: bool = False,
        fence: Checks | None = None,
        root: Engine | None = None,
        root_checks: Checks | None = None,
        holding: Holding | None = None,
        to_lock: Checks | None = None,
        prepares: bool = False,
        resolves: bool = False,
        ends_intents: bool = True,
    ) -> int:
        """Appends an entry with a stamp above `above`, and returns that. It does not wait for a majority.

        checks       are validated first; or with intents, these must still be here, and end if `ends_intents`
        fence        reads that are validated even then
        root_checks  reads that are validated in the engine `root`
        is_stamped   the stamp replaces the first eight bytes of the first value
        holding      also takes `to_lock`; readers wait for it if `prepares`, and it ends if `resolves`
        """
