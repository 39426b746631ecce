"""The constructors of the types of CREATE TYPE ... AS RANGE, which have the names of these types."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query.errors import UndefinedFunction
from phantomdb.query.plans import plan
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_constructor(
    binder: BaseExpressionBinder, type_: Type, arguments: list[pg.Node], position: int | None
) -> plan.Expression:
    values = binder.bind_all(arguments)
    if len(values) == 1 and (values[0].type.is_text or values[0].type == type_):  # a cast, written like a call
        return binder.builder.cast(values[0], type_, position=position)
    try:
        return binder.builder.call(plan.CONSTRUCT_RANGE, [plan.Literal(type_, None), *values], position)
    except UndefinedFunction:
        shown = ", ".join(str(value.type) for value in values)
        raise UndefinedFunction(f"function {type_}({shown}) does not exist", position=position) from None
