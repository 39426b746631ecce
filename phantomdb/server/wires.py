"""Protocols that frontends speak on ports of their own, beside HTTP. node/ serves them, as it does MongoDB's."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.frontends.interfaces import HostedFrontend, WireFrontend
from phantomdb.query.plugins import frontend

if TYPE_CHECKING:
    from phantomdb.server.service import Service


def wire_frontend(name: str) -> WireFrontend | HostedFrontend:
    """Raises FeatureNotSupported if there is no such frontend, or it has no protocol."""
    wire = frontend(name)
    if not isinstance(wire, WireFrontend | HostedFrontend):
        raise FeatureNotSupported(f'the frontend "{name}" has no protocol for --listen')
    return wire


def scheme_of(name: str, *, has_tls: bool) -> str:
    """Returns the scheme in the URL of HTTP or of a frontend. A protocol that asks for TLS itself has only one."""
    return f"{name}s" if has_tls and (name == "http" or isinstance(frontend(name), WireFrontend)) else name


@contextmanager
def offered(
    service: Service, listeners: Mapping[str, socket.socket], tls: ssl.SSLContext | None = None
) -> Iterator[None]:
    """Serves each named frontend on its socket, and closes it at the end, when running requests have been answered."""
    if not listeners:
        yield
        return
    from phantomdb.server.node.loop import NodeServer

    server = NodeServer(
        service.database,
        [],
        host=service.host,
        tls=tls,
        admission=service.admission,
        plugins={listener: wire_frontend(name) for name, listener in listeners.items()},
    )
    server.start()
    try:
        yield
    finally:
        server.close(service.options.shutdown_timeout_s)
        for listener in listeners.values():
            listener.close()
