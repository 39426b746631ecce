"""Liveness and readiness probes."""

from __future__ import annotations

import asyncio

import msgspec
from starlette.responses import Response

from phantomdb.cluster.faults import REASONS
from phantomdb.core.errors import DatabaseClosed, DiskFull
from phantomdb.server.failures import RequestError
from phantomdb.server.routes.declared import OF_NODE, OF_OWNER
from phantomdb.server.routes.operations import Call, HttpOperation, json_response


class Health(msgspec.Struct, omit_defaults=True):
    """`fault`: of a server that is ready all the same, as `/cluster` names it, or `backups_fail`; `message` has it in
    words."""

    status: str
    fault: str | None = None
    message: str | None = None


class PortDied(RequestError):
    code, status, advice = "port_died", 503, "a port of this server has died; the log says why: restart the server"


class NodeUnfit(RequestError):
    code, status, advice = "node_unfit", 503, "this node has a fault; send requests to the others"


class CannotWrite(RequestError):
    code, status, advice = "cannot_write", 503, "this server cannot write to its disk; its log says why"


class BackupsFail(RequestError):
    code, status = "backups_fail", 503
    advice = "this server cannot make its backups; its log and GET /backups say why"


async def health(call: Call[None]) -> Response:
    """The event loop is running, and so is the thread of each other port. Raises PortDied, or CannotWrite if only a
    restart lets the server write again."""
    if not all(port.is_alive for port in list(call.service.admission.ports)):
        raise PortDied
    store = call.service.database.store
    if await asyncio.to_thread(lambda: store.has_stopped_writing) if store.is_attached else store.has_stopped_writing:
        raise CannotWrite("this server has stopped writing, and its log says why: restart it")
    return json_response(Health("alive"))


async def ready(call: Call[None]) -> Response:
    """The database is open and the server is not shutting down; a cluster node also has all that was committed before
    the call. Raises DatabaseClosed, NotLeader if it has not caught up or no leader answers, NodeUnfit if it is
    stopping, has a bad disk or no link to the leader, DiskFull if its disk has only the reserve left, CannotWrite,
    or BackupsFail. A passing failure of backups is only named, since clients would suffer for a bucket's hiccup."""
    if call.service.is_closing or call.service.database.store.is_closed:
        raise DatabaseClosed
    await health(call)
    member = call.service.own_member
    found = None if member is None else member.health.fault
    fault: str | None = found
    reason = None if found is None else REASONS[found]  # without the names of files, since anybody may ask
    if member is not None and (unready := member.health.sends_clients_away):
        raise NodeUnfit(f"this node is not ready, as {unready}; send requests to the others")
    if await asyncio.to_thread(lambda: call.service.database.store.is_disk_full):
        raise DiskFull("the disk is full: the server reads and removes data, but takes no more until there is room")
    if not await asyncio.to_thread(call.service.database.store.can_write):
        raise CannotWrite
    if (backups := call.request.app.state.backups) is not None and backups.error is not None:
        if backups.has_failed_for_good:
            raise BackupsFail
        fault, reason = fault or BackupsFail.code, reason or BackupsFail.advice
    await asyncio.to_thread(call.service.require, reads_anywhere=True)
    return json_response(Health("ready", fault, reason))


OPERATIONS = (
    HttpOperation("GET", "/health", health, "Whether the server is alive", OF_NODE, answer=Health),
    HttpOperation("GET", "/ready", ready, "Whether the server is ready for requests", OF_OWNER, answer=Health),
)
