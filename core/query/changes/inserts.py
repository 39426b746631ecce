"""Compiles INSERT to a program (programs.py): rows of VALUES or of a query, with ON CONFLICT and RETURNING.

    INSERT INTO t VALUES (?, lower(?)) ON CONFLICT (id) DO UPDATE SET n = t.n + 1 RETURNING n

    cells       ? | lower(?)                          the expressions of each row of VALUES, over a row of parameters
    writer      inserts rows until a key exists  ->   the existing row is updated, and the writer continues
    RETURNING   is computed from the rows as stored

The same program takes one row of parameters or thousands, whose rows all go to the writer in one call.
"""
from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.row_writer import RowInsert
from phantomdb.core.query import plan
from phantomdb.core.query.changes.programs import CONTEXT, Compiler, NotPlain, Row, Write
from phantomdb.core.query.planning.facts import SUBQUERY, VOLATILE, facts
from phantomdb.core.query.planning.rewrite import columns_of, references, substitute, walk
from phantomdb.core.query.rows.evaluate import compile_expression
from phantomdb.core.tables.index_layout import picker

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_expressions import RowExpression
    from phantomdb.core._ext.rows.row_format import ColumnIndex
    from phantomdb.core._ext.storage.transaction import TransactionCore
    from phantomdb.core.catalog.objects import Sequence as SequenceObject
    from phantomdb.core.query.changes.programs import ChangeProgram

# (transaction, row to insert, rows that the statement has stored so far) -> the row as it is stored now; None: DO
# NOTHING; or GIVE_UP
Resolve = Callable[["TransactionCore", Row, list[Row]], Any]
GIVE_UP = object()


class InsertCompiler(Compiler):
    """Compiles one INSERT. Its query or its cells begin with the table's columns, in their order."""

    def insert(self, statement: plan.Insert) -> ChangeProgram:
        table = self.layout.table
        assigned = {assignment.target: assignment.expression for assignment in statement.assignments
                    if not isinstance(assignment.expression, plan.Default)}
        if isinstance(self.source, plan.Values):
            self.source, assigned = self._without_defaults(self.source, assigned)
        sequences = [(position, self.catalog.sequence(column.sequence)) for position, column in enumerate(table.columns)
                     if column.sequence is not None and column.id not in assigned]
        values = {column.id: assigned.get(column.id) or self.default(column) for column in table.columns}
        is_written_out = isinstance(self.source, plan.Values)
        if is_written_out:
            self.set_written(values)
        else:
            self.set_values(values)
        tests, parents = self.tests(), self.parents()
        if parents and statement.on_conflict is not None:
            raise NotPlain                                   # the writer does not tell why it refuses a row
        resolve = self._resolver(statement.on_conflict)
        returned = self.returned(statement.returning)
        write = self._writer(sequences, tests, parents, resolve)
        if not is_written_out:
            return self.program(None, write, returned)
        assert isinstance(self.source, plan.Values)
        numbers = [column.id for column in self.source.columns]
        cells = []
        for row in self.source.rows:
            of_row = dict(zip(numbers, row, strict=True))
            cells.append(tuple([_cell(item.expression, of_row) for item in self.items]))
        return self.program(None, write, returned, tuple(cells))

    def _without_defaults(self, source: plan.Values, assigned: dict[int, plan.Expression]
                          ) -> tuple[plan.Values, dict[int, plan.Expression]]:
        """The same rows with each DEFAULT replaced by its value."""
        if not any(isinstance(cell, plan.Default) for row in source.rows for cell in row):
            return source, assigned
        rows, assigned = [list(row) for row in source.rows], dict(assigned)
        for position, column in enumerate(source.columns):
            defaults = [isinstance(row[position], plan.Default) for row in rows]
            target = next((number for number, expression in assigned.items() if expression == column), None)
            if not any(defaults):
                continue
            if target is None:
                raise NotPlain
            stored = self.layout.table.column_by_id(target)
            if stored.sequence is not None and not all(defaults):
                raise NotPlain
            if stored.sequence is not None:
                del assigned[target]
            for row, is_default in zip(rows, defaults, strict=True):
                if is_default:
                    row[position] = self.default(stored)
        return plan.Values(source.columns, tuple(map(tuple, rows))), assigned

    def set_written(self, values: dict[int, plan.Expression]) -> None:
        """set_values() for VALUES: generated columns are computed from the expressions of each row."""
        generated = [column for column in self.layout.table.columns if column.generated is not None]
        if generated and any(facts(part).traits & VOLATILE for part in walk((*values.values(), self.source))
                             if isinstance(part, plan.Expression)):
            raise NotPlain
        for column in generated:
            assert column.generated is not None
            values[column.id] = substitute(column.generated.bound, lambda part, _: values.get(part.id) if isinstance(
                part, plan.Column) else None)
        self.set_items(values)

    # ---------------------------------------------------------------- writing

    def _writer(self, sequences: list[tuple[int, SequenceObject]], tests: tuple[RowExpression, ...],
                parents: tuple[ColumnIndex, ...], resolve: Resolve | None) -> Write:
        layout, numbers = self.layout, self.engine.tables.sequences
        insert_many, accepts, table = self.writer.insert_many, self.writer.accepts, layout.table.id
        has_hidden_key, next_ids = layout.has_hidden_key, numbers.next_row_ids
        complete = None if layout.collection is None else layout.collection.completed
        if not sequences and complete is None and not has_hidden_key and resolve is None:
            return RowInsert(self.writer, tests, parents)

        def write(core: TransactionCore, rows: list[Row], is_raw: bool) -> int | None:
            taken = []
            for index, row in enumerate(rows if sequences else ()):
                values = list(row)
                for position, sequence in sequences:
                    values[position] = numbers.next(sequence)
                    taken.append((sequence, values[position]))
                rows[index] = tuple(values)
            if taken:
                for sequence, value in taken[-len(sequences):]:
                    numbers.note(sequence, value)
            written = write_rows(core, rows, is_raw)
            if written is None:                              # the general path takes numbers of its own
                for sequence, value in reversed(taken):
                    numbers.take_back(sequence, value)
            return written

        def write_rows(core: TransactionCore, rows: list[Row], is_raw: bool) -> int | None:
            if complete is not None:
                rows[:] = [(*complete(row[0], row[1]), *row[2:]) for row in rows]
            total = len(rows)
            first = next_ids(table, total).start if has_hidden_key and total else None
            waiting = rows if total == 1 else iter(rows)
            done = insert_many(core, waiting, first, tests, is_raw, parents)
            if done == total:
                return total
            if resolve is None:
                return None
            stored_rows = rows[:done]
            while done < total:                              # the writer has stopped at an existing key
                row = rows[done]
                done += 1
                stored: Any = resolve(core, row, stored_rows) if accepts(row, tests, is_raw) else GIVE_UP
                if stored is GIVE_UP:
                    return None
                if stored is not None:
                    stored_rows.append((*stored, *row[len(stored):]))
                if done < total:
                    more = insert_many(core, waiting, None if first is None else first + done, tests, is_raw, parents)
                    stored_rows += rows[done:done + more]
                    done += more
            rows[:] = stored_rows
            return len(stored_rows)

        return write

    # ---------------------------------------------------------------- ON CONFLICT

    def _resolver(self, clause: plan.OnConflict | None) -> Resolve | None:
        if clause is None:
            return None
        if clause.index is None and not clause.assignments:
            return lambda core, row, stored_rows: None
        layout = self.layout
        existing = self._finder(clause.index)
        if not clause.assignments:                           # a conflict with any other unique key is an error
            return lambda core, row, stored_rows: None if existing(core, row) else GIVE_UP
        width = len(layout.table.columns)
        positions = {item.column.id: layout.positions[item.stored] for item in clause.existing if item.stored > 0}
        positions |= {item.column.id: width + layout.positions[item.stored]
                      for item in clause.proposed if item.stored > 0}
        condition = None if clause.condition is None else self._beside(clause.condition, positions, width)
        parts = []
        for assignment in clause.assignments:
            parts.append((layout.positions[assignment.target],
                          self._beside(self.assigned(assignment), positions, width)))
        stored_positions = {column.id: position for position, column in enumerate(layout.table.columns)}
        checks = tuple([compile_expression(check.condition.bound, stored_positions, CONTEXT)
                        for check in layout.table.checks])
        update, row_key_of, accepts = self.writer.update, layout.row_key, self.writer.accepts
        complete = None if layout.collection is None else layout.collection.completed
        generated = layout.generated

        def resolve(core: TransactionCore, row: Row, stored_rows: list[Row]) -> Any:
            matches = existing(core, row)
            if not matches:
                return GIVE_UP
            *values, row_key = matches[0]
            old = tuple(values)
            if stored_rows and (layout.has_hidden_key or any(row_key_of(other) == row_key for other in stored_rows)):
                return GIVE_UP                               # changing a row twice is an error
            whole = (*old, *row)
            if condition is not None and condition(whole) is not True:
                return None
            for position, evaluate in parts:
                values[position] = evaluate(whole)
            if complete is not None:
                values = list(complete(*values))
            for position, compute in generated:
                values[position] = compute(values)
            new = tuple(values)
            return new if accepts(new, checks, False) and update(core, row_key, old, new) else GIVE_UP

        return resolve

    def _beside(self, expression: plan.Expression, positions: dict[int, int], width: int) -> RowExpression:
        """The expression over the existing row followed by the proposed one, which also has the parameters."""
        extended = dict(positions)

        def as_column(part: Any, _inside: bool) -> Any:
            if isinstance(part, plan.Subquery):
                raise NotPlain
            if not isinstance(part, plan.Parameter):
                return None
            column = plan.extra_column(part.type)
            extended[column.id] = width + self.position(part)
            return column

        moved = substitute(expression, as_column)
        if not references(moved) <= extended.keys():
            raise NotPlain
        self.computed.append(moved)
        return compile_expression(moved, extended, CONTEXT)

    def _finder(self, number: int | None) -> Callable[[TransactionCore, Row], list[Row]]:
        """(transaction, proposed row) -> the row with the same unique key, followed by its row key."""
        layout = self.layout
        reader = layout.reader(self.engine.store.engine, [*(column.id for column in layout.table.columns),
                                                          plan.ROW_KEY])
        if number == layout.table.id and not layout.has_hidden_key:
            pick_key, get = picker(layout.key_positions), reader.get
            return lambda core, row: get(core, pick_key(row))
        index = None if number is None else layout.index(number)
        if index is None or index.plain is None:
            raise NotPlain
        keys, through = index.keys, reader.through
        pick = picker([layout.positions[part.column or 0] for part in index.index.columns])

        def find(core: TransactionCore, row: Row) -> list[Row]:
            values = pick(row)
            matches: list[Row] = [] if None in values else through(core, keys.codec, *keys.range(values), 1)
            return matches

        return find


def _cell(expression: plan.Expression, cells: dict[int, plan.Expression]) -> plan.Expression:
    """`expression` for one row of VALUES, with columns replaced by the row's `cells`, which are by column id."""
    if isinstance(expression, plan.Column):
        expression = cells[expression.id]
    if facts(expression).traits & SUBQUERY:
        raise NotPlain
    if not columns_of(expression):
        return expression
    return substitute(expression, lambda part, _: cells.get(part.id) if isinstance(part, plan.Column) else None)
