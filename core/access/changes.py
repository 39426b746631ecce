"""Change feeds for a session that is not the admin's.

    old row    new row     the subscriber gets
    visible    visible     the change, unless only hidden columns differ
    hidden     visible     an insert
    visible    hidden      a delete, with the key alone
    hidden     hidden      nothing, and no batch if the commit has nothing else

The grants and policies are today's. What their subqueries read is as it was before the commit for the old row, and
after it for the new one.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import ExitStack
from typing import TYPE_CHECKING, cast

from phantomdb.core.access.rows import masking, row_test
from phantomdb.core.catalog.objects import Table
from phantomdb.core.errors import FeedLost, SnapshotTooOld
from phantomdb.core.errors.statements import InsufficientPrivilege
from phantomdb.core.query.live.hub import ChangeStream
from phantomdb.core.storage.timestamps import moment_of
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.core.tables.changes import RowBatch, RowChange
from phantomdb.core.tables.rows import HIDDEN, RowTransaction

if TYPE_CHECKING:
    from phantomdb.core.access.rights import Rights
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.sessions.state import SessionState
    from phantomdb.core.tables.index_layout import Row


class GuardedChanges(ChangeStream):
    """Nothing else may use `session`. A stream of named tables ends with InsufficientPrivilege as soon as the role may
    not read one of them; a stream of all tables leaves these out."""

    def __init__(
        self,
        session: SessionState,
        wanted: Collection[int] | None,
        since: int | None,
        timeout_s: float | None,
        has_definitions: bool,
    ) -> None:
        self._session, self._tells_definitions = session, has_definitions
        self._tables = tuple(wanted or ())
        catalog = session.catalog
        if (rights := session.limits(catalog)) is not None:
            self._require_tables(rights, catalog)
            for table in catalog.objects.values() if since is not None else ():
                if isinstance(table, Table) and (wanted is None or table.id in wanted) and _may_follow(rights, table):
                    rights.require_past(table, "earlier changes")
        super().__init__(session.engine.live, wanted, since, timeout_s, has_definitions=True)

    def _require_tables(self, rights: Rights, catalog: Catalog) -> None:
        for number in self._tables:
            if isinstance(table := catalog.get(number), Table):
                rights.require_use(table)
                rights.require("select", table, _key_columns(table))

    def _take(self) -> RowBatch | None:
        try:
            while True:
                is_first = self._begins
                batch = super()._take()
                if batch is None or is_first:
                    return batch
                changes = self._shown(batch)
                if changes or (not batch.changes and self._tells_definitions):
                    return RowBatch(batch.timestamp, changes)
        except SnapshotTooOld:
            self.close()
            raise FeedLost from None
        except BaseException:
            self.close()
            raise

    def _shown(self, batch: RowBatch) -> tuple[RowChange, ...]:
        catalog = self._session.catalog
        rights = self._session.limits(catalog)
        if rights is None:  # a table that had policies may have been dropped since
            return tuple(
                [
                    change
                    for change in batch.changes
                    if change.key is None
                    or not (change.table.has_row_security and catalog.get(change.table.id) is None)
                ]
            )
        self._require_tables(rights, catalog)
        with ExitStack() as snapshots:
            commit = _Commit(self._session, rights, catalog, batch.timestamp, snapshots)
            return tuple(filter(None, map(commit.shown, batch.changes)))


def _key_columns(table: Table) -> tuple[int, ...]:
    return () if table.has_hidden_key else table.primary_key


def _may_follow(rights: Rights, table: Table) -> bool:
    """Every change has the key of its row."""
    try:
        rights.require_use(table)
        rights.require("select", table, _key_columns(table))
    except (InsufficientPrivilege, KeyError):  # KeyError: its schema has been dropped
        return False
    return True


class _Commit:
    """Judges the changes of one commit."""

    def __init__(
        self, session: SessionState, rights: Rights, catalog: Catalog, timestamp: int, snapshots: ExitStack
    ) -> None:
        self._session, self._rights, self._catalog = session, rights, catalog
        self._timestamp, self._snapshots = timestamp, snapshots
        self._rows: dict[int, RowTransaction] = {}  # by timestamp

    def shown(self, change: RowChange) -> RowChange | None:
        then, today = change.table, self._catalog.get(change.table.id)
        if not isinstance(today, Table):  # dropped: its last rules say who learns of that
            is_told = _may_follow(self._rights, then) and (change.key is None or self._rights.sees_all(then))
            return change if is_told else None
        if not _may_follow(self._rights, today):
            return None
        if change.key is None or self._rights.sees_all(today):
            return change
        old = change.old if self._is_visible(today, then, change.old, self._timestamp - 1) else None
        new = change.new if self._is_visible(today, then, change.new, self._timestamp) else None
        if old is not None and new is None and change.new is not None:
            old = cast(
                "Row",
                tuple(
                    [
                        value if column.id in then.primary_key else HIDDEN
                        for column, value in zip(then.columns, old, strict=True)
                    ]
                ),
            )
        mask = masking(self._rights, today, then)
        if mask is not None:
            old, new = old and mask(old), new and mask(new)
        is_hidden = old == new and (old is None or mask is not None) and repr(old) == repr(new)
        return None if is_hidden else change._replace(old=old, new=new)

    def _is_visible(self, today: Table, then: Table, row: Row | None, timestamp: int) -> bool:
        test = row_test(self._session, self._catalog, today, "select")
        if row is None or test is None:
            return row is not None
        if then.columns != today.columns:
            values = {(column.id, column.type.kind): value for column, value in zip(then.columns, row, strict=True)}
            row = cast(
                "Row", tuple([values.get((column.id, column.type.kind), column.missing) for column in today.columns])
            )
        return test.failed(self._session, self._rows_at(timestamp) if test.needs_rows else None, row) is None

    def _rows_at(self, timestamp: int) -> RowTransaction:
        if timestamp not in self._rows:
            tables = self._session.engine.tables
            transaction = KeyTransaction(tables.store, 0, "snapshot", as_of=timestamp)
            self._snapshots.callback(transaction.rollback)
            self._rows[timestamp] = RowTransaction(
                transaction, self._catalog, tables.layouts, tables.sequences, lambda: moment_of(timestamp)
            )
        return self._rows[timestamp]
