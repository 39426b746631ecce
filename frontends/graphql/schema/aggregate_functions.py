"""The aggregate functions of the schema, and the attributes that each of them takes."""

from __future__ import annotations

from phantomdb.plugin import INT, Kind, QueryError, Type, resolve_function

from ..planning.conditions import has_class
from .model import Attribute, Entity

FUNCTIONS = ("countDistinct", "sum", "avg", "min", "max")
_UNORDERED = (Kind.ANY, Kind.ARRAY, Kind.BOOL)


def result_type(function: str, item: Attribute) -> Type | None:
    """The function's result type for an attribute; None: the function does not take its values."""
    if function == "countDistinct":
        return INT
    if (
        item.type.kind in _UNORDERED
        or item.type.is_json
        or (item.path and not has_class(item.type))
        or (function in ("sum", "avg") and not item.type.is_number and item.type.kind is not Kind.INTERVAL)
    ):
        return None
    try:
        return resolve_function(function, [item.type]).result
    except QueryError:
        return None


def result_types(function: str, entity: Entity) -> dict[str, Type]:
    """The function's result type for each attribute that it takes, by name."""
    return {name: type_ for name, item in entity.values.items() if (type_ := result_type(function, item)) is not None}


def type_kind(function: str) -> str:
    """The function's part in the names of its types. min and max share their types."""
    return "Extreme" if function in ("min", "max") else function[0].upper() + function[1:]
