"""Rows as dictionaries, and as instances of a program's classes, by the names of the columns."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import TypeVar, cast

import msgspec

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.errors import DatatypeMismatch, DuplicateColumn, UndefinedColumn
from phantomdb.query.result.table_rows import TableRow
from phantomdb.query.values import JSON_NULL, Interval, Kind, Type

T = TypeVar("T")
Row = tuple[object, ...]


def require_distinct(names: Sequence[str]) -> None:
    """Raises DuplicateColumn if columns share a name: a row that is read by names would lose all but one of them."""
    if repeated := ", ".join(f'"{name}"' for name, count in Counter(names).items() if count > 1):
        raise DuplicateColumn(f"several columns are called {repeated}; name them with AS")


def objects_of(cls: type[T], names: Sequence[str], types: Sequence[Type], rows: Sequence[Row]) -> list[T]:
    """See Result.into()."""
    untyped: object = cls  # programs need not be typed
    if not isinstance(untyped, type):
        raise InvalidArgument(f"into() takes a class, not {cls!r}")
    if issubclass(cls, TableRow):
        positions = _positions(cast("type", cls), tuple(names))
        return [cls(**{name: row[position] for name, position in positions}) for row in rows]
    require_distinct(names)
    if issubclass(cls, msgspec.Struct):
        return cast("list[T]", _structs(cls, names, _plain(types, rows)))
    validate: Callable[[dict[str, object]], T] | None = getattr(cls, "model_validate", None)
    if validate is not None:
        try:
            return [validate(dict(zip(names, row, strict=True))) for row in _plain(types, rows)]
        except ValueError as error:  # the base class of pydantic's ValidationError
            raise DatatypeMismatch(f"a row does not fit {cls.__name__}: {error}") from error
    if _takes_in_order(cls, names):
        return [cls(*row) for row in rows]
    return [cls(**dict(zip(names, row, strict=True))) for row in rows]


@lru_cache(maxsize=1024)
def _positions(cls: type[TableRow], names: tuple[str, ...]) -> list[tuple[str, int]]:
    """Each attribute of the class, with the position of its column. Raises DuplicateColumn and UndefinedColumn."""
    require_distinct(names)
    columns = {name: cls.__columns__.get(name, name) for name in inspect.signature(cls).parameters}
    if missing := ", ".join(f'"{column}"' for column in columns.values() if column not in names):
        raise UndefinedColumn(
            f"the result lacks {missing} for {cls.__name__}; select all columns, or run `phantomdb types` if the table "
            "has changed"
        )
    return [(name, names.index(column)) for name, column in columns.items()]


def _takes_in_order(cls: type, names: Sequence[str]) -> bool:
    """Whether the columns are the first parameters of the class. Raises UndefinedColumn if they do not fit the
    class."""
    try:
        signature = inspect.signature(cls)
    except ValueError:
        if issubclass(cls, dict):  # also a TypedDict
            return False
        raise InvalidArgument(f"into() needs a class that takes the columns by name, not {cls.__name__}") from None
    try:
        signature.bind(**dict.fromkeys(names))
    except TypeError as error:
        raise UndefinedColumn(f"the columns ({', '.join(names)}) do not fit {cls.__name__}: {error}") from None
    first = list(signature.parameters.values())[: len(names)]
    return [parameter.name for parameter in first if parameter.kind is parameter.POSITIONAL_OR_KEYWORD] == list(names)


def _structs(cls: type[msgspec.Struct], names: Sequence[str], rows: Sequence[Row]) -> list[msgspec.Struct]:
    """A column has the name of a field, or the name by which that is encoded."""
    encoded = dict(zip(cls.__struct_fields__, cls.__struct_encode_fields__, strict=True))
    keys = [encoded.get(name, name) for name in names]
    try:
        return [msgspec.convert(dict(zip(keys, row, strict=True)), cls) for row in rows]
    except msgspec.ValidationError as error:
        raise DatatypeMismatch(f"a row does not fit {cls.__name__}: {error}") from error


def _plain(types: Sequence[Type], rows: Sequence[Row]) -> Sequence[Row]:
    """The rows without our own classes, which validators do not know: an interval without months is a timedelta."""
    if not any(type_.innermost.kind in (Kind.INTERVAL, Kind.ANY) or type_.innermost.is_json for type_ in types):
        return rows
    import datetime

    def plain(value: object) -> object:
        if isinstance(value, Interval) and not value.months:
            return datetime.timedelta(days=value.days, microseconds=value.microseconds)
        if isinstance(value, list):
            return [plain(item) for item in value]
        return None if value is JSON_NULL else value

    return [tuple(map(plain, row)) for row in rows]
