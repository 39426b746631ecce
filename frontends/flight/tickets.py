"""Tickets. They are encrypted and signed with a key that all nodes of a cluster derive from the server's own, so any
node can serve one, and no client can read or change it. A ticket grants nothing: it is run with its caller's rights."""

from __future__ import annotations

from datetime import datetime
from hashlib import blake2b

import msgspec
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from phantomdb.core.errors import InvalidArgument
from phantomdb.frontends.flight import messages


class Held(msgspec.Struct, tag=True, frozen=True):
    """A result that waits under a lease of the node that computed it."""

    lease: bytes


class Slice(msgspec.Struct, tag=True, frozen=True):
    """A query at a snapshot, or the part of it between two row keys."""

    lease: bytes
    lease_s: float
    ends_lease: bool  # nothing is left to read after it
    holder: str  # the id of the key that it was issued to
    database: str
    text: str
    parameters: bytes  # an Arrow stream, or nothing
    snapshot: int
    now: datetime  # what now() returns in all slices
    start: bytes | None = None
    stop: bytes | None = None


class GroupSlice(Slice, frozen=True):
    """The rows of a Slice that the groups with these hash slots give. It has a tag of its own, so that a node of an
    earlier version refuses it rather than give all rows."""

    hash_slots: int = 0


class Seal:
    def __init__(self, secret: bytes) -> None:
        self._box = SecretBox(blake2b(secret, digest_size=SecretBox.KEY_SIZE, person=b"flight ticket 1").digest())

    def close(self, ticket: Held | Slice) -> bytes:
        sealed = bytes(self._box.encrypt(msgspec.msgpack.encode(ticket)))
        return messages.pack("TicketStatementQuery", statement_handle=sealed)

    def open(self, data: bytes) -> Held | Slice:
        """Raises InvalidArgument."""
        _, message = messages.unpack(data)
        try:
            ticket: Held | Slice = msgspec.msgpack.decode(
                self._box.decrypt(getattr(message, "statement_handle", b"")), type=Held | Slice | GroupSlice
            )
        except (CryptoError, msgspec.DecodeError):
            raise InvalidArgument("this ticket was changed, or is of another server or cluster") from None
        return ticket
