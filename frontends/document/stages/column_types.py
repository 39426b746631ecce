"""Type propagation through a pipeline over a table: each stage compares a column in its type, or is refused.

    {"$project": {"level": "$priority"}}      level has the type of priority
    {"$sort": {"level": 1}}                   ... and so sorts by its labels

The result is a pipeline of ordinary stages whose arguments are converted and marked (filters/columns.py).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from phantomdb.frontends.document.column_order import SortKeys, Types, below, equated, ordered, refusal, within
from phantomdb.frontends.document.filters.columns import ColumnOperands, same_or
from phantomdb.frontends.document.filters.conjuncts import has_operators
from phantomdb.frontends.document.stages.base import Pipeline
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import Type

ID = "_id"
_FIRST_ID = "_id as first seen"  # a field of a group while its _id is a sort key
_Rewritten = tuple[list[Mapping[str, object]], Types]  # the stages in place of one, and the types of their documents
_JOINING = frozenset({"$lookup", "$graphLookup", "$unionWith", "$facet"})


def in_column_types(pipeline: Pipeline, types: Types, types_of: Callable[[str], Types]) -> Pipeline:
    """Returns a valid pipeline itself if it needs no change. `types`: of its first documents. `types_of`: of those in
    another collection. Raises CommandNotSupported."""
    return _Propagation(types_of).pipeline(pipeline, types)[0] if has_column_types(pipeline, types) else pipeline


def has_column_types(pipeline: Pipeline, types: Types) -> bool:
    """Whether a pipeline may meet the columns of a table, given the `types` of its first documents."""
    return bool(types) or not all(map(_JOINING.isdisjoint, pipeline))


def types_after(pipeline: Pipeline, types: Types, types_of: Callable[[str], Types]) -> Types:
    """The types in the results of a valid pipeline."""
    return _Propagation(types_of).pipeline(pipeline, types)[1]


def _without(types: Types, *paths: str) -> dict[str, Type]:
    gone = tuple([f"{path}." for path in paths])
    return {path: type_ for path, type_ in types.items() if not f"{path}.".startswith(gone)}


def _variables(types: Types) -> dict[str, Type]:
    return {path: type_ for path, type_ in types.items() if path.startswith("$$")}


def _assignments(fields: Mapping[str, object], prefix: str = "") -> dict[str, object]:
    """The values of $set or $project by their whole paths."""
    found: dict[str, object] = {}
    for name, value in fields.items():
        if isinstance(value, Mapping) and not has_operators(value):
            found |= _assignments(value, f"{prefix}{name}.")
        else:
            found[prefix + name] = value
    return found


class _Propagation:
    def __init__(self, types_of: Callable[[str], Types]) -> None:
        self._types_of = types_of

    def pipeline(self, pipeline: Pipeline, types: Types) -> tuple[Pipeline, Types]:
        stages: list[Mapping[str, object]] = []
        for stage in pipeline:
            ((name, argument),) = stage.items()
            new, after = self._stage(name, argument, ColumnOperands(types))
            stages += [stage] if len(new) == 1 and new[0].get(name) is argument else new
            types = {**after, **_variables(types)}
        return same_or(pipeline, stages) if len(stages) == len(pipeline) else stages, types

    def _stage(self, name: str, argument: Any, operands: ColumnOperands) -> _Rewritten:
        types: Types = operands.types
        match name:
            case "$match":
                argument = operands.filter(argument)
            case "$sort":
                argument = operands.sort_object(argument)
            case "$set" | "$addFields" | "$project":
                types, argument = _assigned(name, argument, operands), operands.expression(argument)
            case "$unset":
                types = _without(types, *([argument] if isinstance(argument, str) else argument))
            case "$replaceRoot" | "$replaceWith":
                types = operands.types_of(argument["newRoot"] if name == "$replaceRoot" else argument)
                argument = operands.expression(argument)
            case "$redact":
                argument = operands.expression(argument)
            case "$count":
                types = {}
            case "$group":
                return _grouped(argument, operands)
            case "$sortByCount":
                group, types = _grouped({ID: argument, "count": {"$sum": 1}}, operands)
                if len(group) > 1:
                    return [*group, {"$sort": {"count": -1}}], types
                argument = operands.expression(argument)
            case "$bucket" | "$bucketAuto" | "$setWindowFields" | "$fill" | "$densify":
                types, argument = _partitioned(name, argument, operands), operands.expression(argument)
            case "$lookup" | "$graphLookup" | "$unionWith":
                argument, types = self._joined(name, argument, operands)
            case "$facet":
                parts = {title: self.pipeline(part, types) for title, part in argument.items()}
                argument = same_or(argument, {title: part for title, (part, _) in parts.items()})
                types = {
                    path: type_ for title, (_, inner) in parts.items() for path, type_ in within(title, inner).items()
                }
        return [{name: argument}], types

    def _joined(self, name: str, argument: str | Document, operands: ColumnOperands) -> tuple[object, Types]:
        if isinstance(argument, str):
            return argument, {**self._types_of(argument), **operands.types}
        source = argument.get("from", argument.get("coll"))
        found = {} if source is None else self._types_of(source)
        if argument.get("pipeline"):
            inner = ColumnOperands({**found, **_variables(operands.types)})
            let = argument.get("let") or {}
            inner = inner.with_variables({label: operands.types_of(item) for label, item in let.items()})
            pipeline, found = self.pipeline(argument["pipeline"], inner.types)
            argument = same_or(argument, {**argument, "pipeline": pipeline})
            found = {path: type_ for path, type_ in found.items() if not path.startswith("$$")}
        if name == "$unionWith":  # a field that is typed on one side is compared so on both
            return argument, {**found, **operands.types}
        return argument, _without(operands.types, argument["as"]) | within(argument["as"], found)


def _assigned(name: str, argument: Mapping[str, object], operands: ColumnOperands) -> Types:
    fields, types = _assignments(argument), operands.types
    flags = {
        path: bool(value) for path, value in fields.items() if name == "$project" and isinstance(value, int | float)
    }
    computed = {path: value for path, value in fields.items() if path not in flags}
    if name == "$project" and (computed or any(flags.values())):
        kept = [path for path, is_kept in {ID: True, **flags}.items() if is_kept]
        types = {path: type_ for one in kept for path, type_ in within(one, below(types, one)).items()}
    types = _without(types, *computed, *[path for path, is_kept in flags.items() if not is_kept])
    for path, value in computed.items():
        types |= within(path, operands.types_of(value))
    return types


def _grouped(argument: Document, operands: ColumnOperands) -> _Rewritten:
    """Groups by sort keys, and finds extremes of pairs (sort key, value). A $set then takes the keys away."""
    group: dict[str, object] = {}
    restored: dict[str, object] = {}
    for name, value in argument.items():
        operator, operand = next(iter(value.items())) if name != ID else ("", value)
        types = operands.types_of(operand)
        if name == ID and (keyed := equated(types)):
            identity = operands.expression(value)
            group |= {ID: SortKeys(identity, keyed), _FIRST_ID: {"$first": identity}}
            restored |= {ID: f"${_FIRST_ID}", _FIRST_ID: "$$REMOVE"}
        elif operator in ("$min", "$max") and (keyed := ordered(types)):
            operand = operands.expression(operand)
            pair = [SortKeys(operand, keyed, is_strict=True), operand]
            group[name] = {operator: {"$cond": [{"$gt": [operand, None]}, pair, None]}}
            restored[name] = {"$arrayElemAt": [f"${name}", 1]}
        else:
            group[name] = operands.expression(value)
    stages: list[Mapping[str, object]] = [{"$group": group}, {"$set": restored}]
    return stages if restored else [{"$group": same_or(argument, group)}], operands.types_of(argument)


def _partitioned(name: str, argument: Document, operands: ColumnOperands) -> Types:
    """The types after a stage that has no comparison by sort keys. Raises CommandNotSupported if it needs one."""
    order = [argument.get("groupBy"), *[f"${path}" for path in argument.get("sortBy") or ()]]
    parts = [argument.get("partitionBy"), *[f"${path}" for path in argument.get("partitionByFields") or ()]]
    for types in [*map(ordered, map(operands.types_of, order)), *map(equated, map(operands.types_of, parts))]:
        if types:
            raise refusal(name, types)
    output = argument.get("output") or {}
    if name in ("$bucket", "$bucketAuto"):
        return operands.types_of(output)
    if name != "$setWindowFields":
        return operands.types
    types = _without(operands.types, *output)
    for path, window in output.items():
        types |= within(path, operands.types_of({label: item for label, item in window.items() if label != "window"}))
    return types
