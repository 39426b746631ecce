"""The conditions of a query that are about a part of an index, in the form in which its method sees them.

tags @> ?                  Condition(0, "@>", (?,))
? <@ tags                  the same: the indexed value is always on the left
'a' = ANY (tags)           Condition(0, "has element", ('a',))
name LIKE ? ESCAPE '!'     Condition(0, "like", (?, '!'))
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from phantomdb.core.functions.properties import Operation
from phantomdb.core.indexes.terms import Sources, is_fixed, is_stored, stored_form, widened
from phantomdb.core.plans import plan


class Condition(Struct, frozen=True):
    """A call of `operator` with the index's part number `part` as its first argument. The other `arguments` have the
    same values for all rows. `whole` is the condition as the plan has it."""

    part: int
    operator: str
    arguments: tuple[plan.Expression, ...]
    whole: plan.Expression


def conditions_on(
    parts: Sequence[plan.Expression], conditions: Sequence[plan.Expression], sources: Sources
) -> Iterator[Condition]:
    """Those of a scan's conditions that are about one of the indexed expressions."""
    for call in conditions:
        if not isinstance(call, plan.Call) or len(call.arguments) < 2:
            continue
        first, *others = call.arguments
        readings = [(first, call.name, tuple(others))]
        commutator = "has element" if call.operation is Operation.EQUAL_ANY else call.overload.commutator
        if commutator:
            readings.append((others[0], commutator, (first,)))
        for side, operator, arguments in readings:
            if not is_stored(side, sources) or not all(is_fixed(argument, sources) for argument in arguments):
                continue
            forms = stored_form(side, sources), stored_form(widened(side), sources)
            yield from (Condition(at, operator, arguments, call) for at, part in enumerate(parts) if part in forms)
