"""Collections in GraphQL: a schema that stays what it is while documents come and go, of any types."""

from __future__ import annotations

import datetime
from typing import Any

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.graphql.planning import compiler
from phantomdb.query.engine.field_types import MANY_DOCUMENTS
from phantomdb.query.values import ANY
from tests.support.graphql import data_of, graphql_database

pytestmark = pytest.mark.variants("lowest", "newest")

QUERY = """query ($age: BigInt, $id: BigInt!) {
    person(where: {age: {gt: $age}}, orderBy: [{age: ASC}]) { _id name age tags }
    personById(_id: $id) { name } }"""
VARIABLES = {"age": 47, "id": 29}
FOUND = [{"_id": str(n), "name": f"n{n}", "age": str(n + 20), "tags": ["a"]} for n in (28, 29)]


def test_one_odd_document_does_not_change_the_inferred_types() -> None:
    files = MemoryFileSystem()
    with phantomdb.open("/db", file_system=files) as db:
        person = db.collection("person")
        people = [{"_id": n, "name": f"n{n}", "age": 20 + n, "tags": ["a"]} for n in range(30)]
        person.insert_many(people)
        expected = {"person": FOUND, "personById": {"name": "n29"}}
        assert data_of(db, QUERY, VARIABLES) == expected
        for odd in (
            {"age": "forty"},
            {"age": 1.5},
            {"age": [99]},
            {"age": {"years": 99}},
            {"tags": "red"},
            {"age": datetime.datetime(2020, 1, 1)},
            {"name": {"first": "x"}},
            {"_id": "settings"},
            {"_id": ObjectId()},
            {"_id": {"a": 1}},
        ):
            person.insert_one({"_id": 100, **odd})
            assert data_of(db, QUERY, VARIABLES) == expected
            assert len(db.graphql("{ person { _id } }").data["person"]) == 31
            if "age" in odd:
                response = db.graphql("{ person(where: {_id: {eq: 100}}) { age _doc } }")
                assert response.data["person"][0]["age"] is None and response.data["person"][0]["_doc"]["age"]
                assert response.errors[0]["extensions"]["code"] == "other_type"
                with db.transaction() as transaction:  # which has written one itself
                    transaction.collection("person").insert_one({"_id": 101, "age": "x"})
                    assert data_of(transaction, QUERY, VARIABLES) == expected
                    transaction.rollback()
            person.delete_one(person.find_one({**odd}))
    with phantomdb.open("/db", file_system=files) as db:
        person = db.collection("person")
        person.insert_one({"_id": 100, "age": "forty"})
        assert data_of(db, QUERY, VARIABLES) == expected
        person.delete_many({})
        assert data_of(db, QUERY, VARIABLES) == {"person": [], "personById": None}
        db.sql("DROP TABLE person")
        db.collection("person").insert_many([{"_id": str(n), "age": "x"} for n in range(30)])
        assert data_of(db, '{ person(where: {age: {like: "x"}}, limit: 1) { age } }') == {"person": [{"age": "x"}]}


def test_types_inferred_from_few_documents_change_with_more() -> None:
    """The first ones may be those that are odd."""
    with graphql_database("") as db:
        item = db.collection("item")
        item.insert_many([{"_id": n, "price": 5, "name": None} for n in range(MANY_DOCUMENTS - 1)])
        assert data_of(db, "{ item(limit: 1) { price name } }") == {"item": [{"price": "5", "name": None}]}
        item.insert_many([{"price": 1.5, "name": "x"} for _ in range(MANY_DOCUMENTS)])
        assert data_of(db, "{ item(limit: 1) { price } }") == {"item": [{"price": 5.0}]}


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ("age: {gt: 22}", [23, 24]),
        ("age: {lte: 1}", [0, 1]),
        ("age: {lt: 2}", [0, 1, 101]),
        ('name: {gt: "n8"}', [9, 102]),
        ('name: {lt: "n1"}', [0]),
        ('at: {gte: "2020-01-25T00:00:00Z"}', [24, 104]),
        ('at: {lt: "2020-01-02T00:00:00Z"}', [0]),
    ],
)
def test_comparisons_match_only_values_of_a_comparable_type(condition: str, expected: list[int]) -> None:
    odd: list[Any] = [5, 1.5, "x", None, datetime.datetime(2021, 1, 1), ObjectId(), True, [1], {"a": 1}, b"x"]
    with graphql_database("") as db:
        things = db.collection("thing")
        things.insert_many(
            [{"_id": n, "age": n, "name": f"n{n}", "at": datetime.datetime(2020, 1, 1 + n)} for n in range(25)]
        )
        assert data_of(db, "{ thing(limit: 1) { _id } }") == {"thing": [{"_id": "0"}]}
        things.insert_many([{"_id": 100 + n, "age": v, "name": v, "at": v} for n, v in enumerate(odd)])
        found = data_of(db, f"{{ thing(where: {{{condition}}}) {{ _id }} }}")["thing"]
        assert [row["_id"] for row in found] == [str(number) for number in expected]


KNOWN, OTHER = ObjectId("6b2af1cc5bce143e355db3b6"), ObjectId("6b2af1cc5bce143e355db3b7")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("type_", "condition", "value", "expected"),
    [
        ("String", "tags: {has: $value}", "red", [1]),
        ("[String]", "tags: {hasAll: $value}", ["dry", "red"], [1]),
        ("[String]", "tags: {hasAll: $value}", [], [1, 2]),
        ("[String]", "tags: {hasAny: $value}", ["dry", "green"], [1, 2]),
        ("[String]", "tags: {hasAny: $value}", [], []),
        ("String", "not: {tags: {has: $value}}", "red", [2]),
        ("DateTime", "at: {has: $value}", "2020-01-01T00:00:00Z", [1]),
        ("ObjectId", "by: {has: $value}", str(KNOWN), [1]),
        ("[ObjectId]", "by: {hasAny: $value}", [str(OTHER)], [1, 2]),
        ("Float", "n: {has: $value}", 7, [2]),
        ("Boolean", "ok: {has: $value}", True, [1]),
        ("JSON", "any: {has: $value}", "a", [1]),
        ("JSON", "any: {has: $value}", {"b": 1}, [1]),
    ],
)
def test_filters_match_elements_of_arrays(type_: str, condition: str, value: Any, expected: list[int]) -> None:
    with graphql_database("") as db:
        db.collection("note").insert_many(
            [
                {
                    "_id": 1,
                    "tags": ["red", "dry"],
                    "at": [datetime.datetime(2020, 1, 1)],
                    "by": [KNOWN, OTHER],
                    "n": [1, 2.5],
                    "ok": [True],
                    "any": [1, "a", {"b": 1}],
                },
                {"_id": 2, "tags": ["green"], "at": [], "by": [OTHER], "n": [7.0], "ok": [False, None], "any": []},
                {"_id": 3},
            ]
        )
        text = f"query ($value: {type_}) {{ note(where: {{{condition}}}) {{ _id }} }}"
        assert [int(row["_id"]) for row in data_of(db, text, {"value": value})["note"]] == expected


def test_collections_are_aggregated_and_grouped() -> None:
    with graphql_database("") as db:
        sales = db.collection("sale")
        sales.insert_many(
            [
                {
                    "_id": n,
                    "amount": 10 * n,
                    "shop": n % 2,
                    "price": n + 0.5,
                    "name": f"n{n}",
                    "at": datetime.datetime(2020, 1, 1 + n),
                }
                for n in range(25)
            ]
        )
        assert data_of(
            db,
            """{ saleAggregate { count sum { amount price } avg { price } min { amount name at }
            max { amount name at } countDistinct { shop } } }""",
        ) == {
            "saleAggregate": {
                "count": 25,
                "sum": {"amount": "3000", "price": 312.5},
                "avg": {"price": 12.5},
                "min": {"amount": "0", "name": "n0", "at": "2020-01-01T00:00:00+00:00"},
                "max": {"amount": "240", "name": "n9", "at": "2020-01-25T00:00:00+00:00"},
                "countDistinct": {"shop": 2},
            }
        }
        assert data_of(
            db,
            """{ saleGroups(orderBy: [{key: {shop: DESC}}], having: {max: {amount: {gt: 5}}}) {
            max { amount } } }""",
        ) == {"saleGroups": [{"max": {"amount": "230"}}, {"max": {"amount": "240"}}]}
        assert data_of(db, "{ saleGroups(where: {_id: {lt: 1}}) { key { shop price } } }") == {
            "saleGroups": [{"key": {"shop": "0", "price": 0.5}}]
        }
        sales.insert_many([{"amount": "many", "price": [1], "name": 5, "at": True}, {"amount": 0.25}])
        assert data_of(db, "{ saleAggregate { count sum { amount price } max { name at } } }") == {
            "saleAggregate": {
                "count": 27,
                "sum": {"amount": "3000.25", "price": 312.5},
                "max": {"name": "n9", "at": "2020-01-25T00:00:00+00:00"},
            }
        }


FIELDS = """
{ thing { _id whole part text day flag mixed odd inner } }
{ thing(where: {whole: {gt: 3, lte: 40}}, orderBy: [{part: DESC}], limit: 5) { _id part } }
{ thing(where: {part: {in: [1.5, 3, 4.5]}}) { _id } also: thing(where: {whole: {notIn: [3, 4]}}, limit: 3) { _id } }
{ thing(where: {text: {like: "t%3", gt: "t1"}}, orderBy: [{text: DESC}]) { _id text } }
{ thing(where: {text: {contains: "2", iregex: "^T"}}) { text } }
{ thing(where: {day: {gte: "2024-01-05T00:00:00Z", lt: "2024-01-09T00:00:00Z"}}) { _id day } }
{ thing(where: {flag: {eq: true}, whole: {ne: null}}, offset: 2, limit: 2) { _id whole } }
{ thing(where: {or: [{whole: {isNull: true}}, {mixed: {gt: 20}}, {odd: {eq: 7}}]}, orderBy: [{odd: ASC}]) { _id odd } }
{ thing(where: {odd: {gt: 25}}) { _id } thingAggregate { sum { odd whole part } avg { whole part mixed } } }
{ thingAggregate(where: {text: {lt: "t3"}}) { count min { text day part } max { whole odd } } }
{ thingAggregate { countDistinct { mixed odd } } }
{ thing(orderBy: [{odd: DESC}], limit: 3) { _id _doc odd } thingGroups(limit: 2) { key { odd _doc } count } }
{ thingGroups(orderBy: [{sum: {part: DESC}}], limit: 4) { key { flag whole } sum { part whole } avg { odd } } }
{ thingGroups(having: {sum: {whole: {gt: 5}}}) { key { mixed } sum { whole } } }
{ thingConnection(first: 3, orderBy: [{part: DESC}], where: {part: {gt: 2}}) { nodes { _id } pageInfo { endCursor } } }
"""


@pytest.mark.slow
def test_typed_and_untyped_field_reads_give_the_same_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    """And give what they give when any value is expected, odd ones among them."""

    def things(db: phantomdb.Database) -> None:
        day = datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC)
        db.collection("thing").insert_many(
            [
                {
                    "_id": n,
                    "whole": n,
                    "part": n * 1.5,
                    "text": f"t{n}",
                    "day": day + datetime.timedelta(n),
                    "flag": n % 2 == 0,
                    "mixed": n if n % 3 else n + 0.5,
                    "odd": n,
                    "inner": {"deep": n},
                }
                for n in range(40)
            ]
        )
        db.collection("thing").insert_many([{"_id": 50, "whole": None, "part": 3}, {"_id": 51}])

    def answers(db: phantomdb.Database) -> list[bytes]:
        return [db.graphql(text).json for text in FIELDS.strip().splitlines() * 2]

    with graphql_database("") as db:
        things(db)
        typed = answers(db)
        db.collection("thing").update_one({"_id": 30}, {"$set": {"odd": "thirty"}})
        db.collection("thing").update_one({"_id": 31}, {"$set": {"odd": 31.5, "text": 5}})
        odd = answers(db)
        page = """query ($after: Cursor) { thingConnection(first: 1, after: $after, orderBy: [{odd: DESC_NULLS_LAST}]) {
            nodes { _id } pageInfo { endCursor } } }"""
        first = data_of(db, page)["thingConnection"]
        db.sql("CREATE TABLE other (id integer PRIMARY KEY)")  # the schema is a new one
        second = data_of(db, page, {"after": first["pageInfo"]["endCursor"]})["thingConnection"]
        assert first["nodes"] + second["nodes"] == [{"_id": "30"}, {"_id": "39"}]
    assert typed != odd
    monkeypatch.setattr(compiler, "read_type", lambda _: ANY)
    with graphql_database("") as db:
        things(db)
        assert typed == answers(db)
        db.collection("thing").update_one({"_id": 30}, {"$set": {"odd": "thirty"}})
        db.collection("thing").update_one({"_id": 31}, {"$set": {"odd": 31.5, "text": 5}})
        assert odd == answers(db)


@pytest.mark.slow
@pytest.mark.parametrize(
    "condition, order",
    [
        ("price: {eq: 1500}", ""),
        ("price: {eq: 1500}", "name: ASC"),
        ("price: {eq: 1500}, name: {ne: null}", "_id: DESC"),
        ('name: {eq: "n7"}', ""),
        ("shop: {eq: 7}", ""),
        ("price: {in: [1500, 1507]}", ""),
        ('tags: {has: "t7"}', ""),
        ('tags: {hasAll: ["t7", "all"]}', ""),
    ],
)
def test_a_list_with_a_limit_uses_the_index(condition: str, order: str) -> None:
    with graphql_database("") as db:
        part = db.collection("part")
        part.insert_many(
            [
                {"_id": n, "price": n * 7 % 3000, "name": f"n{n}", "shop": n % 30, "tags": [f"t{n}", "all", None]}
                for n in range(3000)
            ]
        )
        for name in ("price", "name", "shop", "tags"):
            part.create_index(name)
        order = f", orderBy: [{{{order}}}]" if order else ""
        result = db.graphql(f"query @explain {{ part(where: {{{condition}}}, limit: 1{order}) {{ _id }} }}")
        assert len(result.data["part"]) == 1 and b"1 equal" in result.json
        assert data_of(db, "{ part(where: {tags: {hasAny: [null]}}, limit: 1) { _id } }") == {"part": [{"_id": "0"}]}
        assert data_of(db, '{ part(where: {tags: {hasAny: ["t7", "t8"]}}) { _id } }') == {
            "part": [{"_id": "7"}, {"_id": "8"}]
        }


def test_an_index_gives_the_order_while_no_document_has_an_array() -> None:
    with graphql_database("") as db:
        part = db.collection("part")
        part.insert_many([{"_id": n, "price": n * 7 % 300} for n in range(300)])
        part.create_index("price")

        def found(order: str) -> list[str]:
            return [
                row["_id"]
                for row in db.graphql(f"{{ part(limit: 2, orderBy: [{{price: {order}}}]) {{ _id price }} }}").data[
                    "part"
                ]
            ]

        result = db.graphql("query @explain { part(limit: 2, orderBy: [{price: DESC_NULLS_LAST}]) { _id } }")
        assert b"index part.price_1 of part: all, backwards" in result.json
        assert found("DESC_NULLS_LAST") == ["257", "214"] and found("ASC") == ["0", "43"]
        part.update_one({"_id": 5}, {"$set": {"price": None}})
        assert found("DESC") == ["5", "257"] and found("ASC_NULLS_FIRST") == ["5", "0"]
        part.update_one({"_id": 5}, {"$set": {"price": [1, 1000]}})
        assert found("DESC_NULLS_LAST") == ["5", "257"] == found("DESC")  # an array comes behind all numbers
        assert db.sql("SELECT _id FROM part ORDER BY price DESC NULLS LAST LIMIT 2").fetchall() == [(5,), (257,)]
        assert found("ASC_NULLS_FIRST") == ["0", "43"]
