"""The row changes of one statement, and the work that is possible only after all of them.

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
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core._ext.rows.row_writer import RowWriter, Unfinished
from phantomdb.core.catalog.objects import Action, Table
from phantomdb.core.query.errors import WrongObjectType
from phantomdb.core.query.values.casts import caster
from phantomdb.core.tables.constraints import Departure, Orphan, Reference
from phantomdb.core.tables.rows import DEFAULT
from phantomdb.core.tables.writer import TableWriter

if TYPE_CHECKING:
    from phantomdb.core.tables.rows import RowTransaction
    from phantomdb.core.tables.rules import TableRules

T = TypeVar("T")


class RowStatement:
    """The writers of one statement."""

    __slots__ = ("_unfinished", "_writers", "rows")

    def __init__(self, rows: RowTransaction) -> None:
        self.rows = rows
        self._writers: dict[int, TableWriter] = {}
        self._unfinished = Unfinished()

    def writer(self, table: int, *, is_upkeep: bool = False) -> TableWriter:
        """The statement's writer for the table, always the same. `is_upkeep`: the database itself rewrites or expires
        rows, which fires no triggers. UndefinedTable; WrongObjectType: a materialized view, unless it is upkeep."""
        writer = self._writers.get(table)
        if writer is None:
            rules = self.rows.layouts.rules(self.rows.catalog, table, fires_triggers=not is_upkeep)
            if not is_upkeep:
                require_changeable(rules.table)
            writer = self._writers[table] = TableWriter(rules, self.rows, self._unfinished)
        return writer

    def finish(self) -> None:
        """Completes postponed writes and runs all checks. UniqueViolation, ForeignKeyViolation, and the errors of
        cascades and triggers."""
        if self._writers:
            finish(next(iter(self._writers.values())))


def require_changeable(table: Table) -> None:
    if table.materialized is not None:
        raise WrongObjectType(f'cannot change materialized view "{table.name}"', table=table.name)


def finish(writer: RowWriter) -> None:
    """Does what a statement's writers have left unfinished; `writer` is one of them."""
    unfinished, core, rows = writer.unfinished, writer.core, writer.rows
    assert unfinished is not None
    gone: dict[Reference, list[Departure]] = {}
    while unfinished.waiting or unfinished.departures:
        for rules, index, key, value, row_key, record in _taken(unfinished.waiting):
            _writer(writer, rules).write_waiting(index, key, value, row_key, record)
        _act_on_children(writer, _taken(unfinished.departures), gone)
    for reference, departures in gone.items():
        if reference.is_deferrable and rows is not None:
            departures = [departure for departure in departures if not rows.pending.defer(departure)]
        reference.verify_departures(core, rows, departures)
    if unfinished.orphans:
        for reference, row_key in _taken(unfinished.orphans):
            if not (reference.is_deferrable and rows is not None and rows.pending.defer(
                    Orphan(reference.child.table.id, reference.key.name, row_key))):
                reference.verify_orphan(core, rows, row_key)
    for triggers, new, old in _taken(unfinished.changes):
        for trigger in triggers:
            trigger.fire(writer.routines, new, old)
    if unfinished.operations:
        once = {item: None for operation in unfinished.operations for item in operation.after_statement}
        unfinished.operations.clear()
        for trigger, event in once:
            trigger.fire_once(writer.routines, event)


def _taken(items: list[T]) -> list[T]:
    """Empties the list, and returns what it had."""
    taken = items.copy()
    items.clear()
    return taken


def _writer(first: RowWriter, rules: TableRules) -> RowWriter:
    """A writer for another table in the same statement."""
    if first.rows is not None and rules is not first.rules:
        first.rows.fence_all([rules.number, *(key.target for key in rules.table.foreign_keys)], writes=True)
    writer = RowWriter(rules, first.core, first.rows, first.numbers, first.unfinished)
    writer.routines = first.routines
    return writer


# -------------------------------------------------------------------- actions of foreign keys

def _act_on_children(first: RowWriter, batch: Iterable[tuple[Reference, Departure]],
                     gone: dict[Reference, list[Departure]]) -> None:
    """Applies the actions of the foreign keys to the children, and adds to `gone` the departures that only need
    verifying. All children are found before the first is changed, because an update may exchange the keys of two
    parents."""
    core, rows = first.core, first.rows
    by_key: dict[tuple[Reference, bool], list[Departure]] = {}
    for reference, departure in batch:
        by_key.setdefault((reference, departure.became is None), []).append(departure)
    changes: dict[int, dict[bytes, dict[int, object] | None]] = {}   # table -> row key -> new values; None: delete
    for (reference, is_delete), departures in by_key.items():
        action = reference.key.on_delete if is_delete else reference.key.on_update
        if action is Action.NO_ACTION:
            gone.setdefault(reference, []).extend(departures)
        elif action is Action.RESTRICT:
            reference.refuse_children(core, rows, departures)
        elif children := reference.children(core, rows, departures):
            of_table = changes.setdefault(reference.child.table.id, {})
            for departure, row_key in children:
                if action is Action.CASCADE and is_delete:
                    of_table[row_key] = None
                elif (values := of_table.setdefault(row_key, {})) is not None:
                    new = _new_values(reference, action, departure)
                    values.update(zip(reference.child_positions, new, strict=True))
            if action is Action.SET_DEFAULT:                 # the default may be the value that was just removed
                gone.setdefault(reference, []).extend(departures)
    for table, of_table in changes.items():
        rules = first.rules.of_table(table)
        writer = _writer(first, rules)
        for row_key, values in of_table.items():
            if values is None:
                writer.delete_one(rules.deleting(), row_key)
            else:
                writer.update_one(rules.updating(tuple(values)), row_key, tuple(values.values()), ())


def _new_values(reference: Reference, action: Action, departure: Departure) -> Sequence[object]:
    if action is not Action.CASCADE:
        return [DEFAULT if action is Action.SET_DEFAULT else None] * len(reference.child_positions)
    assert departure.became is not None
    sources, targets = reference.parent.table.columns, reference.child.table.columns
    return [caster(sources[source].type, targets[target].type, False)(value) for source, target, value in zip(
        reference.parent_positions, reference.child_positions, departure.became, strict=True)]
