"""The entry in the group phantomdb.frontends. It loads the rest, and protobuf, only when a port is asked for."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument

if TYPE_CHECKING:
    from phantomdb.query.frontends.rpc import Address, LogIn, RpcPort
    from phantomdb.query.sessions.session import Session


class FlightFrontend:
    name = "flight"

    def session(self, session: Session) -> object:
        """Its language is SQL."""
        return session.frontend("sql")

    def listen(self, address: Address, tls: tuple[bytes, bytes] | None, log_in: LogIn) -> RpcPort:
        """Raises InvalidArgument without the extra `flight`."""
        try:
            import_module("google.protobuf")
        except ModuleNotFoundError:
            raise InvalidArgument("--flight-port needs protobuf: pip install 'phantomdb[flight]'") from None
        from phantomdb.frontends.flight.port import FlightPort

        return FlightPort(address, tls, log_in)
