"""A notification as a write: the deletion of a key that never exists, in a keyspace of its own.

    number (8) | sender (4) | database 0 channel 0 payload

The log and the feed carry it like any write, and nothing is stored that would have to be removed later. The number
keeps the notifications of a transaction in order, and those of two transactions from conflicting.
"""

from __future__ import annotations

import itertools
import os
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.query.errors import InvalidParameterValue

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore

PREFIX = 0x6E  # b"n"
CHANNEL_BYTES_MAX, PAYLOAD_BYTES_MAX = 63, 7999  # as in PostgreSQL
_numbers = itertools.count(int.from_bytes(os.urandom(7), "big"))  # each node of a cluster begins elsewhere


class Notification(NamedTuple):
    """A message of NOTIFY. `sender` is pg_backend_pid() of the session that has sent it, `timestamp` that of its
    commit."""

    channel: str
    payload: str
    sender: int
    timestamp: int


def check_channel(channel: str) -> None:
    """Raises InvalidParameterValue if that is no name for a channel."""
    if not isinstance(channel, str) or not channel or "\0" in channel:  # type: ignore[redundant-expr]
        raise InvalidParameterValue("a channel name is a text that is not empty")
    if len(channel.encode()) > CHANNEL_BYTES_MAX:
        raise InvalidParameterValue(f"channel name too long: it may have {CHANNEL_BYTES_MAX} bytes")


def write(transaction: TransactionCore, database: str, channel: str, payload: str, sender: int) -> None:
    """Raises InvalidParameterValue if the channel or the payload is not valid."""
    check_channel(channel)
    if len(payload.encode()) > PAYLOAD_BYTES_MAX:
        raise InvalidParameterValue(
            f"payload string too long: it may have {PAYLOAD_BYTES_MAX:,} bytes; send the key of a row instead"
        )
    TransactionKeySpace(transaction, PREFIX).delete(
        next(_numbers).to_bytes(8, "big") + sender.to_bytes(4, "big") + f"{database}\0{channel}\0{payload}".encode()
    )


def read(timestamp: int, keys: list[bytes]) -> list[tuple[str, Notification]]:
    """(database, notification) of one commit, in the order in which they were sent. Equal ones count once."""
    found = {}
    for key in sorted(keys):
        database, channel, payload = key[12:].decode().split("\0", 2)
        found[key[8:]] = database, Notification(channel, payload, int.from_bytes(key[8:12], "big"), timestamp)
    return list(found.values())
