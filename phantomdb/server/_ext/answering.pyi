"""The way from a socket to a conversation, and back: of MongoDB, PostgreSQL or a plug-in."""

import socket
from collections.abc import Callable

from phantomdb.server.node.hosting import NodeHost
from phantomdb.server.node.mongo.peer import Conversation
from phantomdb.server.node.server_state import ServerState

from .sending import Sender

WAITING_BYTES: int  # buffered from a client while its request runs

class Answering(Sender):
    """The base of WirePeer. A request needs a thread if it raises `would_block`. The mutex guards the fields."""

    _host: NodeHost  # these two are None until the conversation has begun, and the first stays so unless it is hosted
    _own_answer: Callable[[bytes], bytes | None]
    _fast_count: int  # the answers of a hosted conversation that have needed no thread
    _conversation: Conversation | None  # created with the first bytes
    _received: bytearray  # for its thread
    _is_admitted: bool
    _is_busy: bool
    _is_stalled: bool  # waiting for the client to read its answers
    _is_draining: bool  # the conversation goes on although the client has closed
    _is_ending: bool  # the last answer is on its way, and input is dropped
    _end_commit: Callable[[], object] | None  # set while the request waits for its commit
    _held: bytes  # the answer to that commit
    _committing: bytes  # its request
    def __init__(self, server: ServerState, connection: socket.socket, would_block: type[BaseException]) -> None: ...
    def read(self) -> bool:
        """Passes what has arrived to take(). At the end of the input it returns `_awaits_answer()`."""
    def take(self, data: bytes) -> None:
        """Answers bytes of the client at once. Else a hosted peer may keep them by `_wait_in_loop(data)`, under the
        mutex. Else receive() gets them."""
    def _answer_at_once(self, data: bytes) -> bytes | None:
        """Returns the conversation's answer, if the host allows that and it has one."""
    def receive(self, data: bytes) -> None:
        """Leaves bytes to the connection's thread, and calls `_start_work()` if it has none."""
    def _resume(self) -> None:
        """Reads from the socket again if few enough bytes wait. The caller holds the mutex."""
    def _work(self) -> None:
        """In a thread of the pool: answers the received messages until none is left or the client has to read first."""
    def _next(self, conversation: Conversation, answer: bytes, limit: int | None) -> bytes | None:
        """Sends an answer, and returns the bytes received meanwhile, as far as a message may reach. None means there is
        nothing to do; the next message may then arrive before this returns."""
