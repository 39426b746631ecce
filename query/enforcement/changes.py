"""Change feeds for a session that is not the admin's.

    old row    new row     the subscriber gets
    visible    visible     the change, unless only hidden columns differ
    hidden     visible     an insert
    visible    hidden      a delete, with the key alone
    hidden     hidden      nothing, and no batch if the commit has nothing else

The grants and policies are today's. What their subqueries read is as it was before the commit for the old row, and
after it for the new one. So a commit may show or hide rows that it has not changed, for example by a new membership:
these come as inserts and deletes of that commit (visible_rows.py). A change of the rules themselves is no commit that a
subscriber could resume from. If it shows or hides rows, the feed ends with FeedLost. Columns and tables that are gone
are judged by the rights of the commit's time (past.py).
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import chain
from typing import TYPE_CHECKING, cast

from phantomdb.core.errors import FeedLost, SnapshotTooOld
from phantomdb.core.storage.timestamps import moment_of
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.query._ext.rows.spilling import KeyCounts
from phantomdb.query.access.past import lost_columns, withheld_columns
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.rights import rights_of
from phantomdb.query.enforcement.rows import masking, row_test
from phantomdb.query.enforcement.visible_rows import VisibleRows, outdated
from phantomdb.query.errors import InsufficientPrivilege, QueryError
from phantomdb.query.feeds.hub import ChangeStream
from phantomdb.query.memory.commits import PURPOSE
from phantomdb.query.tables.changes import RowBatch, RowChange, TransientChange, collected
from phantomdb.query.tables.rows import HIDDEN, RowTransaction

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.rights import Rights
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.indexes.keys import Row

REVEALED_ROWS_MAX = 10_000  # that one commit shows or hides without changing them


class GuardedChanges(ChangeStream):
    """A change feed with the rows and columns that a role may read. Nothing else may use `session`. A stream of named
    tables ends with InsufficientPrivilege as soon as the role may not read one of them; a stream of all tables leaves
    such tables out."""

    def __init__(
        self,
        session: SessionState,
        wanted: Collection[int] | None,
        since: int | None,
        timeout_s: float | None,
        has_definitions: bool,
    ) -> None:
        self._session, self._tells_definitions = session, has_definitions
        self._tables = None if wanted is None else frozenset(wanted)
        catalog = session.catalog
        if (rights := session.identity.limited_rights(catalog)) is not None:
            self._require_tables(rights, catalog)
            for table in catalog.objects.values() if since is not None else ():
                if isinstance(table, Table) and (wanted is None or table.id in wanted) and _may_follow(rights, table):
                    rights.require_past(table, "earlier changes")
        session.call_stack.read_relations = set()
        # The rules under which the subscriber has got its rows so far.
        self._catalog = catalog
        if since is not None:
            with suppress(SnapshotTooOld):
                self._catalog = session.engine.tables.catalogs.as_of(min(since, session.engine.store.now()))
        self._visible = self._visible_in(self._catalog)
        watched = None if wanted is None else {*wanted, *self._inputs}
        super().__init__(session.engine.live, watched, since, timeout_s, has_definitions=True)
        with self._ending_on_error():
            self._follow_rules(self._token)

    @contextmanager
    def _ending_on_error(self) -> Iterator[None]:
        try:
            yield
        except SnapshotTooOld:
            self.close()
            raise FeedLost from None
        except BaseException:
            self.close()
            raise

    @property
    def _inputs(self) -> set[int]:
        return {table for visible in self._visible.values() for table in visible.inputs}

    def _visible_in(self, catalog: Catalog) -> dict[int, VisibleRows]:
        """Returns the VisibleRows of each table that the stream delivers under `catalog`. A table whose policy cannot
        be applied is left out here, and its first change raises the policy's error."""
        found: dict[int, VisibleRows] = {}
        for number in catalog.objects if self._tables is None else self._tables:
            if isinstance(table := catalog.get(number), Table):
                with suppress(QueryError):
                    if _may_follow(rights_of(catalog, self._session.identity.role), table):
                        found[number] = VisibleRows(self._session, catalog, table, self)
        return found

    def _follow_rules(self, timestamp: int) -> set[int]:
        """Takes over the newest catalog for the commits after `timestamp`, and returns the tables whose rules have
        changed. Raises FeedLost if the new rules show other rows than the subscriber has."""
        catalog = self._session.catalog
        if catalog.version == self._catalog.version:
            return set()
        rights = rights_of(catalog, self._session.identity.role)
        self._require_tables(rights, catalog)
        visible, changed = self._visible_in(catalog), set()
        with ExitStack() as snapshots:
            for number, before in self._visible.items():
                now, table = visible.get(number), catalog.get(number)
                if now is None and isinstance(table, Table) and _may_follow(rights, table):
                    now = VisibleRows(self._session, catalog, table, self)  # raises the error of its policy
                if now is None or now.rules == before.rules:
                    continue
                changed.add(number)
                old_keys, new_keys = (
                    one.keys(snapshots.enter_context(_snapshot(self._session, one.catalog, timestamp)))
                    for one in (before, now)
                )
                if old_keys != new_keys:
                    raise outdated(now.table)
        self._catalog, self._visible = catalog, visible
        self._want(self._inputs)
        return changed

    def _require_tables(self, rights: Rights, catalog: Catalog) -> None:
        for number in self._tables or ():
            if isinstance(table := catalog.get(number), Table):
                rights.require_use(table)
                rights.require("select", table, _key_columns(table))

    def _take_stored(self) -> RowBatch | None:
        with self._ending_on_error():
            while True:
                is_first = self._begins
                batch = super()._take_stored()
                if self.is_closed:
                    return None
                if is_first:
                    return batch
                if batch is None:
                    self._follow_rules(self._token)
                    return None
                changes = self._shown(batch)
                if changes or (not batch.changes and self._tells_definitions):
                    return RowBatch(batch.timestamp, changes)

    def _shown(self, batch: RowBatch) -> Sequence[RowChange]:
        renewed = self._follow_rules(batch.timestamp - 1)  # the batch may lack the changes of their new inputs
        catalog = self._catalog
        changes = (change for change in batch.changes if self._tables is None or change.table.id in self._tables)
        rights = self._session.identity.limited_rights(catalog)
        if rights is None:  # a table that had policies may have been dropped since
            return collected(
                change
                for change in changes
                if change.key is None or not (change.table.has_row_security and catalog.get(change.table.id) is None)
            )
        with ExitStack() as snapshots:
            commit = _Commit(self._session, rights, catalog, batch.timestamp, snapshots)
            revealed: list[RowChange] = []
            for number, visible in self._visible.items():
                if visible.inputs and (number in renewed or visible.is_touched_by(batch.changes)):
                    revealed += commit.revealed(visible, batch.changes)
            return collected(filter(None, map(commit.shown, chain(changes, revealed))))


@contextmanager
def _snapshot(session: SessionState, catalog: Catalog, timestamp: int) -> Iterator[RowTransaction]:
    """Gives the rows as of `timestamp`, read with the definitions of `catalog`."""
    tables = session.engine.tables
    transaction = KeyTransaction(tables.store, 0, "snapshot", as_of=timestamp)
    try:
        yield RowTransaction(transaction, catalog, tables.layouts, tables.sequences, lambda: moment_of(timestamp))
    finally:
        transaction.rollback()


def _key_columns(table: Table) -> tuple[int, ...]:
    return () if table.has_hidden_key else table.primary_key


def _may_follow(rights: Rights, table: Table) -> bool:
    """Whether the role may get the changes of a table. It must be able to read the key, which every change has."""
    try:
        rights.require_use(table)
        rights.require("select", table, _key_columns(table))
    except (InsufficientPrivilege, KeyError):  # KeyError: its schema has been dropped
        return False
    return True


class _Commit:
    """Decides which changes of one commit the role sees."""

    def __init__(
        self, session: SessionState, rights: Rights, catalog: Catalog, timestamp: int, snapshots: ExitStack
    ) -> None:
        self._session, self._rights, self._catalog = session, rights, catalog
        self._timestamp, self._snapshots = timestamp, snapshots
        self._rows: dict[int, RowTransaction] = {}  # by timestamp
        self._withheld: dict[int, set[int]] = {}  # by table

    def revealed(self, visible: VisibleRows, changes: Sequence[RowChange]) -> list[RowChange]:
        """The rows that the commit has shown or hidden, and that are not among its `changes`. For shown(), each is a
        change from itself to itself. Raises FeedLost if they are too many."""
        table, rows = visible.table, self._rows_at(self._timestamp)
        keys = visible.keys(self._rows_at(self._timestamp - 1)) ^ visible.keys(rows)
        layout = rows.layout(table.id)
        changed: KeyCounts[str] = KeyCounts(PURPOSE)
        for change in changes:
            if change.table.id == table.id:
                changed.add(repr(change.key))  # values may be lists
        found: list[RowChange] = []
        for row_key in sorted(keys):
            row = rows.get(layout, row_key)
            key = layout.key_values(layout.key_of(row_key), row)
            if row is not None and repr(key) not in changed:
                found.append(RowChange(table, key, row, row))
            if len(found) > REVEALED_ROWS_MAX:
                raise outdated(table)
        return found

    def shown(self, change: RowChange) -> RowChange | None:
        then, today = change.table, self._catalog.get(change.table.id)
        if not isinstance(today, Table):  # dropped: its last rules say who learns of that
            is_told = _may_follow(self._rights, then) and (
                change.key is None or (self._rights.sees_all(then) and not self._withheld_of(then))
            )
            return change if is_told else None
        if not _may_follow(self._rights, today):
            return None
        if change.key is None:
            return change
        withheld = self._withheld_of(then)
        if not withheld and self._rights.sees_all(today):
            return change
        if then.primary_key != today.primary_key or withheld:
            readable = (one not in withheld and self._rights.may("select", today, one) for one in _key_columns(then))
            if not all(readable):  # the commit that has replaced this key delivers all rows anew
                return None
        old_ts = self._timestamp - (type(change) is not TransientChange)  # whoever gets its insert gets its delete
        old = change.old if self._is_visible(today, then, change.old, old_ts) else None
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
        mask = masking(self._rights, today, then, withheld)
        if mask is not None:
            old, new = old and mask(old), new and mask(new)
        is_hidden = old == new and (old is None or mask is not None) and repr(old) == repr(new)
        return None if is_hidden else change._replace(old=old, new=new)

    def _withheld_of(self, then: Table) -> set[int]:
        if (columns := self._withheld.get(then.id)) is None:
            today = self._catalog.get(then.id)
            if columns := set() if today is then else lost_columns(then, today):
                earlier = self._session.engine.tables.catalogs.as_of(self._timestamp)
                columns = withheld_columns(self._rights.role, earlier, self._catalog, then)
            self._withheld[then.id] = columns
        return columns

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
            self._rows[timestamp] = self._snapshots.enter_context(_snapshot(self._session, self._catalog, timestamp))
        return self._rows[timestamp]
