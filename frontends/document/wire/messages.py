"""Messages as bytes: OP_MSG, and OP_QUERY, which some clients use for their first hello.

length, number, number of the request, kind         four int32, little-endian
OP_MSG       flags, sections: 0 and a document; 1, a length, a name and documents that belong to the first one
OP_QUERY     flags, "admin.$cmd", two int32, a document
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

import bson
from bson.dbref import DBRef
from bson.raw_bson import RawBSONDocument

from phantomdb.frontends.document.errors import DocumentTooLarge
from phantomdb.frontends.document.storage.sizes import OPTIONS
from phantomdb.plugin import CorruptionError, LimitExceeded

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

MESSAGE_BYTES_MAX = 48_000_000  # as MongoDB has it
_BATCH_BYTES_MAX = MESSAGE_BYTES_MAX - 10_000
_HEARTBEAT_BYTES_MAX = 200
REPLY, QUERY, MESSAGE = 1, 2004, 2013
_HEAD, _INT, _TWO = struct.Struct("<4i"), struct.Struct("<i"), struct.Struct("<iB")
_REFERENCE = b"$ref\0"
_HAS_CHECKSUM, _IS_ONE_WAY = 1, 2


class Request(NamedTuple):
    number: int
    kind: int
    is_answered: bool
    body: bytes
    sequences: dict[str, bytes]  # concatenated documents
    data: bytes  # all that follows the head

    def message(self) -> bytes:
        """The request as it was received."""
        return _HEAD.pack(_HEAD.size + len(self.data), self.number, 0, self.kind) + self.data

    def document(self) -> Document:
        """The command. Raises InvalidBSON."""
        document = bson.decode(self.body, OPTIONS)
        for name, data in self.sequences.items():
            document[name] = bson.decode_all(data, OPTIONS)
        if _REFERENCE in self.body or any(_REFERENCE in data for data in self.sequences.values()):
            return _without_references(document)  # type: ignore[no-any-return]
        return document


def _without_references(value: object) -> Any:
    """The value with DBRefs as objects, which they are in BSON."""
    if isinstance(value, DBRef):
        return _without_references(dict(value.as_doc()))
    if isinstance(value, dict):
        return {name: _without_references(item) for name, item in value.items()}
    return list(map(_without_references, value)) if isinstance(value, list) else value


def has_message(received: bytearray) -> bool:
    """Whether requests() can read a message, or raises an error."""
    if len(received) < _HEAD.size:
        return False
    length, _, _, kind = _HEAD.unpack_from(received)
    return not (max(len(received), _HEAD.size) < length <= MESSAGE_BYTES_MAX and kind in (QUERY, MESSAGE))


def requests(received: bytearray) -> Iterator[Request]:
    """Removes the complete messages from `received`. Raises CorruptionError or LimitExceeded if the rest cannot be
    read."""
    while len(received) >= _HEAD.size:
        length, number, _, kind = _HEAD.unpack_from(received)
        if length > MESSAGE_BYTES_MAX:
            raise LimitExceeded(f"a message may have {MESSAGE_BYTES_MAX} bytes, not {length}")
        if length <= _HEAD.size or kind not in (QUERY, MESSAGE):
            raise CorruptionError("the other side does not speak MongoDB's protocol")
        if len(received) < length:
            return
        data = bytes(memoryview(received)[_HEAD.size : length])
        del received[:length]
        try:
            yield _query(number, data) if kind == QUERY else _message(number, data)
        except (struct.error, IndexError, ValueError) as error:
            raise CorruptionError(f"a message is damaged: {error}") from None


def heartbeat(data: bytes, names: tuple[str, ...]) -> tuple[Request, str] | None:
    """The request and the name of its command, if `data` is one short message with one of these commands."""
    if not _HEAD.size < len(data) <= _HEARTBEAT_BYTES_MAX or _INT.unpack_from(data)[0] != len(data):
        return None
    try:
        request = next(requests(bytearray(data)))
    except CorruptionError:
        return None
    name = request.body[5:].partition(b"\0")[0].decode("ascii", "replace")
    return (request, name) if name in names and request.is_answered else None


def _query(number: int, data: bytes) -> Request:
    return Request(number, QUERY, True, data[data.index(0, 4) + 9 :], {}, data)


def _message(number: int, data: bytes) -> Request:
    (flags,) = _INT.unpack_from(data)
    at, end = 4, len(data) - (4 if flags & _HAS_CHECKSUM else 0)
    body, sequences = b"", {}
    while at < end:
        section, (size,) = data[at], _INT.unpack_from(data, at + 1)
        part = data[at + 1 : at + 1 + size]
        if len(part) != size or size < 5 or section > 1:
            raise ValueError(f"a section of kind {section} with {size} bytes")
        if section == 0:
            body = part
        else:
            name, _, documents = part[4:].partition(b"\0")
            sequences[name.decode()] = documents
        at += 1 + size
    return Request(number, MESSAGE, not flags & _IS_ONE_WAY, body, sequences, data)


def answer(request: Request, document: Document) -> bytes:
    """The message with an answer. Raises the errors of values that BSON cannot represent."""
    body = bson.encode(document, codec_options=OPTIONS)
    if len(body) > MESSAGE_BYTES_MAX - 100:
        raise DocumentTooLarge(f"the answer has {len(body)} bytes, more than a message holds")
    if request.kind == QUERY:
        body = struct.pack("<iqii", 8, 0, 0, 1) + body
        return _HEAD.pack(_HEAD.size + len(body), 0, request.number, REPLY) + body
    return _HEAD.pack(_HEAD.size + 5 + len(body), 0, request.number, MESSAGE) + _TWO.pack(0, 0) + body


def answer_to_head(received: bytearray, document: Document) -> bytes:
    """The answer to the request of which only the beginning was received."""
    if len(received) < _HEAD.size:
        return b""
    _, number, _, kind = _HEAD.unpack_from(received)
    return answer(Request(number, kind, True, b"", {}, b""), document)


def refused(data: bytes, why: str) -> bytes:
    """Answers to the requests of a client that is not allowed to connect."""
    return b"".join(
        [
            answer(request, {"ok": 0.0, "errmsg": why, "code": 13, "codeName": "Unauthorized"})
            for request in requests(bytearray(data))
        ]
    )


def sendable(document: Document) -> bytes:
    """A document for a batch. Raises DocumentTooLarge if the client would refuse the message, and never learn why."""
    data = bson.encode({"": document}, codec_options=OPTIONS)[6:-1]  # at the top, PyMongo would move _id first
    if len(data) > _BATCH_BYTES_MAX:
        raise DocumentTooLarge(
            f"the document with the _id {document.get('_id')!r:.80} has {len(data)} bytes, more "
            "than a message holds: leave fields out by a projection, or remove some by an update"
        )
    return data


def with_array(name: str, documents: list[bytes], others: Document) -> RawBSONDocument:
    """The fields of `others`, and `name` with an array of encoded documents."""
    items = b"".join([b"\x03%d\0%b" % (index, document) for index, document in enumerate(documents)])
    members = (
        bson.encode(others, codec_options=OPTIONS)[4:-1]
        + b"\x04"
        + name.encode()
        + b"\0"
        + _INT.pack(len(items) + 5)
        + items
        + b"\0"
    )
    return RawBSONDocument(_INT.pack(len(members) + 5) + members + b"\0")
