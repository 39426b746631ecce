"""Whoever does to a copy what the change feed says has the original: any transactions, from memory as from disk."""

from __future__ import annotations

import random
from typing import Any

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem

IDS = range(6)
KEPT = {"_id": 9, "x": 1}  # has the fields that SQL asks for
Copy = dict[Any, Any]


def write(choose: random.Random, cups: Any, transaction: phantomdb.Transaction) -> None:
    """One change of a few documents, so that many are changed again."""
    identity, fields = choose.choice(IDS), {"x": choose.randrange(3), choose.choice("yz"): choose.randrange(3)}
    match choose.randrange(7):
        case 0 | 1:
            cups.delete_one({"_id": identity}, session=transaction)
        case 2:
            cups.update_one({"_id": identity}, {"$set": fields, "$unset": {"w": 1}}, session=transaction)
        case 3:
            cups.replace_one({"_id": identity}, {**fields, "w": {"v": 1}}, session=transaction)
        case 4:
            transaction.sql("UPDATE cup SET x = x + 1 WHERE _id < ?", (identity,))
        case _:
            if cups.find_one({"_id": identity}, session=transaction) is None:
                cups.insert_one({"_id": identity, **fields}, session=transaction)


def follow_events(copy: Copy, stream: Any, most: int = 1 << 30) -> None:
    """As MongoDB's manual describes events; up to `most` of them."""
    while most and (event := stream.try_next()) is not None:
        most -= 1
        key, kind = event["documentKey"]["_id"], event["operationType"]
        if kind == "delete":
            copy.pop(key, None)
        elif kind == "insert":
            copy[key] = event["fullDocument"]
        else:
            assert kind == "update"
            for path, value in event["updateDescription"]["updatedFields"].items():
                *outer, last = path.split(".")
                inner = copy[key]
                for name in outer:
                    inner = inner[name]
                inner[last] = value
            for path in event["updateDescription"]["removedFields"]:
                copy[key].pop(path, None)


def follow_rows(copy: Copy, feed: Any) -> None:
    while (batch := feed.next(0)) is not None:
        assert len({change.key for change in batch.changes}) == len(batch.changes)
        for change in batch.changes:
            assert change.old == copy.get(change.key)
            copy[change.key] = change.new
            if change.new is None:
                del copy[change.key]


def follow_result(copy: list[Any], live: Any) -> None:
    while (update := live.next(0)) is not None:
        if update.rows is not None:
            copy[:] = update.rows
        for step in update.steps:
            if step.was is not None:
                del copy[step.was]
            if step.row is not None:
                copy.insert(step.place, step.row)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
def test_replaying_streams_feeds_and_live_queries_reproduces_the_collection(seed: int) -> None:
    choose, files = random.Random(seed), MemoryFileSystem()
    db = phantomdb.open("/db", file_system=files, retention_s=3600, durability="none")
    cups = db.collection("cup")
    cups.insert_one(KEPT)
    events: Copy = {9: KEPT}
    stream, start = cups.watch(max_await_time_ms=0), db.timestamp
    stream.try_next()
    token, rows, result = stream.resume_token, {(9,): (9, {"x": 1})}, []
    feed, live = db.changes(["cup"]), db.live("SELECT _id, x FROM cup ORDER BY x, _id")
    for _ in range(25):
        with db.transaction() as transaction:
            for _ in range(choose.randrange(1, 9)):
                write(choose, cups, transaction)
            if choose.random() < 0.1:
                transaction.rollback()
        if choose.random() < 0.3:
            follow_events(events, stream, choose.randrange(1, 5))
            token = stream.resume_token
        if choose.random() < 0.2:  # it goes on elsewhere: by the log, or by what is on disk
            stream.close()
            if choose.random() < 0.5:
                for subscription in (feed, live):
                    subscription.close()
                db.close()
                db = phantomdb.open("/db", file_system=files, retention_s=3600, durability="none")
                cups = db.collection("cup")
                feed, rows = db.changes(["cup"], start), {(9,): (9, {"x": 1})}
                live = db.live("SELECT _id, x FROM cup ORDER BY x, _id")
            stream = cups.watch(max_await_time_ms=0, resume_after=token)
    follow_events(events, stream)
    follow_rows(rows, feed)
    follow_result(result, live)
    assert events == {document["_id"]: document for document in cups.find()}
    assert {key: fields for (key,), (_, fields) in rows.items()} == {
        key: {name: value for name, value in document.items() if name != "_id"} for key, document in events.items()
    }
    assert result == db.sql("SELECT _id, x FROM cup ORDER BY x, _id").fetchall()
    db.close()
