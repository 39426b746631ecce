"""Expressions: objects."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from phantomdb.frontends.document import values
from phantomdb.frontends.document.expressions.base import (
    Compile,
    Evaluate,
    Variables,
    compile_named,
    fail,
    is_null,
    need_list,
    nullable,
    plain,
    special,
    within_room,
)
from phantomdb.frontends.document.scores import score_reader
from phantomdb.frontends.document.values import MISSING, Document


@plain("$mergeObjects", 0, None)
def merge_objects(*items: object) -> Document:
    merged: Document = {}
    for item in items[0] if len(items) == 1 and isinstance(items[0], list) else items:
        if is_null(item):
            continue
        if not isinstance(item, dict):
            raise fail(40400, f"$mergeObjects requires object inputs, but input is of type {values.type_name(item)}")
        merged.update(item)
    return merged


@nullable("$objectToArray", 1)
def object_to_array(value: object) -> list[Document]:
    if not isinstance(value, dict):
        raise fail(40390, f"$objectToArray requires a document input, found: {values.type_name(value)}")
    return [{"k": name, "v": item} for name, item in value.items()]


@nullable("$arrayToObject", 1, loops=True)
def array_to_object(value: Any) -> Document:
    members: Document = {}
    if len({isinstance(item, dict) for item in need_list(value, "$arrayToObject", 40386)}) == 2:
        raise fail(
            40391, "$arrayToObject requires a consistent input format. Elements must all be arrays or all be objects."
        )
    for item in value:
        if isinstance(item, dict) and set(item) == {"k", "v"}:
            name, member = item["k"], item["v"]
        elif isinstance(item, list | tuple) and len(item) == 2:
            name, member = item
        else:
            raise fail(40392, "$arrayToObject requires an array of key-value pairs, [k, v] or {k: ..., v: ...}")
        if not isinstance(name, str):
            raise fail(40394, f"$arrayToObject requires names of type string, found: {values.type_name(name)}")
        members[name] = member
    return members


@special("$getField")
def get_field(argument: object, compile_: Compile) -> Evaluate:
    if isinstance(argument, Mapping) and "field" in argument:
        parts = compile_named("$getField", argument, ("field",), ("input",), compile_)
        field = parts["field"]
        source = parts.get("input") or compile_("$$CURRENT")
    else:
        field, source = compile_(argument), compile_("$$CURRENT")

    def evaluate(document: Document, variables: Variables) -> object:
        name, value = field(document, variables), source(document, variables)
        if not isinstance(name, str):
            raise fail(
                3041704, f"$getField requires 'field' to evaluate to type String, found: {values.type_name(name)}"
            )
        if value is None:
            return None
        return value.get(name, MISSING) if isinstance(value, dict) else MISSING

    return evaluate


def _set_field(name: str, argument: object, compile_: Compile) -> Evaluate:
    required = ("field", "input", "value") if name == "$setField" else ("field", "input")
    parts = compile_named(name, argument, required, (), compile_)
    field, source = parts["field"], parts["input"]
    new = parts.get("value") or (lambda _document, _variables: MISSING)

    def evaluate(document: Document, variables: Variables) -> object:
        wanted, value = field(document, variables), source(document, variables)
        if not isinstance(wanted, str):
            raise fail(4161107, f"{name} requires 'field' to evaluate to a string")
        if is_null(value):
            return None
        if not isinstance(value, dict):
            raise fail(4161105, f"{name} requires 'input' to evaluate to type Object")
        item = new(document, variables)
        if item is MISSING:
            return {key: member for key, member in value.items() if key != wanted}
        within_room(name, (value, item))
        return {**value, wanted: item}

    return evaluate


@special("$setField")
def set_field(argument: object, compile_: Compile) -> Evaluate:
    return _set_field("$setField", argument, compile_)


@special("$unsetField")
def unset_field(argument: object, compile_: Compile) -> Evaluate:
    return _set_field("$unsetField", argument, compile_)


@special("$meta")
def _meta(argument: object, _compile: Compile) -> Evaluate:
    read = score_reader(argument)
    return lambda _document, variables: read(variables["ROOT"])
