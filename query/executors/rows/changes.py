"""Changes as nodes of the row executor, and the scans beside them.

A Modify runs when its first row is asked for, and always to its end. Its source and its subqueries are operators in
the frame of the whole statement, so they read the statement's WITH queries like any other node.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import repeat
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query import context
from phantomdb.query._ext.rows import INNER, EarlierRows, FunctionRows, NestedLoop, Operator, ValuesRows
from phantomdb.query._ext.rows.spilling import spooled
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import View
from phantomdb.query.changes.compile import compile_change
from phantomdb.query.changes.together import Changes, Frame
from phantomdb.query.executors.rows.parts import Assembly, Detail, PhysicalNode, Preparer
from phantomdb.query.functions.properties import RANGE_COMPARISONS, Operation
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, LOCKS, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs, walk
from phantomdb.query.result import Row
from phantomdb.query.state.earlier_view import as_of_start
from phantomdb.query.tables.rules import TableRules, rules_of

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import SubqueryRows
    from phantomdb.query.changes.programs import ChangeProgram, ReadSubquery, RowSubquery
    from phantomdb.query.planning.statistics import StatisticsCache

_MAY_WRITE = SUBQUERY | ROUTINE | VOLATILE
_INDEXED = RANGE_COMPARISONS | {Operation.EQUAL_ANY}


def root(preparer: Preparer, physical: PhysicalNode, columns: Sequence[plan.Column]) -> PhysicalNode:
    """Makes the root of a plan begin and end its changes."""
    make_query, numbers = physical.make, preparer.engine.tables.sequences

    def make(assembly: Assembly) -> Operator:
        changes = assembly.changes = Changes(assembly.context, numbers)
        query = assembly.all_rows(make_query(assembly), columns)
        return FunctionRows(partial(changes.run, query), assembly.block(columns), takes_core=True)

    physical.make = make
    return physical


def modify(preparer: Preparer, node: plan.Modify) -> PhysicalNode:
    change, columns = node.change, outputs(node)
    of_with = preparer.effects_of_with if facts(node).traits & COMMON else 0
    program = compile_change(change, preparer.engine.tables, preparer.catalog, reads_records=True, of_with=of_with)
    source = None if program.query is None else preparer.nested(program.query, is_repeated=False)
    subplans = [preparer.nested(subquery.query, is_repeated=bool(subquery.outer)) for subquery in program.subqueries]
    catalog, statistics = preparer.catalog, preparer.engine.statistics
    is_of_view = isinstance(catalog.get(change.table), View)
    rules = None if is_of_view else rules_of(preparer.engine.tables.layouts, catalog, change.table)

    def make(assembly: Assembly) -> Operator:
        read_source = None
        if source is not None and program.query is not None:
            read_source = assembly.all_rows(assembly.lazy_operator(source), program.query.columns)
        subqueries = [
            _Subquery(assembly, subquery, subplan)
            for subquery, subplan in zip(program.subqueries, subplans, strict=True)
        ]
        assert assembly.changes is not None
        run = partial(_run, change, program, rules, statistics, assembly.changes, read_source, subqueries)
        return FunctionRows(run, assembly.block(columns))

    def details() -> dict[str, Detail]:
        conflict = change.on_conflict if isinstance(change, plan.Insert) else None
        return {} if conflict is None else {"Conflict Resolution": "UPDATE" if conflict.assignments else "NOTHING"}

    count = float(len(program.values)) if source is None else source.rows
    cost = (0.0 if source is None else source.cost) + count * (ROW_COST + sum(subplan.cost for subplan in subplans))
    name = f"{type(change).__name__} on {catalog.relation(change.table).name}"
    return PhysicalNode(name, make, columns, count, cost, [*([] if source is None else [source]), *subplans], details)


class _Subquery:
    """A subquery of RETURNING, ON CONFLICT or VALUES. The row that the writer is at has slots of its own."""

    def __init__(self, assembly: Assembly, subquery: RowSubquery, physical: PhysicalNode) -> None:
        self._slots = [assembly.new_slot() for _ in subquery.outer]
        assembly.slots.update(zip(subquery.outer, self._slots, strict=True))
        self._rows = assembly.rows_of(physical, subquery.query.columns, subquery.kind, bool(subquery.outer))
        # a STABLE function must not see the statement's writes either
        self._is_early = (
            not subquery.outer and facts(subquery.query.plan).traits & (ROUTINE | VOLATILE | LOCKS) == ROUTINE
        )

    def reader(self, frame: Frame) -> ReadSubquery:
        if self._is_early:
            self._rows(frame)
        return partial(self._read, frame)

    def _read(self, frame: Frame, values: Sequence[object]) -> Sequence[Row]:
        for slot, value in zip(self._slots, values, strict=True):
            frame[slot] = value
        return self._rows(frame)


def _run(
    change: plan.Change,
    program: ChangeProgram,
    rules: TableRules | None,
    statistics: StatisticsCache,
    changes: Changes,
    read_source: SubqueryRows | None,
    subqueries: Sequence[_Subquery],
    frame: Frame,
) -> Iterable[Row]:
    """Makes the change, and returns a row for each changed one."""
    core, rows, tail = changes.core, changes.evaluation.rows, tuple(changes.evaluation.parameters)
    source: Iterable[Row] | None = read_source
    if read_source is not None and not program.is_interleaved:
        source = read_source(frame)
    if subqueries:
        tail = (*tail, [subquery.reader(frame) for subquery in subqueries])
    changes.before_writing(change, rules, frame)
    if source and changes.in_with and (at := program.key_position) is not None:  # a row is changed at most once
        assert rules is not None
        prefix = bytes([ROWS_PREFIX]) + rules.layout.key_of(b"")
        is_written = partial(changes.earlier.is_written_since, core)
        source = (row for row in source if row[at] is None or not is_written(prefix + row[at]))
        source = source if program.is_interleaved else spooled(source, "changed rows")
    if rows is not None:
        rows = rows.unguarded
        rows.write_to(program.table, program.reach.fences)
    if source is None:
        source = program.rows_of_cells((tail,))
    changed = program.write(core, rows, tail, _earlier_rows_of, changes.unfinished, source)
    count = changed if isinstance(changed, int) else len(changed)
    statistics.note(program.table, count, is_update=program.tag == "UPDATE")
    return repeat((), count) if isinstance(changed, int) else changed


def _earlier_rows_of(query: plan.Query, values: Sequence[object]) -> list[Row]:
    """Runs the query of a policy."""
    caller = context.caller()
    assert caller is not None
    session, rows = caller
    found: list[Row] = as_of_start(session.call_stack, rows, partial(session.query_unguarded, rows, query, values))
    return found


# -------------------------------------------------------------------- scans


def _functions(among: Iterable[object]) -> set[int | str]:
    """The ids or names of the users' functions that are called."""
    calls = [part for part in among if isinstance(part, plan.Call)]
    return {
        plan.called_routine(call) or call.name for call in calls if plan.called_routine(call) or plan.calls_python(call)
    }


def earlier_scan(
    preparer: Preparer,
    node: plan.Scan,
    conditions: Sequence[plan.Expression],
    cheapest: Callable[[Sequence[plan.Expression]], PhysicalNode],
) -> PhysicalNode:
    """A scan that does not see the statement's own changes. No part of its conditions may write, so such parts are
    computed before the scan if they are the same for all its rows, and else above it."""
    own, operands = facts(node).created, list[plan.Item]()

    def may_write(expression: plan.Expression) -> bool:
        """The functions of the table's indexes are IMMUTABLE, and the scan must get them to use these indexes."""
        if (traits := facts(expression).traits & _MAY_WRITE) != ROUTINE:
            return bool(traits)
        called = _functions(walk(expression))
        return not (called and called <= _functions(parts(preparer.catalog.table(node.table).indexes)))

    def is_operand(argument: plan.Expression) -> bool:
        return not facts(argument).traits & VOLATILE and own.isdisjoint(facts(argument).columns)

    def computed(argument: plan.Expression) -> plan.Expression:
        if not may_write(argument):
            return argument
        operands.append(plan.Item(plan.extra_column(argument.type, "subquery"), argument))
        return operands[-1].column

    below, above = list[plan.Expression](), list[plan.Expression]()
    for condition in conditions:
        if not may_write(condition):
            below.append(condition)
        elif (
            isinstance(condition, plan.Call)
            and condition.operation in _INDEXED
            and all(is_operand(part) or not may_write(part) for part in condition.arguments)
        ):
            below.append(replace(condition, arguments=tuple(map(computed, condition.arguments))))
        else:
            above.append(condition)
    physical = cheapest(below)
    make_scan, expressions = physical.make, [item.expression for item in operands]

    def make(assembly: Assembly) -> Operator:
        assert assembly.changes is not None
        values = ValuesRows([assembly.expressions(expressions)], assembly.block([item.column for item in operands]))
        scan = EarlierRows(make_scan(assembly), assembly.changes.earlier)
        return NestedLoop(values, scan, INNER, (), ()) if operands else scan

    physical.make, physical.skips = make, False
    physical.inputs = [*physical.inputs, *preparer.subplans(expressions)]
    physical.is_plain_scan &= not operands
    return preparer.filtered(physical, above)
