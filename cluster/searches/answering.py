"""The group's side of a search. It needs no catalog: the request has the definition of the index."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec import DecodeError, msgpack

from phantomdb.cluster.searches.messages import Answer, Attachment, Declined, Request, Task
from phantomdb.core._ext.storage.sharding import decode, reads_of
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.query._ext.rows import EntryReader
from phantomdb.query.catalog import codec
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.groups import CommonEntries, Group
from phantomdb.query.indexes.method import Search
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.plans import plan
from phantomdb.query.values import BOOL

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine

T = TypeVar("T")
SEARCH_S = 5.0  # nobody can cancel a search here; a longer one is left to the statement's node
ANSWER_BYTES = 4 << 20
WRITES_BYTES = 16 << 20  # well above what a request brings
KEPT_BYTES = 64 << 20  # of attachments, in a process
ATTACHMENT_BYTES = 32 << 10  # of the objects that are made from one
_decode_request = msgpack.Decoder(Request).decode


class _Definition:
    """An index, and the conditions of a search. Their arguments have only their types."""

    def __init__(self, data: bytes) -> None:
        table, calls = codec.decode(data, tuple)
        (index,) = table.indexes
        self.method = method = method_of(index, table)
        if not method.searches_in_groups:  # this node lacks the method, or has other stems
            raise Declined
        self.parts = method.parts(index, table)
        self.keys = method.layout(index, table, {column.id: at for at, column in enumerate(table.columns)}).keys
        self.conditions = [
            Condition(part, operator, tuple([plan.Literal(type_, None) for type_ in types]), plan.Literal(BOOL, True))
            for part, operator, types in calls
        ]


class _LacksAttachment(Exception):
    pass


class _Attachments:
    """What has been made of attachments, the least recently used first. A digest means the same in all databases."""

    def __init__(self) -> None:
        self._cached: dict[bytes, tuple[Any, int]] = {}  # with its size
        self._bytes, self._lock = 0, threading.Lock()

    def read(self, attachment: Attachment, make: Callable[[bytes], T]) -> T:
        if (found := self._cached.get(attachment.digest)) is None:
            if not attachment.data:
                raise _LacksAttachment
            found = make(attachment.data), attachment.nbytes + ATTACHMENT_BYTES
        with self._lock:
            if self._cached.pop(attachment.digest, None) is None:
                self._bytes += found[1]
            while self._bytes > KEPT_BYTES and self._cached:
                self._bytes -= self._cached.pop(next(iter(self._cached)))[1]
            self._cached[attachment.digest] = found
        made: T = found[0]
        return made


_attachments = _Attachments()


def answer(engine: Engine, hash_slots: int, snapshot: int, data: bytes) -> bytes:
    """The answer of a group's store to a Request; empty if it declines. The index must get no more versions at or below
    the snapshot."""
    try:
        request = _decode_request(data)
        definition = _attachments.read(request.attachments[0], _Definition)
        common = [_attachments.read(attachment, CommonEntries) for attachment in request.attachments[1:]]
        searches = [
            Search(*pair) for pair in zip(definition.conditions, codec.decode(request.values, tuple), strict=True)
        ]
    except _LacksAttachment:
        return msgpack.encode(Answer(lacks_attachment=True))
    except Declined:
        return b""
    except (DecodeError, CorruptionError, ValueError) as error:  # it is not the store that is damaged
        raise InvalidArgument(f"malformed request for a search: {error}") from None
    # This transaction is never committed. It shows the statement's own writes, and notes what is read.
    core = TransactionCore(engine, request.tracks_reads, snapshot, WRITES_BYTES)
    try:
        TransactionKeySpace(core, ROWS_PREFIX).write([(key[1:], value) for key, value, _ in decode(request.writes)])
        group = Group(hash_slots, request.settings, common, request.counts)
        encoded = msgpack.encode(_search(core, group, definition, request, searches))
    except Declined:
        return b""
    finally:
        core.rollback()
    return encoded if len(encoded) <= ANSWER_BYTES else b""


def _search(
    core: TransactionCore, group: Group, definition: _Definition, request: Request, searches: list[Search]
) -> Answer:
    reader = EntryReader(core, partial(_check, time.monotonic() + SEARCH_S), group)
    method, keys, parts = definition.method, definition.keys, definition.parts
    rows, rest = [], None
    try:
        if request.task is Task.COUNT:
            method.count(reader, keys, parts, searches[0])
        elif request.task is Task.RANK:
            ranked, rest = method.ranked(reader, keys, parts, searches[0], searches[1:])
            rows = list(islice(ranked, request.limit))
        elif (found := method.scan(reader, keys, parts, searches)) is not None:
            rows = [(0, row_key) for row_key in islice(found, request.limit)]
        else:
            raise Declined
    finally:
        reader.close()
    return Answer(rows, rest, group.counts, reads_of(core))


def _check(deadline: float) -> None:
    if time.monotonic() > deadline:
        raise Declined
