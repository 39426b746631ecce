"""Rights and policies for frontends that read and write rows one by one, without a plan.

A session that rules may concern hands out GuardedRows in place of its RowTransaction. Through them, hidden rows are
missing, hidden columns are HIDDEN, changes are checked, and the keys and records below the rows are refused.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, NoReturn, cast

from phantomdb.query._ext.rows.writing import set_checks
from phantomdb.query.access.calls import require_calls_of_writes, require_unrevoked_in_write
from phantomdb.query.catalog.dependencies import index_columns_of
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.rights import Rights, rights_of
from phantomdb.query.changes.policies import RowChecks, Verdicts
from phantomdb.query.enforcement.guard import Guard
from phantomdb.query.errors import (
    CheckOptionViolation,
    ForeignKeyViolation,
    InsufficientPrivilege,
    IntegrityViolation,
    QueryError,
)
from phantomdb.query.execution.guarded import Guarded
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import CONTEXT, SUBQUERY, facts
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.tables.rows import DEFAULT, HIDDEN, PendingChecks, RowTransaction
from phantomdb.query.tables.writer import TableWriter
from phantomdb.query.values import BYTES

if TYPE_CHECKING:
    from phantomdb.query._ext.rows.writing import Unfinished
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Index
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rules import TableRules

CACHED_WRITES = 100  # sets of columns, of one role in one table
_set = object.__setattr__


class RowTest:
    """The policies of a table for the old or new rows of one command, compiled for one role."""

    def __init__(self, guard: Guard, table: Table, command: str, is_of_new_row: bool) -> None:
        self._what = command, is_of_new_row
        self.guarded: Guarded[tuple[plan.PolicyCheck, ...]] = guard.finished(
            tuple(
                guard.checks(
                    table, command, () if command in ("select", "insert") else ("select",), is_of_new_row=is_of_new_row
                )
            )
        )
        self._checks = RowChecks(
            table,
            guard.catalog,
            self.guarded.statement,
            {column.id: position for position, column in enumerate(table.columns)},
        )
        self.needs_rows = any(facts(check.condition).traits & (CONTEXT | SUBQUERY) for check in self.guarded.statement)

    def failed(
        self,
        session: SessionState,
        rows: RowTransaction | None,
        row: Sequence[object],
        verdicts: Verdicts | None = None,
    ) -> str | None:
        """Returns the message of the policy that the row fails, or None. `rows` is what subqueries read, and is
        required if `needs_rows`."""
        if not self.needs_rows:
            return self._checks.failed(self.guarded.parameters(session, ()), None, *self._what, row)
        assert rows is not None
        with session.context(rows):
            return self._checks.failed(
                self.guarded.parameters(session, ()), partial(session.query_unguarded, rows), *self._what, row, verdicts
            )


def row_test(
    session: SessionState, catalog: Catalog, table: Table, command: str, is_of_new_row: bool = False
) -> RowTest | None:
    """Returns the test of a table's policies for the session's role, or None if no policies apply. Raises the errors of
    Guard."""
    rights = rights_of(catalog, session.identity.role)
    if not rights.has_policies(table):
        return None
    key = table.id, command, is_of_new_row, session.scope.applies_policies
    test: RowTest | None = rights.cache.get(key)
    if test is None:
        test = rights.cache[key] = RowTest(
            Guard(rights, catalog, session.scope.applies_policies), table, command, is_of_new_row
        )
    return test


def masking(
    rights: Rights, table: Table, then: Table | None = None, withheld: Collection[int] = ()
) -> Callable[[Row], Row] | None:
    """Returns the function that replaces the hidden columns of a row by HIDDEN, or None if the role reads all columns.
    `then` is the table's definition that the row has, if that is an earlier one; `withheld` are hidden in any case."""
    are_hidden = [one.id in withheld or not rights.may("select", table, one.id) for one in (then or table).columns]
    return (
        None
        if not any(are_hidden)
        else lambda row: cast(
            "Row", tuple([HIDDEN if is_hidden else value for is_hidden, value in zip(are_hidden, row, strict=True)])
        )
    )


class _TableRights:
    """What a role may do with the rows of one table, as far as that has been asked. Only permissions are kept, so each
    refusal is worded by the check itself. `writes`: the events, each with the columns that it assigns to."""

    __slots__ = ("has_policies", "is_readable", "is_writable", "mask", "table", "writes")

    def __init__(self, rights: Rights, table: Table) -> None:
        self.table, self.mask, self.has_policies = table, masking(rights, table), rights.has_policies(table)
        self.is_readable = self.is_writable = False
        self.writes: Bounded[tuple[object, ...], None] = Bounded(CACHED_WRITES)


def _table_rights(rights: Rights, table: Table) -> _TableRights:
    known: _TableRights | None = rights.cache.get((_TableRights, table.id))
    if known is None or known.table is not table:
        known = rights.cache[_TableRights, table.id] = _TableRights(rights, table)
    return known


def hide_values(error: QueryError, rights: Rights, catalog: Catalog) -> None:
    """Removes the values of a row from the error of a constraint, unless the role may read all of its table."""
    if error.detail and isinstance(error, IntegrityViolation | CheckOptionViolation):
        tables = [item for item in catalog.objects.values() if isinstance(item, Table) and item.name == error.table]
        if isinstance(error, ForeignKeyViolation) and "still referenced" in error.detail:
            tables = [
                catalog.table(key.target)
                for table in tables
                for key in table.foreign_keys
                if key.name == error.constraint
            ]
        if not tables or not all(map(rights.sees_all, tables)):
            error.detail = None


def _forwarded(name: str) -> Any:
    return property(attrgetter(f"_unguarded.{name}"))


class _SnapshotVerdicts:
    """The results of policies for one snapshot. At "read committed" a cursor may outlive its snapshot, and the results
    must not."""

    def __init__(self) -> None:
        self._timestamp = -1
        self._verdicts: Verdicts = {}

    def of(self, rows: RowTransaction) -> Verdicts:
        timestamp = rows.transaction.core.snapshot_timestamp
        if timestamp != self._timestamp:
            self._timestamp, self._verdicts = timestamp, {}
        return self._verdicts


class GuardedRows(RowTransaction):
    """The rows of a transaction as its session's role may use them. All state is that of `unguarded`."""

    __slots__ = ("_turn", "_unguarded", "_verdicts", "session")
    _turn: GuardedRows | None  # the own rows of the last writer; None: its table has no policies
    _unguarded: RowTransaction
    _verdicts: _SnapshotVerdicts | None
    session: SessionState

    def __init__(self, session: SessionState, rows: RowTransaction, verdicts: _SnapshotVerdicts | None = None) -> None:
        _set(self, "session", session)
        _set(self, "_unguarded", rows)
        _set(self, "_verdicts", verdicts)
        _set(self, "_turn", None)

    def for_statement(self) -> GuardedRows:
        """Returns the same rows for a statement that reads or changes many rows of one table. They run a policy's
        subqueries once for all rows with the same values, so stop using them once another table may have changed."""
        return GuardedRows(self.session, self._unguarded, _SnapshotVerdicts())

    @property
    def space(self) -> NoReturn:
        self._refuse()

    # The fields of the base are empty here.
    transaction, catalog, layouts, sequences, fenced, constraint_modes, make_routines, _pending = map(
        _forwarded,
        ("transaction", "catalog", "layouts", "sequences", "fenced", "constraint_modes", "make_routines", "_pending"),
    )
    awaits_snapshot, keeps_snapshot, trusts_locks, stays_here, has_read = map(
        _forwarded, ("awaits_snapshot", "keeps_snapshot", "trusts_locks", "stays_here", "has_read")
    )
    catalog_space, routines, now, fence_at, skips_last_statement = map(
        _forwarded, ("catalog_space", "routines", "now", "fence_at", "skips_last_statement")
    )
    begin_locking_tables, share_locks, use_tables, use_for_writing, write_to, fence_all = map(
        _forwarded, ("begin_locking_tables", "share_locks", "use_tables", "use_for_writing", "write_to", "fence_all")
    )

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._unguarded, name, value)

    def _refuse(self) -> NoReturn:
        raise InsufficientPrivilege(
            f'permission denied: role "{self.session.identity.role}" may not use the keys and records of tables'
        )

    @property
    def unguarded(self) -> RowTransaction:
        return self._unguarded

    @property
    def pending(self) -> PendingChecks:
        return self._unguarded.pending

    @property
    def rights(self) -> Rights:
        return rights_of(self._unguarded.catalog, self.session.identity.role)

    def sees_all(self, table: Table) -> bool:
        return self.rights.sees_all(table)

    def failed(self, table: Table, command: str, row: Sequence[object], *, is_new: bool = False) -> str | None:
        """The message of the policy that a whole row fails."""
        test = row_test(self.session, self.catalog, table, command, is_new)
        if test is None:
            return None
        if command != "select":
            self._unguarded.fence_all(test.guarded.used, writes=True)
        verdicts = self._verdicts.of(self._unguarded) if self._verdicts is not None and test.needs_rows else None
        return test.failed(self.session, self._unguarded, row, verdicts)

    def mask(self, table: Table) -> Callable[[Row], Row] | None:
        """Returns masking() for the table. Raises InsufficientPrivilege if the role may read nothing of the table."""
        known = _table_rights(rights := self.rights, table)
        if not known.is_readable:
            rights.require_use(table)
            rights.require_current(table)
            rights.require("select", table, ())
            known.is_readable = True
        return known.mask

    def hides_index(self, table: Table, index: Index) -> bool:
        """Whether the index reads a column that is hidden from the role, of which its order would tell."""
        return not self.rights.hidden_columns(table).isdisjoint(index_columns_of(index))

    def hide_values(self, error: QueryError) -> None:
        """Takes what the role may not read out of an error."""
        hide_values(error, self.rights, self.catalog)

    def query_of_keys(self, table: Table) -> plan.Query:
        """The query for the keys of the rows that the role may see. An index may serve its policies."""
        query: plan.Query | None = self.rights.cache.get(("keys", table.id))
        if query is None:
            key = plan.extra_column(BYTES)
            scan = plan.Scan(table.id, (plan.ScanColumn(key, plan.ROW_KEY),))
            query = self.rights.cache["keys", table.id] = plan.Query(scan, ("",), (key,))
        return query

    def shown(self, table: Table, row: Row | None, command: str = "select") -> Row | None:
        """Returns a whole row as the role sees it, or None if the policies for `command` hide it."""
        mask = self.mask(table)
        if row is None or self.failed(table, command, row) is not None:
            return None
        return row if mask is None else mask(row)

    def get(self, layout: TableLayout, row_key: bytes) -> Row | None:
        return self.shown(layout.table, self._unguarded.get(layout, row_key))

    def scan(
        self, layout: TableLayout, start: bytes | None = None, stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, Row]]:
        self.mask(layout.table)
        return (
            (key, shown)
            for key, row in self._unguarded.scan(layout, start, stop, reverse=reverse)
            if (shown := self.shown(layout.table, row)) is not None
        )

    def clear(self, layout: TableLayout) -> None:
        self.rights.require_use(layout.table)
        self.rights.require("truncate", layout.table)
        require_unrevoked_in_write(self.catalog, self.rights, layout.table, "TRUNCATE")
        self._unguarded.clear(layout)

    def delete_ranges(self, ranges: Iterable[tuple[bytes, bytes]]) -> None:
        self._refuse()

    def writer_class(self) -> type[GuardedWriter]:
        return GuardedWriter


class GuardedWriter(TableWriter):
    """A TableWriter that takes and gives rows as GuardedRows show them. A change of an existing row reads it, like an
    UPDATE with a WHERE, so it takes SELECT, and the new row must be visible. A row that the role may not change is left
    as it is."""

    def __init__(self, rules: TableRules, rows: GuardedRows, unfinished: Unfinished) -> None:
        self._shared, self._table, self._rights = rows, rules.table, rows.rights
        self._own: GuardedRows | None = None
        known = self._known = _table_rights(self._rights, rules.table)
        if not known.is_writable:
            self._rights.require_use(rules.table)
            require_calls_of_writes(rows.catalog, rules.table)
            known.is_writable = True
        rows.session.identity.require_writing("change rows")
        super().__init__(rules, rows.unguarded, unfinished)
        rows.fence_all(self._rights.role_ids, writes=True)

    def _take_turn(self) -> GuardedRows | None:
        """Returns the rows that test this writer's policies; None: it has none. The writers of a nested mutation take
        turns, and one may have changed what the policies of another read."""
        if self._known.has_policies and (self._own is None or self._own is not self._shared._turn):
            self._own = self._shared.for_statement()
        _set(self._shared, "_turn", self._own)
        return self._own

    def get(self, row_key: bytes, command: str = "select") -> Row | None:
        """None also if the policies for `command` hide the row."""
        rows, known = self._take_turn(), self._known
        mask = known.mask if known.is_readable else self._shared.mask(self._table)
        row = self._transaction_rows.get(self.layout, row_key)
        if row is None or (rows is not None and rows.failed(self._table, command, row) is not None):
            return None
        return row if mask is None else mask(row)

    def insert(self, values: Sequence[object], arbiter: int | None = None) -> Row | None:
        self._require_write("INSERT", [position for position, value in enumerate(values) if value is not DEFAULT])
        return self._checked(super().insert, values, arbiter)

    def update(self, row_key: bytes, old: Row, values: Sequence[object]) -> Row | None:
        self._require_write("UPDATE", [position for position, value in enumerate(values) if value is not old[position]])
        return self._checked(super().update, row_key, old, values) if self._allows("update", row_key) else None

    def _require_write(self, event: str, positions: Sequence[int]) -> None:
        """Checks the grants for an "INSERT", "UPDATE" or "DELETE" that assigns to the columns at these positions."""
        if (key := (event, *positions)) in self._known.writes:
            return
        table, rights = self._table, self._rights
        columns = [table.columns[position] for position in positions]
        given = [column.id for column in columns if event == "INSERT" or column.generated is None]
        rights.require(event.lower(), table, None if event == "DELETE" else given)
        if event == "INSERT":
            rights.require_sequences(table, given)
        require_unrevoked_in_write(self._shared.catalog, rights, table, event, given)
        self._known.writes.put(key, None)

    def may_update(self, row_key: bytes) -> bool:
        return self.get(row_key, "update") is not None

    def _allows(self, command: str, row_key: bytes) -> bool:
        """Whether no policy keeps the role from the row. Without policies the change itself finds out if it exists."""
        return (self._take_turn() is None and self._known.is_readable) or self.get(row_key, command) is not None

    def delete(self, row_key: bytes) -> bool:
        self._require_write("DELETE", ())
        return self._allows("delete", row_key) and super().delete(row_key)

    def holder(self, index: int, values: Sequence[object]) -> bytes | None:
        table, rows = self._table, self._take_turn() or self._shared
        self._rights.require("update", table, ())
        self._rights.require(
            "select",
            table,
            table.primary_key if index == table.id else index_columns_of(self.layout.index(index).index),
        )
        row_key = super().holder(index, values)
        row = None if row_key is None else rows.unguarded.get(self.layout, row_key)
        if row is not None and (message := rows.failed(table, "update", row)) is not None:
            raise InsufficientPrivilege(message, table=table.name)
        return row_key

    def _checked(self, change: Callable[..., Row | None], *arguments: object) -> Row | None:
        """Calls `change` with the policies checked for this row alone, not for the rows that its foreign keys
        change."""
        rows, known = self._take_turn(), self._known
        set_checks(self, () if rows is None else ((None, partial(self._require, rows)),))
        try:
            row = change(*arguments)
        except QueryError as error:
            hide_values(error, self._rights, self._shared.catalog)
            raise
        finally:
            set_checks(self, ())
        return row if row is None or known.mask is None else known.mask(row)

    def _require(self, rows: GuardedRows, command: str, is_new: bool, row: Sequence[object]) -> None:
        if (message := rows.failed(self._table, command, row, is_new=is_new)) is not None:
            raise InsufficientPrivilege(message, table=self._table.name)
