"""Selects few rows of a large table without an index, for the row executor, from columns in memory.

    WHERE k = 7        Arrow compares 50,000 values in some microseconds, and only matching rows are created

DuckDB reads the same columns (vector/column_cache.py), but needs milliseconds to prepare a statement: much for one that
runs once, and more than a join of so few rows takes.
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.row_expressions import EvaluationContext, RowExpression
from phantomdb.core._ext.rows.row_operators import TooManyRows
from phantomdb.core.query import context as statement_context
from phantomdb.core.query import plan
from phantomdb.core.query.planning.access_terms import Choice, terms
from phantomdb.core.query.planning.facts import SUBQUERY, facts
from phantomdb.core.values import Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core.query.engine import QueryEngine

FEWEST_ROWS = 5000                       # smaller tables are read row by row
START_COST = 1500.0                      # in units of a row read in key order
COMPARED_COST = 0.01                     # for each row of the table
RESULT_COST = 3.0                        # for each matching row

_COMPARISONS = {"=": "equal", "<": "less", "<=": "less_equal", ">": "greater", ">=": "greater_equal"}
# Kinds that Arrow compares as we do. Others order NaN differently, or have several scales.
_KINDS = frozenset({Kind.BOOL, Kind.INT, Kind.TEXT, Kind.BYTES, Kind.DATE, Kind.TIME, Kind.TIMESTAMP,
                    Kind.TIMESTAMPTZ})
Test = tuple[int, str, plan.Expression]  # position of a column in the scan, Arrow's function, value to compare with


def tests_of(scan: plan.Scan, conditions: Sequence[plan.Expression]) -> tuple[list[Test], list[plan.Expression]]:
    """(tests that Arrow can do, the remaining conditions). Without a test, columns in memory do not help."""
    sources = {item.column.id: item.source for item in scan.columns}
    positions = {item.source: position for position, item in enumerate(scan.columns) if isinstance(item.source, int)}
    tests, answered = [], set()
    for term in terms(conditions, sources):
        side = term.side
        if isinstance(side, plan.Column) and side.type.kind in _KINDS and term.operator in _COMPARISONS and not (
                side.type.is_padded or term.path or term.is_element or isinstance(term.value, Choice)
                or facts(term.value).columns or facts(term.value).traits & SUBQUERY):
            tests.append((positions[side.id], _COMPARISONS[term.operator], term.value))
            if term.exact:
                answered.add(id(term.condition))
    return tests, [condition for condition in conditions if id(condition) not in answered]


def rows_of(scan: plan.Scan, tests: Sequence[Test], values: Sequence[RowExpression], engine: QueryEngine,
            context: EvaluationContext) -> Callable[[], list[tuple[Any, ...]]]:
    """A function that returns the rows that pass all tests, in the transaction of the run. TooManyRows: the columns are
    not in memory."""
    def read() -> list[tuple[Any, ...]]:
        from phantomdb.core.query.vector.connections import Stream
        from phantomdb.core.query.vector.table_reading import read_scan
        from phantomdb.core.query.vector.values import to_python
        constants = [value(()) for value in values]
        if None in constants:                                    # nothing equals NULL
            return []
        table = read_scan(engine, context.rows, scan, statement_context.current().check)
        if isinstance(table, Stream):
            raise TooManyRows
        left = _selected(table, [(position, name, value, expression.type) for (position, name, expression), value
                                 in zip(tests, constants, strict=True)])
        return list(zip(*[to_python(column, item.column.type) for column, item
                          in zip(left.columns, scan.columns, strict=True)], strict=True))
    return read


def _selected(table: pa.Table, tests: Sequence[tuple[int, str, Any, Type]]) -> pa.Table:
    import pyarrow.compute as pc

    from phantomdb.core.query.vector.values import to_arrow
    mask: Any = None
    for position, name, value, type_ in tests:
        matches = pc.call_function(name, [table.column(position), to_arrow([value], type_)[0]])
        mask = matches if mask is None else pc.call_function("and", [mask, matches])
    return table.filter(mask)
