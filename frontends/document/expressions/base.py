"""Decorators that declare operators of aggregation expressions, and functions that the operators share.

    @plain("$abs", 1)               a function of evaluated arguments
    @nullable("$concat", 0, None)   the same; null where an argument is null or missing
    @named("$trim", "input", chars=None)    a function of a dict of evaluated, named arguments; {} holds the optional
    @special("$cond")               a function that compiles its own arguments

A missing argument is evaluated as MISSING. A compiled expression is a function of document and variables.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import takewhile
from typing import Any, Protocol, TypeVar

from msgspec import Struct

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import ExceededMemoryLimit, ExpressionError, Overflow
from phantomdb.frontends.document.values import MISSING, Document
from phantomdb.plugin import LimitExceeded

MADE_BYTES = 100_000_000  # of a list or text that an expression creates, as in MongoDB
ITEM_BYTES = 16  # estimate for each item of a list
CHECK = " check"  # not a valid name of a variable: the function that checks the time
_CHECKED_ITEMS = 64  # of a loop, between two checks of the time
_LONG_LIST = 5000  # items; a function takes some milliseconds for so many

F = TypeVar("F", bound=Callable[..., object])
Variables = dict[str, Any]
NamedArguments = dict[str, object]  # evaluated
NamedFunction = Callable[[NamedArguments], object]
Evaluate = Callable[[Document, Variables], Any]


class Compile(Protocol):
    """Compiles an expression inside another one."""

    def __call__(self, expression: object) -> Evaluate: ...

    def within(self, *names: str) -> Compile:
        """A compiler that knows these variables, too."""


Special = Callable[[object, Compile], Evaluate]


class Operator(Struct, frozen=True):
    name: str
    family: str  # the module that has it
    compile: Special


OPERATORS: dict[str, Operator] = {}


def is_null(value: object) -> bool:
    return value is None or value is MISSING


def fail(number: int, message: str) -> ExpressionError:
    return ExpressionError(number, message)


def need_room(name: str, size: int) -> None:
    """Raises ExceededMemoryLimit if a list or text of `size` bytes is more than the operator `name` may make."""
    if size > MADE_BYTES:
        raise ExceededMemoryLimit(f"{name} would make {size} bytes; a list or text may have {MADE_BYTES}")


def size_of(value: object) -> int:
    """The bytes of a value when it is written out, which is more than it takes while it shares its parts."""
    if isinstance(value, list | dict):
        try:
            return max(len(values.pack(value)), ITEM_BYTES * len(value))
        except LimitExceeded:
            raise Overflow("an expression has made a value that is nested more than 100 deep") from None
    return len(value) if isinstance(value, str | bytes) else ITEM_BYTES


def within_room(name: str, parts: Iterable[object]) -> list[Any]:
    """Collects the parts of a new list or object. Raises ExceededMemoryLimit as soon as they are too large together."""
    total, kept = 0, []
    for part in parts:
        total += size_of(part)
        need_room(name, total)
        kept.append(part)
    return kept


def _register(name: str, function: Callable[..., object], compile_: Special) -> None:
    OPERATORS[name] = Operator(name, function.__module__.rpartition(".")[2], compile_)


def special(*names: str) -> Callable[[Special], Special]:
    def decorate(function: Special) -> Special:
        for name in names:
            _register(name, function, function)
        return function

    return decorate


def arguments_of(name: str, argument: object, least: int, most: int | None) -> list[object]:
    """The arguments of a call: a list of them, or one alone."""
    arguments = list(argument) if isinstance(argument, list | tuple) else [argument]
    if len(arguments) < least or (most is not None and len(arguments) > most):
        wanted = (
            f"exactly {least} arguments"
            if least == most
            else (
                f"at least {least} arguments, and at most {most}" if most is not None else f"at least {least} arguments"
            )
        )
        raise fail(
            16020 if least == most else 28667, f"Expression {name} takes {wanted}. {len(arguments)} were passed in."
        )
    return arguments


def plain(name: str, least: int, most: int | None = -1, *, loops: bool = False) -> Callable[[F], F]:
    """Declares an operator that is a function of its evaluated arguments. It takes exactly `least` of them by default,
    and any greater number if `most` is None. `loops`: the function loops over lists in Python, so that long lists must
    check the time limit."""
    upper = least if most == -1 else most

    def decorate(function: F) -> F:
        def compile_(argument: object, compile_expression: Compile) -> Evaluate:
            parts = [compile_expression(item) for item in arguments_of(name, argument, least, upper)]
            if loops:
                parts = [_timed(part) for part in parts]
            if len(parts) == 1:
                only = parts[0]
                return lambda document, variables: function(only(document, variables))
            if len(parts) == 2:
                first, second = parts
                return lambda document, variables: function(first(document, variables), second(document, variables))
            return lambda document, variables: function(*[part(document, variables) for part in parts])

        _register(name, function, compile_)
        return function

    return decorate


def nullable(
    name: str, least: int, most: int | None = -1, *, loops: bool = False, in_order: bool = False
) -> Callable[[F], F]:
    """Declares an operator like plain(), whose result is null if an argument is null or missing. With `in_order`, the
    arguments before the first null must still have the right type."""

    def decorate(function: F) -> F:
        def guarded(*arguments: object) -> object:
            for argument in arguments:
                if argument is None or argument is MISSING:
                    if in_order and not is_null(arguments[0]):
                        function(*takewhile(lambda item: not is_null(item), arguments))
                    return None
            return function(*arguments)

        guarded.__module__ = function.__module__
        plain(name, least, most, loops=loops)(guarded)
        return function

    return decorate


def compile_named(
    name: str, argument: object, required: tuple[str, ...], optional: tuple[str, ...], compile_expression: Compile
) -> dict[str, Evaluate]:
    """The named arguments that were given."""
    if not isinstance(argument, Mapping):
        raise fail(40425, f"{name} only supports an object as its argument")
    for key in argument:
        if key not in required and key not in optional:
            raise fail(40415, f"{name} found an unknown argument: {key}")
    for key in required:
        if key not in argument:
            raise fail(40414, f"{name} requires an '{key}' parameter")
    return {key: compile_expression(item) for key, item in argument.items()}


def named(
    name: str, *required: str, optional: tuple[str, ...] = (), loops: bool = False
) -> Callable[[NamedFunction], NamedFunction]:
    def decorate(function: NamedFunction) -> NamedFunction:
        def compile_(argument: object, compile_expression: Compile) -> Evaluate:
            parts = compile_named(name, argument, required, optional, compile_expression)
            if loops:
                parts = {key: _timed(part) for key, part in parts.items()}
            return lambda document, variables: function({key: part(document, variables) for key, part in parts.items()})

        _register(name, function, compile_)
        return function

    return decorate


# -------------------------------------------------------------------- values


def is_true(value: object) -> bool:
    """Whether a value counts as true: all do except false, null, missing and zero."""
    if value is None or value is MISSING or value is False:
        return False
    if value is True or isinstance(value, str):
        return True
    if values.is_number(value):
        return bool(values.number_of(value) != 0)
    return True


def each(items: list[object], variables: Variables) -> Iterable[object]:
    """The items, for a loop that ends when the time of the call is over."""
    check = variables.get(CHECK)
    if check is None:
        return items
    check()
    return items if len(items) < _CHECKED_ITEMS else _checked(items, check)


class _Timed(list[Any]):
    check: Callable[[], None]

    def __iter__(self) -> Iterator[object]:
        for start in range(0, len(self), _LONG_LIST):
            self.check()
            yield from self[start : start + _LONG_LIST]


def in_time(value: object, variables: Variables) -> Any:
    """The value; a long list becomes one that ends any loop over it when the time of the call is over."""
    if type(value) is not list or len(value) < _LONG_LIST or (check := variables.get(CHECK)) is None:
        return value
    timed = _Timed(value)
    timed.check = check
    return timed


def _timed(part: Evaluate) -> Evaluate:
    return lambda document, variables: in_time(part(document, variables), variables)


def _checked(items: list[object], check: Callable[[], None]) -> Iterator[object]:
    for index, item in enumerate(items):
        if index % _CHECKED_ITEMS == 0:
            check()
        yield item


def need_text(value: object, name: str, number: int = 14) -> str:
    if not isinstance(value, str):
        raise fail(number, f"{name} requires a string argument, found: {values.type_name(value)}")
    return value


def need_list(value: object, name: str, number: int) -> list[Any]:
    if not isinstance(value, list | tuple):
        raise fail(number, f"{name} requires an array argument, found: {values.type_name(value)}")
    return value if isinstance(value, list) else list(value)


def need_whole(value: object, name: str, number: int) -> int:
    """A number that is whole, whatever its class."""
    if values.is_number(value):
        plain_number = values.number_of(value)
        try:
            if int(plain_number) == plain_number:
                return int(plain_number)
        except (ValueError, OverflowError):
            pass
    raise fail(number, f"{name} requires a whole number, found: {values.type_name(value)} {value!r:.40}")


def null_if_missing(value: object) -> object:
    return None if value is MISSING else value
