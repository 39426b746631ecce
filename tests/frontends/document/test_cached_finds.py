"""find_one() by _id, asked for again: the same answers as the general path gives, and none to what is damaged."""

from __future__ import annotations

import datetime
import random
import struct
from collections.abc import Iterator
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import uuid4

import bson
import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.frontends.document.wire.connection import DocumentConnection
from phantomdb.server.admission.client import Client, Origin
from phantomdb.server.node.loop import NodeServer
from phantomdb.server.node.mongo.node import WireNode

SESSION = bson.Binary.from_uuid(uuid4())
KEYS = [5, 1 << 40, 5.5, "cup", b"cup", True, None, bson.ObjectId(), uuid4(), datetime.datetime(2024, 1, 2), {"a": 1}]


@pytest.fixture
def server(tmp_path: Path) -> Iterator[NodeServer]:
    with phantomdb.open(tmp_path) as database, closing(NodeServer(database, [])) as server:
        yield server


def connected(server: NodeServer) -> DocumentConnection:
    client = Client(server.admission, server.admission.programs, "mongodb", Origin(is_trusted=True), print)
    node = WireNode(server, client)
    return DocumentConnection(node.log_in, node)


def message(filter_: Any, number: int = 1, **options: Any) -> bytes:
    command = {
        "find": "item",
        "filter": filter_,
        "limit": 1,
        "singleBatch": True,
        **options,
        "lsid": {"id": SESSION},
        "$db": "main",
    }
    body = bson.encode(command, codec_options=bson.CodecOptions(uuid_representation=4))
    return struct.pack("<4iiB", 21 + len(body), number, 0, 2013, 0, 0) + body


def test_a_cached_find_gives_the_reply_of_the_general_path(server: NodeServer) -> None:
    server.database.collection("item").insert_many(
        [{"_id": key, "price": Decimal("1.50") if key == 5 else [1, {"a": None}]} for key in KEYS]
    )
    known, other, count = connected(server), connected(server), 0
    known.receive(message({"_id": 0}))
    for number, key in enumerate([*KEYS, 6, "none", {"$gt": 3}, {"$in": [5]}, bson.Regex("^c")]):
        data = message({"_id": key}, number)
        found = known.answer_at_once(data)
        if found is not None:
            assert found == other.receive(data)
            count += 1
    assert count >= 8
    for filter_ in ({"_id": 5, "price": 1}, {"price": 1}, {}):
        assert known.answer_at_once(message(filter_)) is None


def test_a_find_with_other_options_is_not_answered_from_the_cache(server: NodeServer) -> None:
    server.database.collection("item").insert_one({"_id": 5, "a": 1})
    known = connected(server)
    assert known.answer_at_once(message({"_id": 5})) is None
    for options in ({"projection": {"a": 1}}, {"skip": 1}, {"sort": {"a": 1}}, {"maxTimeMS": 5000}):
        known.receive(message({"_id": 5}, **options))
        assert known.answer_at_once(message({"_id": 5}, **options)) is None
        assert known.answer_at_once(message({"_id": 5})) is None
    known.receive(message({"_id": 5}))
    assert known.answer_at_once(message({"_id": 5})) is not None
    assert known.answer_at_once(message({"_id": 5}, projection={"a": 1})) is None


def test_a_cached_find_sees_changes(server: NodeServer) -> None:
    known, items = connected(server), server.database.collection("item")

    def found() -> Any:
        data = message({"_id": 5})
        return bson.decode((known.answer_at_once(data) or known.receive(data))[21:])["cursor"]["firstBatch"]

    for value in range(5):
        items.replace_one({"_id": 5}, {"_id": 5, "value": value}, upsert=True)
        assert found() == [{"_id": 5, "value": value}]
    items.create_index("value")
    assert found() == [{"_id": 5, "value": 4}]
    items.drop()
    assert found() == []
    items.insert_one({"_id": 5})
    assert found() == [{"_id": 5}]
    server.database.sql("DROP TABLE item")
    server.database.sql("CREATE TABLE item (_id integer PRIMARY KEY, name text)")
    server.database.sql("INSERT INTO item VALUES (5, 'cup')")
    assert found() == [{"_id": 5, "name": "cup"}]


@pytest.mark.slow
def test_damaged_messages_get_the_answer_of_the_general_path(server: NodeServer) -> None:
    """What is answered at once is answered the same the general path."""
    server.database.collection("item").insert_many([{"_id": number} for number in range(300)])
    known, chance, answered = connected(server), random.Random(1), 0
    known.receive(message({"_id": 5}))
    for _ in range(3000):
        data = bytearray(message({"_id": chance.randrange(300)}))
        for _ in range(chance.randrange(1, 3)):
            data[chance.randrange(len(data))] = chance.randrange(256)
        damaged = bytes(data[: chance.choice((len(data), len(data), chance.randrange(len(data))))])
        found = known.answer_at_once(damaged)
        if found is not None:
            answered += 1
            assert found == connected(server).receive(damaged)
        else:
            try:
                connected(server).receive(damaged)
            except PhantomError:
                pass
    assert answered
