"""The beginning of a connection: the startup message, the key, and requests to cancel another connection's statement.

startup --> the user is a role with a password: SASL with that password -----> session
        '-> no keys on this server: its own user, by a name of the admin ------^
        '-> SASL: challenge, proof (SCRAM-SHA-256) ----------------------------^
        '-> the key as a password, for keys that are older than SCRAM here ----^
"""

from __future__ import annotations

import hmac
import re
import secrets
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.frontends.postgres.backend import Backend
from phantomdb.frontends.postgres.messages import INT32, UINT32, Fields, ProtocolViolation, message, terminated
from phantomdb.query.errors import FeatureNotSupported, QueryError, SyntaxFailure
from phantomdb.query.state.notices import warning

if TYPE_CHECKING:
    from phantomdb.frontends.postgres.output import Output
    from phantomdb.query.frontends.interfaces import Host, Scram
    from phantomdb.query.sessions.session import Session

MAJOR_VERSION, CANCEL_REQUEST = 3, 80877102
MECHANISM, BOUND_MECHANISM = "SCRAM-SHA-256", "SCRAM-SHA-256-PLUS"
_OK, _PASSWORD, _SASL, _SASL_CONTINUE, _SASL_FINAL = 0, 3, 10, 11, 12
_PASSWORD_MESSAGE = ord("p")
# Tools connect to "postgres" or "template1" when they need just any database.
_MAINTENANCE, _TEMPLATE, _MAIN = "postgres", "template1", "main"

_cancellable: dict[bytes, tuple[bytes, Callable[[], None]]] = {}  # by process id: the secret, the function
on_unknown_key: list[Callable[[bytes], object]] = []  # for a server whose other processes may have the connection


def cancel(key: bytes) -> bool:
    """Cancels the statement of the connection with this process id and secret. False: this process has none such."""
    secret, interrupt = _cancellable.get(key[:4], (b"", None))
    if interrupt is None or not hmac.compare_digest(secret, key[4:]):
        return False
    interrupt()
    return True


class InvalidAuthorization(QueryError):
    code, sqlstate = "invalid_authorization", "28000"


class Login:
    """handle() takes the client's messages until it returns a Backend, or `is_over`. Its errors end the connection."""

    def __init__(self, host: Host, output: Output) -> None:
        self._host, self._output = host, output
        self.has_begun = self.is_over = False
        self._options: dict[str, str] = {}
        self._expected: Callable[[bytes], Backend | None] = self._start
        self._number = b""

    def handle(self, letter: int, body: bytes) -> Backend | None:
        if self.has_begun and letter != _PASSWORD_MESSAGE:
            raise ProtocolViolation(f"expected password response, got message type {letter}")
        self.has_begun = True
        return self._expected(body)

    def _start(self, body: bytes) -> Backend | None:
        fields = Fields(body)
        version = fields.number(UINT32)
        if version == CANCEL_REQUEST:
            if not cancel(key := fields.take(8)):
                for pass_on in on_unknown_key:
                    pass_on(key)
            self.is_over = True
            return None
        if version >> 16 != MAJOR_VERSION:
            raise FeatureNotSupported(
                f"unsupported frontend protocol {version >> 16}.{version & 0xFFFF}: server supports 3.0 to 3.0"
            )
        if self._host.is_exposed:  # before it sends its key
            raise InvalidAuthorization(
                "PostgreSQL's protocol needs TLS for other machines: phantomdb serve "
                "--certificate, and sslmode=require in the client"
            )
        while name := fields.text():
            self._options[name] = fields.text()
        fields.end()
        unknown = [name for name in self._options if name.startswith("_pq_.")]
        if unknown or version & 0xFFFF:
            self._output.texts(b"v", *unknown, head=INT32.pack(MAJOR_VERSION << 16) + INT32.pack(len(unknown)))
        return self._ask_for_key()

    def _ask_for_key(self) -> Backend | None:
        if not self._options.get("user"):
            raise InvalidAuthorization("no PostgreSQL user name specified in startup packet")
        scram = self._host.password_scram(self._options["user"])
        if scram is None and not self._host.needs_key:
            return self._enter(None)
        if (scram := scram or self._host.scram(self._options["user"])) is None:
            self._expected = lambda body: self._enter(Fields(body).text())
            self._request(_PASSWORD)
        else:
            self._expected = lambda body: self._challenge(scram, body)
            self._request(_SASL, terminated(*_mechanisms(scram), "").encode())
        return None

    def _challenge(self, scram: Scram, body: bytes) -> None:
        def finish(final: bytes) -> Backend:
            scram.respond(final)
            return self._enter(scram)

        fields = Fields(body)
        if (chosen := fields.text()) not in _mechanisms(scram):
            raise ProtocolViolation("client selected an invalid SASL authentication mechanism")
        is_bound = chosen == BOUND_MECHANISM if scram.can_bind else None
        self._request(_SASL_CONTINUE, scram.challenge(fields.take(fields.number(INT32)), is_bound=is_bound))
        self._expected = finish

    def _request(self, kind: int, data: bytes = b"") -> None:
        self._output.put(message(b"R", INT32.pack(kind) + data))

    def _enter(self, key: str | Scram | None) -> Backend:
        options = {name: value for name, value in self._options.items() if not name.startswith("_pq_.")}
        user = options.pop("user")
        database = options.pop("database", "") or user
        session = self._host.log_in(key, database, *[_MAIN] * (database in (_MAINTENANCE, _TEMPLATE)))
        if key is not None and not isinstance(key, str):
            self._request(_SASL_FINAL, key.signature)
        self._request(_OK)
        if options.pop("replication", "off").lower() not in ("off", "false", "no", "0"):
            raise FeatureNotSupported("PostgreSQL's replication; phantomdb backup copies a database")
        session.reports_conflicts_early = True
        if database == _TEMPLATE and session.catalog.database(_TEMPLATE) is None:
            session.notices.append(
                warning(f'"{_TEMPLATE}" means "{_MAIN}" here, and new databases are no copies of it')
            )
        backend = Backend(self._host, self._output, session, settings_in(options.pop("options", "")) | options)
        self._number, secret = INT32.pack(session.backend.number), secrets.token_bytes(4)
        _cancellable[self._number] = secret, self._host.interrupt
        self._output.put(message(b"K", self._number + secret))
        backend.ready()
        return backend

    def as_remote_session(self, session: Session) -> Backend:
        """Returns the backend of a session whose client has logged in at another node."""
        self.has_begun = session.reports_conflicts_early = True
        return Backend(self._host, self._output, session, {})

    def close(self) -> None:
        _cancellable.pop(self._number, None)


def _mechanisms(scram: Scram) -> tuple[str, ...]:
    return (BOUND_MECHANISM, MECHANISM) if scram.can_bind else (MECHANISM,)


def settings_in(options: str) -> dict[str, str]:
    """Returns the settings in a client's `options`: -c name=value, or --name=value. A backslash keeps a blank."""
    words = iter([re.sub(r"\\(.)", r"\1", word) for word in re.findall(r"(?:\\.|[^\s\\])+", options)])
    settings = {}
    for word in words:
        name, is_complete, value = (next(words, "") if word == "-c" else word[2:]).partition("=")
        if word[:2] not in ("-c", "--") or not is_complete:
            raise SyntaxFailure(f"invalid command-line argument for server process: {word}; write -c name=value")
        settings[name.replace("-", "_")] = value
    return settings
