"""Accumulators of $group, $bucket and $setWindowFields.

compile_accumulator({"$sum": "$a"}, names)      an Accumulator: `evaluate` gives a document's value,
                                                `start()` a state with add(value) and result()
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from msgspec import Struct

from phantomdb.frontends.document.errors import CommandNotSupported
from phantomdb.frontends.document.expressions.accumulator_states import (
    SIMPLE,
    SPARE_VALUES,
    Count,
    Percentile,
    PickN,
    PickSorted,
    State,
    percentile_shares,
)
from phantomdb.frontends.document.expressions.arrays import need_count
from phantomdb.frontends.document.expressions.base import Evaluate, Variables, fail
from phantomdb.frontends.document.expressions.compiler import compile_evaluate
from phantomdb.frontends.document.sorting import compile_sort_key


class Accumulator(Struct, frozen=True):
    evaluate: Evaluate  # the value a document adds
    start: Callable[[], State]
    gathers: bool = False  # its state grows with each document
    most_values: int = 1  # that its state keeps otherwise; 0: only numbers of its own


_SUMMING = ("$sum", "$avg", "$stdDevPop", "$stdDevSamp")
_COUNTED = ("$firstN", "$lastN", "$minN", "$maxN")
_SORTED = ("$top", "$topN", "$bottom", "$bottomN")
ACCUMULATORS: tuple[str, ...] = (*SIMPLE, "$count", *_COUNTED, *_SORTED, "$median", "$percentile")
UNSUPPORTED_ACCUMULATORS = ("$accumulator",)


def compile_accumulator(
    specification: object, names: Iterable[str] = (), constants: Variables | None = None
) -> Accumulator:
    """Compiles one accumulator of a group. `constants` are the variables that its `n` may be computed from."""
    names = tuple(names)
    if not isinstance(specification, Mapping) or len(specification) != 1:
        raise fail(40234, "The field must be an accumulator object with exactly one accumulator operator")
    ((name, argument),) = specification.items()
    if name in SIMPLE:
        if isinstance(argument, list) and name not in ("$push", "$addToSet", "$first", "$last", "$min", "$max"):
            if len(argument) != 1:
                raise fail(40237, f"The {name} accumulator is a unary operator")
            argument = argument[0]
        gathers, most_values = name in ("$push", "$addToSet"), 0 if name in _SUMMING else 1
        return Accumulator(compile_evaluate(argument, names), SIMPLE[name], gathers, most_values)
    if name == "$count":
        if argument != {}:
            raise fail(9, "$count takes no arguments, i.e. $count:{}")
        return Accumulator(lambda _document, _variables: None, Count, most_values=0)
    if name in UNSUPPORTED_ACCUMULATORS:
        raise CommandNotSupported(f"{name} is not supported")
    if name not in ACCUMULATORS:
        raise fail(15952, f"unknown group operator '{name}'")
    if not isinstance(argument, Mapping):
        raise fail(5787900, f"{name} requires an object as its argument")
    variables = dict(constants or {})
    if name in _COUNTED:
        _check_names(name, argument, ("input", "n"), ())
        count = need_count(compile_evaluate(argument["n"], names)({}, {"ROOT": {}, **variables}), name)
        return Accumulator(
            compile_evaluate(argument["input"], names), lambda: PickN(name, count), False, 2 * count + SPARE_VALUES
        )
    if name in _SORTED:
        return _compile_sorted(name, argument, names, variables)
    _check_names(name, argument, ("input", "method") if name == "$median" else ("input", "method", "p"), ())
    wanted = percentile_shares(name, argument)
    return Accumulator(compile_evaluate(argument["input"], names), lambda: Percentile(wanted, name == "$median"), True)


def _check_names(
    name: str, argument: Mapping[str, object], required: tuple[str, ...], optional: tuple[str, ...]
) -> None:
    for key in argument:
        if key not in required and key not in optional:
            raise fail(5787901, f"{name} found an unknown argument: {key}")
    for key in required:
        if key not in argument:
            raise fail(5787907, f"{name} requires an '{key}' argument")


def _compile_sorted(
    name: str, argument: Mapping[str, Any], names: tuple[str, ...], constants: Variables
) -> Accumulator:
    is_many = name.endswith("N")
    _check_names(name, argument, ("sortBy", "output", "n") if is_many else ("sortBy", "output"), ())
    key = compile_sort_key(argument["sortBy"])
    output = compile_evaluate(argument["output"], names)
    count = need_count(compile_evaluate(argument["n"], names)({}, {"ROOT": {}, **constants}), name) if is_many else None
    return Accumulator(
        lambda document, variables: (key(document), output(document, variables)),
        lambda: PickSorted(name.startswith("$top"), count),
        most_values=2 * (count or 1) + SPARE_VALUES,
    )
