"""Answers of both databases in one form: names and types of the columns, and the values as PostgreSQL writes them."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import psycopg
from psycopg.adapt import Loader

from phantomdb.core.errors import PhantomError
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.values import TEXT, Kind, Type
from phantomdb.query.values.casts import cast

Row = tuple[str | None, ...]
# Types of PostgreSQL that are another one here.
_HERE = {
    "character varying": "text",
    "name": "text",
    "regtype": "text",
    "regproc": "text",
    '"char"': "text",
    "oid": "bigint",
}
_NUMERIC = ("numeric", "real", "double precision")
_ZEROS = re.compile(r"(\.\d*?)0+(?!\d)")


@dataclass(frozen=True)
class Answer:
    names: list[str]
    types: list[str]
    rows: list[Row]


@dataclass(frozen=True)
class Refusal:
    sqlstate: str
    message: str


class _Text(Loader):
    def load(self, data: Any) -> str:
        return bytes(data).decode()


def judge_of(connection: psycopg.Connection[Any]) -> psycopg.Connection[Any]:
    """Every value as the text that the server sends."""
    for oid, name in connection.execute("select oid::int, format_type(oid, null) from pg_type").fetchall():
        connection.adapters.register_loader(int(oid), _Text)
        _TYPES[int(oid)] = name
    return connection


_TYPES: dict[int, str] = {}


def theirs(connection: psycopg.Connection[Any], sql: str) -> Answer | Refusal:
    try:
        cursor = connection.execute(sql.encode())
        rows = cursor.fetchall() if cursor.description is not None else []
    except psycopg.Error as error:
        return Refusal(error.sqlstate or "", str(error).split("\n")[0])
    described = cursor.description or []
    types = [_TYPES.get(column.type_code, "own") for column in described]
    return Answer([column.name for column in described], types, rows)


def ours(session: SqlSession, sql: str) -> Answer | Refusal:
    try:
        result = session.execute_stored(sql)
        rows = result.fetchall() if result.has_rows else []
    except PhantomError as error:
        return Refusal(getattr(error, "sqlstate", ""), str(error).split("\n")[0])
    written = [tuple([_written(value, type_) for value, type_ in zip(row, result.types, strict=True)]) for row in rows]
    return Answer(list(result.names), [_name(type_) for type_ in result.types], written)


def _name(type_: Type) -> str:
    if type_.innermost.data_type.extension:
        return "own"
    if type_.composite is not None:
        return "own" if type_.composite.id else "record"
    if type_.kind is Kind.TEXT and type_.length is None and (type_.family == "text" or type_.enumeration):
        return "text"
    if type_.kind is Kind.INTERVAL:
        return "interval"
    if type_.name in ("bpchar", "name", "char"):
        return type_.data_type.spell()
    name = str(type_).split("(")[0]
    if type_.kind is Kind.ARRAY:
        return _name(type_.element) + "[]" if type_.element is not None else name
    return name + str(type_).split(")")[1] if ")" in str(type_) else name


def _written(value: Any, type_: Type) -> str | None:
    if value is None:
        return None
    if type_.kind is Kind.BOOL:
        return "t" if value else "f"  # its own form differs from its cast to text
    return value if type_.kind is Kind.TEXT else str(cast(value, type_, TEXT))


# -------------------------------------------------------------------- equality


def complaint(expected: Answer | Refusal, found: Answer | Refusal, is_ordered: bool) -> str:
    """What is wrong; "": nothing."""
    if isinstance(expected, Refusal) and isinstance(found, Refusal):
        return "" if expected.sqlstate == found.sqlstate else "another error"
    if isinstance(expected, Answer) and isinstance(found, Answer):
        return difference(expected, found, is_ordered)
    return "refused" if isinstance(found, Refusal) else "not refused"


def difference(theirs: Answer, ours: Answer, is_ordered: bool = False) -> str:
    """What differs first; "": nothing."""
    if theirs.names != ours.names:
        return "names"
    if list(map(_here, theirs.types)) != list(map(_here, ours.types)):
        return "types"
    if len(theirs.rows) != len(ours.rows):
        return "number of rows"
    if different_rows(theirs, ours, is_ordered=False):
        return "rows"
    return "order" if is_ordered and different_rows(theirs, ours, is_ordered=True) else ""


def _here(name: str) -> str:
    """An array of arrays has a type of its own here."""
    element = name.replace("[]", "")
    return _HERE.get(element, element) + "[]" * (element != name)


def different_rows(theirs: Answer, ours: Answer, is_ordered: bool) -> list[tuple[Row, Row]]:
    first, second = theirs.rows, ours.rows
    if not is_ordered:
        first, second = (
            sorted(
                answer.rows,
                key=lambda row: [_sorted_by(value, type_) for value, type_ in zip(row, answer.types, strict=True)],
            )
            for answer in (theirs, ours)
        )
    pairs = [
        (one, other) for one, other in zip(first, second, strict=True) if not _are_same_rows(one, other, theirs.types)
    ]
    if is_ordered:
        return pairs
    left = [other for _, other in pairs]  # nearly equal numbers may have sorted them otherwise
    for one, _ in pairs:
        if (match := next((other for other in left if _are_same_rows(one, other, theirs.types)), None)) is not None:
            left.remove(match)
    return pairs if left else []


def _are_same_rows(one: Row, other: Row, types: list[str]) -> bool:
    return all(
        value == found or (value is not None and found is not None and _is_same(value, found, type_))
        for value, found, type_ in zip(one, other, types, strict=True)
    )


def _sorted_by(value: str | None, type_: str) -> tuple[int, str]:
    if value is None:
        return 0, ""
    if type_ in _NUMERIC:
        return 1, f"{float(value) + 0.0:.5g}"
    return 1, _without_zeros(value)


def _is_same(value: str, found: str, type_: str) -> bool:
    """What differences.py says that differs does not count."""
    if type_ == "json":
        return value == found
    if type_ not in _NUMERIC:
        return _without_zeros(value) == _without_zeros(found)
    if type_ == "numeric":
        one, other = Decimal(value), Decimal(found)
        if not one.is_finite() or not other.is_finite():
            return False
        _, shown, exponent = one.as_tuple()  # only quotients and the like have so many digits
        nearly = max(Decimal(10) ** max(int(exponent), -15), abs(one) / 10**15)
        return one == other or (len(shown) >= 9 and abs(one - other) <= nearly)
    return math.isclose(float(value), float(found), rel_tol=1e-5 if type_ == "real" else 1e-11, abs_tol=1e-11)


def _without_zeros(text: str) -> str:
    """Numbers without the zeros at their end, wherever they stand."""
    return _ZEROS.sub(lambda match: match[1] if len(match[1]) > 1 else "", text)
