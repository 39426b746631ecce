"""Assignments that change one element of an array variable, without copying the array.

    a := a || x        a := array_append(a, x)        a[n] := x

With a copy each time, a loop that fills an array would take quadratic time. All other code takes values to be
immutable, so a list is changed in place only while nothing but the variable refers to it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial

from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan

Evaluate = Callable[[list[object]], object]  # takes the values of a frame


def _references(values: list[object], slot: int) -> int:
    return sys.getrefcount(values[slot])


_UNSHARED = _references([[]], 0)  # measured, since the count depends on the version of Python


def in_place(
    value: plan.Expression, variable: plan.Parameter, slot: int, compiled: Callable[[plan.Expression], Evaluate]
) -> Evaluate | None:
    """Compiles the `value` that is assigned to the variable in `slot`. None: it has none of the forms."""
    element = variable.type.element
    if element is None or element.element is not None or value.type != variable.type:
        return None
    match value:
        case plan.Call(operation=Operation.APPEND, arguments=(array, item)) if array == variable:
            added = item if item.type.element is not None else plan.Call(value.type, "array", (item,))
            return partial(_extended, slot, compiled(added))
        case plan.Call(operation=Operation.SET_ELEMENT, arguments=(array, number, item)) if array == variable:
            boxed = compiled(plan.Call(value.type, "array", (item,)))
            return partial(_with_element, slot, compiled(number), boxed, value.overload.python)
    return None


def _own(values: list[object], slot: int) -> list[object]:
    """The variable's array if nothing else refers to it, or else a copy."""
    is_unshared = _references(values, slot) == _UNSHARED
    items = values[slot]
    if not isinstance(items, list):
        return []
    return items if is_unshared else items.copy()


def _extended(slot: int, added: Evaluate, values: list[object]) -> object:
    if not isinstance(more := added(values), list):
        return values[slot]
    items = _own(values, slot)
    items += more
    return items


def _with_element(
    slot: int, subscript: Evaluate, boxed: Evaluate, copying: Callable[..., object], values: list[object]
) -> object:
    """`boxed` gives an array of the one element, so that a row has the form that it has in arrays."""
    number, one = subscript(values), boxed(values)
    assert isinstance(one, list)
    items = _own(values, slot)
    if not isinstance(number, int) or not 1 <= number <= len(items) + 1:
        return copying(values[slot], number, *one)
    items[number - 1 : number] = one
    return items
