"""Documents find the dates and timestamps of SQL by the values that they were given for them."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date, datetime
from typing import Any

import pytest

import phantomdb
from tests.support.cluster.fragments import twins_of

EXACT, CUT = datetime(2024, 5, 1, 10, 0, 0, 123_456), datetime(2024, 5, 1, 10, 0, 0, 123_000)  # a driver reads CUT
TIMES = ["2024-05-01 09:00", "2024-05-01 10:00:00.123456", "2024-05-01 11:00:00.654321"]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database


@pytest.mark.slow
@pytest.mark.parametrize("index", ["", "at", "at DESC, n", "k, at"])
@pytest.mark.parametrize("type_name", ["timestamptz", "timestamp"])
@pytest.mark.parametrize("is_table", [True, False])
def test_a_time_that_was_read_finds_its_row(db: phantomdb.Database, is_table: bool, type_name: str, index: str) -> None:
    db.sql(f"CREATE TABLE post (n int PRIMARY KEY, k int, at {type_name})" if is_table else "CREATE COLLECTION post")
    for n, text in enumerate(TIMES):
        db.sql(f"INSERT INTO post (n, k, at) VALUES ({n}, 0, '{text}'::{type_name})")
    if index:
        db.sql(f"CREATE INDEX by_time ON post ({index})")
    posts, hint = db.collection("post"), "by_time" if index else None
    for value in (EXACT, CUT):
        assert [post["n"] for post in posts.find({"at": value})] == [posts.find_one({"at": value})["n"]] == [1]
        questions: list[tuple[dict[str, Any], list[int]]] = [
            ({"at": value}, [1]),
            ({"at": value, "n": 1}, [1]),
            ({"at": {"$in": [value, CUT.replace(microsecond=123_001), datetime.max]}}, [1]),
            ({"at": {"$gt": value}}, [2]),
            ({"at": {"$gte": value}}, [1, 2]),
            ({"at": {"$lte": value}}, [0, 1]),
            ({"at": {"$not": {"$gt": value}}}, [0, 1]),
            ({"$expr": {"$eq": ["$at", value]}}, [1]),
            ({"$expr": {"$gt": ["$at", value]}}, [2]),
        ]
        for condition, expected in questions:
            found = posts.find({"k": 0, **condition}, sort=[("at", 1)], hint=hint)
            assert [post["n"] for post in found] == expected, condition
    before = db.sql("SELECT at FROM post ORDER BY n").fetchall()
    assert posts.update_one({"at": EXACT}, {"$inc": {"k": 1}}).modified_count == 1
    assert posts.update_many({}, [{"$set": {"k": 5}}]).modified_count == 3
    assert posts.replace_one({"n": 1}, {**posts.find_one({"n": 1}), "k": 6}).modified_count == 1
    assert db.sql("SELECT at FROM post ORDER BY n").fetchall() == before


def test_a_time_that_was_cut_when_it_was_stored_is_found_by_the_whole_one(db: phantomdb.Database) -> None:
    db.collection("post").insert_one({"_id": EXACT, "at": EXACT})
    for name in ("_id", "at"):
        assert db.collection("post").count_documents({name: EXACT}) == 1
        assert db.collection("post").count_documents({name: {"$lt": EXACT}}) == 0


@pytest.mark.own_store("it has groups")
def test_a_time_is_found_in_a_table_that_is_sharded_by_it() -> None:
    with twins_of("CREATE TABLE post (at timestamptz PRIMARY KEY) PARTITION BY HASH (at)") as twins:
        twins.sql(f"INSERT INTO post SELECT timestamptz '{TIMES[1]}' + n * interval '1 s' FROM generate_series(0, 9) n")
        posts = twins.sharded.collection("post")
        assert [posts.count_documents({"_id": CUT.replace(second=n)}) for n in range(10)] == [1] * 10


def test_columns_without_a_zone_are_written_in_utc_as_they_are_read(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE post (n int PRIMARY KEY, at timestamp, day date); SET TIME ZONE 'America/New_York'")
    post = {"_id": 1, "n": 1, "at": CUT, "day": datetime(2024, 5, 1)}
    db.collection("post").insert_one(post)
    assert db.collection("post").find_one(post) == post


@pytest.mark.slow
@pytest.mark.heavy
def test_a_planned_pipeline_compares_times_as_a_filter_does(db: phantomdb.Database) -> None:
    db.sql(f"""CREATE TABLE post AS SELECT n, timestamptz '{TIMES[1]}' AS at, timestamptz '{CUT}' AS cut
               FROM generate_series(1, 50000) n; ANALYZE""")
    for condition in ({"at": CUT}, {"at": {"$lte": CUT}}, {"$expr": {"$eq": ["$at", "$cut"]}}):
        stages = [{"$match": condition}, {"$group": {"_id": None, "last": {"$max": "$n"}}}]
        assert "$plan" in str(db.collection("post").aggregate(stages).explain())
        assert list(db.collection("post").aggregate(stages)) == [{"_id": None, "last": 50000}]


def test_a_date_and_its_midnight_replace_each_other() -> None:
    day, midnight = date(2024, 5, 1), datetime(2024, 5, 1)
    with phantomdb.open(":memory:") as db:
        for values in ([day, midnight], [midnight, day], [midnight], [day]):
            db["note"].update_one({"_id": 1}, {"$set": {"at": values}}, upsert=True)
            assert db["note"].find_one(1)["at"] == values
