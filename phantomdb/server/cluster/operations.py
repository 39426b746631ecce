"""/cluster: the status and transfer commands of `phantomdb cluster` over HTTP."""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.roles import Role
from phantomdb.query.state.identity import require
from phantomdb.server.cluster.status import Status
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.operations import Call, HttpOperation, json_response


class TransferRequest(msgspec.Struct, forbid_unknown_fields=True):
    """`node`: the new leader; null: the node that lags least."""

    node: int | None = None


class NewLeader(msgspec.Struct):
    leader: int


async def _ask(call: Call[None] | Call[TransferRequest], least: Role, what: str, *arguments: object) -> Any:
    """Raises InsufficientPrivilege, NotLeader or InvalidArgument."""
    caller, host = call.service.caller(call.request), call.service.host
    require(caller.role, least, "ask nodes")
    if host is None or host.member is None:
        if what != "status":
            raise InvalidArgument("this server stands alone: there is no other node")
        return Status(None, 0, None, None, 1, [])
    return await asyncio.to_thread(host.asked, what, list(arguments))


async def status(call: Call[None]) -> Response:
    return json_response(await _ask(call, Role.READER, "status"))


async def transfer(call: Call[TransferRequest]) -> Response:
    return json_response(NewLeader(await _ask(call, Role.ADMIN, "transfer", call.body.node)))


OPERATIONS = (
    HttpOperation(
        "GET",
        "/cluster",
        status,
        "The nodes of the cluster, and how far each is behind",
        Traits("leader if any", "none", needs_owner=True),
        answer=Status,
    ),
    HttpOperation(
        "POST",
        "/cluster/transfer",
        transfer,
        "Let another node lead",
        Traits(effect="ends term", needs_owner=True),
        body=TransferRequest,
        answer=NewLeader,
    ),
)
