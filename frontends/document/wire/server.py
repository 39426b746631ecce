"""Commands about the server itself: its version, capabilities and state."""

from __future__ import annotations

import datetime
from typing import TYPE_CHECKING

from bson import Int64, ObjectId

from phantomdb.core.version import __version__
from phantomdb.frontends.document.commands.status import VERSION, is_monitor
from phantomdb.frontends.document.errors import BadValue
from phantomdb.frontends.document.storage.sizes import DOCUMENT_BYTES_MAX
from phantomdb.frontends.document.wire.command import Command
from phantomdb.frontends.document.wire.context import Context
from phantomdb.frontends.document.wire.failures import UnsatisfiableWriteConcern
from phantomdb.frontends.document.wire.messages import MESSAGE_BYTES_MAX
from phantomdb.frontends.document.wire.node import Topology
from phantomdb.frontends.document.wire.sessions import IDLE_MINUTES
from phantomdb.frontends.document.wire.shared import OPERATIONS, Shared

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

WIRE_VERSION = 25  # documents have the semantics of MongoDB 8.0
SET_NAME = "phantomdb"
HELLOS = ("hello", "isMaster", "ismaster")
_SERVICE_ID = ObjectId()


def hello(name: str, topology: Topology | None, *, is_load_balanced: bool = False) -> Document:
    """Presents a cluster as a replica set, whose primary drivers follow. A server that stands alone is presented as
    MongoDB's router: drivers send no retryable writes to a standalone, and a replica set has to know its address.

    A driver with `loadBalanced=true` keeps each cursor and transaction on one connection, and wants to know which
    process is at its other end."""
    now = datetime.datetime.now(datetime.UTC)
    return {
        "helloOk": True,
        "isWritablePrimary" if name == "hello" else "ismaster": not topology or topology.leads,
        **({"msg": "isdbgrid"} if topology is None else _replica_set(topology, now)),
        **({"serviceId": _SERVICE_ID} if is_load_balanced else {}),
        "maxBsonObjectSize": DOCUMENT_BYTES_MAX,
        "maxMessageSizeBytes": MESSAGE_BYTES_MAX,
        "maxWriteBatchSize": 100_000,
        "localTime": now,
        "logicalSessionTimeoutMinutes": IDLE_MINUTES,
        "minWireVersion": 0,
        "maxWireVersion": WIRE_VERSION,
        "readOnly": False,
        "ok": 1.0,
    }


def _replica_set(topology: Topology, now: datetime.datetime) -> Document:
    """A follower catches up before each read, so it is never stale; without a leader it cannot read."""
    fields: Document = {
        "setName": SET_NAME,
        "setVersion": 1,
        "hosts": topology.addresses,
        "secondary": topology.leader is not None and not topology.leads,
        "lastWrite": {"lastWriteDate": now},
    }
    if topology.leader is not None:
        fields["primary"] = topology.leader
    if topology.leads:  # by it, drivers tell a new leader from a deposed one
        fields["electionId"] = ObjectId(topology.term.to_bytes(12, "big"))
    return fields


def check_write_concern(copies: int | str, topology: Topology | None) -> None:
    """Refuses a write that asks for more nodes than an acknowledgement stands for."""
    if copies == "majority" or copies in (0, 1):
        return
    if isinstance(copies, str):
        raise UnsatisfiableWriteConcern(f"there is no write concern {copies!r}: use a number or 'majority'")
    if topology is None:
        raise BadValue("cannot use 'w' > 1 when a host is not replicated")
    if copies > topology.majority:
        raise UnsatisfiableWriteConcern(
            f"a write is acknowledged when {topology.majority} nodes have it, so 'w' cannot be {copies}: use 'majority'"
        )


def build_info() -> Document:
    return {
        "version": VERSION,
        "versionArray": [8, 0, 0, 0],
        "modules": [],
        "phantomdb": __version__,
        "bits": 64,
        "maxBsonObjectSize": DOCUMENT_BYTES_MAX,
        "ok": 1.0,
    }


def server_status(context: Context, command: Command, shared: Shared) -> Document:
    """Connections, commands and cursors are those of MongoDB's protocol at this node."""
    sections = command.all()
    status = context.documents.command({command.name: 1, **sections})
    if is_monitor(context.session):
        counted = {
            "connections": {"current": len(shared.connections), "totalCreated": shared.connection_count},
            "opcounters": {kind: Int64(shared.operations[kind]) for kind in OPERATIONS},
            "metrics": {"cursor": {"open": {"total": Int64(len(shared.cursors))}}},
        }
        status |= {name: section for name, section in counted.items() if sections.get(name, 1)}
    return status


def connection_status(context: Context, *, has_keys: bool) -> Document:
    """Who is logged in; on a server without keys, nobody."""
    session = context.session
    users = [{"user": session.identity.user, "db": "$external"}] if has_keys and session.identity.user else []
    roles = [{"role": str(session.identity.role), "db": "admin"}] if users else []
    return {"authInfo": {"authenticatedUsers": users, "authenticatedUserRoles": roles}, "ok": 1.0}


def settings(name: str) -> Document:
    """A short answer to the requests that tools send when they connect."""
    if name == "getCmdLineOpts":
        return {"argv": ["phantomdb"], "parsed": {}, "ok": 1.0}
    return {"featureCompatibilityVersion": {"version": "8.0"}, "enableTestCommands": False, "ok": 1.0}
