"""Converts the operands of an update that are compared with a table's columns, as filters/columns.py does."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from phantomdb.frontends.document.column_order import below, equated, ordered, refusal, within
from phantomdb.frontends.document.filters.columns import ColumnOperands, same_or
from phantomdb.frontends.document.stages.base import Pipeline
from phantomdb.frontends.document.stages.column_types import in_column_types
from phantomdb.plugin import Type

Update = Mapping[str, Any] | Pipeline
ArrayFilters = Sequence[Mapping[str, object]] | None
_POSITIONAL = re.compile(r"\.\$(?:\[(\w*)\])?")


def typed_update(update: Update, operands: ColumnOperands) -> Update:
    """Returns a valid update itself if it needs no change. Raises CommandNotSupported and BadValue."""
    if not isinstance(update, Mapping):
        return in_column_types(update, operands.types, lambda _name: {})
    converted = {
        operator: same_or(fields, {path: _operand(operator, path, value, operands) for path, value in fields.items()})
        if operator in ("$min", "$max", "$pull", "$pullAll", "$addToSet", "$push")
        else fields
        for operator, fields in update.items()
    }
    return same_or(update, converted)


def _operand(operator: str, path: str, value: object, operands: ColumnOperands) -> object:
    path = _POSITIONAL.sub("", path)
    if operator == "$push":
        if isinstance(value, Mapping) and "$sort" in value and (types := ordered(below(operands.types, path))):
            raise refusal("the $sort of $push", types)
        return value
    if operator == "$addToSet" and (types := equated(below(operands.types, path))):
        raise refusal(operator, types)
    if operator == "$addToSet" and isinstance(value, Mapping) and "$each" in value:
        return same_or(value, {**value, "$each": operands.operand(path, value["$each"])})
    return operands.operand(path, value, is_ordered=operator in ("$min", "$max"))


def typed_array_filters(update: Update, array_filters: ArrayFilters, operands: ColumnOperands) -> ArrayFilters:
    if not array_filters or not isinstance(update, Mapping):
        return array_filters
    types: dict[str, Type] = {}
    for path in [path for fields in update.values() for path in fields]:
        for name in filter(None, _POSITIONAL.findall(path)):
            types |= within(name, below(operands.types, path.partition(".")[0]))
    return same_or(array_filters, list(map(ColumnOperands(types).filter, array_filters)))
