"""POST /backup: a consistent copy of the running database on the server's disk."""
from __future__ import annotations

import os

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.query.session_state import require
from phantomdb.core.roles import Role
from phantomdb.server.operations import Call, HttpOperation, json_response


class BackupRequest(msgspec.Struct, forbid_unknown_fields=True):
    """`path`: a folder on the server's machine, which must not exist or be empty. `since`: an earlier backup there, to
    share files with."""

    path: str
    since: str | None = None


class Backup(msgspec.Struct):
    path: str


async def backup(call: Call[BackupRequest]) -> Response:
    """In a cluster, the node that is asked makes the backup, with all that was committed before the call."""
    service, body = call.service, call.body
    require(service.caller(call.request).role, Role.ADMIN, "make a backup")
    if not all(os.path.isabs(path) for path in (body.path, body.since) if path is not None):
        raise InvalidArgument("the path of a backup has to be absolute: it begins with /")

    def work() -> None:
        service.require(reads_anywhere=True)
        service.database.checkpoint(body.path, body.since)

    await service.run_here(service.caller(call.request), work)
    return json_response(Backup(body.path), 201)


OPERATIONS = (HttpOperation("POST", "/backup", backup, "Copy the database to a folder of the server's machine",
                            body=BackupRequest, answer=Backup, status=201),)
