"""The arguments of an update that combine a value with the one that is there, by SQL's operators.

inc: {miles: 1}                miles + 1                  NULL stays NULL; a field that a document lacks counts as 0
merge: {extra: {seen: true}}   extra || '{"seen": true}'  NULL counts as empty
append: {tags: ["a"]}          tags || '{a}'              the same
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from decimal import Decimal
from functools import lru_cache
from typing import Any

from graphql import GraphQLError

from phantomdb.plugin import BIGINT, JSON, JSON_NULL, Type, caster, resolve_function

from ..errors import OTHER_TYPE
from ..planning.compiler import Arguments
from ..planning.records import stored_value
from ..planning.slots import type_of
from ..schema.inputs import COMBINATIONS
from ..schema.model import Attribute, Entity

_CHANGES = "set", *COMBINATIONS


def changes_of(arguments: Arguments) -> Arguments:
    """`set` and the given COMBINATIONS of an update, each as an object. Raises GraphQLError if it has none."""
    changes: dict[str, object] = {"set": {}}
    is_given = False
    for name in _CHANGES:
        if (change := arguments.get(name)) is not None:
            changes[name], is_given = change, True
    if not is_given:
        raise GraphQLError("an update needs set or inc, merge or append")
    return changes


def combinations_of(
    entity: Entity, changes: Arguments, assigned: Collection[tuple[int, tuple[str, ...]]]
) -> list[tuple[str, Attribute, object]]:
    """Returns the kind, the attribute and the operand of each. `assigned`: the columns and paths that `set` has."""
    kinds, found = dict.fromkeys(assigned, "set"), []
    for kind in COMBINATIONS:
        for name, operand in changes.get(kind, {}).items():
            item = entity.attributes[name]
            if operand is None:
                continue
            if (place := (item.column, item.path)) in kinds:
                raise GraphQLError(f"{name} is in both {kinds[place]} and {kind}: leave one of them out")
            kinds[place] = kind
            found.append((kind, item, operand))
    return found


def combined(kind: str, item: Attribute, value: Any, operand: Any) -> object:
    """The new stored value of an attribute."""
    if kind == "inc":
        return _sum(item, value, operand)
    if item.path:
        return _joined(kind, item, value, operand)
    if kind == "append":
        return [*(value or ()), *stored_value(item.type, item.record, operand)]
    if value is not None:
        operand = resolve_function("||", [JSON, JSON]).overload.python(caster(item.type, JSON)(value), operand)
    return stored_value(item.type, None, operand)


def _joined(kind: str, item: Attribute, value: object, operand: object) -> object:
    """In documents both must be objects or both lists, and members keep their order."""
    if value is None or value is JSON_NULL:
        return operand
    if isinstance(value, dict) and isinstance(operand, dict):
        return value | operand
    if isinstance(value, list) and isinstance(operand, list):
        return value + operand
    raise GraphQLError(f"{kind}: {item.name} has another type in one of the documents", extensions={"code": OTHER_TYPE})


def _sum(item: Attribute, value: object, step: object) -> object:
    if value is None:
        return step if item.path else None
    if isinstance(value, bool) or not isinstance(value, int | float | Decimal):
        raise GraphQLError(f"inc: {item.name} is no number in one of the documents", extensions={"code": OTHER_TYPE})
    left = None if isinstance(value, int) else type_of(value)
    right = None if isinstance(step, int) else type_of(step)
    return _adder(left, right, None if item.path else item.type)(value, step)


@lru_cache(maxsize=256)
def _adder(left: Type | None, right: Type | None, result: Type | None) -> Callable[[object, object], object]:
    """SQL's operator for numbers of these types; None: a whole number. `result` None: of the operator's type."""
    types = [left or BIGINT, right or BIGINT]
    plus = resolve_function("+", types)
    add, (first, second) = plus.overload.python, map(caster, types, plus.arguments)
    stored = caster(plus.result, result or plus.result)
    return lambda value, step: stored(add(first(value), second(step)))
