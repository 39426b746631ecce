"""Checks what a Python function returns or raises, since the executors trust the type of each value."""

from __future__ import annotations

import datetime
import inspect
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any, NamedTuple

from phantomdb.core.errors import RetryableConflict
from phantomdb.query import context
from phantomdb.query import values as v
from phantomdb.query.activity.mistakes import masked
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    InvalidDefinition,
    PythonFunctionFailed,
    QueryError,
    ReadOnlyTransaction,
)
from phantomdb.query.plans.builder import type_of_value
from phantomdb.query.roles import Role
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.casts import caster
from phantomdb.query.values.coercion import Context, can_cast
from phantomdb.query.values.parameters import bound_value, own_value

# Results of these classes need no conversion, except for an int of more than 64 bits.
PLAIN_CLASSES: Mapping[Type, type] = {
    v.BOOL: bool,
    v.BIGINT: int,
    v.DOUBLE: float,
    v.TEXT: str,
    v.BYTES: bytes,
    v.DATE: datetime.date,
    v.ANY: int,
}
_PLAIN_ANY = frozenset({bool, float, str, bytes})
_UNFINISHED = {CoroutineType: "a coroutine", GeneratorType: "a generator", AsyncGeneratorType: "an async generator"}
_MONTH_DAYS = 30
Row = tuple[object, ...]
log = logging.getLogger("phantomdb.app")


class Problem(NamedTuple):
    """A part of a value that does not fit its annotation. `type`: pydantic's code, such as greater_than."""

    path: tuple[str | int, ...]
    message: str
    type: str

    @property
    def field(self) -> str:
        return ".".join(map(str, self.path))


class Unfit(Exception):
    """A value does not fit its annotation. The catcher knows whose fault that is, and raises the error for it."""

    def __init__(self, problems: Sequence[Problem]) -> None:
        super().__init__("; ".join(f"{one.field}: {one.message}" if one.path else one.message for one in problems))
        self.problems = problems

    def within(self, name: str) -> Unfit:
        return Unfit([one._replace(path=(name, *one.path)) for one in self.problems])


def is_lazy(function: Callable[..., object]) -> bool:
    """Whether it is an `async def` or a generator, or decorates one: a call alone does not run these."""
    tests = inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction
    return any(test(one) for one in (function, inspect.unwrap(function)) for test in tests)


def require_finished(returned: object, name: str) -> None:
    """Raises InvalidDefinition if the body of the function `name` has not run. Under a decorator, only the result shows
    that a function is an `async def` or a generator."""
    if (kind := _UNFINISHED.get(type(returned))) is not None:
        if isinstance(returned, CoroutineType | GeneratorType):
            returned.close()
        raise InvalidDefinition(
            f"{name} has not run: it has returned {kind}; write it with def and return, without async and yield"
        )


def as_timedeltas(value: object) -> object:
    """An interval, or those in a list, as Python's spans of time."""
    if isinstance(value, v.Interval):
        return datetime.timedelta(_MONTH_DAYS * value.months + value.days, microseconds=value.microseconds)
    return list(map(as_timedeltas, value)) if type(value) is list else value


def translated(name: str, error: Exception) -> Exception:
    """The error of the statement for an exception of the function `name`. Errors of SQL stay as they are, so a function
    may raise them on purpose. Only the admin learns what a mistake was. The masking is here, and not in the frontends,
    since a routine can catch the error and return its message."""
    failure: Exception
    if isinstance(error, ReadOnlyTransaction):
        failure = FeatureNotSupported(f"the Python function {name} may read the database, but not change it")
    elif isinstance(error, QueryError | RetryableConflict | MemoryError):
        failure = error
    else:
        failure = PythonFunctionFailed(f"the Python function {name} raised {type(error).__name__}: {error}")
    if failure is not error:
        failure.__cause__ = error
    if isinstance(failure, QueryError) and not _answers_admin():
        return masked(log, f"the Python function {name}", failure)
    return failure


def _answers_admin() -> bool:
    if (running := context.running()) is None:
        return False
    return (running.role if running.caller is None else running.caller[0].identity.outer_role) is Role.ADMIN


@lru_cache(maxsize=256)
def converter(name: str, target: Type) -> Callable[[object], object]:
    """Makes a value of the type `target` from a result of the function `name`. It raises DatatypeMismatch where the
    value would change, and the errors of casts."""
    element = None if target.element is None else converter(name, target.element)

    def convert(returned: object) -> object:
        if target.kind is Kind.ANY and type(returned) in _PLAIN_ANY:
            return returned
        try:
            require_finished(returned, name)
            value = own_value(returned)
            if value is None:
                return None
            if element is not None and type(value) in (list, tuple):
                return [element(item) for item in value]
            try:
                source = type_of_value(value)
            except FeatureNotSupported:
                raise _mismatch(name, returned, target) from None
            value = bound_value(value)
            if target.kind in (Kind.JSON, Kind.ANY):
                return unshared(value)
            if not _keeps_value(source, target):
                raise _mismatch(name, returned, target)
            return caster(source, target, False)(value)
        except Exception as error:  # noqa: BLE001 - the result is the program's object
            failure = translated(name, error)
        raise failure

    return convert


def unshared(value: Any) -> Any:
    """A copy of `value` with dicts and lists of its own, at any depth. The executors share one object among rows,
    columns and cached plans, while a function may change its arguments, and the results that it has kept."""
    kind = type(value)
    if kind is dict:
        return {name: unshared(item) for name, item in value.items()}
    if kind is list or kind is tuple:
        return kind(map(unshared, value))
    return value


def _keeps_value(source: Type, target: Type) -> bool:
    if source.is_number and target.is_number:
        return source.kind is not Kind.FLOAT or target.kind is not Kind.INT
    return source.kind is target.kind or (source.is_datetime and can_cast(source, target, Context.IMPLICIT))


def _mismatch(name: str, value: object, target: Type) -> DatatypeMismatch:
    has_zone = target == v.TIMESTAMP and isinstance(value, datetime.datetime)
    hint = ' with a time zone; annotate it as Annotated[datetime, "timestamptz"]' if has_zone else ""
    wanted = "a value of SQL" if target == v.ANY else str(target)
    return DatatypeMismatch(
        f"the Python function {name} must return {wanted}, but returned {type(value).__name__}{hint}"
    )


def row_reader(name: str, columns: Sequence[tuple[str, Type]]) -> Callable[[object], Iterator[Row]]:
    """Gives the rows in an item that the table function `name` yields: one row, or a batch of Arrow or a data frame."""
    names = [column for column, _ in columns]
    converters = [converter(name, type_) for _, type_ in columns]
    is_value = names == [name]

    def row(item: Any) -> Row:
        try:
            if is_value and (not isinstance(item, tuple) or columns[0][1].element is not None):
                values: Sequence[object] = (item,)
            elif isinstance(item, tuple | list):
                values = item
            elif isinstance(item, Mapping):
                values = [item[column] for column in names]
            else:
                values = [getattr(item, column) for column in names]
        except (KeyError, AttributeError):
            values = ()
        if len(values) != len(names):
            raise DatatypeMismatch(
                f"the Python function {name} must yield rows of ({', '.join(names)}), but yielded {item!r:.80}"
            )
        return tuple([convert(value) for convert, value in zip(converters, values, strict=True)])

    def rows(item: Any) -> Iterator[Row]:
        try:
            if not is_table(item):
                yield row(item)
                return
            from phantomdb.query.loading.frames import reader_of

            for batch in reader_of(item):
                for fields in batch.to_pylist():
                    yield row(tuple(fields.values()) if is_value else fields)
            return
        except Exception as error:  # noqa: BLE001 - properties and streams of Arrow run the program's code
            failure = translated(name, error)
        raise failure

    return rows


def is_table(value: object) -> bool:
    return hasattr(value, "__arrow_c_stream__")
