"""Plans as EXPLAIN shows them: a tree of names, details and metrics, from the executor that runs the plan.

row executor       its own tree (query/executors/rows/parts.py), with estimates; after a measured run also the rows,
                   starts and time of each operator
vector executor    the optimized plan; after a measured run the tree of DuckDB's operators, with rows and times
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct, field

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Table
from phantomdb.query.executors.rows import parts as row_plan
from phantomdb.query.executors.rows.executor import most_cost
from phantomdb.query.explain.expressions import function_name, printed, subqueries_in, table_call
from phantomdb.query.planning.access import choose
from phantomdb.query.planning.statistics import StatisticsCache
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.rewrite import outputs, walk

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.execution.sources import Way
    from phantomdb.query.executors.copies.manager import ColumnCopies
    from phantomdb.query.executors.vector.profiles import OperatorProfile, VectorProfile

_JOIN_NAME = re.compile(r"(?:SubPlan \d+: )*(?:(?:Nested Loop|Hash Join|Join) \((\w+)|(Full) Join)")


class ExplainedNode(Struct):
    """One node of the output. `time_ms`: of all loops, including the inputs."""

    name: str
    details: dict[str, str] = field(default_factory=dict)
    inputs: list[ExplainedNode] = field(default_factory=list)
    estimated_rows: float | None = None
    actual_rows: int | None = None
    loops: int = 1
    time_ms: float = 0.0
    has_fragments: bool = False  # of the root of a query

    @property
    def join_type(self) -> str | None:
        """The kind of a join in PostgreSQL's spelling. Our nodes have it in their names, DuckDB's as a detail."""
        if "Join Type" in self.details:
            return self.details["Join Type"].replace("_", " ").title()
        if (match := _JOIN_NAME.match(self.name)) is None:
            return None
        return (match[1] or match[2]).title().replace("Cross", "Inner")


# -------------------------------------------------------------------- the row executor


def of_rows(shown: row_plan.NodeSummary, *, is_measured: bool) -> ExplainedNode:
    """The tree of a RowPlan."""
    details = {
        name: value
        if isinstance(value, str)
        else (" AND " if name in ("Filter", "Condition") else ", ").join(map(printed, value))
        for name, value in shown.details.items()
    }
    node = ExplainedNode(
        shown.name, details, [of_rows(item, is_measured=is_measured) for item in shown.inputs], shown.estimated_rows
    )
    if is_measured and shown.operator is not None:
        node.actual_rows, node.loops = shown.operator.rows, shown.operator.loops
        node.time_ms = shown.operator.seconds * 1000
    return node


# -------------------------------------------------------------------- DuckDB


class Operators:
    """The tree of DuckDB's operators that ran `query`. DuckDB calls a column c12 or, by its position, #1, and does not
    know the tables: this class gives them their names."""

    _NAMES = re.compile(r"'(?:[^']|'')*'|\b[crv]\d+\b|#\d+")

    def __init__(self, query: plan.Query, catalog: Catalog, ways: Sequence[Way]) -> None:
        self.catalog, self.ways = catalog, ways
        self._scanned: set[str] = set()  # the copies that the profile names
        parts = list(walk(query))
        self.names = {f"c{part.id}": part.name for part in parts if isinstance(part, plan.Column) and part.name}
        self.names |= {f"r{index}": name for index, name in enumerate(query.names)}

    def tree(self, profile: VectorProfile) -> ExplainedNode:
        operators = profile["operator"]
        while len(operators) == 1 and operators[0]["type"] in ("RESULT_COLLECTOR", "EXPLAIN_ANALYZE"):
            operators = operators[0]["children"]
        inputs = [self._shown(item) for item in operators]
        root = inputs[0] if len(inputs) == 1 else ExplainedNode("Result", {}, inputs)
        root.inputs += [
            ExplainedNode(
                f"Scan on {self.catalog.table(way.scan.table).name}",
                {"Access": f"{way.text}, of which the statistics sufficed"},
                actual_rows=0,
            )
            for way in self.ways
            if way.stored is not None and way.stored.relation not in self._scanned
        ]
        return root

    def _shown(self, item: OperatorProfile) -> ExplainedNode:
        children, details = item.get("children", ()), dict(item["extra_info"])
        name, estimated = item["type"].replace("_", " ").title().strip(), details.pop("Estimated Cardinality", None)
        inputs = [self._shown(one) for one in children]
        if item["type"] == "TABLE_SCAN" and (way := self._way(item)) is not None:
            name = f"Scan on {self.catalog.table(way.scan.table).name}"
            details = {"Access": way.text} | {
                key: value for key, value in details.items() if key not in ("Function", "Table", "Type")
            }
        below = _columns(children[0]) if len(children) == 1 else []
        texts = {
            key: value
            if key == "Access"
            else self._named(", ".join(value) if isinstance(value, list) else str(value), below)
            for key, value in details.items()
            if value and not key.startswith("__")
        }
        shown = ExplainedNode(
            name, texts, inputs, None if estimated is None else float(estimated), int(item["intermediate_rows"])
        )
        shown.time_ms = item["timing"] * 1000 + sum(one.time_ms for one in shown.inputs)
        return shown

    def _way(self, item: OperatorProfile) -> Way | None:
        """Returns how the scan of a profile was served. Each copy calls its columns v0, v1, ..., so this also notes
        their names for the operators above."""
        table = item["extra_info"].get("Table", "")
        stored = [way for way in self.ways if way.stored is not None and way.stored.relation.split(".")[0] in table]
        for way in stored:
            assert way.stored is not None
            self._scanned.add(way.stored.relation)
            self.names |= {
                name: scanned.column.name or name
                for name, scanned in zip(way.stored.columns, way.scan.columns, strict=False)  # scales come last
            }
        columns = set(_columns(item))
        given = [way for way in self.ways if any(f"c{scanned.column.id}" in columns for scanned in way.scan.columns)]
        counted = [way for way in self.ways if "x" in columns and not way.scan.columns and way.stored is None]
        return next(iter(stored or given or counted), None)

    def _named(self, text: str, below: Sequence[str]) -> str:
        def name(match: re.Match[str]) -> str:
            label = match[0]
            if label[0] == "#" and int(label[1:]) < len(below):
                label = below[int(label[1:])]
            return self.names.get(label, label)

        return self._NAMES.sub(name, text)


def _columns(item: OperatorProfile) -> list[str]:
    """The columns that an operator gives, as far as the profile has them."""
    names = item["extra_info"].get("Projections")
    if names:
        return [names] if isinstance(names, str) else list(names)
    children = item.get("children", ())
    return _columns(children[0]) if item["type"] == "FILTER" and children else []


# -------------------------------------------------------------------- plans


class Tree:
    """The nodes of an optimized plan."""

    def __init__(
        self,
        catalog: Catalog,
        statistics: StatisticsCache,
        is_verbose: bool,
        copies: ColumnCopies | None = None,
        groups_of: Callable[[Table], str | None] = lambda _: None,
    ) -> None:
        self.catalog, self.statistics, self.is_verbose, self.copies = catalog, statistics, is_verbose, copies
        self.groups_of = groups_of  # those that a read of a whole table asks

    def node(self, node: plan.Node) -> ExplainedNode:
        shown = self.shown(node)
        if self.is_verbose:
            shown.details["Output"] = ", ".join(column.name or f"c{column.id}" for column in outputs(node))
        for number, subquery in enumerate(subqueries_in(node), 1):
            subplan = self.node(subquery.plan)
            subplan.name = f"SubPlan {number}: {subplan.name}"
            shown.inputs.append(subplan)
        return shown

    def shown(self, node: plan.Node) -> ExplainedNode:
        match node:
            case plan.Scan():
                return self.scan(node, [])
            case plan.Filter(input=plan.Scan() as scan):
                return self.scan(scan, conjuncts(node.condition))
            case plan.Filter():
                return ExplainedNode("Filter", {"Condition": printed(node.condition)}, [self.node(node.input)])
            case plan.Project():
                items = ", ".join(printed(item.expression) for item in node.items)
                return ExplainedNode("Project", {"Items": items}, [self.node(node.input)])
            case plan.Join():
                details = {} if node.condition is None else {"Condition": printed(node.condition)}
                name = f"Join ({node.kind.value}{', lateral' if node.is_lateral else ''})"
                return ExplainedNode(name, details, [self.node(node.left), self.node(node.right)])
            case plan.Aggregate():
                details = {"Group Key": ", ".join(printed(item.expression) for item in node.keys)} if node.keys else {}
                details |= {"Aggregates": ", ".join(printed(item.expression) for item in node.aggregates)}
                if node.sets is not None:
                    details["Grouping Sets"] = str(len(node.sets))
                return ExplainedNode("Aggregate", details, [self.node(node.input)])
            case plan.Window():
                return ExplainedNode(
                    "Window",
                    {"Items": ", ".join(printed(item.expression) for item in node.items)},
                    [self.node(node.input)],
                )
            case plan.Sort():
                return ExplainedNode("Sort", {"Sort Key": ", ".join(map(printed, node.keys))}, [self.node(node.input)])
            case plan.Limit():
                details = {"Count": printed(node.count)} if node.count is not None else {}
                details |= {"Offset": printed(node.offset)} if node.offset is not None else {}
                return ExplainedNode("Limit", details, [self.node(node.input)])
            case plan.Distinct():
                details = {"On": ", ".join(map(printed, node.on))} if node.on is not None else {}
                return ExplainedNode("Distinct", details, [self.node(node.input)])
            case plan.SetOperation():
                name = f"{node.kind.value.title()}{' All' if node.is_all else ''}"
                return ExplainedNode(name, {}, [self.node(node.left), self.node(node.right)])
            case plan.With():
                return self.common(node)
            case plan.Lock():
                locks = ", ".join(f"{self.catalog.table(row.table).name} {row.clause}" for row in node.rows)
                return ExplainedNode("Lock Rows", {"Locks": locks}, [self.node(node.input)])
            case plan.Modify(change=change):
                name = f"{type(change).__name__} on {self.catalog.relation(change.table).name}"
                return ExplainedNode(name, {}, [self.node(change.source)])
            case plan.CommonScan():
                return ExplainedNode(f"Common Table Scan on w{node.table}")
            case plan.Values():
                return ExplainedNode("Result" if not node.columns else "Values", estimated_rows=float(len(node.rows)))
            case plan.TableFunction():
                return ExplainedNode(f"Function Scan on {function_name(node)}", {"Call": table_call(node)})
            case plan.ProjectSet():
                return ExplainedNode("ProjectSet", {}, [self.node(part) for part in (node.input, *node.functions)])
            case plan.FrameScan():
                return ExplainedNode(f"Frame Scan on {node.name}")
            case plan.GivenRows():
                return ExplainedNode(node.name, estimated_rows=float(node.row_count))
            case plan.VirtualTable():
                return ExplainedNode(f"Catalog Scan on {node.name}")
        raise AssertionError(type(node).__name__)

    def scan(self, node: plan.Scan, conditions: Sequence[plan.Expression]) -> ExplainedNode:
        table = self.catalog.table(node.table)
        shown = ExplainedNode(f"Scan on {table.name}", {"Access": f"rows of {table.name}"})
        if (
            node.as_of is None
            and self.copies is not None
            and self.copies.has(table, [item.source for item in node.columns])
        ):
            shown.details["Access"] = f"column copy of {table.name}"
        if node.as_of is None:
            shown.estimated_rows = self.statistics.of(table).row_count
        if (groups := self.groups_of(table)) is not None:
            shown.details["Groups"] = groups
        if conditions:
            shown.details["Filter"] = " AND ".join(map(printed, conditions))
            statistics = self.statistics.of(table)
            access = choose(table, node, conditions, statistics)
            # A run fetches few rows by the row executor: execution/sources.py.
            if not access.is_everything and (node.as_of is not None or access.cost <= most_cost([statistics])):
                way = "the primary key" if access.index is None else f"index {access.index.name}"
                shown.details["Access"] = f"rows by {way}"
                shown.estimated_rows = access.read_rows if node.as_of is None else None
        if node.as_of is not None:
            shown.details["As Of"] = printed(node.as_of)
        return shown

    def common(self, node: plan.With) -> ExplainedNode:
        inputs = []
        for table in node.tables:
            parts = [self.node(table.plan), *([] if table.recursive is None else [self.node(table.recursive)])]
            name = f"Common Table w{table.id}{' (recursive)' if table.recursive else ''}"
            inputs.append(ExplainedNode(name, {}, parts))
        return ExplainedNode("With", {}, [*inputs, self.node(node.input)])


def groups_of(engine: QueryEngine, table: Table) -> str | None:
    """The groups that a statement on a sharded table asks; None: the table is not sharded."""
    trips = engine.placement.trips(engine.tables.layouts.of(table))
    return None if trips is None else trips.describe()
