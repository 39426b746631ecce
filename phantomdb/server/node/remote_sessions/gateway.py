"""A client's connection at a node of a cluster, whose session may be at another node for the time of a transaction.

    here --MOVE--> offered --the first answer--> away --BACK, for all bytes that were sent--> here
                      '--DECLINED, or the link is lost under an idempotent request--> here, where the request runs

While the session is offered, further bytes of the client wait. If a link is lost at any other time, the session goes on
here from the remote session's last PROGRESS, without its transaction. After DATA it cannot, and ends with
commit_unknown.
"""

from __future__ import annotations

import math
import time
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import CommitUnknown, CorruptionError
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.support.stopping import thread
from phantomdb.query.errors import SessionTerminated
from phantomdb.query.frontends.moving import INSIDE, OUTSIDE, Loss
from phantomdb.server._ext import STREAMED_BYTES, WAITING_BYTES, GatewayEnd
from phantomdb.server.delivery import Delivery
from phantomdb.server.node.hosted_peer import HostedPeer
from phantomdb.server.node.mongo.peer import Conversation
from phantomdb.server.node.remote_sessions import frames
from phantomdb.server.node.remote_sessions.frames import DATA

if TYPE_CHECKING:
    import socket

    from phantomdb.query.frontends.interfaces import HostedFrontend
    from phantomdb.query.frontends.moving import Counterpart
    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.remote_sessions.links import Link, Links


class _Departure(NamedTuple):
    """A session that has been handed over. `is_idempotent`: its request may run again if the answer is lost."""

    link: Link
    image: bytes
    is_idempotent: bool
    reached: int


class RoutedPeer(GatewayEnd, HostedPeer):
    """It counts as busy while its session is not here. Methods are for the loop's thread unless they say otherwise."""

    def __init__(self, links: Links, connection: socket.socket, origin: Origin, plugin: HostedFrontend) -> None:
        super().__init__(links.server, connection, origin, plugin)
        self._all_links = links
        self._links: dict[int, Link] = {}  # by node
        self._counterparts: dict[int, Counterpart] = {}  # of these links
        self._departure: _Departure | None = None  # from the offer to the first answer
        self._request = b""  # with which the session was offered
        self._link: Link | None = None  # to where the session is

    def _begin(self) -> Conversation:
        conversation = super()._begin()
        if self._moving is not None:
            self._moving.offer, self._moving.other_node = self._offer, self._all_links.node_for
        return conversation

    # ---------------------------------------------------------------- leaving

    def _offer(self, hash_slot: int, is_idempotent: bool) -> bool:
        """The conversation calls this in whichever thread it runs. Raises WouldBlock in the loop's."""
        if not (node := self._all_links.node_for(hash_slot)):
            return False
        link = self._links.get(node)
        if link is None or link.is_closed or self._host.session.settings.after_rollback is not None:
            if not thread.may_wait:  # to undo a SET, the catalog may have to be read
                raise WouldBlock
            if (link is None or link.is_closed) and (link := self._open(node)) is None:
                return False
        reached = INSIDE if self._host.session.in_transaction else OUTSIDE
        if self._host.is_interrupted or (image := self._counterparts[node].hand_over()) is None:
            return False
        self._departure = _Departure(link, image, is_idempotent, reached)
        return True

    def _open(self, node: int) -> Link | None:
        assert self._moving is not None
        if (link := self._all_links.open(node, self.client, self._host.session, self)) is not None:
            self._links[node], self._counterparts[node] = link, self._moving.counterpart()
        return link

    def _leave_at_once(self, data: bytes) -> bool | None:
        """Returns whether the session has left with these bytes, or None if they need a thread. The caller holds the
        mutex."""
        is_taken = self._moving is not None and self._moving.offer_at_once(data)
        if is_taken:
            self._is_busy = True
            self._host.after_call()
            self._depart(data)
        return is_taken

    def _next(self, conversation: Conversation, answer: bytes, limit: int | None) -> bytes | None:
        self._is_sharded = self._server.database.store.is_sharded
        if self._departure is None:
            return super()._next(conversation, answer, limit)
        self._host.note_request(True)
        if answer:
            self.send_bytes(answer)
        self._server.soon(self._depart_from_thread)
        return None

    def _depart_from_thread(self) -> None:
        assert self._departure is not None and self._moving is not None
        link, request = self._departure.link, self._moving.take_unhandled()
        if self._is_gone or link.is_closed or self._host.is_interrupted:
            link.close()  # it has missed an image
            self._request = request
            self._run_here(link)
        else:
            self._depart(request)

    def _depart(self, request: bytes) -> None:
        assert self._departure is not None
        link = self._link = self._departure.link
        self._request, link.used_s = request, math.inf
        link.begin(request, self._departure.reached)
        self._host.session.backend.is_away = True
        self._host.note_request(True)  # so that a cancellation comes to stop_waiting()
        link.send_frame(frames.with_image(frames.MOVE, 0, self._departure.image, request))
        if self._host.is_interrupted:  # just now, and its frame may have come too early
            self.stop_waiting()

    # ---------------------------------------------------------------- while the session is away

    def pass_on(self) -> None:
        """Sends the client's bytes that have had to wait, if the remote session is ready for them."""
        link = self._link
        if link is None or self._departure is not None or link.has_unsent or not self._received:
            return
        with self._mutex:
            data = bytes(self._received)
            self._received.clear()
            self._resume()
        link.send_data(data)

    def flush(self) -> None:
        super().flush()
        if self._link is not None and len(self._unsent) <= STREAMED_BYTES:
            self._link.pause(False)

    def stop_waiting(self) -> None:
        """NodeHost.interrupt() leads here, in any thread. The frame is sent at once: later it could come behind the
        client's next request, and cancel that."""
        if (link := self._link) is None:
            super().stop_waiting()
        elif self._host.ending is not None:
            link.send_frame(frames.TERMINATE)
        elif link.sent_bytes <= WAITING_BYTES:
            link.send_frame(frames.CANCEL)
        else:  # the remote session may have stopped reading until its statement has ended
            backend = self._host.session.backend
            assert backend.all.nodes is not None
            self._server.submit(lambda nodes=backend.all.nodes: nodes.signal(link.node, backend.number, ends=False))

    def take_frame(self, link: Link, body: bytes) -> None:
        """Raises CorruptionError."""
        kind = body[:1]
        if kind == frames.TERMINATE:  # someone has found the session there before it came back
            self._host.end(SessionTerminated())
        elif link is not self._link:
            link.close()
        elif kind == DATA:
            self._answer(link, body[1:])
        elif kind == frames.PROGRESS:
            answered_bytes, image, rest = frames.image_in(body)
            if image:
                self._counterparts[link.node].learn(image)
            link.note_progress(answered_bytes, int.from_bytes(rest[:1]))
            self._answer(link, rest[1:])
        elif kind == frames.BACK:
            handled_bytes, image, answer = frames.image_in(body)
            self._counterparts[link.node].take_over(image)
            if handled_bytes == link.sent_bytes:
                self._host.note_request(False)
                self._come_back(link, answer)
            else:
                link.note_progress(handled_bytes, OUTSIDE)
                self._answer(link, answer)
        elif kind == frames.DECLINED and self._departure is not None:
            link.close()
            self._give_up(link, Delivery.NOT_SENT)
        elif kind == frames.END:
            self._end_with(body[1:])
        else:
            raise CorruptionError("a remote session has sent a frame that makes no sense here")

    def _answer(self, link: Link, data: bytes) -> None:
        self.send_bytes(data)
        if self._departure is not None:
            self._departure, self._request = None, b""
            self._splice(link)
            self.pass_on()
        if len(self._unsent) > STREAMED_BYTES:
            link.pause(True)

    # ---------------------------------------------------------------- coming back

    def _come_back(self, link: Link, answer: bytes) -> None:
        self._link, self._departure, self._request, link.used_s = None, None, b"", time.monotonic()
        self._splice(None)
        self._host.session.backend.is_away = False
        if link.is_paused:
            link.pause(False)
        if self._is_gone:
            self._server.submit(self._work)  # which closes the session
        else:
            self._end_request(answer)

    def _run_here(self, link: Link) -> None:
        """Takes the session back as it was offered."""
        self._counterparts[link.node].take_over(None)
        with self._mutex:
            self._received[:0] = self._request
        self._come_back(link, b"")

    def lose(self, link: Link) -> None:
        """Called when a link has ended."""
        if link is self._link:
            self._give_up(link, Delivery.UNKNOWN)

    def _give_up(self, link: Link, delivery: Delivery) -> None:
        self._all_links.avoid(link.node)
        try:
            if delivery.must_run_again(is_idempotent=self._departure is not None and self._departure.is_idempotent):
                self._run_here(link)
        except CommitUnknown as error:
            assert self._conversation is not None
            if (unanswered := link.unanswered()) is None:
                self._end_with(self._conversation.refusal(error))
            else:
                self._counterparts[link.node].recover(Loss(unanswered, link.reached == INSIDE, link.is_partly_answered))
                self._come_back(link, b"")

    def _end_with(self, answer: bytes) -> None:
        self._link = None
        self._splice(None)
        self._server.submit(self._finish, answer)

    def leave(self) -> None:
        link, self._link = self._link, None
        self._splice(None)
        super().leave()
        if link is not None:
            self._server.submit(self._close)

    def _close(self) -> None:
        for link in self._links.values():
            link.close()
        super()._close()
