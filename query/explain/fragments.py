"""The fragments of a query in EXPLAIN: each stands below the node that gathers its rows."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from phantomdb.query.executors.placement import gather_name
from phantomdb.query.explain.trees import ExplainedNode, Tree, of_rows

if TYPE_CHECKING:
    from phantomdb.query.execution.plan_cache import PreparedQuery
    from phantomdb.query.executors.placement import Distributed, Fragment


def add_fragments(root: ExplainedNode, query: Distributed[PreparedQuery], tree: Tree) -> None:
    """Adds the fragments to the tree of the rest of their query."""
    root.has_fragments = True
    by_name = {node.name.rpartition(": ")[2]: node for node in _nodes(root)}  # after "SubPlan 1: "
    for position, fragment in enumerate(query.fragments):
        if (gather := by_name.get(name := gather_name(position))) is None:  # DuckDB's profile has other names
            root.inputs.append(gather := ExplainedNode(name))
        gather.details["Groups"] = fragment.describe()
        gather.inputs = [_expected(fragment, tree)]


def _expected(fragment: Fragment, tree: Tree) -> ExplainedNode:
    """Returns the plan that the groups are expected to run. Each plans by itself, and may differ for its own rows."""
    if not tree.is_verbose and (row_plan := fragment.row_plan(tree.catalog)) is not None:
        return of_rows(row_plan.summary, is_measured=False)
    shown = tree.node(fragment.node)
    for node in _nodes(shown):
        for detail in ("Access", "Groups"):  # only a group knows whether it has a column copy
            node.details.pop(detail, None)
    return shown


def _nodes(root: ExplainedNode) -> Iterator[ExplainedNode]:
    yield root
    for node in root.inputs:
        yield from _nodes(node)
