"""POST /backup copies the running database to the server's disk; /backups shows and steers the scheduled ones."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.roles import Role
from phantomdb.query.state.identity import require
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.operations import Call, HttpOperation, json_response

if TYPE_CHECKING:
    from phantomdb.server.backups.schedule import Schedule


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


class Span(msgspec.Struct):
    """All moments between these two can be restored."""

    first: str
    last: str


class Base(msgspec.Struct):
    taken: str
    bytes: int


class Backups(msgspec.Struct):
    """`place`: null if no backups are scheduled. `age_s`: since they last had every commit. `error`: of the last
    attempt. `loss`: files have disappeared; it stays until the base after the one that makes up for them. `database`,
    `history`: the ids in the files; null unless the server owns the place."""

    place: str | None
    every_s: float
    changes_s: float
    keep_s: float
    age_s: float | None = None
    error: str | None = None
    is_base_running: bool = False
    bytes: int = 0
    spans: list[Span] = []
    bases: list[Base] = []
    database: str | None = None
    history: str | None = None
    loss: str | None = None


def _state(schedule: Schedule) -> Backups:
    from phantomdb.backups.contents import shown

    contents, options, history = schedule.contents(), schedule.options, schedule.history
    place = options.backup_to if "://" in (options.backup_to or "") else schedule.place.name  # with its endpoint
    return Backups(
        place,
        options.backup_every_s,
        options.backup_changes_s,
        options.backup_keep_s,
        schedule.age_s,
        schedule.error,
        schedule.is_base_running or schedule.is_base_wanted,
        sum(file.size for file in contents.files),
        [Span(shown(first), shown(last)) for first, last in contents.spans()],
        [Base(shown(base.end), contents.size(base)) for base in contents.whole_bases],
        None if history is None else history.database,
        None if history is None else history.id,
        schedule.loss,
    )


async def backups(call: Call[None]) -> Response:
    service, options = call.service, call.service.options
    require(service.caller(call.request).role, Role.ADMIN, "see the backups")
    if (schedule := call.request.app.state.backups) is None:
        return json_response(Backups(None, options.backup_every_s, options.backup_changes_s, options.backup_keep_s))
    return json_response(await asyncio.to_thread(_state, schedule))


async def take_base(call: Call[None]) -> Response:
    require(call.service.caller(call.request).role, Role.ADMIN, "make a backup")
    if (schedule := call.request.app.state.backups) is None:
        raise InvalidArgument("no backups are scheduled: start the server with --backup-to")
    schedule.want_base()
    return json_response(await asyncio.to_thread(_state, schedule), 202)


OPERATIONS = (
    HttpOperation(
        "GET",
        "/backups",
        backups,
        "The state of the scheduled backups",
        Traits(effect="none", needs_owner=True),
        answer=Backups,
    ),
    HttpOperation(
        "POST", "/backups", take_base, "Begin a base backup now", Traits(needs_owner=True), answer=Backups, status=202
    ),
    HttpOperation(
        "POST",
        "/backup",
        backup,
        "Copy the database to a folder of the server's machine",
        Traits("asked", needs_owner=True),
        body=BackupRequest,
        answer=Backup,
        status=201,
    ),
)
