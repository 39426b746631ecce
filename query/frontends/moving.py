"""What a server asks of a conversation whose session can go on at another node (server/node/remote_sessions/).

    gateway:  hand_over() ---- image, the client's bytes ---->  remote:   take_over(), answers ...
              take_over() <--- image, the last answer --------            hand_back()

One of the two has the session at any time. An image has only what has changed since the last one between these two.
Each answer in between says how far the session has come, so that the gateway can recover() if the link is lost.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, Protocol, runtime_checkable

if TYPE_CHECKING:
    from phantomdb.core.errors import PhantomError
    from phantomdb.query.sessions.session import Session

# Called with a hash slot before a request begins, and with whether that request may run again if its answer is lost.
# True: the session has been handed over, and the request's bytes are for its new node.
Offer = Callable[[int, bool], bool]
# What an answer has reached: the middle of a request, or the end of one, outside or inside a transaction.
MIDDLE, OUTSIDE, INSIDE = range(3)


class Loss(NamedTuple):
    """The client's bytes since the last request that a lost remote session has answered, and the state after it."""

    unanswered: bytes
    in_transaction: bool
    is_partly_answered: bool


class Counterpart(Protocol):
    """What a conversation knows of its session at one other node."""

    def hand_over(self) -> bytes | None:
        """Returns the image of the session, and ends its transaction here; None if it has to stay."""

    def hand_back(self) -> bytes | None:
        """hand_over() for a remote session, after an answer: only between two transactions."""

    def take_over(self, image: bytes | None) -> None:
        """Has the conversation go on as the image says; with None, as the last one said. Raises CorruptionError."""

    def progress(self, answer: bytes, is_last: bool) -> tuple[int, bytes] | None:
        """For a remote session that goes on: returns what the answer has reached, and an image, which is empty if
        nothing has changed. None: the gateway could not go on from here. `is_last`: the conversation has returned the
        answer."""

    def learn(self, image: bytes) -> None:
        """Takes an image of progress(). Raises CorruptionError."""

    def recover(self, loss: Loss) -> None:
        """Has the conversation go on as the last image said, without the remote session's transaction."""


@runtime_checkable
class MovingConversation(Protocol):
    """The additions to a Conversation. `other_node` gives the node to which an offer for a hash slot would go, or 0.
    `has_declined`: it could not take the session over, and has done nothing."""

    offer: Offer | None
    other_node: Callable[[int], int]
    has_declined: bool

    def offer_at_once(self, data: bytes) -> bool | None:
        """Calls `offer` if these bytes name a hash slot, and returns its answer. It is called as answer_at_once() is,
        before that, unless the transaction `stays_here`. None: they need receive()."""

    def is_brief(self, data: bytes) -> bool:
        """Whether these bytes are one statement that answer_at_once() would try."""

    def take_unhandled(self) -> bytes:
        """Returns and forgets the bytes that receive() has left after an offer was taken."""

    def with_error(self, answer: bytes, error: PhantomError) -> bytes | None:
        """Returns what takes the place of an answer whose commit has failed; None if the connection has to end."""

    def counterpart(self) -> Counterpart: ...

    def begin_as_remote_session(self, session: Session) -> None:
        """Takes the place of a login."""
