"""GET /keys: the names and roles of the keys. Only `phantomdb keys`, on the server's machine, changes them.
GET /caller: those of the request's own key."""

from __future__ import annotations

from datetime import datetime

import msgspec
from starlette.responses import Response

from phantomdb.query.roles import Role
from phantomdb.query.state.identity import require
from phantomdb.server.routes.declared import OF_NODE, SAFE
from phantomdb.server.routes.operations import Call, HttpOperation, json_response


class ListedKey(msgspec.Struct):
    name: str
    role: str
    created: datetime


class Keys(msgspec.Struct):
    keys: list[ListedKey]


async def get(call: Call[None]) -> Response:
    require(call.service.caller(call.request).role, Role.ADMIN, "list the keys")
    keys = call.service.admission.keys.all()
    return json_response(Keys([ListedKey(key.name, key.role, key.created) for key in keys]))


class Sender(msgspec.Struct):
    name: str
    role: str


async def caller(call: Call[None]) -> Response:
    found = call.service.caller(call.request)
    return json_response(Sender(found.name, str(found.role)))


OPERATIONS = (
    HttpOperation("GET", "/keys", get, "The names and roles of the keys", SAFE, answer=Keys),
    HttpOperation("GET", "/caller", caller, "The name and the role of the request's key", OF_NODE, answer=Sender),
)
