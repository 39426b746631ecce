"""The interfaces of a frontend, which is a language over the rows of the core (see frontends.py)."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Protocol, TypeVar, runtime_checkable

from phantomdb.query.plugins.responses import GraphqlResponse as GraphqlResponse  # noqa: PLC0414 - its earlier place

if TYPE_CHECKING:
    from phantomdb.core.errors import PhantomError
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")
# A statement waits for an admission slot and has the time limit of requests, a transfer that of files. "control" has
# neither.
RequestKind = Literal["statement", "transfer", "control"]
FIRST_BYTES = 8  # of a connection, which tell its protocol


class Frontend(Protocol):
    """One language. It may also have `routes(service)`, which adds routes to the server (docs/operations/server.md)."""

    name: str

    def session(self, session: Session) -> Any:
        """The language over one session of the core."""


class Connection(Protocol):
    """One client of a protocol: bytes in, bytes out. The caller owns the socket, and makes one call at a time."""

    is_open: bool  # False: the caller stops reading and closes the socket

    def receive(self, data: bytes) -> bytes:
        """The bytes to send in reply to `data`. Requests may arrive in pieces, or several at once."""


@runtime_checkable
class WireFrontend(Frontend, Protocol):
    """A frontend with its own wire protocol."""

    port: int  # its default port

    def connect(self, login: Callable[[str | None], Session]) -> Connection:
        """A connection for a new client. `login(key)` returns a session for a key of the server, and login(None) one
        for a client without a key. It refuses with a PhantomError whose code is "unauthorized" or "overloaded"."""


class Scram(Protocol):
    """The server's side of one login by SCRAM-SHA-256. Its methods refuse with the code "unauthorized"."""

    signature: bytes  # the server's last message, after Host.log_in()
    can_bind: bool  # SCRAM-SHA-256-PLUS may be offered, with the channel binding tls-server-end-point

    def challenge(self, first: bytes, *, is_bound: bool | None = None) -> bytes:
        """The answer to the client's first message. `is_bound`: whether it has chosen SCRAM-SHA-256-PLUS; None if that
        was not offered."""

    def respond(self, final: bytes) -> None:
        """Takes the client's last message."""


class Host(Protocol):
    """The server as one Conversation sees it. A conversation has one session."""

    is_exposed: bool  # the client is on another machine and has no TLS: it must not send a key
    file_bytes_max: int  # of a file that the client sends

    @property
    def needs_key(self) -> bool: ...

    def password_scram(self, user: str) -> Scram | None:
        """The login of a role with a password, whether or not the server needs keys. None: `user` names none;
        log_in() then refuses a name that would pass for the admin's by mistake."""

    def scram(self, user: str) -> Scram | None:
        """Begins a SCRAM login with a key. None if the client may have a key that is older than SCRAM here, and must
        send the key itself."""

    def log_in(self, key: str | Scram | None, *databases: str) -> Session:
        """The session of that key, in the first of the databases that exists. The host closes it. It refuses with the
        codes "unauthorized", "overloaded", "undefined_database" and "not_leader"."""

    def run(self, route: str, work: Callable[[], T], kind: RequestKind = "statement") -> T:
        """Runs a request: all that reads or changes rows belongs into one. `route` names it in the log and the metrics,
        so it must be one of a few fixed words. Raises the errors of `work`, and those of the server's limits."""

    def begin(self, start: Callable[[], object] | None = None) -> None:
        """Begins a transaction in answer_at_once(): by `start`, or else with the session's defaults. It refuses with
        the code "overloaded"."""

    def commit(self, done: Callable[[], object]) -> bool:
        """Commits the transaction in answer_at_once(). The host holds the answer back until that is durable, and calls
        `done` if it has had to; if the commit fails then, it ends the connection with that error. False: it needs
        run(), and nothing has happened."""

    def commit_after(self, change: Callable[[], T | None], done: Callable[[], object]) -> T | None:
        """Like commit(), for a change outside of a transaction. `change` gives None if it has done nothing."""

    def rollback(self) -> bool:
        """Rolls back in answer_at_once(). False as for commit()."""

    def send(self, data: bytes) -> None:
        """Sends a part of an answer, then waits while the client has much to read. Raises StatementCancelled."""

    def wake(self) -> None:
        """Has receive(b"") called soon, if the conversation `has_more`. Any thread may call this."""

    def interrupt(self) -> None:
        """Cancels the request that runs. Any thread may call this."""


class Conversation(Protocol):
    """One client of a protocol that knows where its messages end. The server makes one call at a time."""

    is_open: bool  # False: the connection ends when the answers have been sent

    @property
    def has_more(self) -> bool:
        """Whether receive(b"") has something to send."""

    @property
    def pending_bytes(self) -> int:
        """How much it has of a message that is not complete."""

    def receive(self, data: bytes) -> bytes:
        """As in Connection. It runs in a thread, and may block: the server goes on after 4 ms."""

    def answer_at_once(self, data: bytes) -> bytes | None:
        """Called before receive() in the thread that serves all clients, so it must neither block nor take long, and
        needs no Host.run(). None: the same bytes come again, here or to receive(), so a conversation that has
        handled some of them must remember how many."""

    def refusal(self, error: PhantomError) -> bytes:
        """The last message of a connection that the server ends."""

    def close(self) -> None: ...


class Greeting(NamedTuple):
    """What the server sends before a conversation begins, and whether TLS comes next."""

    answer: bytes
    starts_tls: bool


@runtime_checkable
class HostedFrontend(Frontend, Protocol):
    """A frontend with a wire protocol that needs more of the server than a WireFrontend gets."""

    port: int  # its default port

    def recognizes(self, first: bytes) -> bool:
        """Whether a connection to the node port that begins so may be one of this protocol. It is asked again until
        there are FIRST_BYTES."""

    def greet(self, first: bytes, *, offers_tls: bool) -> Greeting | None:
        """Answers the first bytes of a client. None if the conversation begins with these bytes. Otherwise they are
        used up, and greet() is called again."""

    def converse(self, host: Host) -> Conversation: ...
