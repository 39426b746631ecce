"""The row changes of one statement, and the checks that are possible only after all of them.

    statement = RowStatement(rows)
    writer = statement.writer(table id)
    writer.insert(...), writer.update(...), writer.delete(...)
    statement.finish()

finish() works in rounds until nothing is left to do:

    1. write postponed entries and rows: UPDATE t SET x = x + 1 may temporarily give two rows the same key
    2. handle removed parents: RESTRICT refuses; CASCADE, SET NULL and SET DEFAULT change the children, which may
       create more work for 1 and 2

Then foreign keys are checked, since all rows of the statement exist by now. Deferred ones are checked at commit. Last,
the triggers AFTER the changes run.

A failed statement leaves its changes behind: the caller must roll back to a savepoint made before it.
"""
from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core.catalog.objects import Action, ForeignKey, Table
from phantomdb.core.query.errors import WrongObjectType
from phantomdb.core.query.values.casts import caster
from phantomdb.core.tables.constraints import Departure, Orphan, children_of
from phantomdb.core.tables.rows import DEFAULT
from phantomdb.core.tables.writer import Change, TableWriter

if TYPE_CHECKING:
    from phantomdb.core.tables.index_layout import Row
    from phantomdb.core.tables.layout import TableLayout
    from phantomdb.core.tables.row_triggers import BlockTrigger
    from phantomdb.core.tables.rows import RowTransaction
    from phantomdb.core.values import Value


class RowStatement:
    """The writers of one statement, and the checks at its end."""

    __slots__ = ("_announced", "changes", "departures", "orphans", "rows", "writers")

    def __init__(self, rows: RowTransaction) -> None:
        self.rows = rows
        self.writers: dict[int, TableWriter] = {}
        self.changes: list[Change] = []                  # of tables with triggers
        self._announced: list[Change] = []
        self.departures: list[Departure] = []            # parents that no longer exist
        self.orphans: list[Orphan] = []                  # children that had no parent when they were written

    def writer(self, table: int, *, is_upkeep: bool = False) -> TableWriter:
        """The statement's writer for the table, always the same. `is_upkeep`: the database itself rewrites or expires
        rows, which fires no triggers. UndefinedTable; WrongObjectType: a materialized view, unless it is upkeep."""
        table_writer = self.writers.get(table)
        if table_writer is None:
            layout = self.rows.layout(table)
            if layout.table.materialized is not None and not is_upkeep:
                raise WrongObjectType(f'cannot change materialized view "{layout.table.name}"', table=layout.table.name)
            table_writer = self.writers[table] = TableWriter(self.rows, layout, self.orphans, self.departures,
                                                             self.changes, not is_upkeep)
        return table_writer

    def announce(self, layout: TableLayout, *, has_new: bool, has_old: bool) -> None:
        """Says that the statement inserts, updates or deletes: triggers FOR EACH STATEMENT run even if no row
        changes."""
        if layout.after:
            nulls = (None,) * len(layout.table.columns)
            self._announced.append((layout, nulls if has_new else None, nulls if has_old else None))

    def finish(self) -> None:
        """Completes postponed writes and runs all checks. UniqueViolation, ForeignKeyViolation, and the errors of
        cascades."""
        gone: list[Departure] = []
        while True:
            for writer in list(self.writers.values()):
                writer.settle()
            if not self.departures:
                break
            batch = list(self.departures)
            self.departures.clear()
            gone += _act_on_children(self, batch)
        checks: list[Orphan | Departure] = [*gone, *self.orphans]
        for check in checks:
            if not self.rows.pending.defer(check):
                check.verify(self.rows)
        self.orphans.clear()
        if self.changes or self._announced:
            self._fire()

    def _fire(self) -> None:
        """Runs the triggers AFTER the changes."""
        changes, announced, self._announced = list(self.changes), self._announced, []
        self.changes.clear()
        for layout, new, old in changes:
            for trigger in layout.after:
                if not trigger.trigger.for_statement:
                    trigger.fire(self.rows.routines, new, old)
        last: dict[tuple[int, str, bool, bool], tuple[BlockTrigger, Row | None, Row | None]] = {}
        for layout, new, old in (*changes, *announced):
            for trigger in layout.after:
                if trigger.trigger.for_statement and trigger.is_for(new, old):
                    last.setdefault((layout.table.id, trigger.trigger.name, new is None, old is None),
                                    (trigger, new, old))
        for trigger, new, old in last.values():
            trigger.fire(self.rows.routines, new, old)


# -------------------------------------------------------------------- actions of foreign keys

class _Change:
    """The planned change of one child: its new values, or None to delete it."""

    __slots__ = ("defaulted", "old", "values")

    def __init__(self, old: Row) -> None:
        self.old = old
        self.values: list[Any] | None = list(old)
        self.defaulted: list[str] = []                       # foreign keys whose columns are set to their defaults


def _act_on_children(statement: RowStatement, batch: Iterable[Departure]) -> list[Departure]:
    """Applies the actions of the foreign keys to the children, and returns the departures that only need verifying. All
    children are found before the first is changed, because an update may exchange the keys of two parents."""
    rows = statement.rows
    by_key: dict[tuple[int, str, bool], list[Departure]] = {}
    for departure in batch:
        by_key.setdefault((departure.table, departure.name, departure.became is None), []).append(departure)
    left: list[Departure] = []
    changes: dict[tuple[int, bytes], _Change] = {}
    for (_, _, is_delete), departures in by_key.items():
        foreign_key = departures[0].constraint(rows)
        assert foreign_key is not None
        child, key = foreign_key
        action = key.on_delete if is_delete else key.on_update
        if action is Action.NO_ACTION:
            left += departures
        elif action is Action.RESTRICT:
            for departure in departures:
                departure.refuse_children(rows, child, key)
        else:
            for departure, row_key, row in children_of(rows, child, key, departures):
                change = changes.setdefault((child.id, row_key), _Change(row))
                _plan_change(rows, change, child, key, action, departure.became)
    for (table, row_key), change in changes.items():
        _apply(statement, table, row_key, change)
    return left


def _plan_change(rows: RowTransaction, change: _Change, child: Table, key: ForeignKey, action: Action,
                 became: tuple[Value, ...] | None) -> None:
    if action is Action.CASCADE and became is None:
        change.values = None
    if change.values is None:
        return
    layout = rows.layout(child.id)
    positions = [layout.positions[number] for number in key.columns]
    values: Sequence[Any] = [None] * len(positions)
    if action is Action.SET_DEFAULT:
        values = [DEFAULT] * len(positions)
        change.defaulted.append(key.name)
    elif action is Action.CASCADE:
        assert became is not None
        target = rows.catalog.table(key.target)
        values = [caster(target.column_by_id(other).type, child.columns[at].type, False)(value)
                  for at, other, value in zip(positions, key.target_columns, became, strict=True)]
    for at, value in zip(positions, values, strict=True):
        change.values[at] = value


def _apply(statement: RowStatement, table: int, row_key: bytes, change: _Change) -> None:
    writer = statement.writer(table)
    if change.values is None:
        writer.remove(row_key, change.old)
        return
    row = writer.replace(row_key, change.old, change.values)
    if change.defaulted:             # check the new parent, too: the default may be the value that was just removed
        new_key = row_key if writer.layout.has_hidden_key else writer.layout.row_key(row)
        statement.orphans += [Orphan(table, name, new_key) for name in change.defaulted]
