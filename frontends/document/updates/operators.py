"""The update operators: functions from the old value of a field to the new one. MISSING: the field is missing, or
removed.

    OPERATORS["$inc"](path, 5)  ->  Operation(change, creates)
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bson import Timestamp
from msgspec import Struct

from phantomdb.frontends.document import values
from phantomdb.frontends.document.column_order import order_key_in, types_in, unmarked
from phantomdb.frontends.document.errors import BadValue, FailedToParse, TypeMismatch
from phantomdb.frontends.document.expressions.numbers import combine
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.filters.conjuncts import has_operators, is_regex
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.paths import Change
from phantomdb.frontends.document.sorting import compile_element_sort, direction
from phantomdb.frontends.document.values import MISSING, order_key, stored
from phantomdb.plugin import utc_now


class Operation(Struct, frozen=True):
    change: Change
    creates: bool = True  # whether it creates a missing path
    is_lenient: bool = False  # whether its path may lead into a value without fields


def set_(_path: str, value: object) -> Operation:
    new = stored(value)
    return Operation(lambda _old: new)


def unset(_path: str, _value: object) -> Operation:
    return Operation(lambda _old: MISSING, creates=False, is_lenient=True)


def _number(name: str, path: str, operand: object) -> Any:
    value = stored(operand)
    if not values.is_number(value):
        raise TypeMismatch(
            f"Cannot {'increment' if name == '$inc' else 'multiply'} with non-numeric argument: "
            f"{{{path}: {value!r:.80}}}"
        )
    return value


def _arithmetic(name: str, path: str, value: Any, function: Callable[[Any, Any], Any], start: Any) -> Operation:
    amount = _number(name, path, value)

    def change(old: Any) -> object:
        if old is MISSING:
            old = start
        elif not values.is_number(old):
            raise TypeMismatch(
                f"Cannot apply {name} to a value of non-numeric type. The field '{path}' is of "
                f"non-numeric type {values.type_name(old)}"
            )
        if isinstance(old, int) and isinstance(amount, int):
            new = function(old, amount)
            if not -1 << 63 <= new < 1 << 63:
                raise BadValue(f"Failed to apply {name} operations to current value ((NumberLong){old}) of '{path}'")
            return values.widened(new, old, amount)
        return combine(function, old, amount)

    return Operation(change)


def inc(path: str, value: Any) -> Operation:
    return _arithmetic("$inc", path, value, lambda a, b: a + b, 0)


def mul(path: str, value: Any) -> Operation:
    return _arithmetic("$mul", path, value, lambda a, b: a * b, 0)


def _extreme(value: object, sign: int) -> Operation:
    new, key_of = stored(unmarked(value)), order_key_in(types_in(value))
    key = key_of(new)

    def change(old: object) -> object:
        if old is MISSING:
            return new
        other = key_of(old)
        return new if (key < other if sign < 0 else key > other) else old

    return Operation(change)


def min_(_path: str, value: object) -> Operation:
    return _extreme(value, -1)


def max_(_path: str, value: object) -> Operation:
    return _extreme(value, 1)


def current_date(path: str, value: object) -> Operation:
    kind = "date"
    if isinstance(value, Mapping):
        if set(value) != {"$type"}:
            raise BadValue(f"Unrecognized $currentDate option: {next((key for key in value if key != '$type'), '')}")
        kind = value["$type"]
        if kind not in ("date", "timestamp"):
            raise BadValue(
                "The '$type' string field is required to be 'date' or 'timestamp': "
                "{$currentDate: {field : {$type: 'date'}}}"
            )
    elif not isinstance(value, bool):
        raise BadValue(
            f"{values.type_name(value)} is not valid type for $currentDate. Please use a boolean ('true') "
            f"or a $type expression ({{$type: 'timestamp/date'}}) ({path})"
        )

    def change(_old: object) -> object:
        when = utc_now()
        if kind == "timestamp":
            return Timestamp(int(when.timestamp()), when.microsecond + 1)  # two within a second differ
        return when.replace(tzinfo=None, microsecond=when.microsecond // 1000 * 1000)

    return Operation(change)


# -------------------------------------------------------------------- arrays


def _array(name: str, path: str, old: object) -> list[object]:
    if old is MISSING:
        return []
    if not isinstance(old, list):
        raise BadValue(f"The field '{path}' must be an array but is of type {values.type_name(old)} ({name})")
    return old


def push(path: str, value: object) -> Operation:
    if not (isinstance(value, Mapping) and "$each" in value):
        new = stored(value)
        return Operation(lambda old: [*_array("$push", path, old), new])
    for key in value:
        if key not in ("$each", "$slice", "$sort", "$position"):
            raise BadValue(f"Unrecognized clause in $push: {key}")
    items = _each("$push", value["$each"])
    position, slice_ = value.get("$position"), value.get("$slice")
    index, length = whole(position), whole(slice_)
    if position is not None and index is None:
        raise BadValue(f"The value for $position must be an integer value, not of type: {values.type_name(position)}")
    if slice_ is not None and length is None:
        raise BadValue(f"The value for $slice must be an integer value but was given type: {values.type_name(slice_)}")
    order = _push_order(value["$sort"]) if "$sort" in value else None

    def change(old: object) -> object:
        array = list(_array("$push", path, old))
        if index is None:
            array += items
        else:
            start = max(len(array) + index, 0) if index < 0 else index
            array[start:start] = items
        if order is not None:
            array = order(array)
        if length is not None:
            array = array[:length] if length >= 0 else array[length:]
        return array

    return Operation(change)


def _each(name: str, items: object) -> list[object]:
    if not isinstance(items, list | tuple):
        raise BadValue(
            f"The argument to $each in {name} must be an array but it was of type: {values.type_name(items)}"
        )
    return [stored(item) for item in items]


def _push_order(specification: object) -> Callable[[list[object]], list[object]]:
    if not isinstance(specification, Mapping):
        if whole(specification) not in (1, -1):
            raise BadValue("The $sort element value must be either 1 or -1")
        is_down = direction(specification) < 0
        return lambda array: sorted(array, key=order_key, reverse=is_down)
    if not specification:
        raise BadValue("The $sort pattern is empty when it should be a set of fields.")
    if any(whole(sign) not in (1, -1) for sign in specification.values()):
        raise BadValue("The $sort element value must be either 1 or -1")
    return compile_element_sort(specification)


def add_to_set(path: str, value: object) -> Operation:
    if isinstance(value, Mapping) and next(iter(value), "") == "$each":
        if len(value) > 1:
            raise BadValue(
                f"Found unexpected fields after $each in $addToSet: {', '.join(key for key in value if key != '$each')}"
            )
        items = _each("$addToSet", value["$each"])
    else:
        items = [stored(value)]

    def change(old: object) -> object:
        array = _array("$addToSet", path, old)
        keys = {order_key(item) for item in array}
        added = []
        for item in items:
            key = order_key(item)
            if key not in keys:
                keys.add(key)
                added.append(item)
        return [*array, *added] if added or old is MISSING else old

    return Operation(change)


def pop(path: str, value: object) -> Operation:
    end = whole(value)
    if end not in (1, -1):
        raise FailedToParse(f"$pop expects 1 or -1, found: {value!r:.40}")

    def change(old: object) -> object:
        if old is MISSING:
            return MISSING
        if not isinstance(old, list):
            raise TypeMismatch(f"Path '{path}' contains an element of non-array type '{values.type_name(old)}'")
        return old if not old else old[:-1] if end == 1 else old[1:]

    return Operation(change, creates=False)


def _removing(name: str, is_gone: Callable[[object], bool]) -> Operation:
    def change(old: object) -> object:
        if old is MISSING:
            return MISSING
        if not isinstance(old, list):
            raise BadValue(f"Cannot apply {name} to a non-array value")
        kept = [item for item in old if not is_gone(item)]
        return kept if len(kept) < len(old) else old

    return Operation(change, creates=False)


def pull(_path: str, value: Any) -> Operation:
    if has_operators(value) and next(iter(value)) not in ("$and", "$or", "$nor", "$expr"):
        test = compile_filter({"item": value})
        return _removing("$pull", lambda item: test.matches({"item": item}))
    if isinstance(value, Mapping):
        members = compile_filter(value)
        return _removing("$pull", lambda item: isinstance(item, dict) and members.matches(item))
    if is_regex(value):
        pattern = compile_filter({"item": value})
        return _removing("$pull", lambda item: pattern.matches({"item": item}))
    return _removing_equal("$pull", [value])


def pull_all(_path: str, value: object) -> Operation:
    if not isinstance(value, list | tuple):
        raise BadValue(f"$pullAll requires an array argument but was given a {values.type_name(value)}")
    return _removing_equal("$pullAll", value)


def _removing_equal(name: str, unwanted: Sequence[object]) -> Operation:
    key = order_key_in(types_in(unwanted))
    keys = {key(stored(item)) for item in unwanted}
    return _removing(name, lambda item: key(item) in keys)


# -------------------------------------------------------------------- bits


def bit(path: str, value: object) -> Operation:
    if not isinstance(value, Mapping):
        raise BadValue(
            "The $bit modifier is not compatible with a "
            f"{values.type_name(value)}. You must pass in an embedded document: {{$bit: "
            "{field: {and/or/xor: #}}"
        )
    if not value:
        raise BadValue(f"You must pass in at least one bitwise operation. The field is: '{path}'")
    for name, operand in value.items():
        if name not in ("and", "or", "xor"):
            raise BadValue(
                f"The $bit modifier only supports 'and', 'or', and 'xor', not '{name}' which is an unknown operator"
            )
        if not isinstance(operand, int) or isinstance(operand, bool):
            raise BadValue(
                "The $bit modifier field must be an Integer(32/64 bit); a "
                f"'{values.type_name(operand)}' is not supported here: {{{name}: {operand!r:.40}}}"
            )

    def change(old: object) -> object:
        new = 0 if old is MISSING else old
        if not isinstance(new, int) or isinstance(new, bool):
            raise BadValue(f"Cannot apply $bit to a value of non-integral type: '{path}' is of {values.type_name(old)}")
        for name, operand in value.items():
            new = new & operand if name == "and" else new | operand if name == "or" else new ^ operand
        return values.widened(new, old, *value.values())

    return Operation(change)


OPERATORS: dict[str, Callable[[str, object], Operation]] = {
    "$set": set_,
    "$setOnInsert": set_,
    "$unset": unset,
    "$inc": inc,
    "$mul": mul,
    "$min": min_,
    "$max": max_,
    "$currentDate": current_date,
    "$push": push,
    "$addToSet": add_to_set,
    "$pop": pop,
    "$pull": pull,
    "$pullAll": pull_all,
    "$bit": bit,
}
UPDATE_OPERATORS: tuple[str, ...] = (*OPERATORS, "$rename")
