"""Finds the members of a stored jsonb object that a query reads, so that a scan decodes no others.

    WHERE data ->> 'kind' = 'mail' AND data @> $1        "kind", and the keys of $1

The scan then gives an object with only these members, for which the same expressions have the same values. So plans,
indexes and EXPLAIN know nothing of this. A function says by `Overload.members` which ones it reads.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from phantomdb.core._ext.rows.row_expressions import ParameterResult, RowExpression, RowFunction
from phantomdb.core._ext.rows.row_reader import RowReader
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import NULL, PARAMETER, facts
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.rows.parts import Assembly

_NULL_TESTS = (Operation.IS_NULL, Operation.IS_NOT_NULL)


def pruned(
    assembly: Assembly, reader: RowReader, documents: dict[int, plan.Column], users: Sequence[plan.Expression]
) -> RowReader:
    """A reader that decodes only what the `users` read of the `documents`, which are given by their positions."""
    names = {
        position: _names(assembly, calls)
        for position, column in documents.items()
        if (calls := _readers_of_members(column, users))
    }
    return reader.with_members(names) if names else reader


def _readers_of_members(column: plan.Column, users: Iterable[plan.Expression]) -> list[plan.Call]:
    """The calls that read members of the column; none, if something else reads it too."""
    calls: list[plan.Call] = []
    for user in users:
        if column.id not in facts(user).columns:
            continue
        other_uses = 0
        for part in walk(user):
            if isinstance(part, plan.Column):
                other_uses += part.id == column.id
            elif isinstance(part, plan.Call) and _reads_members(part, column):
                other_uses -= 1
                calls.append(part)
        if other_uses:
            return []
    return calls


def _reads_members(call: plan.Call, column: plan.Column) -> bool:
    if call.overload.members is None and call.operation not in _NULL_TESTS:
        return False
    document, *others = call.arguments
    return (
        isinstance(document, plan.Column)
        and document.id == column.id
        and not any(facts(other).columns or facts(other).traits & ~(NULL | PARAMETER) for other in others)
    )


def _names(assembly: Assembly, calls: Iterable[plan.Call]) -> RowExpression:
    """The names that the calls read, computed once for each run. NULL: all."""
    sources: list[tuple[Callable[..., Iterable[str] | None], list[RowExpression]]] = [
        (members, assembly.expressions(call.arguments[1:]))
        for call in calls
        if (members := call.overload.members) is not None
    ]

    def names(row: Sequence[object]) -> tuple[str, ...] | None:
        found: set[str] = set()
        try:
            for members, arguments in sources:
                values = [argument(row) for argument in arguments]
                if any(value is None for value in values):  # the result is NULL
                    continue
                if (read := members(*values)) is None:
                    return None
                found.update(read)
        except QueryError:  # it is raised when a row reaches that call
            return None
        return tuple(found)

    return ParameterResult(assembly.context, RowFunction(names))
