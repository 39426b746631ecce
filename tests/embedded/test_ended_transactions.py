"""What a program has got from a transaction ends with it, by open() as by connect()."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.errors import RetryableConflict, TransactionClosed

LEVELS = ["serializable", "snapshot", "read committed"]
STATEMENTS = [
    "SELECT 1",
    "SELECT n FROM t WHERE id = 1",
    "SELECT count(*) FROM t",
    "UPDATE t SET n = 0 WHERE id = 1",
    "INSERT INTO t VALUES (1, 0) ON CONFLICT DO NOTHING",
    "DELETE FROM t WHERE id = 9",
    "SHOW timezone",
    "CREATE TABLE IF NOT EXISTS u (id int)",
    "SET timezone = 'UTC'",
    "SELECT 1; SELECT 2",
]
CALLS = [
    lambda c: c.insert_one({}),
    lambda c: c.insert_many([{}, {}]),
    lambda c: c.find_one({"_id": 1}),
    lambda c: list(c.find({"n": 1})),
    lambda c: list(c.find()),
    lambda c: c.count_documents({}),
    lambda c: c.update_one({"_id": 1}, {"$set": {"m": 1}}),
    lambda c: c.delete_one({"_id": 9}),
    lambda c: list(c.aggregate([{"$match": {}}])),
    lambda c: c.distinct("n"),
    lambda c: c.index_information(),
    lambda c: c.estimated_document_count(),
]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
        db["c"].insert_one({"_id": 1, "n": 1})
        db["c"].create_index("n")
        yield db


@pytest.mark.slow
@pytest.mark.parametrize("isolation", LEVELS)
@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_what_is_kept_of_an_ended_transaction_refuses_every_call(db, isolation, end) -> None:
    txn = db.transaction(isolation=isolation)
    sql, collection, graphql = txn.frontend("sql"), txn.collection("c"), txn.frontend("graphql")
    calls = [
        *(lambda text=text: sql.execute(text) for text in STATEMENTS),
        *(lambda call=call: call(collection) for call in CALLS),
    ]
    for call in calls:
        for _ in range(3):  # so that it has its fast path
            call()
    cursor, before = collection.find(), db.timestamp
    getattr(txn, end)()
    after = db.timestamp
    assert (after > before) == (end == "commit")
    for call in [
        *calls,
        lambda: list(cursor),
        collection.drop,
        lambda: collection.create_index("m"),
        collection.watch,
        lambda: sql.live("SELECT * FROM t"),
        lambda: sql.execute_many("INSERT INTO t VALUES (?)", [[5], [6]]),
        lambda: graphql.execute("{t{id}}"),
        *(lambda text=text: sql.execute(text) for text in ("BEGIN", "COMMIT", "ROLLBACK")),
    ]:
        with pytest.raises(TransactionClosed):
            call()
    assert db.timestamp == after
    assert db.sql("SELECT count(*) FROM pg_stat_activity WHERE state LIKE 'idle in%'").scalar() == 0


def test_a_collection_writes_nothing_after_a_commit_that_has_failed(db) -> None:
    txn = db.transaction()
    collection = txn.collection("c")
    collection.update_one({"_id": 1}, {"$inc": {"n": 1}})
    db["c"].update_one({"_id": 1}, {"$inc": {"n": 1}})
    with pytest.raises(RetryableConflict):
        txn.commit()
    with pytest.raises(TransactionClosed):
        collection.insert_one({})
    assert db["c"].count_documents({}) == 1


def test_results_are_read_after_the_block(db) -> None:
    with db.transaction() as txn:
        result, response = txn.sql("SELECT n FROM t"), txn.graphql("{t{id}}")
        totals = txn.collection("c").aggregate([{"$count": "all"}])
        stream = txn.collection("c").watch(full_document="updateLookup")
        indexes = txn.collection("c").list_indexes()
    assert (result.fetchall(), response.data, list(totals)) == ([(1,)], {"t": [{"id": 1}]}, [{"all": 1}])
    assert len(list(indexes)) == 2
    db["c"].update_one({"_id": 1}, {"$set": {"n": 2}})
    with stream:  # it tells of later commits, so it outlives the block
        assert next(stream)["fullDocument"] == {"_id": 1, "n": 2}
