"""What a client of MongoDB's protocol is told is true, whichever connection and whichever run of the server answers."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import bson
import pytest
from pymongo import WriteConcern
from pymongo.errors import OperationFailure

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.embedded.database import Database
from phantomdb.frontends.document.wire import cursors, sessions
from phantomdb.frontends.document.wire.shared import Shared
from phantomdb.query.roles import Role
from phantomdb.server.keys import FILE_NAME, KeyRing, add
from phantomdb.server.node.loop import NodeServer
from tests.support.server.mongo_sessions import Session
from tests.support.waiting import until

pytestmark = pytest.mark.one_worker("a server gives all of MongoDB's connections from one address to one worker")

ADD = {"update": "item", "updates": [{"q": {"_id": 1}, "u": {"$inc": {"n": 1}}, "upsert": True}]}
COMMIT, ABORT = {"commitTransaction": 1}, {"abortTransaction": 1}


@pytest.fixture
def session(served: Any, client: Any) -> Session:
    return Session(served.port)


@contextmanager
def serving(disk: MemoryFileSystem, keys: KeyRing | None = None, **options: Any) -> Iterator[tuple[Database, int]]:
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=disk, **options))
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server = NodeServer(database, [listener], keys)
        server.start()
        stack.callback(server.close)
        yield database, listener.getsockname()[1]


def is_lost(reply: dict[str, Any]) -> bool:
    return (reply.get("code"), reply.get("errorLabels")) == (251, ["TransientTransactionError"])


def test_a_write_with_an_old_transaction_number_is_refused(session: Session, client: Any) -> None:
    assert session.send(ADD, 1)["n"] == 1
    assert session.send({"delete": "item", "deletes": [{"q": {"_id": 9}, "limit": 1}]}, 3)["n"] == 0  # no receipt
    assert [reply["code"] for reply in (session.send(ADD, 1), session.send(ADD, 2), session.begin(ADD, 2))] == [225] * 3
    assert client.main.item.find_one()["n"] == 1


def test_a_new_run_of_the_server_knows_what_was_committed() -> None:
    disk, committed, open_ = MemoryFileSystem(), Session(0), Session(0)
    with serving(disk) as (_, committed.port):
        open_.port = committed.port
        assert committed.begin(ADD, 5)["ok"] == committed.inside(COMMIT, 5)["ok"] == open_.begin(ADD, 5)["ok"] == 1
    with serving(disk) as (database, committed.port):
        open_.port = committed.port
        assert committed.inside(COMMIT, 5) == {"ok": 1} and is_lost(open_.inside(COMMIT, 5))
        assert [
            reply["code"]
            for reply in (
                committed.inside(ABORT, 5),
                committed.inside(ADD, 5),
                committed.begin(ADD, 5),
                committed.send(ADD, 4),
            )
        ] == [256, 256, 117, 225]
        assert database.collection("item").find_one()["n"] == 1


@pytest.mark.parametrize("end", ["abort", "killSessions", "endSessions", "killAllSessions", "error", "bulk error"])
def test_a_transaction_that_has_ended_is_not_committed(session: Session, client: Any, end: str) -> None:
    assert session.begin(ADD, 1)["ok"] == 1
    if end == "abort":
        assert session.inside(ABORT, 1)["ok"] == 1
    elif end == "error":
        assert session.inside({"insert": "item", "documents": [{"_id": 1}]}, 1)["writeErrors"]
    elif end == "bulk error":
        assert session.inside(
            {
                "bulkWrite": 1,
                "nsInfo": [{"ns": "main.item"}],
                "ops": [{"update": 0, "filter": {}, "updateMods": {"$nope": {}}}],
            },
            1,
        )["nErrors"]
    else:
        client.admin.command(end, [] if end == "killAllSessions" else [session.lsid])
    assert is_lost(session.inside(COMMIT, 1)) and is_lost(session.inside(COMMIT, 1))
    assert client.main.item.find_one() is None


def test_a_commit_that_only_read_is_confirmed_again(session: Session) -> None:
    assert session.begin({"find": "item"}, 1)["ok"] == session.inside(COMMIT, 1)["ok"] == 1
    assert session.inside(COMMIT, 1)["ok"] == 1


def test_cursors_and_transactions_outlive_connections_until_they_expire(served: Any) -> None:
    served.database.collection("many").insert_many([{"_id": number} for number in range(5)])
    session = Session(served.port)
    more = {"getMore": session.send({"find": "many", "batchSize": 1})["cursor"]["id"], "batchSize": 1}
    assert session.begin(ADD, 1)["ok"] == 1
    shared = served.database.queries.shared(Shared)
    shared.expire(time.monotonic() + sessions.ORPHAN_S / 2)
    assert session.send(more)["cursor"]["nextBatch"] == [{"_id": 1}] and session.inside(ADD, 1)["ok"] == 1
    shared.expire(time.monotonic() + max(cursors.IDLE_S, sessions.IDLE_MINUTES * 60) + 1)
    assert session.send(more)["code"] == 43 and is_lost(session.inside(COMMIT, 1))


def test_cursors_end_with_their_session_and_their_transaction(session: Session, client: Any) -> None:
    client.main.item.insert_many([{"_id": number} for number in range(5)])
    find = {"find": "item", "batchSize": 1}
    alone, inside = session.send(find)["cursor"]["id"], session.begin(find, 1)["cursor"]["id"]
    session.inside(COMMIT, 1)
    assert session.send({"getMore": inside})["code"] == 43
    client.admin.command("killSessions", [session.lsid])
    assert session.send({"getMore": alone})["code"] == 43


def test_a_retried_find_and_modify_repeats_its_large_reply_and_applies_once(session: Session, client: Any) -> None:
    client.main.item.insert_one({"_id": 1, "n": bson.Int64(0), "text": "x" * 1_000_000})
    command = {"findAndModify": "item", "update": {"$inc": {"n": 1}}, "new": True}
    assert bson.encode(session.send(command, 1)) == bson.encode(session.send(command, 1))
    assert client.main.item.find_one()["n"] == 1


@pytest.mark.parametrize("update", [{"$set": {"n": 1}}, {"n": 1}, [{"$set": {"n": 1}}]])
@pytest.mark.parametrize("gives_new", [True, False])
def test_find_and_modify_tells_what_it_did(session: Session, update: Any, gives_new: bool) -> None:
    command = {"findAndModify": "item", "query": {"_id": 7}, "update": update, "new": gives_new}
    assert [session.send(command, upsert=upsert)["lastErrorObject"] for upsert in (False, True, True)] == [
        {"n": 0, "updatedExisting": False},
        {"n": 1, "updatedExisting": False, "upserted": 7},
        {"n": 1, "updatedExisting": True},
    ]


@pytest.mark.parametrize("concern", [WriteConcern(j=True), WriteConcern(fsync=True), WriteConcern(w="majority")])
def test_a_durable_write_concern_syncs_the_log(concern: WriteConcern) -> None:
    with (
        serving(MemoryFileSystem(), durability="interval", sync_interval_ms=60_000) as (database, port),
        phantomdb.MongoClient(f"phantomdb://127.0.0.1:{port}") as client,
    ):

        def unsynced() -> int:
            figures = database.stats()
            return int(figures["log_end_lsn"] - figures["log_durable_lsn"])

        client.main.item.insert_many([{}, {}])
        until(lambda: client.main.item.insert_one({}) and unsynced())  # the log's thread syncs whenever it is woken
        client.main.item.with_options(write_concern=concern).update_many({}, {"$set": {"n": 1}})
        assert not unsynced()
        with client.start_session() as own, own.start_transaction(write_concern=concern):
            client.main.item.insert_one({}, session=own)
        assert not unsynced()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "grow",
    [
        lambda item, text: item.update_one({"_id": 1}, {"$set": {"b": text}}),
        lambda item, text: item.update_many({}, {"$push": {"b": text}}),
        lambda item, text: item.find_one_and_update({}, [{"$set": {"b": "$a"}}]),
        lambda item, text: item.update_one({"_id": 2}, [{"$set": {"a": text}}, {"$set": {"b": "$a"}}], upsert=True),
        lambda item, text: item.aggregate([{"$set": {"b": "$a"}}, {"$merge": "item"}]),
        lambda item, text: item.aggregate([{"$set": {"b": "$a"}}, {"$out": "item"}]),
    ],
)
def test_a_document_does_not_grow_beyond_16_mib(client: Any, grow: Any) -> None:
    item, text = client.main.item, "x" * 9_000_000
    item.insert_one({"_id": 1, "a": text})
    item.find_one()
    with pytest.raises(OperationFailure) as error:
        grow(item, text)
    assert error.value.code == 10334 and [list(document) for document in item.find()] == [["_id", "a"]]


@pytest.mark.slow
def test_a_document_that_others_made_too_large_is_named_and_can_shrink(client: Any, served: Any) -> None:
    served.database.collection("item").insert_one({"_id": "big", "a": "x" * 17_000_000})
    with pytest.raises(OperationFailure, match="_id 'big'"):
        client.main.item.aggregate([{"$set": {"b": "$a", "c": "$a"}}])
    assert client.main.item.update_one({}, [{"$set": {"a": {"$substrBytes": ["$a", 1, -1]}}}]).modified_count == 1


@pytest.mark.slow
def test_only_administrators_profile_and_nobody_reads_values_there(tmp_path: Path) -> None:
    keys = {role: add(tmp_path, str(role), role) for role in (Role.READER, Role.WRITER, Role.ADMIN)}
    with ExitStack() as stack:
        _, port = stack.enter_context(serving(MemoryFileSystem(), KeyRing(tmp_path / FILE_NAME)))
        reader, writer, admin = (
            stack.enter_context(phantomdb.MongoClient(f"phantomdb://{key}@127.0.0.1:{port}")).main
            for key in keys.values()
        )
        for other in (reader, writer):
            for command in ({"profile": 2}, {"profile": -1, "slowms": 0}, {"killAllSessions": []}):
                with pytest.raises(OperationFailure) as error:
                    other.command(command)
                assert error.value.code == 13
        admin.command("profile", 2)
        assert reader.login.find_one({"token": "secret"}) is None
        assert reader.system.profile.find_one()["command"] == {"find": "login", "filter": {"token": "?"}, "limit": "?"}
