"""Expressions: arrays and sets. A set is an array in which order and repetition do not count."""

from __future__ import annotations

import itertools
import math
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from phantomdb.frontends.document import values
from phantomdb.frontends.document.expressions.base import (
    ITEM_BYTES,
    Compile,
    Evaluate,
    NamedArguments,
    Variables,
    arguments_of,
    compile_named,
    each,
    fail,
    in_time,
    is_null,
    is_true,
    named,
    need_list,
    need_room,
    need_whole,
    null_if_missing,
    nullable,
    plain,
    special,
    within_room,
)
from phantomdb.frontends.document.expressions.logic import check_variable
from phantomdb.frontends.document.values import MISSING, Document, Number, OrderKey, order_key
from phantomdb.plugin import require_room


@nullable("$arrayElemAt", 2)
def array_elem_at(items: object, index: object) -> object:
    array, position = need_list(items, "$arrayElemAt", 28689), need_whole(index, "$arrayElemAt", 28690)
    return array[position] if -len(array) <= position < len(array) else MISSING


@nullable("$first", 1)
def first(items: object) -> object:
    array = need_list(items, "$first", 28689)
    return array[0] if array else MISSING


@nullable("$last", 1)
def last(items: object) -> object:
    array = need_list(items, "$last", 28689)
    return array[-1] if array else MISSING


def need_count(value: object, name: str) -> int:
    """The n of $firstN, $lastN, $minN and $maxN."""
    count = need_whole(value, name, 5787902)
    if count < 1:
        raise fail(5787908, f"{name}: 'n' must be greater than 0, found {count}")
    return count


def _some(name: str, take: Callable[[list[object], int], list[object]]) -> None:
    @named(name, "n", "input", loops=True)
    def function(arguments: NamedArguments) -> list[object]:
        count = need_count(arguments["n"], name)
        return take(need_list(arguments["input"], name, 5788200), count)


def _present(items: list[object]) -> list[object]:
    return [item for item in items if not is_null(item)]


_some("$firstN", lambda items, count: items[:count])
_some("$lastN", lambda items, count: items[-count:])
_some("$minN", lambda items, count: sorted(_present(items), key=order_key)[:count])
_some("$maxN", lambda items, count: sorted(_present(items), key=order_key, reverse=True)[:count])


@nullable("$concatArrays", 0, None, in_order=True)
def concat_arrays(*arrays: Any) -> list[Any]:
    parts = within_room("$concatArrays", (need_list(array, "$concatArrays", 28664) for array in arrays))
    return [item for part in parts for item in part]


@plain("$isArray", 1)
def is_array(value: object) -> bool:
    return isinstance(value, list | tuple)


@plain("$size", 1)
def size(value: object) -> int:
    return len(need_list(value, "The argument to $size", 17124))


@special("$in")
def in_(argument: object, compile_: Compile) -> Evaluate:
    arguments = arguments_of("$in", argument, 2, 2)
    value, array = map(compile_, arguments)
    if isinstance(arguments[1], list | tuple) and not any(
        isinstance(item, Mapping | list | tuple) or (isinstance(item, str) and item[:1] == "$") for item in arguments[1]
    ):
        keys = frozenset(map(order_key, array({}, {})))  # the same for all documents
        return lambda document, variables: order_key(value(document, variables)) in keys

    def evaluate(document: Document, variables: Variables) -> bool:
        wanted, items = order_key(value(document, variables)), need_list(array(document, variables), "$in", 40081)
        return any(order_key(item) == wanted for item in in_time(items, variables))

    return evaluate


@plain("$indexOfArray", 2, 4, loops=True)
def index_of_array(array: object, value: object, start: object = 0, end: object = MISSING) -> int | None:
    if is_null(array):
        return None
    items = need_list(array, "$indexOfArray", 40090)
    low = need_whole(start, "$indexOfArray", 40096)
    high = len(items) if end is MISSING else need_whole(end, "$indexOfArray", 40096)
    if low < 0 or high < 0:
        raise fail(40097, "$indexOfArray requires non-negative positions")
    wanted, low, high = order_key(value), min(low, len(items)), min(high, len(items))
    return next(
        (index for index, item in itertools.islice(enumerate(items), low, max(low, high)) if order_key(item) == wanted),
        -1,
    )


_NUMBER_BYTES = 40  # of an int in a list


@plain("$range", 2, 3)
def range_(start: object, end: object, step: object = 1) -> list[int]:
    numbers = [need_whole(value, "$range", 34443) for value in (start, end, step)]
    if numbers[2] == 0:
        raise fail(34449, "$range requires a non-zero step value")
    length = -((numbers[0] - numbers[1]) // numbers[2])  # len() of a range fails over 64 bits
    need_room("$range", ITEM_BYTES * length)
    require_room(_NUMBER_BYTES * max(length, 0))  # one call makes them all, so a budget would end it late
    return list(range(*numbers))


@nullable("$reverseArray", 1)
def reverse_array(value: object) -> list[object]:
    return need_list(value, "The argument to $reverseArray", 34435)[::-1]


@nullable("$slice", 2, 3)
def slice_(array: object, a: object, b: object = MISSING) -> list[object] | None:
    items = need_list(array, "$slice", 28724)
    start = need_whole(a, "$slice", 28725)
    if b is MISSING:
        return items[:start] if start >= 0 else items[start:]
    count = need_whole(b, "$slice", 28727)
    if count <= 0:
        raise fail(28729, f"Third argument to $slice must be positive: {count}")
    start = max(len(items) + start, 0) if start < 0 else start
    return items[start : start + count]


@special("$zip")
def zip_(argument: Any, compile_: Compile) -> Evaluate:
    if not isinstance(argument, Mapping):
        raise fail(34460, "$zip only supports an object as an argument")
    longest = argument.get("useLongestLength", False)
    if not isinstance(longest, bool):
        raise fail(34463, "useLongestLength must be a bool")
    parts = compile_named("$zip", argument, ("inputs",), ("useLongestLength", "defaults"), compile_)
    if "defaults" in argument and not longest:
        raise fail(34466, "cannot specify defaults unless useLongestLength is true")

    def evaluate(document: Document, variables: Variables) -> object:
        inputs = need_list(parts["inputs"](document, variables), "$zip", 34461)
        if any(map(is_null, inputs)):
            return None
        arrays = [in_time(need_list(item, "$zip", 34468), variables) for item in inputs]
        defaults: Any = parts["defaults"](document, variables) if "defaults" in parts else [None] * len(arrays)
        if len(defaults) != len(arrays):
            raise fail(34467, "defaults and inputs must have the same length")
        length = (max if longest else min)(map(len, arrays), default=0)
        filled = [
            itertools.chain(array, itertools.repeat(default, max(length - len(array), 0)))
            for array, default in zip(arrays, defaults, strict=True)
        ]
        return within_room("$zip", map(list, zip(*filled, strict=False)))

    return evaluate


@special("$map")
def map_(argument: Any, compile_: Compile) -> Evaluate:
    name, source = _loop("$map", argument, ("input", "in"), ("as",), compile_)
    inner = compile_.within(name)(argument["in"])

    def evaluate(document: Document, variables: Variables) -> object:
        items = source(document, variables)
        if is_null(items):
            return None
        return within_room(
            "$map",
            (
                null_if_missing(inner(document, {**variables, name: item}))
                for item in each(need_list(items, "input to $map", 16883), variables)
            ),
        )

    return evaluate


@special("$filter")
def filter_(argument: Any, compile_: Compile) -> Evaluate:
    name, source = _loop("$filter", argument, ("input", "cond"), ("as", "limit"), compile_)
    condition = compile_.within(name)(argument["cond"])
    limit = compile_(argument.get("limit"))

    def evaluate(document: Document, variables: Variables) -> object:
        items = source(document, variables)
        if is_null(items):
            return None
        most = limit(document, variables)
        if not is_null(most):
            most = need_whole(most, "$filter", 327391)
            if most < 1:
                raise fail(327392, "$filter: limit must be greater than 0")
        kept = []
        for item in each(need_list(items, "input to $filter", 28651), variables):
            if is_true(condition(document, {**variables, name: item})):
                kept.append(item)
                if len(kept) == most:
                    break
        return kept

    return evaluate


def _loop(
    operator: str, argument: object, required: tuple[str, ...], optional: tuple[str, ...], compile_: Compile
) -> tuple[str, Evaluate]:
    """The variable, and the array."""
    if not isinstance(argument, Mapping):
        raise fail(16878, f"{operator} only supports an object as its argument")
    for key in argument:
        if key not in required and key not in optional:
            raise fail(16879, f"Unrecognized parameter to {operator}: {key}")
    for key in required:
        if key not in argument:
            raise fail(16880, f"Missing '{key}' parameter to {operator}")
    name = argument.get("as", "this")
    check_variable(name)
    return name, compile_(argument["input"])


@special("$reduce")
def reduce(argument: object, compile_: Compile) -> Evaluate:
    inner_compile = compile_.within("this", "value")
    if not isinstance(argument, Mapping) or set(argument) != {"input", "initialValue", "in"}:
        raise fail(40075, "$reduce requires an object with 'input', 'initialValue' and 'in'")
    source, start = compile_(argument["input"]), compile_(argument["initialValue"])
    inner = inner_compile(argument["in"])

    def evaluate(document: Document, variables: Variables) -> object:
        items = source(document, variables)
        if is_null(items):
            return None
        value = start(document, variables)
        for item in each(need_list(items, "input to $reduce", 40080), variables):
            value = inner(document, {**variables, "this": item, "value": value})
        return value

    return evaluate


@special("$sortArray")
def sort_array(argument: object, compile_: Compile) -> Evaluate:
    from phantomdb.frontends.document.sorting import compile_element_sort, direction

    if not isinstance(argument, Mapping) or set(argument) != {"input", "sortBy"}:
        raise fail(2942500, "$sortArray requires an object with 'input' and 'sortBy'")
    source, by = compile_(argument["input"]), argument["sortBy"]
    if isinstance(by, Mapping):
        sort = compile_element_sort(by)
    else:
        is_down = direction(by) < 0
        sort = None

    def evaluate(document: Document, variables: Variables) -> object:
        items = source(document, variables)
        if is_null(items):
            return None
        array = need_list(items, "The input argument to $sortArray", 2942504)
        if sort is not None:
            return sort(array)
        keys = [order_key(item) for item in each(array, variables)]
        return [array[index] for index in sorted(range(len(array)), key=keys.__getitem__, reverse=is_down)]

    return evaluate


# -------------------------------------------------------------------- sets


def distinct(items: Iterable[object]) -> dict[OrderKey, object]:
    """The first item of each value, by its key."""
    by_key: dict[OrderKey, object] = {}
    for item in items:
        by_key.setdefault(order_key(item), item)
    return by_key


def _sorted(by_key: dict[OrderKey, object]) -> list[object]:
    return [by_key[key] for key in sorted(by_key)]


@nullable("$setUnion", 0, None, loops=True, in_order=True)
def set_union(*arrays: object) -> list[object]:
    return _sorted(distinct(item for array in arrays for item in need_list(array, "$setUnion", 17043)))


@nullable("$setIntersection", 0, None, loops=True, in_order=True)
def set_intersection(*arrays: object) -> list[object]:
    if not arrays:
        return []
    common = distinct(need_list(arrays[0], "$setIntersection", 17047))
    for array in arrays[1:]:
        others = distinct(need_list(array, "$setIntersection", 17047))
        common = {key: item for key, item in common.items() if key in others}
    return _sorted(common)


@nullable("$setDifference", 2, loops=True)
def set_difference(a: object, b: object) -> list[object]:
    others = distinct(need_list(b, "$setDifference", 17049))
    return [item for key, item in distinct(need_list(a, "$setDifference", 17048)).items() if key not in others]


@plain("$setEquals", 2, None, loops=True)
def set_equals(*arrays: object) -> bool:
    sets = [set(distinct(need_list(array, "All operands of $setEquals", 17044))) for array in arrays]
    return all(other == sets[0] for other in sets[1:])


@plain("$setIsSubset", 2, loops=True)
def set_is_subset(a: object, b: object) -> bool:
    small = distinct(need_list(a, "both operands of $setIsSubset", 17046))
    return set(small) <= set(distinct(need_list(b, "both operands of $setIsSubset", 17042)))


@plain("$allElementsTrue", 1, loops=True)
def all_elements_true(value: object) -> bool:
    return all(map(is_true, need_list(value, "$allElementsTrue's argument", 17040)))


@plain("$anyElementTrue", 1, loops=True)
def any_element_true(value: object) -> bool:
    return any(map(is_true, need_list(value, "$anyElementTrue's argument", 17041)))


# -------------------------------------------------------------------- numbers of an array


def percentiles(numbers: list[Number], wanted: list[float]) -> list[float | None]:
    """The value at or below which the share lies: the discrete percentile, as MongoDB's approximation has it for few
    values."""
    floats = sorted(float(values.number_of(number)) for number in numbers if values.is_number(number))
    if not floats:
        return [None] * len(wanted)
    return [floats[max(math.ceil(share * len(floats)) - 1, 0)] for share in wanted]
