"""Loops whose inner side reads a sharded table take their outer rows in batches: core/_ext/rows/reads_ahead.pyx."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.core.query.rows.parts import Assembly, PhysicalNode, Preference

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_operators import Operator

MOST_ROWS = 1024
LEAST_ROWS = 16
# Nodes that keep nothing from one start to the next, and so may be stopped anywhere.
_PLAIN = frozenset({"Project", "Filter", "Limit", "Aggregate", "Sort"})


def asks_groups(inner: PhysicalNode) -> bool:
    """Whether each start of the node asks groups for rows of its own, and may be run ahead to find out which."""
    while len(inner.inputs) == 1 and inner.name.rpartition(": ")[2] in _PLAIN:  # after "SubPlan 1: "
        inner = inner.inputs[0]
    return inner.asks_groups


def first_rows(wanted: Preference | None) -> int:
    """Returns the size of the first batch of a loop, given how many of its rows are wanted."""
    return MOST_ROWS if wanted is None or wanted.row_count is None else max(LEAST_ROWS, round(wanted.row_count))


def ahead(
    assembly: Assembly, outer: PhysicalNode, operator: Operator, inner: Sequence[PhysicalNode], rows: int = MOST_ROWS
) -> Operator:
    """Returns `operator`, that of the node `outer`, wrapped so that it fetches ahead for a loop over the `inner` nodes.
    Their operators must exist. Returns it unchanged if fetching ahead is of no use or not allowed."""
    if outer.has_locks:  # a row that is fetched ahead would be locked, though nobody may ask for it
        return operator
    if not (asking := [assembly.made[node] for node in inner if node in assembly.made and asks_groups(node)]):
        return operator
    from phantomdb.core._ext.rows.reads_ahead import ReadAhead

    return ReadAhead(operator, assembly.unique_slots(outer.columns), asking, rows)
