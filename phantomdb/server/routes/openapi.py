"""GET /openapi.json: the table of operations as an OpenAPI 3.1 description, for programs that make clients or tests."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec
from starlette.responses import Response

from phantomdb.core.version import __version__
from phantomdb.server.requests import idempotency
from phantomdb.server.routes.declared import OF_NODE
from phantomdb.server.routes.operations import JSON, Call, HttpOperation

_REFERENCE = "#/components/schemas/{name}"
_DATABASES = "These paths are of the database main. Those for data are also below /databases/NAME, for any other."


class ErrorFacts(msgspec.Struct, omit_defaults=True):
    """`code` is stable. `position`: the character in the statement, counted from 1."""

    code: str
    message: str
    sqlstate: str | None = None
    position: int | None = None
    detail: str | None = None
    hint: str | None = None


class Error(msgspec.Struct):
    error: ErrorFacts


def with_description(operations: Sequence[HttpOperation]) -> list[HttpOperation]:
    """The operations, and one that describes them all."""
    text = msgspec.json.encode(description(operations))

    async def get(_call: Call[None]) -> Response:
        return Response(text, media_type=JSON)

    return [*operations, HttpOperation("GET", "/openapi.json", get, "This description", OF_NODE, answer=dict)]


def description(operations: Iterable[HttpOperation]) -> dict[str, Any]:
    """An OpenAPI document."""
    paths: dict[str, dict[str, Any]] = {}
    used: dict[type, None] = {Error: None}
    for operation in operations:
        for type_ in (operation.body, operation.answer):
            if type_ is not None and type_ is not dict:
                used[type_] = None
    converted, components = msgspec.json.schema_components(list(used), ref_template=_REFERENCE)
    schemas = dict(zip(used, converted, strict=True))
    for operation in operations:
        path = re.sub(r":\w+}", "}", operation.path)
        paths.setdefault(path, {})[operation.method.lower()] = _operation(operation, schemas)
    return {
        "openapi": "3.1.0",
        "info": {"title": "PhantomDB", "version": __version__, "description": _DATABASES},
        "paths": paths,
        "components": {"schemas": components, "securitySchemes": {"key": {"type": "http", "scheme": "bearer"}}},
        "security": [{}, {"key": []}],
    }


def _operation(operation: HttpOperation, schemas: dict[type, Any]) -> dict[str, Any]:
    schema = schemas.get(operation.answer or type(None), {"type": "object"})
    content = {kind: {"schema": schema} if kind == JSON else {} for kind in operation.answer_types}
    description: dict[str, Any] = {
        "summary": operation.summary,
        "operationId": re.sub(r"\W+", "_", f"{operation.method} {operation.path}").strip("_"),
        "parameters": [*_parameters(operation.path_types, "path"), *_parameters(operation.query, "query")],
        "responses": {
            str(operation.status): {"description": "Done", "content": content},
            "default": {"description": "Refused", "content": {JSON: {"schema": schemas[Error]}}},
        },
    }
    if operation.traits.effect == "changes":
        key = {"type": "string", "minLength": 1, "maxLength": idempotency.KEY_CHARACTERS_MAX}
        description["parameters"].append({"name": "Idempotency-Key", "in": "header", "required": False, "schema": key})
    if operation.body is not None:
        description["requestBody"] = {"content": {JSON: {"schema": schemas.get(operation.body, {"type": "object"})}}}
        description["requestBody"]["required"] = operation.body is dict or _has_required(operation.body)
    elif operation.file_type:
        description["requestBody"] = {"content": {operation.file_type: {}}, "required": True}
    return description


def _has_required(type_: type) -> bool:
    return any(field.required for field in msgspec.structs.fields(type_))


def _parameters(type_: type | None, location: str) -> Sequence[dict[str, object]]:
    if type_ is None:
        return ()
    [_], components = msgspec.json.schema_components([type_], ref_template=_REFERENCE)
    schema = components[type_.__name__]
    return [
        {
            "name": name,
            "in": location,
            "required": location == "path" or name in schema.get("required", ()),
            "schema": type_schema,
        }
        for name, type_schema in schema["properties"].items()
    ]
