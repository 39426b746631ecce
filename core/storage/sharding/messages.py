"""The bytes between a coordinator and a participant; docs/internals/formats-sharding.md has their layout."""

from __future__ import annotations

import struct
from collections.abc import Iterable
from enum import IntEnum
from typing import Final, NamedTuple

from phantomdb.core.errors import InvalidArgument

Write = tuple[bytes, bytes | None, bytes | None]  # in an answer with changes; as feed.Change

_PART = struct.Struct("<QQIIB")
_REQUEST = struct.Struct("<BIQQ")
_SIZE = struct.Struct("<I")

VALIDATES_WRITES: Final = 1  # flags of a part: first committer wins
LOCKS_READS: Final = 2  # it locks all that it reads
HAS_INTENTS: Final = 4  # it has taken intents in this group before
IS_SORTED: Final = 8  # its writes are in key order
IS_BLIND: Final = 16  # it is no transaction, and ignores intents where it may
ONLY_LOCKS: Final = 32  # its intents here are locks that it has asked for: it is validated all the same
ONLY_FOR_UPDATE: Final = bytes((0, 8))  # the value of a read that relies on nothing, but locks its key FOR UPDATE


class Part(NamedTuple):
    """What a transaction has done in one group. Reads and writes are batches."""

    since: int
    holder: int
    hash_slots: int  # a bit for each that it touches
    flags: int
    reads: bytes
    writes: bytes

    def encode(self) -> bytes:
        return b"".join(
            (_PART.pack(self.since, self.holder, self.hash_slots, len(self.reads), self.flags), self.reads, self.writes)
        )


def decode_part(data: bytes) -> Part:
    if len(data) < _PART.size:
        raise InvalidArgument("malformed part of a transaction")
    since, holder, hash_slots, size, flags = _PART.unpack_from(data)
    middle = _PART.size + size
    if middle > len(data):
        raise InvalidArgument("malformed part of a transaction")
    return Part(since, holder, hash_slots, flags, data[_PART.size : middle], data[middle:])


def ends_locking(outcome: int, part: bytes) -> bool:
    """Whether a statement leaves out its further groups after this result of validate and lock. One that locks its
    reads has got those locks although they are stale. It goes on, or it would have to run again for each group."""
    return outcome > 0 or (outcome < 0 and not decode_part(part).flags & LOCKS_READS)


class Read(IntEnum):
    """The kinds of request, with the meaning of their number and batch."""

    KEYS = 0  # -, keys -> a batch of the rows that are there
    PAGE = 1  # most rows, a range -> a page
    PAGE_BACKWARDS = 2
    CHANGED = 3  # a timestamp, a range -> one byte if it has newer versions, else none
    HOLDER = 4  # the asking transaction, a key -> the number of its holder, 8 bytes
    CHANGES = 5  # a timestamp, a keyspace -> changes.py
    MANY = 6  # -, requests -> the answers to the first of them, as many as fit
    HOLDS = 7  # a transaction, a key -> one byte if it holds the key in any mode, else none
    SEARCH = 8  # -, the range of an index and a search (pushdown.py) -> its answer; none if the group declines
    FRAGMENT = 9  # -, the ranges of tables and indexes, and a request about a fragment of a plan -> the same
    STATES = 10  # the asking transaction, locks -> a batch of the keys that are not free, each with its KeyState
    PIECE = 11  # a commit's timestamp, a range -> changes.py


class KeyState(IntEnum):
    """What a lock on a key would meet at this moment."""

    FREE = 0
    CHANGED = 1  # since the snapshot, or by a transaction that is prepared
    LOCKED = 2


def encode_request(kind: Read, hash_slots: int, snapshot: int, number: int, batch: bytes) -> bytes:
    return _REQUEST.pack(kind, hash_slots, snapshot, number) + batch


def decode_request(data: bytes) -> tuple[int, int, int, int, bytes]:
    if len(data) < _REQUEST.size:
        raise InvalidArgument("malformed request for rows")
    kind, hash_slots, snapshot, number = _REQUEST.unpack_from(data)
    return kind, hash_slots, snapshot, number, data[_REQUEST.size :]


def join(messages: Iterable[bytes]) -> bytes:
    return b"".join([_SIZE.pack(len(message)) + message for message in messages])


def encode_many(requests: Iterable[bytes]) -> bytes:
    return encode_request(Read.MANY, 0, 0, 0, join(requests))


def decode_many(data: bytes) -> list[bytes]:
    """Splits what join() has joined."""
    messages, at = [], 0
    while at < len(data):
        start = at + _SIZE.size
        at = start + int.from_bytes(data[at:start], "little")
        messages.append(data[start:at])
    return messages


def encode_page(rows: bytes, last_key: bytes | None) -> bytes:
    """Encodes a page of rows. `last_key` is None if no row follows."""
    return b"".join((_SIZE.pack(len(last_key or b"")), last_key or b"", rows))


def decode_page(data: bytes) -> tuple[bytes, bytes | None]:
    middle = _SIZE.size + int.from_bytes(data[: _SIZE.size], "little")
    return data[middle:], data[_SIZE.size : middle] or None
