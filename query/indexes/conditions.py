"""The conditions of a query that are about a part of an index, in the form in which its method sees them.

tags @> ?                  Condition(0, "@>", (?,))
? <@ tags                  the same: the indexed value is always on the left
'a' = ANY (tags)           Condition(0, "has element", ('a',))
name LIKE ? ESCAPE '!'     Condition(0, "like", (?, '!'))
(tags @> ?) = true         as the first; so is IS TRUE
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.terms import Sources, is_fixed, is_stored, stored_expression, widened
from phantomdb.query.plans import plan
from phantomdb.query.values import Kind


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
    """Yields those of a scan's conditions that are about one of the indexed expressions."""
    for whole in conditions:
        call = affirmed(whole)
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
            stored = stored_expression(side, sources), stored_expression(widened(side), sources)
            yield from (Condition(at, operator, arguments, whole) for at, part in enumerate(parts) if part in stored)


def affirmed(condition: plan.Expression) -> plan.Expression:
    """The test inside `test = true` or `test IS TRUE`, as query builders write it: both choose the same rows."""
    while (sides := compared_test(condition)) is not None and sides[1] == plan.TRUE:
        condition = sides[0]
    return condition


def compared_test(condition: plan.Expression) -> tuple[plan.Call, plan.Expression] | None:
    """(a call that gives a boolean, the value that the condition wants it to have); None: it has another form."""
    match condition:
        case plan.Call(operation=Operation.IS_TRUE, arguments=(plan.Call() as test,)):
            return test, plan.TRUE
        case plan.Call(
            operation=Operation.EQUAL | Operation.NOT_DISTINCT,
            arguments=(plan.Call() as test, value) | (value, plan.Call() as test),
        ) if test.type.kind is Kind.BOOL:
            return test, value
    return None
