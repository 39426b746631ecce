"""Aggregation expressions in a plan: only those that have exactly the same meaning there.

    {"$multiply": ["$price", "$count"]}      price * count      of fields with one type each
    {"$year": "$at"}                         date_part('year', clock in utc(at))

Any other expression, or one that means something else for these types, raises NotPlanned. If the plan raises (an int
over 64 bits, a division by 0), the stages run again without a plan, and the expression itself decides about the result.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence

from msgspec.structs import replace

from phantomdb.frontends.document.planning.values import (
    NUMBERS,
    Absence,
    Binding,
    NotPlanned,
    Value,
    ValueSemantics,
    constant,
    value_at,
)
from phantomdb.plugin import BIGINT, DOUBLE, INT, TEXT, TIMESTAMPTZ, Builder, plan

Compile = Callable[["Expressions", object], Value]
OPERATORS: dict[str, Compile] = {}
MOST_TERMS = 3000  # of an expression in a plan


def _operator(*names: str) -> Callable[[Compile], Compile]:
    def decorate(function: Compile) -> Compile:
        OPERATORS.update(dict.fromkeys(names, function))
        return function

    return decorate


class Expressions:
    """Compiles expressions over the rows of a node, whose documents are `binding`."""

    def __init__(self, semantics: ValueSemantics, binding: Binding) -> None:
        self.semantics, self.binding = semantics, binding

    def __call__(self, expression: object) -> Value:
        value = self._compiled(expression)
        if sum(map(self.semantics.builder.size, (value.expression, value.is_int, value.is_long))) > MOST_TERMS:
            raise NotPlanned
        return value

    def _compiled(self, expression: object) -> Value:
        if isinstance(expression, str) and expression[:1] == "$":
            if expression[:2] == "$$":
                raise NotPlanned
            return value_at(self.binding, expression[1:])
        if not isinstance(expression, Mapping):
            return constant(expression)
        if len(expression) != 1:
            raise NotPlanned
        ((name, argument),) = expression.items()
        if name not in OPERATORS:
            raise NotPlanned
        return OPERATORS[name](self, argument)

    def several(self, argument: object, least: int, most: int = 100) -> list[Value]:
        arguments = argument if isinstance(argument, list | tuple) else [argument]
        if not least <= len(arguments) <= most:
            raise NotPlanned
        return [self(item) for item in arguments]

    def numbers(self, argument: object, least: int, most: int = 100) -> list[Value]:
        values = self.several(argument, least, most)
        if any(value.type not in NUMBERS for value in values):
            raise NotPlanned
        return values

    def alike(self, values: Sequence[Value]) -> Sequence[Value]:
        """The values converted to one type."""
        types = {value.type for value in values}
        if types == set(NUMBERS):
            return [self.semantics.double(value) for value in values]
        if len(types) > 1:
            raise NotPlanned
        return values


def _absence(values: Sequence[Value]) -> Absence | None:
    """The absence of a result that is null if one of the values is."""
    return Absence.NULL if any(value.absence is not None for value in values) else None


# -------------------------------------------------------------------- numbers


def _any_long(values: Sequence[Value]) -> plan.Expression | None:
    tests = tuple(value.is_long for value in values if value.is_long is not None)
    return Builder.either(*tests) if tests else None


def _chain(name: str, least: int = 1, most: int = 100) -> Compile:
    def compile_(expressions: Expressions, argument: object) -> Value:
        first, *others = expressions.numbers(argument, least, most)
        for other in others:
            first = _combined(expressions.semantics, name, first, other)
        return replace(first, absence=_absence([first]))

    return compile_


def _combined(semantics: ValueSemantics, name: str, a: Value, b: Value) -> Value:
    result = Value(semantics.call(name, a.expression, b.expression), _absence([a, b]), None, _any_long([a, b]))
    ints = [plan.TRUE if value.type == BIGINT else value.is_int for value in (a, b)]
    if result.type == BIGINT or None in ints:  # a double makes it a double
        return result
    return semantics.exact(replace(result, is_int=Builder.all_of(*[test for test in ints if test])))


_operator("$add")(_chain("+"))
_operator("$multiply")(_chain("*"))
_operator("$subtract")(_chain("-", 2, 2))


@_operator("$divide")
def _divide(expressions: Expressions, argument: object) -> Value:
    numbers = expressions.numbers(argument, 2, 2)
    return Value(quotient(expressions.semantics, *(value.expression for value in numbers)), _absence(numbers))


def quotient(semantics: ValueSemantics, a: plan.Expression, b: plan.Expression) -> plan.Expression:
    """A double, also for two ints."""
    return semantics.call("/", *(part if part.type == DOUBLE else plan.Cast(DOUBLE, part) for part in (a, b)))


@_operator("$mod")
def _mod(expressions: Expressions, argument: object) -> Value:
    numbers = expressions.numbers(argument, 2, 2)
    if any(value.type != BIGINT for value in numbers):
        raise NotPlanned
    return Value(
        expressions.semantics.call("%", *(value.expression for value in numbers)),
        _absence(numbers),
        None,
        _any_long(numbers),
    )


def _one(name: str) -> Compile:
    def compile_(expressions: Expressions, argument: object) -> Value:
        (number,) = expressions.numbers(argument, 1, 1)
        result = number.expression
        if number.type == DOUBLE or name == "abs":
            result = expressions.semantics.call(name, result)
        return Value(result, _absence([number]), number.is_int, number.is_long)

    return compile_


for _name in ("abs", "ceil", "floor"):
    _operator(f"${_name}")(_one(_name))


# -------------------------------------------------------------------- conditions


def _comparison(symbol: str) -> Compile:
    def compile_(expressions: Expressions, argument: object) -> Value:
        return Value(expressions.semantics.compare(symbol, *expressions.several(argument, 2, 2)), None)

    return compile_


for _name, _symbol in {"$eq": "=", "$ne": "<>", "$lt": "<", "$lte": "<=", "$gt": ">", "$gte": ">="}.items():
    _operator(_name)(_comparison(_symbol))


def _logic(name: str) -> Compile:
    def compile_(expressions: Expressions, argument: object) -> Value:
        parts = [expressions.semantics.truth(value) for value in expressions.several(argument, 1)]
        return Value(Builder.all_of(*parts) if name == "and" else Builder.either(*parts), None)

    return compile_


_operator("$and")(_logic("and"))
_operator("$or")(_logic("or"))


@_operator("$not")
def _not(expressions: Expressions, argument: object) -> Value:
    (value,) = expressions.several(argument, 1, 1)
    return Value(Builder.negate(expressions.semantics.truth(value)), None)


@_operator("$cond")
def _cond(expressions: Expressions, argument: object) -> Value:
    if isinstance(argument, Mapping):
        if set(argument) != {"if", "then", "else"}:
            raise NotPlanned
        argument = [argument["if"], argument["then"], argument["else"]]
    test, *branches = expressions.several(argument, 3, 3)
    then, otherwise = expressions.alike(branches)
    return _chosen(expressions.semantics.builder, expressions.semantics.truth(test), then, otherwise)


@_operator("$ifNull")
def _if_null(expressions: Expressions, argument: object) -> Value:
    *others, result = expressions.alike(expressions.several(argument, 2))
    for value in reversed(others):
        if value.absence is None:
            result = value
        else:
            is_there = expressions.semantics.call("is not null", value.expression)
            result = _chosen(expressions.semantics.builder, is_there, replace(value, absence=None), result)
    return result


def _chosen(builder: Builder, test: plan.Expression, then: Value, otherwise: Value) -> Value:
    """A CASE over two values of one type."""
    absences = {then.absence, otherwise.absence} - {None}

    def flag(first: plan.Expression | None, second: plan.Expression | None) -> plan.Expression | None:
        if first is None and second is None:
            return None
        return builder.case([(test, first or plan.FALSE)], second or plan.FALSE)

    return Value(
        builder.case([(test, then.expression)], otherwise.expression),
        absences.pop() if len(absences) == 1 else Absence.EITHER if absences else None,
        flag(then.is_int, otherwise.is_int),
        flag(then.is_long, otherwise.is_long),
    )


# -------------------------------------------------------------------- strings


@_operator("$concat")
def _concat(expressions: Expressions, argument: object) -> Value:
    texts = expressions.several(argument, 1)
    if any(value.type != TEXT for value in texts):
        raise NotPlanned
    text = texts[0].expression
    for value in texts[1:]:
        text = expressions.semantics.call("||", text, value.expression)
    return Value(text, _absence(texts))


@_operator("$substrCP")
def _substr(expressions: Expressions, argument: object) -> Value:
    if (
        not isinstance(argument, list | tuple)
        or len(argument) != 3
        or not all(type(number) is int and 0 <= number < 1 << 30 for number in argument[1:])
    ):
        raise NotPlanned
    text = expressions(argument[0])
    if text.type != TEXT:
        raise NotPlanned
    part = expressions.semantics.call(
        "substring", text.expression, plan.Literal(INT, argument[1] + 1), plan.Literal(INT, argument[2])
    )
    return Value(expressions.semantics.call("coalesce", part, plan.Literal(TEXT, "")), None)


# -------------------------------------------------------------------- dates, in UTC

_PARTS = {
    "$year": "year",
    "$month": "month",
    "$dayOfMonth": "day",
    "$dayOfYear": "doy",
    "$hour": "hour",
    "$minute": "minute",
    "$second": "second",
    "$isoWeek": "week",
    "$isoWeekYear": "isoyear",
    "$isoDayOfWeek": "isodow",
    "$dayOfWeek": "dow",
}
_WRITTEN = {
    "Y": ("year", 4),
    "m": ("month", 2),
    "d": ("day", 2),
    "H": ("hour", 2),
    "M": ("minute", 2),
    "S": ("second", 2),
    "j": ("doy", 3),
    "G": ("isoyear", 4),
    "V": ("week", 2),
}


def _clock(expressions: Expressions, argument: object) -> tuple[plan.Expression, Absence | None]:
    date = expressions(argument)
    if date.type != TIMESTAMPTZ:
        raise NotPlanned
    return expressions.semantics.call("clock in utc", date.expression), _absence([date])


def _number_of(semantics: ValueSemantics, clock: plan.Expression, unit: str) -> plan.Expression:
    number = semantics.call("date_part", plan.Literal(TEXT, unit), clock)
    return plan.Cast(BIGINT, semantics.call("floor", number) if unit == "second" else number, True)


def _part(name: str, unit: str) -> Compile:
    def compile_(expressions: Expressions, argument: object) -> Value:
        if isinstance(argument, Mapping) and set(argument) == {"date"}:
            argument = argument["date"]
        elif isinstance(argument, list | tuple) and len(argument) == 1:
            (argument,) = argument
        clock, absence = _clock(expressions, argument)
        number = _number_of(expressions.semantics, clock, unit)
        if name == "$dayOfWeek":  # Sunday is 1
            number = expressions.semantics.call("+", number, plan.Literal(BIGINT, 1))
        return Value(number, absence)

    return compile_


for _name, _unit in _PARTS.items():
    _operator(_name)(_part(_name, _unit))


@_operator("$dateTrunc")
def _date_trunc(expressions: Expressions, argument: object) -> Value:
    if (
        not isinstance(argument, Mapping)
        or set(argument) != {"date", "unit"}
        or argument["unit"] not in ("year", "quarter", "month", "day", "hour", "minute", "second")
    ):
        raise NotPlanned
    clock, absence = _clock(expressions, argument["date"])
    start = expressions.semantics.call("date_trunc", plan.Literal(TEXT, argument["unit"]), clock)
    return Value(expressions.semantics.call("moment in utc", start), absence)


@_operator("$dateToString")
def _date_to_string(expressions: Expressions, argument: object) -> Value:
    if (
        not isinstance(argument, Mapping)
        or set(argument) != {"date", "format"}
        or not isinstance(argument["format"], str)
    ):
        raise NotPlanned
    semantics = expressions.semantics
    clock, absence = _clock(expressions, argument["date"])
    result: plan.Expression | None = None
    for letter, text in re.findall(r"%(.?)|([^%]+)", argument["format"], flags=re.DOTALL):
        if letter in _WRITTEN:
            unit, width = _WRITTEN[letter]
            piece = semantics.call(
                "lpad",
                plan.Cast(TEXT, _number_of(semantics, clock, unit)),
                plan.Literal(INT, width),
                plan.Literal(TEXT, "0"),
            )
        elif text:
            piece = plan.Literal(TEXT, text)
        else:
            raise NotPlanned
        result = piece if result is None else semantics.call("||", result, piece)
    if result is None or isinstance(result, plan.Literal):
        raise NotPlanned
    return Value(result, absence)
