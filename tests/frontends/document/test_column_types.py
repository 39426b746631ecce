"""Documents filter, sort, group and update a column in its type, as SQL does, or refuse."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported
from phantomdb.frontends.document.planning import plans
from phantomdb.query.types import registry
from phantomdb.query.values import Interval
from tests.support.type_samples import SAMPLES, SETUP

EXTENSIONS = "".join(f'CREATE EXTENSION "{name}";' for name in {each.extension for each in registry.all_types()} - {""})
# For these BSON has a type, and MongoDB an order.
OF_BSON = "bool bytea int2 int4 int8 oid xid xid8 float4 float8 numeric money json jsonb vector vector(2) halfvec"
AS_STRINGS = [name for name in SAMPLES if name not in OF_BSON.split() and not name.endswith(("[]", "hour"))]
OPERATORS = {"$eq": int.__eq__, "$ne": int.__ne__, "$lt": int.__lt__, "$gte": int.__ge__}


@pytest.fixture(scope="module")
def typed() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql(EXTENSIONS + SETUP)
        yield db


@pytest.mark.slow
@pytest.mark.parametrize("name", AS_STRINGS)
def test_a_column_has_the_order_and_equality_of_its_type(
    typed: phantomdb.Database, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    groups = [(group,) if isinstance(group, str) else group for group in SAMPLES[name]]
    samples = [(rank, text) for rank, group in enumerate(groups) for text in group][::-1]
    table, ranks = f"t{AS_STRINGS.index(name)}", sorted(rank for rank, _ in samples)
    typed.sql(f"CREATE TABLE {table} (id serial PRIMARY KEY, rank int, v {name})")
    for rank, text in samples:
        typed.sql(f"INSERT INTO {table} (rank, v) VALUES (?, ?::text::{name})", [rank, text])
    rows, later = typed.collection(table), [{"$skip": 0}, {"$project": {"rank": 1, "w": "$v"}}]

    def of(documents: Any) -> list[int]:
        return [document["rank"] for document in documents]

    for is_indexed in (False, True):
        if is_indexed:
            typed.sql(f"CREATE INDEX by_{table} ON {table} (v NULLS FIRST)")
            monkeypatch.setattr(plans, "LEAST_ROWS", 0)
        hint = {"hint": [("v", 1)]} if is_indexed else {}
        for rank, text in samples:
            for operator, test in OPERATORS.items():
                wanted, condition = [each for each in ranks if test(each, rank)], {operator: text}
                assert sorted(of(rows.find({"v": condition}, **hint))) == wanted, condition
                expression = {"$expr": {operator: ["$v", {"$literal": text} if text.startswith("$") else text]}}
                assert sorted(of(rows.find(expression, **hint))) == wanted, expression
                pipeline = [*later, {"$match": {"w": condition}}, {"$sort": {"rank": 1}}, {"$limit": 99}]
                assert of(rows.aggregate(pipeline)) == wanted, condition
            assert of(rows.find({"v": {"$in": [text]}}, **hint)) == [rank] * len(groups[rank])
        assert of(rows.find(sort=[("v", 1)], **hint)) == ranks
        assert of(rows.find(sort=[("v", -1)], limit=2)) == ranks[::-1][:2]
        assert of(rows.aggregate([*later, {"$sort": {"w": 1}}, {"$limit": 99}])) == ranks
        grouped = [{"$group": {"_id": "$v", "rank": {"$max": "$rank"}}}, {"$sort": {"_id": 1}}]
        assert of(rows.aggregate(grouped)) == list(range(len(groups))) == list(range(len(rows.distinct("v"))))
        (most,) = rows.aggregate([{"$group": {"_id": None, "v": {"$max": "$v"}}}])
        assert set(of(rows.find({"v": most["v"]}))) == {ranks[-1]}


@pytest.fixture
def desk() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE EXTENSION citext; CREATE TYPE priority AS ENUM ('low', 'medium', 'high');
            CREATE TABLE ticket (id int PRIMARY KEY, priority priority, mail citext, past priority[], tags citext[]);
            INSERT INTO ticket VALUES (1, 'low', 'Ada@x', '{low,high}', '{Red,blue}'),
                (2, 'medium', 'ADA@x', '{}', '{}'), (3, 'high', NULL, '{medium}', NULL),
                (4, NULL, 'bob@x', NULL, NULL)""")
        yield db


def ids(documents: Any) -> list[int]:
    return [document["id"] for document in documents]


def test_a_delete_takes_only_the_rows_that_sql_takes(desk: phantomdb.Database) -> None:
    tickets = desk.collection("ticket")
    assert tickets.delete_many({"priority": {"$lt": "medium"}}).deleted_count == 1
    assert tickets.find_one_and_delete({}, sort=[("priority", -1)])["priority"] == "high"
    assert ids(tickets.find()) == [2, 4]


def test_elements_and_whole_arrays_compare_in_the_type_of_the_elements(desk: phantomdb.Database) -> None:
    tickets = desk.collection("ticket")
    assert ids(tickets.find({"past": {"$elemMatch": {"$gt": "medium"}}})) == [1]
    assert ids(tickets.find({"past.0": {"$gt": "low"}})) == [3]
    assert ids(tickets.find({"tags": ["RED", "BLUE"]})) == ids(tickets.find({"tags": {"$all": ["red"]}})) == [1]
    above = {"$filter": {"input": "$past", "cond": {"$gt": ["$$this", "low"]}}}
    assert next(tickets.aggregate([{"$project": {"above": above}}]))["above"] == ["high"]


def test_an_update_compares_in_the_type_of_the_column(desk: phantomdb.Database) -> None:
    tickets = desk.collection("ticket")
    tickets.update_many({}, {"$max": {"priority": "medium"}})
    assert [ticket["priority"] for ticket in tickets.find()] == ["medium", "medium", "high", "medium"]
    tickets.update_one({"_id": 1}, {"$pull": {"past": {"$lt": "medium"}, "tags": "RED"}})
    assert desk.sql("SELECT past, tags FROM ticket WHERE id = 1").fetchall() == [(["high"], ["blue"])]
    tickets.update_one({"_id": 1}, {"$set": {"past.$[big]": "low"}}, array_filters=[{"big": {"$gt": "medium"}}])
    tickets.update_many({}, [{"$set": {"mail": {"$cond": [{"$gt": ["$priority", "medium"]}, "boss@x", "$mail"]}}}])
    assert tickets.find_one(1)["past"] == ["low"] and ids(tickets.find({"mail": "BOSS@x"})) == [3]


def test_types_follow_a_column_through_joins_views_and_facets(desk: phantomdb.Database) -> None:
    people = desk.collection("people")
    people.insert_many([{"mail": "ada@X"} for _ in range(20)])
    inner = [{"$sort": {"priority": -1}}, {"$limit": 1}]
    joined = {"from": "ticket", "localField": "mail", "foreignField": "mail", "as": "tickets"}
    assert [ids(one["tickets"]) for one in people.aggregate([{"$lookup": joined}])] == [[1, 2]] * 20
    assert ids(next(people.aggregate([{"$lookup": {"from": "ticket", "pipeline": inner, "as": "t"}}]))["t"]) == [3]
    assert ids(next(desk.collection("ticket").aggregate([{"$facet": {"top": inner}}]))["top"]) == [3]
    assert next(desk.collection("ticket").aggregate([{"$sortByCount": "$mail"}])) == {"_id": "Ada@x", "count": 2}
    people.database.create_collection("levels", viewOn="ticket", pipeline=[{"$set": {"level": "$priority"}}])
    assert ids(desk.collection("levels").find({"level": {"$gt": "low"}}, sort=[("level", -1)])) == [3, 2]


def test_a_text_that_is_no_label_equals_nothing_and_is_no_bound(desk: phantomdb.Database) -> None:
    tickets = desk.collection("ticket")
    assert ids(tickets.find({"priority": {"$in": ["hihg", "low"]}})) == [1]
    with pytest.raises(BadValue, match="hihg"):
        tickets.delete_many({"priority": {"$lt": "hihg"}})


@pytest.mark.parametrize(
    "stage",
    [
        {"$set": {"most": {"$max": "$past"}}},
        {"$group": {"_id": None, "all": {"$addToSet": "$mail"}}},
        {"$bucketAuto": {"groupBy": "$priority", "buckets": 2}},
        {"$setWindowFields": {"sortBy": {"priority": 1}, "output": {"place": {"$rank": {}}}}},
    ],
)
def test_an_operator_that_would_compare_the_texts_is_refused(desk: phantomdb.Database, stage: dict) -> None:
    with pytest.raises(CommandNotSupported, match="cannot compare values of the type"):
        list(desk.collection("ticket").aggregate([stage]))


def test_projections_and_change_streams_compare_in_the_type_of_the_column(desk: phantomdb.Database) -> None:
    tickets, above = desk.collection("ticket"), {"$gt": "medium"}
    assert tickets.find_one(1, {"past": {"$elemMatch": above}})["past"] == ["high"]
    with tickets.watch([{"$match": {"fullDocument.priority": above}}]) as events:
        tickets.insert_many([{"id": 5, "priority": "low"}, {"id": 6, "priority": "high"}])
        assert events.try_next()["fullDocument"]["id"] == 6
    assert tickets.find_one_and_delete({"id": 6}, {"urgent": {"$gt": ["$priority", "medium"]}})["urgent"] is True


def test_a_float_finds_the_element_of_a_vector_that_it_has_become(typed: phantomdb.Database) -> None:
    typed.sql("CREATE TABLE spot (id int PRIMARY KEY, v vector(2), h halfvec)")
    typed.collection("spot").insert_one({"id": 1, "v": [0.1, 0.2], "h": [0.3]})
    assert ids(typed.collection("spot").find({"v": [0.1, 0.2], "h": 0.3})) == [1]


def test_a_month_equals_30_days_as_in_sql(typed: phantomdb.Database) -> None:
    typed.sql("CREATE TABLE rent (id int PRIMARY KEY, span interval); INSERT INTO rent VALUES (1, '1 mon'), (2, '1 h')")
    rents = typed.collection("rent")
    rents.update_many({}, {"$max": {"span": Interval(0, 30, 0)}})
    assert [rent["span"] for rent in rents.find({"span": Interval(1, 0, 0)})] == [(1, 0, 0), (0, 30, 0)]
