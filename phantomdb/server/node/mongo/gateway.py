"""The gateway passes a client's writes on to the leader of their documents (remote_sessions/frames.py).

Nothing of a connection moves but the command: a write outside of a transaction leaves no cursor, and its receipt is
stored. So the connection's thread sends the command, and waits for the answer.
"""

from __future__ import annotations

import math
import time
from functools import partial
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING

from phantomdb.query.errors import StatementCancelled
from phantomdb.server.delivery import Delivery
from phantomdb.server.document_slots import hash_slot_of
from phantomdb.server.node.remote_sessions.frames import CANCEL, DATA, DECLINED

if TYPE_CHECKING:
    from phantomdb.frontends.document.wire.command import Command
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.remote_sessions.links import Link, Links

LOOK_S = 0.05  # between two looks whether a command that waits for its answer has been cancelled
_LOST = b""  # in place of a frame


class Gateway:
    """The links of one connection. Methods are for the thread of its command unless they say otherwise."""

    def __init__(self, links: Links, client: Client) -> None:
        self._all_links, self._client = links, client
        self._links: dict[int, Link] = {}  # by node
        self._asked: Link | None = None  # whose answer is due; it is the loop's
        self._answers: SimpleQueue[bytes] = SimpleQueue()

    def node_for(self, command: Command) -> int:
        """Returns the other node that should run a command, or 0."""
        links, caller = self._all_links, self._client.caller
        database = links.server.database
        if not (database.store.is_sharded and command.is_one_write) or (subject := command.subject()) is None:
            return 0
        if not links.member.takes_sessions:  # its clients have to hear that
            return 0
        if caller is None or not links.server.admission.keys.knows(caller):  # only this node trusts its folder's owner
            return 0
        hash_slot = hash_slot_of(database.queries, *subject)
        return 0 if hash_slot is None else links.node_for(hash_slot)

    def ask(self, node: int, session: Session, message: bytes, running: Cancellation) -> tuple[Delivery, bytes]:
        """Returns the delivery, and the answer if there is one. Raises StatementCancelled if the client is gone."""
        link = self._links.get(node)
        if link is None or link.is_closed:
            if (link := self._all_links.open(node, self._client, session, self)) is None:
                return Delivery.NOT_SENT, b""
            self._links[node] = link
        self._all_links.server.soon(partial(self._send, link, message))
        body = self._await_answer(link, running)
        if body[:1] == DATA:
            return Delivery.ANSWERED, body[1:]
        link.close()
        self._all_links.avoid(node)
        return Delivery.NOT_SENT if body == DECLINED else Delivery.UNKNOWN, b""

    def _await_answer(self, link: Link, running: Cancellation) -> bytes:
        while True:
            try:
                return self._answers.get(timeout=LOOK_S)
            except Empty:
                if self._client.is_closed:
                    raise StatementCancelled("the client is gone") from None
                if running.is_cancelled:  # only the remote session knows whether that is too late
                    link.send_frame(CANCEL)

    def close(self) -> None:
        """The next command opens new links."""
        while self._links:
            self._links.popitem()[1].close()

    # ---------------------------------------------------------------- in the loop's thread

    def _send(self, link: Link, message: bytes) -> None:
        if link.is_closed:
            self._answers.put(DECLINED)
        else:
            self._asked, link.used_s = link, math.inf
            link.send_frame(DATA + message)

    def take_frame(self, link: Link, body: bytes) -> None:
        if link is self._asked:
            self._asked, link.used_s = None, time.monotonic()
            self._answers.put(body)
        else:  # its node is stopping
            link.close()

    def pass_on(self) -> None:
        """No bytes wait for a link."""

    def lose(self, link: Link) -> None:
        if link is self._asked:
            self.take_frame(link, _LOST)
