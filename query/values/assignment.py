"""Assignment casts for values that tell their own types, as those of documents do."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from phantomdb.query.errors import DatatypeMismatch
from phantomdb.query.support.library_contents import service
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.casts import caster
from phantomdb.query.values.coercion import Context, can_cast
from phantomdb.query.values.dynamic_types import type_of
from phantomdb.query.values.json_text import store_in_order


def assigned(value: object, target: Type) -> object:
    """A value that is not NULL, as a column of the type stores it. A text may spell a value of any type that is not
    primitive. Raises DatatypeMismatch if there is no such cast, and the errors of the cast."""
    if target.is_json:
        return value if target.kind is Kind.JSON else store_in_order(value)
    if target.list_type is not None:
        elements_of = cast("Callable[[object], list[float] | None]", service("elements of a vector"))
        if (elements := elements_of(value)) is not None:
            return caster(target.list_type, target, False)(elements)
    source = type_of(value)
    if not can_cast(source, target, Context.ASSIGNMENT if target.is_primitive else Context.EXPLICIT):
        raise DatatypeMismatch(f"the value is of type {source}")
    return caster(source, target, False)(value)
