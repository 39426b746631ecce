"""Aggregation expressions, compiled to closures.

    compile_expression({"$add": ["$a", 1]})({"a": 2})  ->  3

A field path goes through arrays and gives a list of the values in their objects. A missing value is MISSING, which
disappears from objects and becomes null in lists. The modules beside this one define the operators. OPERATORS lists
them, and docs/reference/document-operators.md comes from it; UNSUPPORTED has MongoDB's other ones."""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from phantomdb.frontends.document.column_order import SortKeys, with_keys
from phantomdb.frontends.document.errors import CommandNotSupported, InvalidPipelineOperator
from phantomdb.frontends.document.expressions import (
    accumulators,
    arrays,
    dates,
    logic,
    numbers,
    objects,
    strings,
    types,
)
from phantomdb.frontends.document.expressions.base import (
    CHECK,
    OPERATORS,
    Evaluate,
    Variables,
    fail,
    null_if_missing,
    within_room,
)
from phantomdb.frontends.document.scores import unscored
from phantomdb.frontends.document.values import MISSING, Document, stored
from phantomdb.plugin import enforcing, utc_now
from phantomdb.query.support.watchdog import allow_interrupts

__all__ = ["FAMILIES", "OPERATORS", "UNSUPPORTED", "compile_evaluate", "compile_expression", "get_path"]

allow_interrupts("phantomdb.frontends.document.expressions", "phantomdb.frontends.document.values")

FAMILIES = (logic, numbers, strings, arrays, objects, dates, types, accumulators)
UNSUPPORTED = (
    "$accumulator",
    "$function",
    "$toHashedIndexKey",
    "$encStrContains",
    "$encStrEndsWith",
    "$encStrNormalizedEq",
    "$encStrStartsWith",
    "$createObjectId",
    "$sigmoid",
)
_SYSTEM = ("ROOT", "CURRENT", "NOW", "REMOVE")
_SYSTEM_UNSUPPORTED = ("CLUSTER_TIME", "DESCEND_", "SEARCH_META", "USER_ROLES")


def compile_expression(expression: object, variables: Mapping[str, object] | None = None) -> Callable[[Document], Any]:
    """A function from document to value or MISSING. `variables`: those of `let`, by name without dollars. Their names
    are fixed now; the function reads their values when it runs."""
    constants: Mapping[str, object] = {} if variables is None else variables
    when = now()
    evaluate = compile_evaluate(expression, constants)

    def run(document: Document) -> object:
        return evaluate(document, {"NOW": when, **constants, "ROOT": document})

    return run


def compile_evaluate(expression: object, names: Iterable[str] = ()) -> Evaluate:
    """A function of document and variables; the latter must have ROOT, NOW and `names` when it is called."""
    evaluate = Compiler(frozenset(names))(expression)

    def limited(document: Document, variables: Variables) -> object:
        with enforcing(variables.get(CHECK), True):
            return evaluate(document, variables)

    return limited if type(expression) is not str and isinstance(expression, (dict, list, Mapping)) else evaluate


def now() -> datetime.datetime:
    when = utc_now()  # replace() is slower, and each call of a pipeline pays for this
    return datetime.datetime(
        when.year, when.month, when.day, when.hour, when.minute, when.second, when.microsecond // 1000 * 1000
    )


class Compiler:
    """Compiles expressions that may use these variables."""

    def __init__(self, names: frozenset[str]) -> None:
        self.names = names

    def within(self, *names: str) -> Compiler:
        return Compiler(self.names.union(names))

    def __call__(self, expression: object) -> Evaluate:
        if isinstance(expression, str):
            if expression.startswith("$$"):
                return self.variable(expression[2:])
            if expression.startswith("$"):
                return field_path(expression[1:])
        elif isinstance(expression, SortKeys):
            part, types_, is_strict = self(expression.expression), expression.types, expression.is_strict
            return lambda document, variables: with_keys(part(document, variables), types_, is_strict=is_strict)
        elif isinstance(expression, (dict, Mapping)):
            return self.object(expression)
        elif isinstance(expression, list | tuple):
            parts = [self(item) for item in expression]
            return lambda document, variables: within_room(
                "an array", (null_if_missing(part(document, variables)) for part in parts)
            )
        value = stored(expression)
        return lambda _document, _variables: value

    def object(self, expression: Mapping[str, Any]) -> Evaluate:
        first = next(iter(expression), "")
        if first.startswith("$"):
            if len(expression) != 1:
                raise fail(
                    15983,
                    f"an object representing an expression must have exactly one field: {dict(expression)!r:.100}",
                )
            return self.operator(first, expression[first])
        parts: list[Evaluate] = []
        for name, item in expression.items():
            if name.startswith("$"):
                raise fail(16410, f"FieldPath field names may not start with '$', given {name!r}")
            if "." in name:
                raise fail(16412, f"FieldPath field names may not contain '.', given {name!r}")
            parts.append(self(item))
        names = list(expression)
        return lambda document, variables: {
            name: value
            for name, value in zip(
                names, within_room("an object", (part(document, variables) for part in parts)), strict=True
            )
            if value is not MISSING
        }

    def operator(self, name: str, argument: Any) -> Evaluate:
        operator = OPERATORS.get(name)
        if operator is None:
            if name in UNSUPPORTED:
                raise CommandNotSupported(f"{name} is not supported")
            raise InvalidPipelineOperator(f"Unrecognized expression '{name}'")
        return operator.compile(argument, self)

    def variable(self, text: str) -> Evaluate:
        name, dot, rest = text.partition(".")
        steps = _steps(rest) if dot else ()
        if name == "CURRENT":
            return field_path(rest) if dot else lambda document, _variables: unscored(document)
        if text == "ROOT":
            return lambda _document, variables: unscored(variables["ROOT"])
        if name == "REMOVE":
            return lambda _document, _variables: MISSING
        if name in _SYSTEM_UNSUPPORTED:
            raise CommandNotSupported(f"$${name} is not supported")
        if name not in self.names and name not in _SYSTEM:
            raise fail(17276, f"Use of undefined variable: {name}")
        if not steps:
            return lambda _document, variables: variables[name]
        return lambda _document, variables: get_path(variables[name], steps)


def _steps(path: str) -> tuple[str, ...]:
    steps = tuple(path.split("."))
    for step in steps:
        if not step:
            raise fail(15998 if path else 16872, "FieldPath field names may not be empty strings.")
        if step.startswith("$"):
            raise fail(16410, f"FieldPath field names may not start with '$', given {step!r}")
    return steps


def field_path(path: str) -> Evaluate:
    if not path:
        raise fail(16872, "'$' by itself is not a valid FieldPath")
    steps = _steps(path)
    if len(steps) == 1:
        only = steps[0]
        return lambda document, _variables: document.get(only, MISSING)
    return lambda document, _variables: get_path(document, steps)


def get_path(value: object, steps: tuple[str, ...]) -> object:
    """Through objects by name, through arrays by the elements that are objects."""
    for position, step in enumerate(steps):
        if isinstance(value, dict):
            value = value.get(step, MISSING)
            if value is MISSING:
                return MISSING
        elif isinstance(value, list | tuple):
            members = [get_path(item, steps[position:]) for item in value if isinstance(item, dict)]
            return [item for item in members if item is not MISSING]
        else:
            return MISSING
    return value
