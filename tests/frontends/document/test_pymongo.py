"""PyMongo's clients of a PhantomDB database: what a program written for MongoDB does."""

from __future__ import annotations

import asyncio
import datetime
import socket
import struct
import subprocess
import threading
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import bson
import pytest
from bson import DBRef
from bson.codec_options import CodecOptions
from pymongo import DeleteOne, InsertOne, ReturnDocument, UpdateOne
from pymongo.collation import Collation
from pymongo.errors import (
    BulkWriteError,
    ClientBulkWriteException,
    ConfigurationError,
    DuplicateKeyError,
    OperationFailure,
    ServerSelectionTimeoutError,
    WriteError,
)
from pymongo.write_concern import WriteConcern

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.embedded.database import Database
from phantomdb.frontends.document.wire.connection import DocumentConnection
from phantomdb.query.roles import Role
from phantomdb.server._ext import UNREAD_BYTES
from phantomdb.server.admission.client import Client, Origin
from phantomdb.server.keys import FILE_NAME, KeyRing, add
from phantomdb.server.node import gate
from phantomdb.server.node.loop import NodeServer
from phantomdb.server.node.mongo.node import WireNode
from phantomdb.server.run import tls_context
from tests.support.waiting import repeating, until

pytestmark = pytest.mark.variants("no-shortcuts")

SERVERS: dict[str, NodeServer] = {}  # by their addresses


@pytest.fixture(scope="module")
def served() -> Iterator[tuple[Database, str]]:
    """A database, and the address of its server."""
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server = NodeServer(database, [listener])
        server.start()
        stack.callback(server.close)
        address = f"phantomdb://127.0.0.1:{listener.getsockname()[1]}"
        SERVERS[address] = server
        yield database, address


@pytest.fixture
def client(served: tuple[Database, str]) -> Iterator[Any]:
    with phantomdb.MongoClient(served[1], uuidRepresentation="standard") as client:
        yield client
        for name in client.list_database_names():
            client.drop_database(name)


def test_databases_of_pymongo_are_shared_with_sql(client: Any, served: tuple[Database, str]) -> None:
    assert client.list_database_names() == [] and client.shop.item.find_one() is None
    client.shop.item.insert_one({"_id": 1})
    client.get_default_database().item.insert_one({"_id": 2})
    assert client.list_database_names() == ["main", "shop"]
    assert served[0].collection("item").find_one() == {"_id": 2}
    assert served[0].session("shop").frontend("sql").execute("SELECT _id FROM item").fetchall() == [(1,)]
    client.drop_database("shop")
    assert client.list_database_names() == ["main"]


def test_documents_are_written_found_and_deleted(client: Any) -> None:
    item = client["shop"].item.sub
    assert item.name == "item.sub"
    moment, number = datetime.datetime(2020, 1, 1), uuid.uuid4()
    assert item.insert_one({"_id": 1, "at": moment, "number": number, "to": DBRef("a", 5)}).inserted_id == 1
    assert item.find_one({"number": number, "to": DBRef("a", 5)}) == {
        "_id": 1,
        "at": moment,
        "number": number,
        "to": DBRef("a", 5),
    }
    aware = item.with_options(codec_options=CodecOptions(tz_aware=True))
    assert aware.find_one({}, {"at": 1, "_id": 0}) == {"at": moment.replace(tzinfo=datetime.UTC)}
    assert item.update_one({"_id": 7}, {"$set": {"a": 1}}, upsert=True).upserted_id == 7
    assert item.update_many({}, {"$inc": {"a": 1}}).modified_count == 2
    assert item.find_one_and_update({"_id": 7}, {"$inc": {"a": 1}}, return_document=ReturnDocument.AFTER)["a"] == 3
    assert item.replace_one({"_id": 7}, {"b": 1}).modified_count == 1
    assert item.bulk_write([InsertOne({"_id": 8}), UpdateOne({"_id": 8}, {"$set": {"b": 1}})]).inserted_count == 1
    assert item.count_documents({"b": 1}) == 2 and item.distinct("b") == [1]
    assert list(item.aggregate([{"$group": {"_id": "$b", "n": {"$sum": 1}}}, {"$sort": {"_id": 1}}])) == [
        {"_id": None, "n": 1},
        {"_id": 1, "n": 2},
    ]
    assert item.delete_many({}).deleted_count == 3


def test_client_bulk_write_changes_several_collections(client: Any) -> None:
    done = client.bulk_write(
        [
            InsertOne({"_id": 1}, namespace="shop.a"),
            InsertOne({"_id": 1}, namespace="other.b"),
            UpdateOne({"_id": 2}, {"$set": {"n": 1}}, upsert=True, namespace="shop.a"),
            DeleteOne({}, namespace="other.b"),
        ],
        verbose_results=True,
    )
    assert (done.inserted_count, done.upserted_count, done.deleted_count) == (2, 1, 1)
    assert done.update_results[2].upserted_id == 2 and client.shop.a.count_documents({}) == 2
    with pytest.raises(ClientBulkWriteException) as error:
        client.bulk_write(
            [
                InsertOne({"_id": 3}, namespace="shop.a"),
                InsertOne({"_id": 1}, namespace="shop.a"),
                UpdateOne({}, {"$nope": 1}, namespace="shop.a"),
            ],
            ordered=False,
        )
    assert [item["idx"] for item in error.value.write_errors] == [1, 2] and client.shop.a.count_documents({}) == 3


def test_collations_are_obeyed(client: Any) -> None:
    item, names = client.shop.item, Collation("en", strength=2)
    item.insert_many([{"_id": 1, "name": "bob"}, {"_id": 2, "name": "Ada"}])
    assert item.find_one({"name": "BOB"}, collation=names) == {"_id": 1, "name": "bob"}
    assert [one["_id"] for one in item.find().sort("name").collation(names)] == [2, 1]
    assert item.count_documents({"name": "ADA"}, collation=names) == 1
    assert item.distinct("name", {"name": "ADA"}, collation=names) == ["Ada"]
    assert item.update_one({"name": "ADA"}, {"$set": {"n": 1}}, collation=names).modified_count == 1
    assert item.find_one_and_delete({"name": "ADA"}, collation=names) == {"_id": 2, "name": "Ada", "n": 1}


def test_a_change_that_cannot_be_read_is_a_write_error(client: Any) -> None:
    for item in (client.shop.missing, client.shop.item):
        client.shop.item.insert_one({})
        with pytest.raises(WriteError, match="nope"):
            item.update_one({}, {"$nope": {"a": 1}})
        with pytest.raises(BulkWriteError) as error:
            item.bulk_write([InsertOne({"_id": 1}), UpdateOne({}, {"$nope": {"a": 1}}), InsertOne({"_id": 2})])
        assert error.value.details["nInserted"] == 1 and error.value.details["writeErrors"][0]["index"] == 1


def test_let_variables_are_evaluated_as_expressions(client: Any) -> None:
    client.shop.item.insert_one({"_id": 1})
    client.shop.item.update_one(
        {"$expr": {"$eq": ["$_id", "$$id"]}}, [{"$set": {"x": "$$x"}}], let={"id": 1, "x": {"$literal": "$x"}}
    )
    assert client.shop.item.find_one() == {"_id": 1, "x": "$x"}


def test_a_cursor_fetches_its_documents_while_others_are_asked_for(client: Any) -> None:
    item = client.shop.item
    item.insert_many([{"_id": number} for number in range(1000)])
    cursor = item.find({}, batch_size=10).sort("_id", -1)
    assert next(cursor) == {"_id": 999}
    item.delete_many({"_id": {"$lt": 500}})
    assert client.other.item.find_one() is None
    assert [document["_id"] for document in cursor] == list(range(998, -1, -1))


def test_duplicate_keys_raise_pymongos_errors_with_their_details(client: Any) -> None:
    item = client.shop.item
    item.create_index("a", unique=True)
    assert item.index_information()["a_1"]["unique"]
    item.insert_one({"a": 1})
    with pytest.raises(DuplicateKeyError) as one:
        item.insert_one({"a": 1})
    assert one.value.code == 11000 and one.value.details["keyValue"] == {"a": 1}
    with pytest.raises(BulkWriteError) as many:
        item.insert_many([{"a": 1}, {"a": 2}], ordered=False)
    assert many.value.details["nInserted"] == 1 and many.value.details["writeErrors"][0]["index"] == 0


@pytest.mark.parametrize(
    ("call", "code"),
    [
        (lambda item: item.create_index("a", expireAfterSeconds=1, collation={"locale": "en"}), 115),
        (lambda item: item.find(return_key=True).to_list(), 115),
        (lambda item: item.create_index([("a", "2dsphere")]), 115),
        (lambda item: item.find({"$nope": 1}).to_list(), 2),
        (lambda item: item.database.command("fsync"), 59),
        (lambda item: item.watch(show_expanded_events=True), 115),
        (lambda item: item.with_options(write_concern=WriteConcern(w=3)).insert_one({}), 2),
        (lambda item: item.find(session=item.database.client.start_session(snapshot=True)).to_list(), 115),
    ],
)
def test_unsupported_and_unknown_commands_fail_with_mongodbs_codes(client: Any, call: Any, code: int) -> None:
    client.shop.item.insert_one({"a": 1})
    with pytest.raises(OperationFailure) as error:
        call(client.shop.item)
    assert error.value.code == code


def test_transactions_commit_or_leave_nothing(client: Any) -> None:
    item, other = client.shop.item, client.other.item

    def both(session: Any) -> Any:
        item.insert_one({"_id": 1}, session=session)
        other.insert_one({"_id": 1}, session=session)
        assert item.find_one() is None
        return item.find_one(session=session)

    with client.start_session() as session:
        assert session.with_transaction(both) == {"_id": 1}
        with pytest.raises(DuplicateKeyError), session.start_transaction():
            item.insert_one({"_id": 2}, session=session)
            item.insert_one({"_id": 1}, session=session)
        with session.start_transaction():
            item.insert_one({"_id": 3}, session=session)
            session.abort_transaction()
    assert [item.find().to_list(), other.find().to_list()] == [[{"_id": 1}], [{"_id": 1}]]


def test_a_transaction_that_others_came_before_runs_again(client: Any) -> None:
    item = client.shop.item
    item.insert_one({"_id": 1, "n": 0})
    runs = []

    def add(session: Any) -> None:
        number = item.find_one({"_id": 1}, session=session)["n"]
        if not runs:
            item.update_one({"_id": 1}, {"$set": {"n": 10}})
        runs.append(number)
        item.update_one({"_id": 1}, {"$set": {"n": number + 1}}, session=session)

    with client.start_session() as session:
        session.with_transaction(add)
    assert runs == [0, 10] and item.find_one()["n"] == 11


def test_a_transaction_ends_with_its_client(client: Any, served: tuple[Database, str]) -> None:
    other = phantomdb.MongoClient(served[1])
    session = other.start_session()
    session.start_transaction()
    other.shop.item.insert_one({"_id": 1}, session=session)
    other.close()
    client.shop.item.insert_one({"_id": 1})
    assert client.shop.item.count_documents({}) == 1


@pytest.mark.parametrize("what", [lambda client: client.shop.item, lambda client: client.shop, lambda client: client])
def test_watch_delivers_the_events_of_its_scope(client: Any, what: Any) -> None:
    client.shop.item.insert_one({"_id": 1})
    with what(client).watch() as stream:
        client.shop.item.insert_one({"_id": 2})
        client.other.item.insert_one({"_id": 2})
        client.shop.item.delete_one({"_id": 2})
        events = [next(stream)]
        token = stream.resume_token
    with what(client).watch(resume_after=token) as stream:
        events += [next(stream) for _ in range(2 if what(client) is client else 1)]
    assert [(event["operationType"], event["ns"]["db"]) for event in events if event["ns"]["db"] == "shop"] == [
        ("insert", "shop"),
        ("delete", "shop"),
    ]
    assert len(events) == (3 if what(client) is client else 2)


def test_a_stream_begins_at_a_time_and_ends_with_its_database(client: Any) -> None:
    client.shop.create_collection("item", changeStreamPreAndPostImages={"enabled": True})
    client.other.item.insert_one({"_id": 0})
    began = client.admin.command("ping")["operationTime"]
    client.shop.item.insert_one({"_id": 1})
    with client.shop.watch(start_at_operation_time=began, full_document_before_change="required") as stream:
        assert next(stream)["documentKey"] == {"_id": 1}
        client.shop.item.update_one({"_id": 1}, {"$set": {"n": 1}})
        assert next(stream)["fullDocumentBeforeChange"] == {"_id": 1}
        client.drop_database("other")
        client.drop_database("shop")
        assert [event["operationType"] for event in stream] == ["drop", "dropDatabase", "invalidate"]


def test_the_asyncio_client_inserts_finds_and_commits(client: Any, served: tuple[Database, str]) -> None:
    async def work() -> Any:
        async with phantomdb.AsyncMongoClient(served[1]) as own:
            item = own.shop.item
            await item.insert_many([{"_id": number} for number in range(200)])
            async with own.start_session() as session, await session.start_transaction():
                await item.delete_one({"_id": 0}, session=session)
            return [
                (await item.find_one())["_id"],
                len(await item.find().to_list()),
                [document["_id"] async for document in item.find({"_id": {"$lt": 3}})],
            ]

    assert asyncio.run(work()) == [1, 199, [1, 2]]


@pytest.mark.parametrize(
    "address", [None, "", "mongodb://localhost", "http://localhost:1", "localhost", "10.0.0.1", "db:1", "::1"]
)
def test_other_addresses_are_refused(address: Any) -> None:
    with pytest.raises(ConfigurationError, match="folder"):
        phantomdb.MongoClient(address)


@pytest.mark.parametrize("address", ["phantomdb://one,two?server=abc", "phantomdb://one?server=abc"])
def test_a_url_with_a_server_key_is_refused_with_a_hint_at_tls(address: str) -> None:
    with pytest.raises(ConfigurationError, match="tls=true"):
        phantomdb.MongoClient(address)


def test_a_key_has_only_the_rights_of_its_role(tmp_path: Path) -> None:
    key = add(tmp_path, "ada", Role.READER)
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server = NodeServer(database, [listener], KeyRing(tmp_path / FILE_NAME))
        server.start()
        stack.callback(server.close)
        port = listener.getsockname()[1]
        for given, right in ((f"{key}@", True), ("wrong@", False), ("", False)):
            with phantomdb.MongoClient(f"phantomdb://{given}127.0.0.1:{port}") as client:
                if right:
                    assert client.shop.item.find_one() is None
                with pytest.raises(OperationFailure) as error:
                    client.shop.item.insert_one({})
                assert error.value.code in (13, 18)


@pytest.mark.parametrize(
    "data",
    [
        struct.pack("<4i", 5, 1, 0, 2013),
        struct.pack("<4i", 1 << 30, 1, 0, 2013),
        b"GET / HTTP/1.1\r\n\r\n",
        struct.pack("<4iiBi", 30, 1, 0, 2013, 0, 0, 1 << 30) + bytes(5),
    ],
)
def test_what_is_no_message_ends_the_connection(served: tuple[Database, str], data: bytes) -> None:
    port = int(served[1].rpartition(":")[2])
    with socket.create_connection(("127.0.0.1", port), 10) as connection:
        connection.sendall(data)
        said = b"".join(iter(lambda: connection.recv(1000), b""))
        assert not said or b"a message may have" in said


def test_is_master_sent_as_a_legacy_op_query_is_answered(served: tuple[Database, str]) -> None:
    port = int(served[1].rpartition(":")[2])
    body = struct.pack("<i", 0) + b"admin.$cmd\0" + struct.pack("<ii", 0, -1) + bson.encode({"isMaster": 1})
    with socket.create_connection(("127.0.0.1", port), 10) as connection:
        connection.sendall(struct.pack("<4i", 16 + len(body), 7, 0, 2004) + body)
        answer = connection.recv(10_000)
    assert struct.unpack_from("<4i", answer)[2:] == (7, 1) and bson.decode(answer[36:])["ismaster"] is True


def ask(connection: DocumentConnection, command: dict[str, Any]) -> dict[str, Any]:
    body = b"\0" + bson.encode({**command, "$db": "main"})
    return bson.decode(connection.receive(struct.pack("<5i", 20 + len(body), 1, 0, 2013, 0) + body)[21:])


def test_interrupting_a_connection_stops_its_aggregation(client: Any, served: tuple[Database, str]) -> None:
    client.main.item.insert_many([{"_id": number} for number in range(3000)])
    server = SERVERS[served[1]]
    node = WireNode(
        server, Client(server.admission, server.admission.programs, "mongodb", Origin(is_trusted=True), print)
    )
    connection = DocumentConnection(node.log_in, node)
    never = {"$match": {"$expr": {"$eq": [{"$add": ["$_id", "$$a"]}, -1]}}}
    pipeline = [
        {"$lookup": {"from": "item", "let": {"a": "$_id"}, "as": "found", "pipeline": [never]}},
        {"$match": {"found.0": 1}},
    ]
    with repeating(connection.interrupt):
        answer = ask(connection, {"aggregate": "item", "cursor": {}, "pipeline": pipeline})
    connection.close()
    assert answer["codeName"] == "Interrupted"


@pytest.mark.slow
def test_writes_without_answers_all_arrive(client: Any) -> None:
    item = client.shop.item.with_options(write_concern=WriteConcern(w=0))
    for number in range(300):
        item.insert_one({"_id": number, "text": "x" * 50_000})
    until(lambda: client.shop.item.count_documents({}) == 300)


@pytest.mark.parametrize("count", [1, 5, 300])
def test_writes_without_answers_arrive_after_their_client_has_closed(
    client: Any, served: tuple[Database, str], count: int
) -> None:
    with phantomdb.MongoClient(served[1], w=0) as hasty:
        for number in range(count):
            hasty.shop.item.insert_one({"_id": number})
    until(lambda: client.shop.item.count_documents({}) == count)


def test_of_a_closed_connection_only_the_writes_without_answers_go_on(
    client: Any, served: tuple[Database, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def insert(number: int, flags: int) -> bytes:
        body = b"\0" + bson.encode({"insert": "item", "documents": [{"_id": number}], "$db": "shop"})
        return struct.pack("<5i", 20 + len(body), number, 0, 2013, flags) + body

    def admit_late(node: WireNode, name: str, *rest: Any, is_statement: bool) -> bytes:
        if name == "insert":
            clients.append(node._client)
            is_running.set()
            assert has_ended.wait(60)
        return admit(node, name, *rest, is_statement=is_statement)

    is_running, has_ended, clients = threading.Event(), threading.Event(), list[Client]()
    admit, end_input, no_answer = WireNode.admit, DocumentConnection.end_input, 2
    monkeypatch.setattr(WireNode, "admit", admit_late)
    monkeypatch.setattr(DocumentConnection, "end_input", lambda self: (end_input(self), has_ended.set()))
    for messages in (insert(1, no_answer) + insert(2, no_answer) + insert(3, 0) + insert(4, no_answer), insert(5, 0)):
        is_running.clear(), has_ended.clear()
        with socket.create_connection(("127.0.0.1", int(served[1].rpartition(":")[2])), 10) as connection:
            connection.sendall(messages)
            assert is_running.wait(60)
        until(lambda: clients[-1].is_closed)
    assert client.shop.item.distinct("_id") == [1, 2]


@pytest.mark.slow
def test_threads_share_a_client(client: Any) -> None:
    item = client.shop.item
    threads = [
        threading.Thread(target=lambda start=start: [item.insert_one({"_id": start + number}) for number in range(50)])
        for start in range(0, 400, 50)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert item.count_documents({}) == 400


@pytest.mark.slow
def test_unsent_replies_stay_bounded_while_a_client_does_not_read(client: Any, served: tuple[Database, str]) -> None:
    """It asks for much at once, in few bytes."""
    count, size = 200, 1 << 20
    client.main.item.insert_one({"_id": 1, "text": "x" * size})
    body = b"\0" + bson.encode({"find": "item", "filter": {}, "$db": "main"})
    ask = struct.pack("<5i", 20 + len(body), 1, 0, 2013, 0) + body
    peers = SERVERS[served[1]]._peers
    with socket.create_connection(("127.0.0.1", int(served[1].rpartition(":")[2])), 60) as connection:
        connection.sendall(ask * count)
        (peer,) = until(lambda: [one for one in list(peers.values()) if getattr(one, "_is_stalled", False)])
        assert len(peer._unsent) <= UNREAD_BYTES + 2 * size
        received = 0
        while received < count * size:
            received += len(connection.recv(1 << 20))
        assert len(peer._unsent) < 2 * size
    client.main.item.insert_one({"_id": 2})


# -------------------------------------------------------------------- changes that are sent again


def test_a_change_that_is_sent_again_takes_effect_once(client: Any, served: tuple[Database, str]) -> None:
    """Each time over another connection, as when the first one has broken."""
    client.main.item.insert_one({"_id": 1, "n": 0})
    port, lsid = int(served[1].rpartition(":")[2]), {"id": bson.Binary(uuid.uuid4().bytes, 4)}

    def send(number: int, command: dict[str, Any]) -> dict[str, Any]:
        body = b"\0" + bson.encode({**command, "$db": "main", "lsid": lsid, "txnNumber": bson.Int64(number)})
        with socket.create_connection(("127.0.0.1", port), 30) as connection, connection.makefile("rb") as answer:
            connection.sendall(struct.pack("<5i", 20 + len(body), 1, 0, 2013, 0) + body)
            (length,) = struct.unpack("<i", answer.read(4))
            return {
                name: value
                for name, value in bson.decode(answer.read(length - 4)[17:]).items()
                if name != "operationTime"
            }

    add = {"q": {"_id": 1}, "u": {"$inc": {"n": 1}}}
    for number, command in enumerate(
        [
            {"update": "item", "updates": [add]},
            {"findAndModify": "item", "query": {"_id": 1}, "update": {"$inc": {"n": 1}}, "new": True},
            {"update": "item", "updates": [add, {"q": {}, "u": {"$inc": {"n": "text"}}}]},
            {"insert": "item", "documents": [{"_id": 2}]},
            {"insert": "item", "documents": [{"_id": 3}, {"_id": 1}, {"_id": 4}]},
            {"delete": "item", "deletes": [{"q": {"_id": 2}, "limit": 1}]},
            {
                "bulkWrite": 1,
                "nsInfo": [{"ns": "main.item"}],
                "ops": [{"update": 0, "filter": {"_id": 1}, "updateMods": {"$inc": {"n": 1}}}],
            },
        ],
        1,
    ):
        assert send(number, command) == send(number, command)
    assert list(client.main.item.find()) == [{"_id": 1, "n": 4}, {"_id": 3}]
    assert send(8, {"insert": "new", "documents": [{}]}) == send(8, {"insert": "new", "documents": [{}]})
    assert client.main.new.count_documents({}) == 1


@pytest.mark.slow
def test_a_client_connects_by_tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As PyMongo's users know it; other machines are let in by nothing else."""
    names = "subjectAltName=IP:127.0.0.1,IP:127.0.0.2"
    certificate, secret = tmp_path / "cert.pem", tmp_path / "key.pem"
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
            "-keyout",
            secret,
            "-out",
            certificate,
            "-subj",
            "/CN=test",
            "-addext",
            names,
        ],
        check=True,
        capture_output=True,
    )
    key = add(tmp_path, "ada", Role.WRITER)
    monkeypatch.setattr(gate, "is_remote", lambda connection: connection.getsockname()[0] == "127.0.0.2")
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
        listeners = [stack.enter_context(socket.create_server((host, 0))) for host in ("127.0.0.1", "127.0.0.2")]
        server = NodeServer(database, listeners, KeyRing(tmp_path / FILE_NAME), tls=tls_context(certificate, secret))
        server.start()
        stack.callback(server.close)
        for number, (host, port) in enumerate(listener.getsockname() for listener in listeners):
            address = f"phantomdb://{key}@{host}:{port}/main"
            with phantomdb.MongoClient(f"{address}?tls=true&tlsCAFile={certificate}") as client:
                document = {"_id": number, "text": "x" * 3_000_000}  # many records of TLS
                client.main.item.insert_one(document)
                assert client.main.item.find_one({"_id": number}) == document
                assert client.main.item.count_documents({}) == number + 1
        with phantomdb.MongoClient(f"phantomdb://{key}@127.0.0.1:{listeners[0].getsockname()[1]}") as client:
            assert client.main.item.count_documents({}) == 2, "in clear, on this machine"

        def refusal() -> bool:
            """By then the server may not have answered at all."""
            with (
                phantomdb.MongoClient(address, serverSelectionTimeoutMS=500) as client,
                pytest.raises(ServerSelectionTimeoutError) as caught,
            ):
                client.main.item.find_one({})
            return "tls=true" in str(caught.value)

        until(refusal)
        with socket.create_connection(listeners[1].getsockname(), 10) as line:
            line.sendall(b"\x16\x03\x01\0\5hello")
            assert line.recv(100)[:1] in (b"", b"\x15"), "an alert, or nothing"
