"""The protocol's test vectors: tests/protocol/protocol.json, which tests of clients in other languages read, too.

    python -m tests.support.server.protocol_vectors       writes them anew; a difference is a change of the protocol

    frames     a handshake and messages as bytes
    values     one of each type: its bytes, and what they mean
    sessions   what a client and a server say to each other, from a new connection to an empty database

What JSON has no type for stands as an object with one name: {"$date": "2024-01-02"}. {"$varies": value} may be another
one each time; a message that has such a part has other bytes, too.
"""

from __future__ import annotations

import datetime
import json
import math
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from decimal import Decimal
from typing import Any
from uuid import UUID

import bson
import msgpack
import pymongo
from pymongo import results

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.protocol import frames
from phantomdb.protocol.values import packed, unpacked
from phantomdb.query.values import JSON_NULL, Interval, JsonNull
from phantomdb.server.node.loop import NodeServer
from tests.support.paths import TESTS

FILE = TESTS / "protocol" / "protocol.json"
UTC = datetime.UTC
SAFE_INT = 1 << 53  # JSON's readers have floating point


class Varies:
    def __init__(self, value: Any) -> None:
        self.value = value


# ------------------------------------------------------------------------------ values as JSON

_TAGGED: dict[str, tuple[type, Callable[[Any], Any], Callable[[Any], Any]]] = {
    "$bytes": (bytes, bytes.hex, bytes.fromhex),
    "$decimal": (Decimal, str, Decimal),
    "$timestamp": (datetime.datetime, datetime.datetime.isoformat, datetime.datetime.fromisoformat),
    "$date": (datetime.date, datetime.date.isoformat, datetime.date.fromisoformat),
    "$time": (datetime.time, datetime.time.isoformat, datetime.time.fromisoformat),
    "$interval": (Interval, list, lambda parts: Interval(*parts)),  # months, days, microseconds
    "$uuid": (UUID, str, UUID),
    "$null": (JsonNull, lambda _: "json", lambda _: JSON_NULL),
    "$objectId": (bson.ObjectId, str, bson.ObjectId),
    "$regex": (bson.Regex, lambda value: value.pattern, bson.Regex),
}


def written(value: Any) -> Any:
    """As JSON has it."""
    if isinstance(value, Varies):
        return {"$varies": written(value.value)}
    for tag, (kind, write, _) in _TAGGED.items():
        if isinstance(value, kind):
            return {tag: write(value)}
    if isinstance(value, float) and (value.is_integer() or not math.isfinite(value)):
        return {"$float": str(value)}
    if isinstance(value, int) and abs(value) > SAFE_INT:
        return {"$int": str(value)}
    if isinstance(value, dict):
        return {name: written(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [written(item) for item in value]
    if type(value).__module__.startswith("pymongo."):  # its extension type: [class, {argument: value}]
        return {"$object": written(unpacked(msgpack.unpackb(packed(value)).data))}
    if type(value).__module__.startswith("bson."):  # the others of documents, as they are sent
        return {"$bson": msgpack.unpackb(packed(value)).data.hex()}
    return value


def read(noted: Any) -> Any:
    """And back."""
    if isinstance(noted, list):
        return [read(item) for item in noted]
    if not isinstance(noted, dict):
        return noted
    if len(noted) == 1:
        ((tag, value),) = noted.items()
        if tag in _TAGGED:
            return _TAGGED[tag][2](value)
        if tag in ("$float", "$int"):
            return float(value) if tag == "$float" else int(value)
        if tag == "$bson":
            return bson.decode(bytes.fromhex(value))[""]
        if tag == "$varies":
            return Varies(read(value))
        if tag == "$object":
            return getattr(pymongo if hasattr(pymongo, value[0]) else results, value[0])(**read(value[1]))
    return {name: read(item) for name, item in noted.items()}


# ------------------------------------------------------------------------------ what they are made of

VALUES: dict[str, Any] = {
    "NULL": None,
    "false": False,
    "true": True,
    "zero": 0,
    "one byte": 127,
    "two bytes": 200,
    "three bytes": 40_000,
    "five bytes": 3_000_000_000,
    "nine bytes": 1 << 40,
    "negative": -5,
    "large negative": -(1 << 40),
    "the smallest of 64 bits": -(1 << 63),
    "the largest of 64 bits": (1 << 64) - 1,
    "beyond 64 bits": 1 << 70,
    "double": 1.5,
    "whole double": 2.0,
    "not a number": math.nan,
    "infinity": math.inf,
    "text": "cup",
    "text beyond ASCII": "Zoë ☕",
    "text of 40 bytes": "x" * 40,
    "empty text": "",
    "bytes": b"\0\xff",
    "list": [1, "a", None],
    "map": {"a": 1, "b": [True]},
    "decimal": Decimal("1.50"),
    "large decimal": Decimal("-12345678901234567890.123"),
    "decimal NaN": Decimal("NaN"),
    "date": datetime.date(2024, 1, 2),
    "date before 1970": datetime.date(1815, 12, 10),
    "time": datetime.time(3, 4, 5, 6),
    "timestamp": datetime.datetime(2024, 1, 2, 3, 4, 5, 6),
    "timestamp before 1970": datetime.datetime(1815, 12, 10, 0, 0, 0, 1),
    "timestamp with time zone": datetime.datetime(2024, 1, 2, 3, 4, 5, 6, tzinfo=UTC),
    "interval": Interval(14, -3, 4_000_005),
    "UUID": UUID("01234567-89ab-cdef-0123-456789abcdef"),
    "null of JSON": JSON_NULL,
    "ObjectId": bson.ObjectId("0123456789abcdef01234567"),
    "regular expression": bson.Regex("^a"),
    "Decimal128": bson.Decimal128("1.50"),
    "result of insert_one": results.InsertOneResult(7, acknowledged=True),
    "result of delete_many": results.DeleteResult({"n": 2, "ok": 1.0}, acknowledged=True),
    "operation of bulk_write": pymongo.InsertOne({"_id": 7}),
}

HELLO = ["hello", {"version": 3}]
LONG = "SELECT count(*) FROM generate_series(1, 3000000) x, generate_series(1, 3000000) y WHERE (x + y) % 7 = 1"
SESSIONS: dict[str, list[Any]] = {
    "SQL": [
        HELLO,
        ["sql", "CREATE TABLE item (id integer PRIMARY KEY, name text, price numeric(8, 2))", []],
        ["sql", "INSERT INTO item VALUES (?, ?, ?), (2, 'bowl', NULL)", [1, "cup", "1.50"]],
        ["sql", "SELECT * FROM item WHERE id = ?", [1]],
        ["run", 2, [2]],
        ["sql", "SELECT name FROM item WHERE id = :id", {"id": 1}],
        ["many", "INSERT INTO item VALUES (?, ?)", [[3, "jug"], [4, "pot"]]],
        ["sql", "INSERT INTO item VALUES (1)", []],
        ["sql", "SELECT nothing FROM item", []],
        ["next", 99],
        ["forget", 99],
    ],
    "transactions": [
        HELLO,
        ["sql", "CREATE TABLE item (id integer PRIMARY KEY)", []],
        ["begin", "serializable", None],
        ["sql", "INSERT INTO item VALUES (1)", []],
        ["mark"],
        ["sql", "INSERT INTO item VALUES (2)", []],
        ["rollback_to", 1],
        ["commit"],
        ["sql", "SELECT * FROM item", []],
        ["begin", "snapshot"],
        ["sql", "DELETE FROM item", []],
        ["rollback"],
        ["commit"],
        ["isolation", "snapshot"],
        ["sql", "BEGIN", []],
        ["sql", "SELECT nothing", []],
        ["sql", "SELECT 1", []],
        ["sql", "ROLLBACK", []],
    ],
    "documents": [
        HELLO,
        ["documents", "item", "insert_one", [{"_id": 1, "name": "cup"}], {}],
        [
            "documents",
            "item",
            "bulk_write",
            [[pymongo.InsertOne({"_id": 2}), pymongo.UpdateMany({"_id": 1}, {"$set": {"price": 2}})]],
            {},
        ],
        ["documents", "item", "update_one", [{"_id": 2}, {"$set": {"name": "bowl"}}], {"upsert": True}],
        ["find", "item", {"filter": {"name": bson.Regex("^b")}, "projection": {"_id": 0}, "sort": [["name", 1]]}],
        ["documents", "item", "aggregate", [[{"$count": "n"}]], {}],
        ["documents", "item", "insert_one", [{"_id": 1}], {}],
        ["documents", None, "list_collection_names", [], {}],
    ],
    "GraphQL": [
        HELLO,
        ["sql", "CREATE TABLE item (id integer PRIMARY KEY, name text)", []],
        ["sql", "INSERT INTO item VALUES (1, 'cup')", []],
        ["graphql", "query ($id: Int!) { itemById(id: $id) { name } }", {"id": 1}, None],
    ],
    "keys and values": [
        HELLO,
        ["kv", "put", b"a", b"1"],
        ["kv", "get", b"a"],
        ["kv", "get", b"b"],
        ["kv", "write", [[b"b", b"2"], [b"a", None]]],
        ["kv", "scan", None, None, False, 10],
        ["kv", "snapshot", 0],
        ["kv", "delete", b"b"],
        ["snapshot", 1, "get", b"b"],
    ],
    "files": [
        HELLO,
        ["sql", "CREATE TABLE item (id integer PRIMARY KEY, name text)", []],
        ["upload", None, b"1,cup\n2,"],
        ["upload", 1, b"bowl\n"],
        ["copy", "COPY item FROM STDIN (FORMAT csv)", [], None, 1],
        ["copy", "COPY (SELECT name FROM item WHERE id = ?) TO ?", [2, None], 1, None],
        ["download", 2, 1000],
        ["download", 2, 1000],
    ],
    "subscriptions": [
        HELLO,
        ["sql", "CREATE TABLE item (id integer PRIMARY KEY, name text)", []],
        ["sql", "INSERT INTO item VALUES (1, 'cup')", []],
        ["subscribe", "live", "SELECT name FROM item ORDER BY name", []],
        ["subscribe", "changes", ["item"], None],
        ["subscribe", "documents", "note", {}],
        ["item", 1, 10],
        ["sql", "INSERT INTO item VALUES (2, 'bowl')", []],
        ["documents", "note", "insert_one", [{"_id": 1}], {}],
        ["item", 1, 10],
        ["item", 2, 10],
        ["item", 3, 10],
        ["item", 2, 0],
    ],
    "cancellation": [HELLO, ["sql", LONG, []], ["cancel", 2], ["sql", "SELECT 1", []]],
    "refused": [["sql", "SELECT 1", []], HELLO, ["nonsense"], ["sql"]],
}
# Parts of answers that are others each time, by the names of what they stand in.
_VARYING = {"message", "server", "clusterTime", "wallTime", "_data"}


# ------------------------------------------------------------------------------ a conversation, byte by byte


class Line:
    """A connection without any client of ours."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), 60)
        self._received = b""

    def take(self, size: int) -> bytes:
        while len(self._received) < size:
            data = self.socket.recv(1 << 16)
            assert data, "the server has hung up"
            self._received += data
        taken, self._received = self._received[:size], self._received[size:]
        return taken

    def frame(self) -> bytes:
        head = self.take(2)
        if head[0] & frames.LONG:
            head += self.take(7)
        return head + self.take(int.from_bytes(head[1:], "big"))

    def body(self) -> bytes:
        frame = self.frame()
        return frame[9 if frame[0] & frames.LONG else 2 :]


@contextmanager
def line() -> Iterator[Line]:
    """To a server with an empty database."""
    with (
        phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        server = NodeServer(database, [listener])
        server.start()
        connection = Line(listener.getsockname()[1])
        try:
            yield connection
        finally:
            connection.socket.close()
            server.close()


HANDSHAKE = {
    "greeting of a client": frames.greeting(),
    "greeting of a server": frames.greeting(is_server=True),
    "READY of a client": frames.ready(b"DEALER"),
    "READY of a server": frames.ready(b"ROUTER"),
}


def greeted(connection: Line) -> None:
    connection.socket.sendall(HANDSHAKE["greeting of a client"] + HANDSHAKE["READY of a client"])
    assert connection.take(64) == HANDSHAKE["greeting of a server"]
    assert connection.frame() == HANDSHAKE["READY of a server"]


def _marked(value: Any, name: str = "") -> Any:
    """With what varies marked as such: commit timestamps, ..."""
    if name in _VARYING or (value.__class__ is int and value > 1 << 56):
        return Varies(value)
    if value.__class__ is dict:
        return {name: _marked(item, name) for name, item in value.items()}
    if value.__class__ in (list, tuple):
        return [_marked(item) for item in value]
    return value


def _step(sender: str, message: Any, data: bytes) -> dict[str, Any]:
    return {"from": sender, "message": written(message), "hex": data.hex()}


def answer_to(connection: Line, message: bytes) -> bytes | None:
    """None: "cancel" has none, and what it cancels is answered behind it."""
    connection.socket.sendall(frames.message(message))
    if LONG.encode() in message:
        return None
    return connection.body()


def conversation(calls: list[Any]) -> Iterator[dict[str, Any]]:
    with line() as connection:
        greeted(connection)
        for number, call in enumerate(calls, 1):
            message = [number, *call]
            yield _step("client", message, packed(message))
            if (answer := answer_to(connection, packed(message))) is not None:
                meant = _marked(unpacked(answer))
                if call[0] == "run":  # names and types: only from a statement that took longer
                    meant[2:4] = map(Varies, meant[2:4])
                yield _step("server", meant, answer)


def main() -> None:
    message = packed([1, "sql", "SELECT 1", []])
    vectors = {
        "frames": [{"name": name, "hex": data.hex()} for name, data in HANDSHAKE.items()]
        + [
            {"name": name, "body": body.hex(), "hex": frames.message(body).hex()}
            for name, body in {"message": message, "message of 300 bytes": bytes(300)}.items()
        ]
        + [
            {"name": "PING, with a context", "hex": frames.command(b"\x04PING\0\x64abc").hex()},
            {"name": "PONG, its answer", "hex": frames.command(b"\x04PONGabc").hex()},
        ],
        "values": [
            {"name": name, "value": written(value), "hex": packed(value).hex()} for name, value in VALUES.items()
        ],
        "sessions": [{"name": name, "steps": list(conversation(calls))} for name, calls in SESSIONS.items()],
    }
    FILE.write_text(_lines(vectors) + "\n", "utf-8")


def _lines(vectors: Any) -> str:
    """JSON with one value or message a line."""
    if isinstance(vectors, dict) and not {"hex", "from"} & vectors.keys():
        return "{" + ",\n".join(f"{json.dumps(name)}: {_lines(value)}" for name, value in vectors.items()) + "}"
    if isinstance(vectors, list):
        return "[\n" + ",\n".join(map(_lines, vectors)) + "]"
    return json.dumps(vectors, ensure_ascii=False)


if __name__ == "__main__":
    main()
