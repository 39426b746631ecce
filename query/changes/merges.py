"""MERGE: the first clause that applies to a row of the source says what the row writer does with it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.query._ext.rows.spilling import KeyCounts, batched
from phantomdb.query._ext.rows.writing import (
    BATCH_ROWS,
    RowWriter,
    Unfinished,
    finish,
    require_unchanged,
    set_checks,
    with_keys_ahead,
)
from phantomdb.query._ext.values import RowExpression, computed_rows
from phantomdb.query.errors import CardinalityViolation

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.rows.writing import Operation
    from phantomdb.query.result import Row
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.tables.rules import TableRules


class Clause(NamedTuple):
    is_matched: bool
    condition: RowExpression | None
    operation: Operation | None  # None: DO NOTHING
    values: tuple[RowExpression, ...]


class RowMerge:
    """Applies the clauses of a MERGE. A source row begins with the row key of its match, or None. The expressions read
    that row, followed by the tail (see ChangeProgram)."""

    def __init__(self, rules: TableRules, clauses: Sequence[Clause]) -> None:
        self._rules, self._clauses = rules, clauses

    def run(
        self,
        core: TransactionCore,
        rows: RowTransaction,
        source: Iterable[Row],
        tail: Row,
        checks: tuple[tuple[str | None, Callable[..., object]], ...],
        unfinished: Unfinished | None = None,
        is_interleaved: bool = False,
    ) -> int:
        """Returns the number of changed rows. The arguments are those of RowChange.run()."""
        writer = RowWriter(self._rules, core, rows, rows.sequences, unfinished)
        set_checks(writer, checks)
        touched: KeyCounts[bytes] = KeyCounts("changed keys")
        count, mark = 0, core.mark()
        operations = [clause.operation for clause in self._clauses if clause.operation is not None]
        writer.announce_all(sorted(operations, key=lambda item: ("INSERT", "UPDATE", "DELETE").index(item.event)))
        if core.engine.routing is not None and not is_interleaved:  # the source has computed all else
            source = self._with_keys_ahead(writer, iter(source), tail)
        for row in source:
            row_key, whole = row[0], (*row, *tail)
            clause = self._clause_for(whole)
            if clause is None or (operation := clause.operation) is None:
                continue
            if row_key in touched:
                raise CardinalityViolation(
                    "MERGE command cannot affect row a second time", table=self._rules.table.name
                )
            if checks and row_key is not None and (old := rows.get(self._rules.layout, row_key)) is not None:
                checks[0][1](operation.event.lower(), False, old)  # only policies check a MERGE
            (values,) = computed_rows((whole,), clause.values)
            if operation.event == "UPDATE":
                require_unchanged(writer, row_key, mark)
            if row_key is None:
                count += writer.insert_one(operation, values) is not None
            elif (
                writer.delete_one(operation, row_key)
                if operation.event == "DELETE"
                else writer.update_one(operation, row_key, values, ())
            ):
                touched.add(row_key)
                count += 1
        set_checks(writer, ())
        if unfinished is None:
            finish(writer)
        return count

    def _with_keys_ahead(self, writer: RowWriter, source: Iterator[Row], tail: Row) -> Iterator[Row]:
        """Yields the rows. What their clauses will ask of other nodes is fetched for a batch at a time."""
        for batch in batched(source, BATCH_ROWS):
            changes: defaultdict[Operation, list[Row]] = defaultdict(list)
            for row in batch:
                if (clause := self._clause_for(whole := (*row, *tail))) and clause.operation is not None:
                    (values,) = computed_rows((whole,), clause.values)
                    changes[clause.operation].append((*values, row[0], None))
            for operation, its_rows in changes.items():
                with_keys_ahead(writer, operation, its_rows)
            yield from batch

    def _clause_for(self, row: tuple[object, ...]) -> Clause | None:
        for clause in self._clauses:
            if clause.is_matched is (row[0] is not None) and (
                clause.condition is None or clause.condition(row) is True
            ):
                return clause
        return None
