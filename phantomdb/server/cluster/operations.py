"""/cluster: the status and transfer commands of `phantomdb cluster` over HTTP."""
from __future__ import annotations

import asyncio
from typing import Any

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.query.session_state import require
from phantomdb.core.roles import Role
from phantomdb.server.operations import Call, HttpOperation, json_response


class Node(msgspec.Struct):
    """`silent_s`: time since its last answer. `lag_s`: how much older its newest commit is than the leader's. `format`:
    the newest format that it reads."""

    node: int
    address: str | None
    http: str | None
    format: int | None
    role: str
    is_alive: bool
    silent_s: float | None
    lag_s: float | None


class Status(msgspec.Struct):
    """`survives`: how many more nodes may fail; null: nobody leads. A server that stands alone has no nodes."""

    cluster: str | None
    term: int
    leader: int | None
    survives: int | None
    format: int
    nodes: list[Node]


class TransferRequest(msgspec.Struct, forbid_unknown_fields=True):
    """`node`: the new leader; null: the node that lags least."""

    node: int | None = None


class NewLeader(msgspec.Struct):
    leader: int


async def _ask(call: Call[Any], least: Role, what: str, *arguments: Any) -> Any:
    """Raises InsufficientPrivilege, NotLeader or InvalidArgument."""
    caller, home = call.service.caller(call.request), call.service.home
    require(caller.role, least, "ask nodes")
    if home is None or home.member is None:
        if what != "status":
            raise InvalidArgument("this server stands alone: there is no other node")
        return {"cluster": None, "term": 0, "leader": None, "survives": None, "format": 1, "nodes": []}
    return await asyncio.to_thread(home.asked, what, list(arguments))


async def status(call: Call[None]) -> Response:
    return json_response(await _ask(call, Role.READER, "status"))


async def transfer(call: Call[TransferRequest]) -> Response:
    return json_response(NewLeader(await _ask(call, Role.ADMIN, "transfer", call.body.node)))


OPERATIONS = (
    HttpOperation("GET", "/cluster", status, "The nodes of the cluster, and how far each is behind", answer=Status),
    HttpOperation("POST", "/cluster/transfer", transfer, "Let another node lead", body=TransferRequest,
                  answer=NewLeader))
