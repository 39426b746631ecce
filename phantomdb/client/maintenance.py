"""What a database does besides statements, as operations on a connection."""

from __future__ import annotations

import os
from typing import Any

from phantomdb.client.connection import Connection
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.timestamps import AsOf
from phantomdb.protocol.answers import Done

_Path = str | os.PathLike[str]


class EmbeddedOnly(PhantomError, AttributeError):
    """Only the process that has the database open can do this."""

    code = "embedded_only"


async def value_of(connection: Connection, *call: object) -> Any:
    """Makes a call whose answer is "done", and returns the answer's value."""
    return Done.value_of(await connection.call(*call))


async def outcome(connection: Connection, identity: str) -> bool:
    """Whether a call with an unknown outcome took effect; `identity` is the `id` of its CommitUnknown. Raises
    AnswerLost if that is no longer known, after a day or so."""
    session, _, number = identity.partition("-")
    return await value_of(connection, "outcome", bytes.fromhex(session), int(number)) is not None


async def stats(connection: Connection) -> dict[str, Any]:
    statistics: dict[str, Any] = await value_of(connection, "database", "stats")
    return statistics


async def sync(connection: Connection) -> None:
    await connection.call("database", "sync")


async def flush(connection: Connection) -> None:
    await connection.call("database", "flush")


async def compact(connection: Connection) -> None:
    await connection.call("database", "compact")


async def verify(connection: Connection, progress: object) -> dict[str, int]:
    if progress is not None:
        raise EmbeddedOnly("verify() cannot report progress here; `phantomdb verify` shows it")
    counts: dict[str, int] = await value_of(connection, "database", "verify")
    return counts


async def checkpoint(connection: Connection, path: _Path, since: _Path | None, as_of: AsOf, link: bool) -> None:
    """The folders are on the server's machine."""
    arguments = [os.path.abspath(os.fspath(path)), since and os.path.abspath(os.fspath(since)), as_of]
    await connection.call("database", "checkpoint", *arguments, *([True] if link else []))
