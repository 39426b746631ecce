"""Which column of a table each column of a view shows. PostgREST finds the keys and relations of views by it."""

from __future__ import annotations

from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.objects import View
from phantomdb.query.plans import plan
from phantomdb.query.types.user_oids import oid


def origins(query: plan.Query) -> list[tuple[int, int]]:
    """Returns for each column of a query the oid of a table and the number of its column; zeros for one that is
    computed."""
    stored: dict[int, tuple[int, int]] = {}
    shows: dict[int, int] = {}  # by the ids of the plan's columns
    nodes = list(parts(query))
    common = {node.id: node for node in nodes if isinstance(node, plan.CommonTable) and node.recursive is None}
    for node in nodes:
        if isinstance(node, plan.Scan):
            columns = [item for item in node.columns if isinstance(item.source, int) and item.source > 0]
            stored |= {item.column.id: (oid(node.table), item.stored) for item in columns}
        elif isinstance(node, plan.Item) and isinstance(node.expression, plan.Column):
            if node.column.id != node.expression.id:
                shows[node.column.id] = node.expression.id
        elif isinstance(node, plan.CommonScan) and node.table in common:
            shows |= {own.id: its.id for own, its in zip(node.columns, common[node.table].outputs, strict=True)}

    def origin(number: int) -> tuple[int, int]:
        seen = set[int]()
        while number in shows and number not in seen:
            seen.add(number)
            number = shows[number]
        return stored.get(number, (0, 0))

    return [origin(column.id) for column in query.columns]


def node_tree(view: View) -> str:
    """pg_rewrite.ev_action: of PostgreSQL's tree of the query, the list of its columns with their origins."""
    entries = (
        f"{{TARGETENTRY :resno {number} :resorigtbl {table} :resorigcol {column} :resjunk false}}"
        for number, (table, column) in enumerate(origins(view.query), 1)
    )
    return f"({{QUERY :commandType 1 :targetList ({' '.join(entries)}) :override 0}})"
