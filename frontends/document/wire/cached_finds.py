"""Answers find_one() by _id without parsing the whole command, because clients repeat it with another _id.

    head, flags, length | "find" name "filter" {"_id": value} "limit" 1 "singleBatch" true "lsid" ... "$db" ...
                          `------ cached ----'                `-------------- cached ---------------------'

After the general path has run such a command, the same bytes around another filter mean the same command.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

import bson

from phantomdb.frontends.document.storage.sizes import OPTIONS
from phantomdb.frontends.document.watching import now
from phantomdb.frontends.document.wire.messages import MESSAGE, sendable
from phantomdb.frontends.document.wire.profile import profiles_of
from phantomdb.plugin import Bounded
from phantomdb.query._ext.rows import STALE
from phantomdb.query.prepared.fallbacks import FALLBACK_ERRORS

if TYPE_CHECKING:
    from phantomdb.frontends.document.collection import Collection
    from phantomdb.frontends.document.wire.context import Context

FINDS_MAX = 1000  # of one connection
FILTER_BYTES_MAX = 2000
_HEAD = struct.Struct("<4iiBi")  # length, number, that of the request, kind; flags; section; command length
_COMMAND_AT = _HEAD.size
_NAME = b"\x02find\0"
_FILTER = b"\x03filter\0"
_INT = struct.Struct("<i")
_END = struct.Struct("<4sd15s2Ic")


class Find(NamedTuple):
    collection: Collection
    head: bytes  # the cursor of the answer up to the documents


def _parts(data: bytes) -> tuple[int, bytes, bytes] | None:
    """Splits a find into the message's number, the bytes around the filter, and the filter. None for a message that
    cannot be cached."""
    if len(data) <= _COMMAND_AT + 20 or not data.startswith(_NAME, _COMMAND_AT):
        return None
    length, number, _, kind, flags, section, size = _HEAD.unpack_from(data)
    at = _COMMAND_AT + len(_NAME)
    start = at + 4 + _INT.unpack_from(data, at)[0] + len(_FILTER)
    if (
        kind != MESSAGE
        or flags
        or section
        or length != len(data)
        or size != length - _COMMAND_AT + 4
        or not (at < start < length - 5)
        or not data.startswith(_FILTER, start - len(_FILTER))
    ):
        return None
    stop = start + _INT.unpack_from(data, start)[0]
    if not start + 5 < stop <= min(length, start + FILTER_BYTES_MAX):
        return None
    return number, data[_COMMAND_AT:start] + data[stop:], data[start:stop]


class CachedFinds:
    """The cached finds of one connection."""

    def __init__(self) -> None:
        self._finds: Bounded[bytes, Find] = Bounded(FINDS_MAX)

    def learn(self, data: bytes, collection: Collection, namespace: str) -> None:
        """Caches the message `data` of a find_one() that the general path has run."""
        parts = _parts(data)
        if parts is not None:
            head = sendable({"id": bson.Int64(0), "ns": namespace})[4:-1] + b"\x04firstBatch\0"
            self._finds.put(parts[1], Find(collection, head))

    def answer(self, context: Context, data: bytes) -> bytes | None:
        """The answer to a message; None: use the general path."""
        parts = _parts(data)
        if parts is None or (find := self._finds.get(parts[1])) is None or profiles_of(context):
            return None
        try:
            filter_: Mapping[str, Any] = bson.decode(parts[2], OPTIONS)
            document = find.collection._runner.find_by_id(filter_)
            if document is STALE:
                return None
            element = b"" if document is None else b"\x030\0" + sendable(document)
        except (*FALLBACK_ERRORS, RecursionError, bson.errors.BSONError):  # the general path reports
            return None
        time = now(context.session.engine)
        cursor = find.head + _INT.pack(len(element) + 5) + element + b"\0\0"
        body = (
            b"\x03cursor\0"
            + _INT.pack(len(cursor) + 4)
            + cursor
            + _END.pack(b"\x01ok\0", 1.0, b"\x11operationTime\0", time.inc, time.time, b"\0")
        )
        return _HEAD.pack(len(body) + _COMMAND_AT, 0, parts[0], MESSAGE, 0, 0, len(body) + 4) + body
