"""Reads the rows that a definition works on, by the operators of the row executor.

A planned query would not do: the rows may still have an earlier definition than the catalog's, a new constraint must
not be relied on, and no policy may hide a row.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple, TypeVar

from phantomdb.core.support.stopping import check
from phantomdb.query._ext.rows import ComputeRows, RangeRead, RowProgram
from phantomdb.query._ext.values import Constant, EvaluationContext, RowExpression, RowFunction
from phantomdb.query.catalog.keys import id_range
from phantomdb.query.catalog.objects import Column
from phantomdb.query.indexes.keys import Row
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import facts
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.values import BYTES, Value

T = TypeVar("T")
KEY = plan.Column(BYTES, plan.ROW_KEY, "key")
RECORD = plan.Column(BYTES, plan.ROW_RECORD, "record")


class KeyRange(NamedTuple):
    """The keys that begin with the values `equal`, and go on with one from `low` to before `high`; None: no bound."""

    equal: Row = ()
    low: Value = None
    high: Value = None


ALL_KEYS = KeyRange()


def value_of(column: Column) -> plan.Column:
    return plan.Column(column.type, column.id, column.name)


def is_empty(rows: RowTransaction, table: int) -> bool:
    """Most tables of a migration are, and work on them needs no layout. This is a read like that of the work itself."""
    return next(iter(rows.space.scan(*id_range(table), False, 1)), None) is None


def has_row(rows: RowTransaction, layout: TableLayout, condition: plan.Expression, keys: KeyRange = ALL_KEYS) -> bool:
    """Whether the condition is true for some row."""
    return select(rows, layout, [KEY], any, condition, keys)


def select(
    rows: RowTransaction,
    layout: TableLayout,
    outputs: Sequence[plan.Expression],
    consume: Callable[[Iterable[Row]], T],
    condition: plan.Expression | None = None,
    keys: KeyRange = ALL_KEYS,
) -> T:
    """Calls `consume` with the outputs of each row that meets the condition and has not expired. It may write: the rows
    are those before its call. Only the columns that are used are decoded."""
    core, context = rows.transaction.core, EvaluationContext()
    is_alive = rows.life_test(layout)
    used = {number for part in (*outputs, condition) if part is not None for number in facts(part).columns}
    sources = sorted(used) if is_alive is None else [*layout.positions, KEY.id, RECORD.id]
    positions = {number: position for position, number in enumerate(sources)}

    tests: dict[RowExpression, Iterable[int]] = {}  # each with the positions that it reads
    if is_alive is not None:
        tests[RowFunction(is_alive)] = layout.positions.values()
    if condition is not None:
        tests[compile_expression(condition, positions, context)] = [positions[n] for n in facts(condition).columns]
    low, high = (None if value is None else Constant(value) for value in (keys.low, keys.high))
    read = RangeRead(
        layout.reader(core.engine, sources),
        layout.keys.prefix,
        layout.keys.codec,
        index=None,
        equal=map(Constant, keys.equal),
        low=low,
        high=high,
        bounds=None if low is None and high is None else (True, False),
        tests=tests,
        base=0,
        is_reverse=False,
        tested=tests.values(),
    )
    computed = {at: compile_expression(output, positions, context) for at, output in enumerate(outputs, len(sources))}
    root = ComputeRows(read, list(computed.items()))
    program = RowProgram(core.engine, root, len(sources) + len(computed), computed, context, ())
    result: T = program.run(core, (), check=check, consume=consume)
    return result
