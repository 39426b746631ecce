"""Calls a user's STABLE or IMMUTABLE function once for each distinct list of arguments in a run.

    WHERE is_member(org)        20,000 rows of 1,000 tenants: 1,000 calls

A call interprets a body and runs its queries, which costs many times as much as looking its result up. The results
belong to one place in one run of a statement, so they never pass to another user, snapshot or statement. Casts
to and from regclass and its kin, which search the catalog, are treated in the same way.

PostgreSQL makes each call, so programs get away with declaring a function STABLE that draws random numbers or raises
notices. The result of a call that has done such a thing is not kept.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows import KeptCall
from phantomdb.query.context import StepCounter, running

if TYPE_CHECKING:
    from phantomdb.query._ext.values import EvaluationContext, RowExpression

KEPT_BYTES = 8 << 20  # for one place in a statement


def once_for_each(
    function: Callable[..., object],
    arguments: Sequence[RowExpression],
    varying: Sequence[int],
    context: EvaluationContext,
    *,
    is_strict: bool,
) -> RowExpression:
    """A call whose results are kept until the run ends. `varying`: the positions of the arguments that depend on the
    row."""
    return KeptCall(function, arguments, varying, is_strict, context.kept, KEPT_BYTES, _counter)


def _counter() -> StepCounter | None:
    context = running()
    return None if context is None or context.routines is None else context.routines.counter
