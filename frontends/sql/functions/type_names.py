"""pg_typeof(): the name of a value's type."""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.frontends.sql.system import lookup
from phantomdb.frontends.sql.system.types import ANY_OID, type_row
from phantomdb.query import context
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, Volatility, scalar
from phantomdb.query.values import Kind, Type


def _type_name(type_: Type) -> str:
    """The type's name without declared precision or length; with its schema, unless the search path finds it."""
    row = type_row(type_)
    if type_.innermost.user_type and context.current().catalog and lookup.user_type(lookup.catalog(), row.oid):
        return lookup.type_name(lookup.catalog(), row.oid)
    return str(type_) if row.oid == ANY_OID else row.shown


def _typeof(types: Sequence[Type], _value: object) -> str:
    return _type_name(types[0])


scalar(
    "pg_typeof",
    (Like.ANY,),
    Type(Kind.TEXT, name="typeof"),
    _typeof,
    lambda _arguments, types, _result: "'" + _type_name(types[0]).replace("'", "''") + "'",
    "the name of the argument's type",
    is_strict=False,
    takes_types=True,
    volatility=Volatility.STABLE,
    operation=Operation.TYPE_OF,
)
