"""An HTTP request that needs the state of another process is answered there.

    the token of a transaction or a page begins with "7."   -->  worker 7
    its route needs the owner, as /metrics does             -->  the owner

In a cluster a page's token has its node's number before that. The workers of all nodes have different numbers, so a
token of another node's worker stays here, for cluster/relay.py.

An ASGI middleware. It stands before all others, so the request is authenticated, counted and logged once, where it is
answered. The messages of ASGI travel over a Unix socket in the database's folder, which only its user can reach.
"""

from __future__ import annotations

import asyncio
import os
import re
import socket
from collections.abc import Callable
from contextlib import closing, suppress
from typing import TYPE_CHECKING

import msgspec

from phantomdb.core.errors import CommitUnknown
from phantomdb.core.storage.file_names import ATTACHED
from phantomdb.protocol.sockets import short
from phantomdb.server import failures
from phantomdb.server.delivery import Delivery
from phantomdb.server.node.shared import listening
from phantomdb.server.requests.transactions import HEADER
from phantomdb.server.routes.databases import without_prefix

if TYPE_CHECKING:
    from starlette.applications import Starlette
    from starlette.types import Message, Receive, Scope, Send

OWNER = 0  # beside the numbers of workers
_IN_PATH = re.compile(r"/(?:pages|transactions)/(?:\d{1,9}\.)?(\d{1,15})\.")
_IN_HEADER = re.compile(rb"(\d{1,15})\.")
_HEADER = HEADER.encode()
_OF_SCOPE = "http_version", "method", "scheme", "path", "raw_path", "query_string", "root_path", "client", "server"
_SIZE_BYTES = 8
_DISCONNECT = "http.disconnect"


class Forwarding:
    """The application of the process with this number. `started` is called when it answers."""

    def __init__(
        self, app: Starlette, directory: str, number: int, started: Callable[[], object] = lambda: None
    ) -> None:
        self._app, self._directory, self._number, self._started = app, directory, number, started

    def _socket_of(self, number: int) -> str:
        return os.path.join(self._directory, ATTACHED, *([str(number)] if number else []), "http")

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self._live(scope, receive, send)
            return
        _, routed = without_prefix(scope)
        traits, delivery = self._app.state.declarations.of(routed), Delivery.NOT_SENT
        if (
            scope["type"] == "http"
            and (holder := OWNER if traits.needs_owner else _holder(routed)) not in (None, self._number)
            and (streams := await self._connect(holder)) is not None
        ):
            delivery = await _forward(scope, receive, send, *streams)
        try:  # a statement is only forwarded for its transaction
            runs_here = delivery.must_run_again(is_idempotent=traits.is_idempotent(in_transaction=True))
        except CommitUnknown as error:
            await failures.answer(error)(scope, receive, send)
        else:
            if runs_here:
                await self._app(scope, receive, send)

    async def _live(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def noted(message: Message) -> None:
            await send(message)
            if message["type"] == "lifespan.startup.complete":
                self._started()

        with closing(await asyncio.start_unix_server(self._answer, sock=listening(self._socket_of(self._number)))):
            await self._app(scope, receive, noted)

    async def _connect(self, number: int | None) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        connection = socket.socket(socket.AF_UNIX)
        connection.setblocking(False)
        try:
            with short(self._socket_of(number or OWNER)) as name:
                await asyncio.get_running_loop().sock_connect(connection, name)
            return await asyncio.open_unix_connection(sock=connection)
        except (FileNotFoundError, ConnectionError):
            connection.close()
            return None
        except BaseException:
            connection.close()
            raise

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def send(message: Message) -> None:
            with suppress(ConnectionError):  # the application hears of that by receive()
                await _write(writer, message)

        with closing(writer):
            if (scope := await _read(reader)) is None:
                return
            scope["headers"], request = [tuple(header) for header in scope["headers"]], _Request(reader)
            try:
                await self._app(
                    {**scope, "type": "http", "asgi": {"version": "3.0"}, "state": {}}, request.receive, send
                )
            finally:
                # The other process closes first. Else a write of its own might fail, and asyncio would then drop the
                # answer that it has not read yet.
                with suppress(OSError):
                    writer.write_eof()
                while (await request.receive())["type"] != _DISCONNECT:
                    pass


class _Request:
    """The messages of a forwarded request. As with any server, several tasks may wait for them, and be cancelled."""

    def __init__(self, reader: asyncio.StreamReader) -> None:
        self._reader, self._turn = reader, asyncio.Lock()
        self._next = asyncio.ensure_future(_read(reader))

    async def receive(self) -> Message:
        async with self._turn:
            if (message := await asyncio.shield(self._next)) is None:
                return {"type": _DISCONNECT}
            self._next = asyncio.ensure_future(_read(self._reader))
            return message


def _holder(scope: Scope) -> int | None:
    """The worker that the request's token names, if any."""
    if in_path := _IN_PATH.match(scope["path"]):
        return int(in_path[1])
    for name, value in scope["headers"]:
        if name == _HEADER and (in_header := _IN_HEADER.match(value)):
            return int(in_header[1])
    return None


async def _forward(
    scope: Scope, receive: Receive, send: Send, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> Delivery:
    """Raises ConnectionResetError if the other process ends within its answer, so that the client gets no whole one."""

    async def forth() -> bool:
        """Returns whether the client has left."""
        with suppress(ConnectionError):  # the answer has come without the whole body
            await _write(writer, {name: scope.get(name) for name in (*_OF_SCOPE, "headers")})
            while (message := await receive())["type"] != _DISCONNECT:
                await _write(writer, message)
            writer.write_eof()
            return True
        return False

    with closing(writer):
        sending, delivery = asyncio.ensure_future(forth()), Delivery.UNKNOWN
        try:
            while (message := await _read(reader)) is not None:
                delivery = Delivery.ANSWERED
                await send(message)
                if message["type"] == "http.response.body" and not message.get("more_body"):
                    return delivery
            if sending.done() and sending.result():
                return Delivery.ANSWERED  # nobody waits for it
            if delivery is Delivery.ANSWERED:
                raise ConnectionResetError("the worker that had this request has ended")
            return delivery
        finally:
            sending.cancel()


async def _write(writer: asyncio.StreamWriter, message: Message) -> None:
    data = msgspec.msgpack.encode(message)
    writer.write(len(data).to_bytes(_SIZE_BYTES) + data)
    await writer.drain()


async def _read(reader: asyncio.StreamReader) -> Message | None:
    try:
        size = int.from_bytes(await reader.readexactly(_SIZE_BYTES))
        message: Message = msgspec.msgpack.decode(await reader.readexactly(size))
    except (asyncio.IncompleteReadError, ConnectionError):
        return None
    return message
