"""WITH in the row executor.

    WITH x AS (...) SELECT ... FROM x          the query replaces x
    ... FROM x AS a, x AS b                    its rows are kept for both, and computed as far as either reads
    WITH RECURSIVE                             likewise: the first rows, then repeated steps on the latest rows

A query that is volatile, locks rows or changes them is always kept. Kept rows last for the whole run, or, if the query
names an outer row, for one start of its WITH.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query._ext.rows import CommonRows, CommonScanRows, Operator, WithRows
from phantomdb.query.executors.rows.parts import GOOD_COST, Assembly, NotForRows, PhysicalNode, Preference, Preparer
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, LOCKS, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import walk, with_parts
from phantomdb.query.values.ordering import equated_by

GENERATIONS = 10.0  # assumed for a recursive query
MANY_GENERATIONS = 10_000.0  # assumed for the pairs that the vector executor would compare, since a step may be one row


def with_dependencies(tree: plan.Node) -> plan.Node:
    """The plan in which each CommonScan tells what its table depends on. The facts of all nodes above the scan then say
    so too, and no operator keeps rows that belong to an earlier outer row or an earlier round of a recursion."""
    dependencies: dict[int, tuple[frozenset[int], bool]] = {}

    def of_table(table: plan.CommonTable) -> plan.CommonTable:
        first = visit(table.plan)
        outer, traits, step = facts(first).columns, facts(first).traits, None
        if table.recursive is not None:
            of_round = frozenset(column.id for column in table.outputs)
            dependencies[table.id] = of_round, False
            step = visit(table.recursive)
            outer, traits = outer | (facts(step).columns - of_round), traits | facts(step).traits
        dependencies[table.id] = outer, bool(traits & LOCKS)
        return replace(table, plan=first, recursive=step)

    def visit(part: Any) -> Any:
        if isinstance(part, plan.Part) and not facts(part).traits & COMMON:
            return part
        if isinstance(part, plan.CommonScan) and part.table in dependencies:
            outer, is_locking = dependencies[part.table]
            return replace(part, outer=tuple(outer), is_locking=is_locking)
        if isinstance(part, plan.With):
            return plan.With(tuple([of_table(table) for table in part.tables]), visit(part.input))
        return with_parts(part, visit)

    result: plan.Node = visit(tree)
    return result


class _Kept(Struct):
    table: plan.CommonTable
    first: PhysicalNode
    step: PhysicalNode | None = None
    is_correlated: bool = False


class CommonTables:
    """The common tables of one query."""

    def __init__(self, preparer: Preparer) -> None:
        self._preparer = preparer
        self._inline: dict[int, plan.CommonTable] = {}
        self._kept: dict[int, _Kept] = {}
        self._latest: set[int] = set()  # recursive tables whose step is being prepared

    def node(self, node: plan.With, wanted: Preference | None) -> PhysicalNode:
        read = Counter(part.table for part in walk(node) if isinstance(part, plan.CommonScan))
        kept: list[_Kept] = []
        for table in node.tables:
            if _is_kept(table, read[table.id]):
                kept.append(self._keep(table))
            else:
                self._inline[table.id] = table
        body = self._preparer.node(node.input, wanted)
        changes = [one for one in kept if isinstance(one.table.plan, plan.Modify)]
        correlated = [one.table.id for one in kept if one.is_correlated]
        if not changes and not correlated:
            return body

        def make(assembly: Assembly) -> Operator:
            for one in changes:
                assert assembly.changes is not None and isinstance(one.table.plan, plan.Modify)
                completion = assembly.completion(self._rows(assembly, one), one.table.outputs)
                assembly.changes.in_with.append((one.table.plan.change, completion))
            operator = assembly.operator(body)
            tables = [assembly.common.pop(number) for number in correlated if number in assembly.common]
            return WithRows(operator, tables) if tables else operator

        unread = [one.first for one in changes if not read[one.table.id]]
        physical = PhysicalNode(
            "With", make, body.columns, body.rows, body.cost, [body, *unread], None, body.order, body.fixed
        )
        physical.start_cost = body.start_cost
        return physical

    def _keep(self, table: plan.CommonTable) -> _Kept:
        preparer, outer = self._preparer, facts(table.plan).columns
        before, preparer.is_repeated = preparer.is_repeated, bool(outer)
        try:
            kept = self._kept[table.id] = _Kept(table, preparer.node(table.plan))
            if table.recursive is not None:
                outer |= facts(table.recursive).columns - {column.id for column in table.outputs}
                self._latest.add(table.id)
                kept.step = preparer.node(table.recursive)
        finally:
            preparer.is_repeated = before
            self._latest.discard(table.id)
        kept.is_correlated = bool(outer)
        return kept

    def inline(self, node: plan.CommonScan) -> plan.Project | None:
        """The query of the table with the columns of the scan, if it replaces this, its only scan."""
        if (table := self._inline.get(node.table)) is None:
            return None
        assert len(node.columns) == len(table.outputs)
        return plan.Project(table.plan, tuple(map(plan.Item, node.columns, table.outputs)))

    def scan(self, node: plan.CommonScan) -> PhysicalNode:
        """Plans a scan of the kept rows of a common table. Raises NotForRows if there is no such table."""
        if node.table not in self._kept:
            raise NotForRows
        kept = self._kept[node.table]
        assert len(node.columns) == len(kept.table.outputs)
        first, step = kept.first, kept.step
        if node.table in self._latest:
            return PhysicalNode(
                f"Latest Rows of w{node.table}",
                lambda assembly: CommonScanRows(assembly.latest[node.table], assembly.block(node.columns)),
                node.columns,
                first.rows,
                ROW_COST * first.rows,
            )

        def make(assembly: Assembly) -> Operator:
            return CommonScanRows(self._rows(assembly, kept), assembly.block(node.columns))

        rows = first.rows * (1.0 if step is None else GENERATIONS)
        computing = first.cost + (0.0 if step is None else step.cost * GENERATIONS)
        once = 0.0 if kept.is_correlated else computing
        name = f"Common Table Scan on w{node.table}{'' if step is None else ' (recursive)'}"
        inputs = [first, *([] if step is None else [step])]
        cost = ROW_COST * rows + computing - once
        physical = PhysicalNode(name, make, node.columns, rows, cost, inputs, once=once, loops=MANY_GENERATIONS)
        if step and step.cost <= GOOD_COST and kept.table.recursive and facts(kept.table.recursive).traits & SUBQUERY:
            physical.pair_cost += MANY_GENERATIONS * GOOD_COST  # DuckDB reads the tables of a subquery at each step
        return physical

    @staticmethod
    def _rows(assembly: Assembly, kept: _Kept) -> CommonRows:
        table = kept.table
        if table.id in assembly.common:
            return assembly.common[table.id]
        source = assembly.operator(kept.first)
        common_rows = assembly.common[table.id] = (
            CommonRows(source, assembly.slots_of(table.outputs))
            if kept.is_correlated
            else assembly.kept(source, table.outputs)
        )
        if kept.step is not None:
            from phantomdb.query.plans.recursion import is_irregular, limit_rounds

            latest = assembly.latest[table.id] = CommonRows(None, ())
            functions = None if table.is_union_all else [equated_by(column.type) for column in table.outputs]
            operator = assembly.operator(kept.step)
            limit = limit_rounds if is_irregular(table) else None
            common_rows.repeat(operator, assembly.slots_of(table.recursive_outputs), latest, functions, limit)
        return common_rows


def _is_kept(table: plan.CommonTable, scan_count: int) -> bool:
    if isinstance(table.plan, plan.Modify) or table.recursive is not None or scan_count > 1:
        return True
    return scan_count == 1 and bool(table.is_materialized or facts(table.plan).traits & (VOLATILE | LOCKS))


def once_for_a_run(node: plan.Node, physical: PhysicalNode) -> PhysicalNode:
    """Keeps the rows of an uncorrelated node, which is volatile or could lock other rows at each start."""
    make_rows = physical.make

    def make(assembly: Assembly) -> Operator:
        key = -id(node)  # no common table has a negative number
        if key not in assembly.common:
            assembly.common[key] = assembly.kept(make_rows(assembly), physical.columns)
        return CommonScanRows(assembly.common[key], assembly.block(physical.columns))

    physical.make, physical.once, physical.cost = make, physical.once + physical.cost, physical.rows * ROW_COST
    physical.start_cost = 0.0
    return physical
