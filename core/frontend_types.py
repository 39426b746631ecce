"""The interfaces of a frontend, which is a language over the rows of the core (see frontends.py)."""
from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

if TYPE_CHECKING:
    from phantomdb.core.query.session import Session


class Frontend(Protocol):
    """One language. It may also have `routes(service)`, which adds routes to the server (docs/server.md)."""

    name: str

    def session(self, session: Session) -> Any:
        """The language over one session of the core."""


class Connection(Protocol):
    """One client of a protocol: bytes in, bytes out. The caller owns the socket, and makes one call at a time."""

    is_open: bool                        # False: the caller stops reading and closes the socket

    def receive(self, data: bytes) -> bytes:
        """The bytes to send in reply to `data`. Requests may arrive in pieces, or several at once."""


@runtime_checkable
class WireFrontend(Frontend, Protocol):
    """A frontend with its own wire protocol."""

    port: int                            # its default port

    def connect(self, login: Callable[[str | None], Session]) -> Connection:
        """A connection for a new client. `login(key)` returns a session for a key of the server, and login(None) one
        for a client without a key. It refuses with a PhantomError whose code is "unauthorized" or "overloaded"."""


class GraphqlResponse(Protocol):
    """A GraphQL response. `json` is all of it as UTF-8; the other attributes are its decoded parts."""

    @property
    def json(self) -> bytes: ...
    @property
    def data(self) -> Any: ...
    @property
    def errors(self) -> list[Any] | None: ...
    @property
    def extensions(self) -> dict[str, Any] | None: ...
