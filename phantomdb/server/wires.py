"""Protocols that frontends speak on ports of their own, beside HTTP.

    socket --> bytes --> connection.receive(...) in a thread of the pool --> bytes --> socket

A client has one session of the core for as long as it is connected. Keys, roles, time limits and the number of threads
are those of HTTP.
"""
from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.errors import PhantomError
from phantomdb.core.frontend_types import WireFrontend
from phantomdb.core.frontends import frontend
from phantomdb.core.query.errors import FeatureNotSupported
from phantomdb.server.callers import LOCAL
from phantomdb.server.failures import Overloaded

if TYPE_CHECKING:
    from phantomdb.core.frontend_types import Connection
    from phantomdb.core.query.session import Session
    from phantomdb.server.callers import Caller
    from phantomdb.server.service import Service

log = logging.getLogger("phantomdb.server")
READ_BYTES = 64 << 10


def wire_frontend(name: str) -> WireFrontend:
    """Raises FeatureNotSupported if there is no such frontend, or it has no protocol."""
    wire = frontend(name)
    if not isinstance(wire, WireFrontend):
        raise FeatureNotSupported(f'the frontend "{name}" has no protocol of its own')
    return wire


@asynccontextmanager
async def offered(service: Service, listeners: Mapping[str, socket.socket], tls: ssl.SSLContext | None = None
                  ) -> AsyncIterator[None]:
    """Serves each named frontend on its socket. At the end, running requests are still answered."""
    clients: dict[asyncio.Task[None], asyncio.StreamReader] = {}

    async def serve(protocol: WireFrontend, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        if len(clients) >= service.options.connections_max:
            writer.close()
            return
        clients[task] = reader
        try:
            await _Client(service, writer).talk(protocol, reader)
        except (OSError, Overloaded):                        # the client is gone, or has to retry later
            pass
        except PhantomError as error:
            log.warning("connection", extra={"facts": {"frontend": protocol.name, "error": type(error).__name__}})
        finally:
            del clients[task]
            writer.close()

    servers = []
    for name, listener in listeners.items():
        servers.append(await asyncio.start_server(partial(serve, wire_frontend(name)), sock=listener, ssl=tls))
    try:
        yield
    finally:
        for server in servers:
            server.close()
        for reader in clients.values():
            reader.feed_eof()                                # as if the client had closed the connection
        await asyncio.gather(*clients, return_exceptions=True)


class _Client:
    """One connection."""

    def __init__(self, service: Service, writer: asyncio.StreamWriter) -> None:
        self._service, self._writer = service, writer
        self._loop = asyncio.get_running_loop()
        self._sessions: list[Session] = []
        self._caller: Caller | None = None                   # once there is a session

    async def talk(self, protocol: WireFrontend, reader: asyncio.StreamReader) -> None:
        connection: Connection | None = None

        def work(session: Session) -> bytes:
            nonlocal connection
            self._within = session.within
            for own in self._sessions:
                own.within = session.within                  # the limits of this request
            if connection is None:
                connection = protocol.connect(self._login)   # here, as it may log in at once
            return connection.receive(data)

        try:
            while (connection is None or connection.is_open) and (data := await reader.read(READ_BYTES)):
                if self._caller is not None:
                    self._service.callers.require(self._caller)
                # Nothing runs in this request's session; only its limits are used. That the client is gone shows only
                # at the next read, so until then the time limit applies.
                self._writer.write(await self._service.run_for(self._caller or LOCAL, work))
                await self._writer.drain()
        finally:
            for session in self._sessions:
                session.close()

    def _login(self, key: str | None) -> Session:
        """In a thread of the pool."""
        headers = {"host": "localhost"} if key is None else {"authorization": f"Bearer {key}"}
        client = self._writer.get_extra_info("peername")
        caller = asyncio.run_coroutine_threadsafe(
            self._service.callers.of(client and client[0], headers), self._loop).result()
        if isinstance(caller, PhantomError):
            raise caller
        self._caller = caller
        session = self._service.database.session(user=caller.name, role=caller.role)
        session.within = self._within
        self._sessions.append(session)
        return session
