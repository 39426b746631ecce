"""What every request of a connection passes."""

from phantomdb.frontends.postgres._ext import FastQueries
from phantomdb.frontends.postgres.backend import Backend
from phantomdb.frontends.postgres.idling import IdleTimer
from phantomdb.frontends.postgres.moving import Counterpart
from phantomdb.query.frontends.interfaces import Host
from phantomdb.query.frontends.moving import Offer

STEPS_MAX: int  # of a batch that count as one request

class OutputFields:
    """The base of Output."""

    data: bytearray
    encoding: str
    def __init__(self, host: Host) -> None: ...
    def put(self, data: bytes | bytearray) -> None: ...
    def put_copy_data(self, bodies: list[bytes]) -> int:
        """Appends a CopyData for each, and returns their bytes."""
    def take(self) -> bytes: ...
    def send_if_large(self) -> None:
        """Waits while the client has much to read. Raises as Host.send()."""

class BackendFields:
    """The base of Backend, which sets its fields, and has `handle()` and `_fail()`."""

    fast: FastQueries
    idle: IdleTimer
    @property
    def _has_waiting_portals(self) -> bool: ...
    def _send_part(self, out: bytearray) -> None:
        """Takes the beginning of a long answer to a cached statement."""
    def _follow_settings(self) -> None:
        """Tells the client and the timer of the settings that have changed."""
    def ready(self) -> None:
        """Sends ReadyForQuery."""
    def rest(self) -> None:
        """Called when all complete messages have been handled."""

class ConversationFields:
    """The base of PostgresConversation."""

    _backend: Backend | None
    _received: bytearray
    _arriving: Counterpart | None  # it has been taken over, but needs the host to go on
    offer: Offer | None
    is_open: bool
    @property
    def has_more(self) -> bool: ...
    @property
    def pending_bytes(self) -> int: ...
    def answer_at_once(self, data: bytes) -> bytes | None:
        """The answer to these bytes. After None the same bytes must come again, here or to receive(): a batch then goes
        on where it has stopped. A session that is arriving must pass `_arrives_at_once(counterpart)` first."""
    def receive(self, data: bytes) -> bytes: ...
