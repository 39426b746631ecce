"""The entry in the group phantomdb.frontends. It loads the rest only when a client has come."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query.frontends.interfaces import Greeting

if TYPE_CHECKING:
    from phantomdb.query.frontends.interfaces import Conversation, Host
    from phantomdb.query.sessions.session import Session

SSL_REQUEST, GSS_REQUEST = b"\0\0\0\x08\x04\xd2\x16\x2f", b"\0\0\0\x08\x04\xd2\x16\x30"
_REQUESTS = b"\x04\xd2"  # in place of a version
_OLDEST, _NEWEST = 1, 9  # major versions; all but 3 get an error in their own words


class PostgresFrontend:
    name, port = "postgres", 5432

    def session(self, session: Session) -> object:
        """Its language is SQL."""
        return session.frontend("sql")

    def recognizes(self, first: bytes) -> bool:
        """Returns whether a connection begins as this protocol does: with a short length, then a version or a
        request."""
        version = first[4:6]
        return not any(first[:2]) and (
            len(version) < 2 or version == _REQUESTS or _OLDEST <= int.from_bytes(version, "big") <= _NEWEST
        )

    def greet(self, first: bytes, *, offers_tls: bool) -> Greeting | None:
        if first == SSL_REQUEST and offers_tls:
            return Greeting(b"S", starts_tls=True)
        return Greeting(b"N", starts_tls=False) if first in (SSL_REQUEST, GSS_REQUEST) else None

    def converse(self, host: Host) -> Conversation:
        from phantomdb.frontends.postgres.conversation import PostgresConversation

        return PostgresConversation(host)
