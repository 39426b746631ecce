"""SELECT ... FOR UPDATE, which locks rows for the transaction, and LOCK TABLE.

    find them     a separate transaction looks for the rows, again until no new ones come
    lock them     and wait, give up (NOWAIT) or pass by rows locked by others (SKIP LOCKED)
    read them     at a snapshot taken after the wait, so that it includes what the previous holder wrote

The first two steps need a transaction that has read nothing yet; later its snapshot is fixed. The locks are those of
`get_for_update`: transactions that take them wait for each other, and nobody else is stopped. The commit makes them
safe: a row returned by FOR UPDATE or FOR SHARE must be unchanged then, at any isolation level. So FOR SHARE takes no
lock. The end of the transaction releases its locks.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.catalog.keys import ROWS_PREFIX, id_range
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.errors.statements import LockNotAvailable
from phantomdb.core.plans import plan
from phantomdb.core.plans.evaluate import compile_expression
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.result import Result, result_of
from phantomdb.core.tables.rows import RowTransaction, cover_validated
from phantomdb.core.values import BIGINT

if TYPE_CHECKING:
    from phantomdb.core.query.query_executor import QueryExecutor
    from phantomdb.core.query.sessions.state import SessionState

LEAST_LOOK = 8  # rows to read at least, since others may have locked some
MAX_LOOKS = 20  # searches, if the rows keep changing while their locks are taken

Row = tuple[Any, ...]


def run(
    executor: QueryExecutor, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any], tag: str
) -> Result:
    """Runs a query with a locking clause. LockNotAvailable: NOWAIT met a locked row; RetryableConflict: the wait was
    too long, there is a deadlock, or a row has changed since the transaction began; InsufficientPrivilege."""
    executor.session.require_writing("lock rows")
    locked_rows = _LockingQuery(executor, query, rows, parameters).run()
    width = len(query.columns)
    return result_of(query.names, [column.type for column in query.columns], [row[:width] for row in locked_rows], tag)


def lock_table(session: SessionState, rows: RowTransaction, table: int, *, waits: bool) -> None:
    """Waits for others that lock the table. The transaction commits only if nobody else has written to it.
    LockNotAvailable, RetryableConflict, InsufficientPrivilege."""
    session.require_writing("lock tables")
    rows = rows.unguarded
    if (rights := session.limits(rows.catalog)) is not None:
        rights.require_use(rows.catalog.table(table))
        rights.require_one(("update", "delete", "truncate"), rows.catalog.table(table))
    start, stop = id_range(table)
    _Locks(session, rows).take(start, waits)
    session.refresh(rows)
    rows.fence(table)
    cover_validated(rows.space, start, stop)


class _Locks:
    """The locks of one statement. Keys are the store's, without the prefix of rows."""

    def __init__(self, session: SessionState, rows: RowTransaction) -> None:
        self._session, self._rows, self._timeout_s = session, rows, session.lock_timeout_s
        self.held: set[bytes] = set()
        self.passed_by: set[bytes] = set()

    def take(self, key: bytes, waits: bool) -> None:
        """LockNotAvailable: another transaction has the lock and `waits` is false."""
        try:
            self._rows.transaction.lock(bytes([ROWS_PREFIX]) + key, timeout_s=self._timeout_s if waits else 0.0)
        except RetryableConflict:
            if waits:
                raise
            raise LockNotAvailable("another transaction has locked it") from None
        self.held.add(key)
        self._session.note_lock(self._rows, key)

    def try_take(self, key: bytes) -> bool:
        try:
            self.take(key, False)
        except LockNotAvailable:
            self.passed_by.add(key)
            return False
        return True


class _LockingQuery:
    def __init__(
        self, executor: QueryExecutor, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any]
    ) -> None:
        assert query.locks is not None
        self._executor, self._rows, self._parameters = executor, rows, parameters
        self._clause = query.locks
        self._locks = _Locks(executor.session, rows)
        self._width = len(query.columns)
        self._layouts = [rows.layout(lock.table) for lock in query.locks.rows]
        self._skipped, self._count = 0, None
        self._skips = query.locks.wait is plan.LockWait.SKIP
        self._has_limit = self._skips and isinstance(query.plan, plan.Limit)
        if self._has_limit:
            # the limit does not count rows that are passed by
            assert isinstance(query.plan, plan.Limit)
            self._skipped = self._number(query.plan.offset) or 0
            self._count = self._number(query.plan.count)
        self._query = executor.prepared.derived(query, self._with_keys)

    def _with_keys(self, query: plan.Query) -> plan.Query:
        """The query without its locking clause, with the keys of the rows as additional columns. With SKIP LOCKED and a
        LIMIT, an additional parameter says how many rows to read."""
        node = query.plan
        if self._has_limit:
            assert isinstance(node, plan.Limit)
            node = plan.Limit(node.input, plan.Parameter(BIGINT, len(self._parameters)))
        keys = [lock.key for lock in self._clause.rows]
        return replace(
            query, plan=node, names=(*query.names, *[""] * len(keys)), columns=(*query.columns, *keys), locks=None
        )

    def _number(self, expression: plan.Expression | None) -> int | None:
        number: int | None = (
            None if expression is None else compile_expression(expression, {}, EvaluationContext(self._parameters))(())
        )
        return number

    def run(self) -> list[Row]:
        takes_locks = any(not lock.is_shared for lock in self._clause.rows)
        session = self._executor.session
        self._rows.transaction.term.require()  # or nothing would keep the rows from changing
        if takes_locks and session.refresh(self._rows):
            self._lock_ahead()
            session.refresh(self._rows)
        before = set(self._locks.held)
        # rows that are passed by may change, since the result does not depend on them
        is_untracked = self._skips and self._reads_locked_tables_only()
        tracks = self._rows.transaction.core.track_reads(False) if is_untracked else None
        try:
            locked_rows = self._look(self._rows)
        finally:
            if tracks is not None:
                self._rows.transaction.core.track_reads(tracks)
        if not self._rows.transaction.settles:
            self._require_unchanged(self._locks.held - before)
        for row in locked_rows:
            for index in range(len(self._layouts)):
                if (key := self._key(row, index)) is not None:
                    self._rows.keep_same(self._rows.space, key)
        return locked_rows

    def _reads_locked_tables_only(self) -> bool:
        """Whether the query reads no table besides those whose rows it locks."""
        locked = {lock.table for lock in self._clause.rows}
        return all(part.table in locked for part in walk(self._query.plan) if isinstance(part, plan.Scan))

    def _look(self, rows: RowTransaction) -> list[Row]:
        """Finds and locks rows, and returns them."""
        most = None if self._count is None else max(self._skipped + self._count, LEAST_LOOK)
        while True:
            parameters = (*self._parameters, most) if self._has_limit else self._parameters
            candidates = self._executor.query(self._query, rows, parameters).fetchall()
            locked_rows = self._lock_rows(candidates)
            if most is None or len(candidates) < most or len(locked_rows) == self._count:
                return locked_rows
            most *= 4  # others have locked most of them

    def _lock_ahead(self) -> None:
        session = self._executor.session
        for _ in range(MAX_LOOKS):
            transaction = session.probe()
            try:
                rows = session.rows_of(transaction).unguarded
                if session.unsaved(rows, self._rows.catalog) is not None:
                    raise RetryableConflict("a definition has changed; run the transaction again")
                rows.catalog = self._rows.catalog
                count = len(self._locks.held)
                self._look(rows)
            finally:
                transaction.rollback()
            if len(self._locks.held) == count:
                return

    def _lock_rows(self, candidates: Sequence[Row]) -> list[Row]:
        """Locks `candidates` up to the limit, and returns those that it could lock."""
        locked_rows: list[Row] = []
        for row in candidates:
            if self._count is not None and len(locked_rows) >= self._skipped + self._count:
                break
            if self._lock_row(row):
                locked_rows.append(row)
        return locked_rows[self._skipped :]

    def _lock_row(self, row: Row) -> bool:
        for index, lock in enumerate(self._clause.rows):
            key = None if lock.is_shared else self._key(row, index)
            if key is None or key in self._locks.held:
                continue
            if self._clause.wait is not plan.LockWait.SKIP:
                self._locks.take(key, self._clause.wait is plan.LockWait.WAIT)
            elif key in self._locks.passed_by or not self._locks.try_take(key):
                return False
        return True

    def _key(self, row: Row, index: int) -> bytes | None:
        """The key of the row's part from one table; None if an outer join has no row there."""
        row_key = row[self._width + index]
        return None if row_key is None else self._layouts[index].key_of(row_key)

    def _require_unchanged(self, keys: set[bytes]) -> None:
        """Raises RetryableConflict at once if a row has changed between the snapshot and its lock, since the commit
        would fail anyway."""
        since = self._rows.transaction.snapshot_timestamp
        space = KeySpace(self._executor.session.engine.store.engine, ROWS_PREFIX)
        if any(space.changed_since(since, key, key + b"\0") for key in keys):
            raise RetryableConflict("could not serialize access due to concurrent update; run the transaction again")
