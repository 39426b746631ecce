"""Spark's filters as conditions of SQL. Spark does not test again what a source has taken, so only those are taken that
mean exactly the same on both sides."""

from __future__ import annotations

import datetime
import re
from collections.abc import Mapping
from decimal import Decimal

from pyspark.sql import datasource as spark

_OPERATORS = {
    spark.EqualTo: "=",
    spark.EqualNullSafe: "IS NOT DISTINCT FROM",
    spark.GreaterThan: ">",
    spark.GreaterThanOrEqual: ">=",
    spark.LessThan: "<",
    spark.LessThanOrEqual: "<=",
}
_PATTERNS = {spark.StringStartsWith: "{}%", spark.StringEndsWith: "%{}", spark.StringContains: "%{}%"}
# By the names of SQL's types, without their lengths. Others compare in their own ways, as char(n), citext and enums do.
_CLASSES = {
    "smallint": int,
    "integer": int,
    "bigint": int,
    "boolean": bool,
    "real": float,
    "double precision": float,
    "numeric": Decimal,
    "text": str,
    "character varying": str,
    "date": datetime.date,
    "timestamp without time zone": datetime.datetime,
    "timestamp with time zone": datetime.datetime,
}


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def is_faithful_on_sail(filter_: spark.Filter) -> bool:
    """Sail makes a pattern filter of a LIKE without its NOT, its wildcards or ILIKE's case, and leaves out a cast of
    the column, which may round a number that is not whole."""
    if isinstance(filter_, spark.Not):
        return is_faithful_on_sail(filter_.child)
    values = filter_.value if isinstance(filter_, spark.In) else [getattr(filter_, "value", None)]
    return type(filter_) not in _PATTERNS and all(isinstance(value, int | str | None) for value in values)


def condition_of(filter_: spark.Filter, types: Mapping[str, str]) -> str | None:
    """`types`: the SQL type of each column that may be filtered. None: Spark has to apply it."""
    if isinstance(filter_, spark.Not):
        inner = condition_of(filter_.child, types)
        return inner and f"NOT ({inner})"
    name, *path = getattr(filter_, "attribute", ("", ""))
    if path or name not in types:
        return None
    column, type_ = quoted(name), types[name]
    if isinstance(filter_, spark.IsNull | spark.IsNotNull):
        return f"{column} IS {'NOT ' * isinstance(filter_, spark.IsNotNull)}NULL"
    value = getattr(filter_, "value", None)
    if isinstance(filter_, spark.In):
        literals = [literal for item in filter_.value if (literal := _literal(item, type_))]
        return f"{column} IN ({', '.join(literals)})" if literals and len(literals) == len(filter_.value) else None
    if type(filter_) in _PATTERNS and isinstance(value, str):
        plain = value.replace("\\", "\\\\").replace("%", "\\%").replace("_", "\\_")
        operator, value = "LIKE", _PATTERNS[type(filter_)].format(plain)
    else:
        operator = _OPERATORS.get(type(filter_), "")
    return f"{column} {operator} {literal}" if operator and (literal := _literal(value, type_)) else None


def _literal(value: object, type_: str) -> str | None:
    if type_ == "numeric" or type(value) is not _CLASSES.get(re.sub(r"\(.*\)", "", type_)):  # it is rounded
        return None
    if isinstance(value, datetime.datetime) and (value.tzinfo is None) != ("without" in type_):
        return None
    if isinstance(value, int | Decimal):
        return str(value)
    text = "'" + str(value).replace("'", "''") + "'"
    return None if "\0" in text else f"{text}::double precision" if isinstance(value, float) else text
