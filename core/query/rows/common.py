"""WITH in the row executor: tables that are read more than once, and recursive ones.

WITH x AS (...) SELECT ... FROM x          the query replaces x
... FROM x AS a, x AS b                    computed once for both
WITH RECURSIVE                             computed once: the first rows, then repeated steps on the latest rows
"""

from __future__ import annotations

from collections import Counter

from phantomdb.core._ext.rows.row_collectors import CommonRows, CommonScanRows
from phantomdb.core._ext.rows.row_operators import Operator
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import VOLATILE, WRITES, facts
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.rows.parts import ROW_COST, Assembly, NotForRows, PhysicalNode, Preparer
from phantomdb.core.values.ordering import compared_by

GENERATIONS = 10.0  # assumed for a recursive query


class CommonTables:
    """The common tables of one query."""

    def __init__(self, preparer: Preparer) -> None:
        self._preparer = preparer
        self._inline: dict[int, plan.CommonTable] = {}
        self._kept: dict[int, tuple[plan.CommonTable, PhysicalNode, PhysicalNode | None]] = {}
        self._latest: set[int] = set()  # recursive tables whose step is being prepared

    def add(self, node: plan.With) -> None:
        """NotForRows: a table depends on outer rows, or a recursive one is volatile."""
        read = Counter(
            part.table
            for part in walk((node.input, tuple([(table.plan, table.recursive) for table in node.tables])))
            if isinstance(part, plan.CommonScan)
        )
        for table in node.tables:
            is_volatile = bool(facts(table.plan).traits & VOLATILE)
            if table.recursive is None and read[table.id] <= 1 and not (read[table.id] and is_volatile):
                self._inline[table.id] = table
                continue
            parts = [table.plan, *([] if table.recursive is None else [table.recursive])]
            if any(facts(part).columns for part in parts):
                raise NotForRows
            step = None
            physical = self._preparer.node(table.plan)
            if table.recursive is not None:
                traits = facts(table.plan).traits | facts(table.recursive).traits
                # no other executor can call a function that changes rows
                if traits & (VOLATILE | WRITES) == VOLATILE or _is_read_inside(table.recursive, table.id):
                    raise NotForRows
                self._latest.add(table.id)
                self._kept[table.id] = table, physical, None
                step = self._preparer.node(table.recursive)
                self._latest.discard(table.id)
            self._kept[table.id] = table, physical, step

    def inline(self, node: plan.CommonScan) -> plan.CommonTable | None:
        """The table, if its query replaces its only scan."""
        return self._inline.get(node.table)

    def scan(self, node: plan.CommonScan) -> PhysicalNode:
        """NotForRows: there is no such table."""
        if node.table not in self._kept:
            raise NotForRows
        table, physical, step = self._kept[node.table]
        if node.table in self._latest:
            return PhysicalNode(
                f"Latest Rows of w{node.table}",
                lambda assembly: CommonScanRows(assembly.latest[table.id], assembly.block(node.columns)),
                node.columns,
                physical.rows,
                ROW_COST * physical.rows,
            )

        def make(assembly: Assembly) -> Operator:
            return CommonScanRows(self._rows(assembly, table, physical, step), assembly.block(node.columns))

        rows = physical.rows * (1.0 if step is None else GENERATIONS)
        cost = ROW_COST * rows + physical.cost + (0.0 if step is None else step.cost * GENERATIONS)
        name = f"Common Table Scan on w{node.table}{'' if step is None else ' (recursive)'}"
        return PhysicalNode(name, make, node.columns, rows, cost, [physical, *([] if step is None else [step])])

    @staticmethod
    def _rows(
        assembly: Assembly, table: plan.CommonTable, physical: PhysicalNode, step: PhysicalNode | None
    ) -> CommonRows:
        cached = assembly.common.get(table.id)
        if cached is not None:
            return cached
        source = assembly.operator(physical)
        common_rows = assembly.common[table.id] = CommonRows(source, assembly.slots_of(table.outputs))
        if step is not None:
            latest = assembly.latest[table.id] = CommonRows(None, ())
            functions = None if table.is_union_all else [compared_by(column.type) for column in table.outputs]
            operator = assembly.operator(step)
            common_rows.repeat(operator, assembly.slots_of(table.recursive_outputs), latest, functions)
        return common_rows


def _is_read_inside(step: plan.Node, table: int) -> bool:
    """Whether a subquery in an expression reads the table. Such a subquery would keep outdated rows."""
    return any(
        isinstance(inner, plan.CommonScan) and inner.table == table
        for part in walk(step)
        if isinstance(part, plan.Subquery)
        for inner in walk(part.plan)
    )
