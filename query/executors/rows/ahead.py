"""Loops whose inner side reads a sharded table take their outer rows in batches: query/_ext/rows/read_ahead.pyx."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.query.executors.rows.parts import Assembly, PhysicalNode, Preference
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import LOCKS, ROUTINE, VOLATILE, facts

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import Operator

MOST_ROWS = 1024
LEAST_ROWS = 16
MOST_DEPTH = 2  # of loops within the inner side, each of which rehearses its own inner side again
MOST_SCANS = 4  # that a rehearsal passes, one after the other
# Nodes that keep nothing from one start to the next, and so may be stopped anywhere.
_PLAIN = frozenset(
    {"Project", "Filter", "Limit", "Aggregate", "Sort", "Distinct", "Either", "Union All", "Nested Loop"}
)


def _is_repeatable(node: PhysicalNode, depth: int = 0) -> bool:
    """Whether the node may be run ahead, and be stopped anywhere."""
    kind = node.name.rpartition(": ")[2].partition(" (")[0]  # of "SubPlan 1: Nested Loop (left)"
    return (
        (node.is_plain_scan or kind in _PLAIN)
        and not node.once
        and depth <= MOST_DEPTH
        and all(_is_repeatable(one, depth + (at > 0)) for at, one in enumerate(node.inputs))
    )


def _has_subplans(node: PhysicalNode) -> bool:
    """Whether the node has subqueries of its own. They cache rows, so the real run may not read these again."""
    return any(one.name.startswith("SubPlan") or _has_subplans(one) for one in node.inputs)


def without_effects(subplans: Sequence[PhysicalNode], expressions: Sequence[plan.Expression]) -> Sequence[PhysicalNode]:
    """The subplans of the expressions, if these have no effects."""
    has_effects = subplans and any(facts(one).traits & (VOLATILE | ROUTINE | LOCKS) for one in expressions)
    return () if has_effects else subplans


def first_rows(wanted: Preference | None) -> int:
    """Returns the size of the first batch of a loop, given how many of its rows are wanted."""
    return MOST_ROWS if wanted is None or wanted.row_count is None else max(LEAST_ROWS, round(wanted.row_count))


def ahead(
    assembly: Assembly, outer: PhysicalNode, operator: Operator, inner: Sequence[PhysicalNode], rows: int = MOST_ROWS
) -> Operator:
    """Returns `operator`, that of the node `outer`, wrapped so that it fetches ahead for a loop over the `inner` nodes.
    Their operators must exist. Returns it unchanged if fetching ahead is of no use or not allowed."""
    if not inner or outer.locks_lazily:  # a row that is fetched ahead would be locked, though nobody may ask for it
        return operator
    if not (asking := [node for node in inner if node in assembly.made and node.asking_scans and _is_repeatable(node)]):
        return operator
    from phantomdb.query._ext.rows import ReadAhead

    operators = [assembly.made[node] for node in asking]
    scans = min(max(node.asking_scans for node in asking), MOST_SCANS)
    is_validated = any(map(_has_subplans, asking))
    return ReadAhead(operator, assembly.unique_slots(outer.columns), operators, rows, scans, is_validated)
