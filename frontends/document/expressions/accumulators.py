"""Expressions: $sum, $avg, $min, $max and the deviations of an array's elements or of several arguments."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.document.expressions.accumulator_states import SIMPLE, percentile_shares
from phantomdb.frontends.document.expressions.arrays import percentiles
from phantomdb.frontends.document.expressions.base import (
    Compile,
    Evaluate,
    Special,
    Variables,
    compile_named,
    fail,
    in_time,
    plain,
    special,
)

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document


def _gathering(name: str) -> None:
    @plain(name, 0, None, loops=True)
    def function(*items: object) -> object:
        state = SIMPLE[name]()
        for item in items[0] if len(items) == 1 and isinstance(items[0], list | tuple) else items:
            state.add(item)
        return state.result()


for _name in ("$sum", "$avg", "$min", "$max", "$stdDevPop", "$stdDevSamp"):
    _gathering(_name)


def _share(name: str) -> Special:
    def compile_share(argument: Any, compile_: Compile) -> Evaluate:
        if not isinstance(argument, Mapping):
            raise fail(7436201, f"{name} requires an object as its argument")
        compile_named(
            name, argument, ("input", "method") if name == "$median" else ("input", "method", "p"), (), compile_
        )
        shares, source = percentile_shares(name, argument), compile_(argument["input"])

        def evaluate(document: Document, variables: Variables) -> object:
            items = in_time(source(document, variables), variables)
            results = percentiles(items if isinstance(items, list) else [items], shares)
            return results[0] if name == "$median" else results

        return evaluate

    return compile_share


special("$median")(_share("$median"))
special("$percentile")(_share("$percentile"))
