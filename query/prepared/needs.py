"""Tells the parts of plans that only a statement of the session can compute."""

from __future__ import annotations

from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Volatility
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ELSEWHERE, ROUTINE, VOLATILE, facts
from phantomdb.query.plans.rewrite import walk


def needs_session(part: plan.Part, *, tries_functions: bool = False, takes_numbers: bool = False) -> bool:
    """Whether computing the part may have an effect, wait, or read more than rows of tables. With `tries_functions`,
    calls of user-defined functions do not count, nor do those that only take their arguments apart, as unnest().
    With `takes_numbers`, nextval() and its kin do not."""
    traits = facts(part).traits
    if not tries_functions and traits & (ROUTINE | ELSEWHERE):
        return True
    return bool(traits & ELSEWHERE and any(map(_reads_elsewhere, walk(part)))) or (
        bool(traits & VOLATILE)
        and any(
            isinstance(call, plan.Call)
            and not (call.overload.is_traceless or (takes_numbers and call.overload.is_undoable))
            and call.operation is not Operation.ROUTINE
            and call.overload.volatility is Volatility.VOLATILE
            for call in walk(part)
        )
    )


def _reads_elsewhere(part: plan.Part) -> bool:
    if isinstance(part, plan.TableFunction):
        return not part.overload.is_linear
    return isinstance(part, plan.Scan | plan.VirtualTable) and bool(facts(part).traits & ELSEWHERE)
