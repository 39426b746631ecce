"""Objects inside of documents: types of their own where the validator declares their fields, JSON elsewhere."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Any

import pytest
from graphql import print_type

import phantomdb
from tests.support.graphql import Example, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("lowest", "newest")

ADDRESS = {
    "bsonType": "object",
    "properties": {
        "zip": {"bsonType": "string"},
        "house_number": {"bsonType": "int"},
        "place": {"bsonType": ["object", "null"], "properties": {"lat": {"bsonType": "double"}}},
    },
}
SCRIPT = """
{ people { _id address { __typename number: houseNumber place { lat } extra } } }
-> {"people": [{"_id": "1", "address": {"__typename": "PeopleAddress", "number": "5", "place": {"lat": 48.5},
                                        "extra": {"x": [1]}}},
               {"_id": "2", "address": {"__typename": "PeopleAddress", "number": null, "place": null, "extra": null}},
               {"_id": "3", "address": null}]}

query ($lat: Float) { people(where: {address: {place: {lat: {gt: $lat}}, zip: {startsWith: "75"}}}) {
    ...Where } } fragment Where on People { address { ...Zip } } fragment Zip on PeopleAddress { zip }
$ {"lat": 40}
-> {"people": [{"address": {"zip": "75001"}}]}

{ people(orderBy: [{address: {zip: DESC_NULLS_LAST}}]) { _id } }
-> {"people": [{"_id": "1"}, {"_id": "2"}, {"_id": "3"}]}

# what nobody has declared is JSON, of which a path can be asked for

query ($path: [String!]) { people(where: {found: {at: [{path: ["a", "b"], gt: 4}]}}) {
    found b: found(path: ["a", "b"]) c: found(path: $path) none: _doc(path: ["found", "x"]) } }
$ {"path": ["a", "c"]}
-> {"people": [{"found": {"a": {"b": 5, "c": "x"}}, "b": 5, "c": "x", "none": null}]}

{ people { address } }
! GRAPHQL_VALIDATION_FAILED []

{ people { found { a } } }
! GRAPHQL_VALIDATION_FAILED []
"""


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database("") as made:
        people = made.create_collection("people", validator={"$jsonSchema": {"properties": {"address": ADDRESS}}})
        people.insert_many(
            [
                {
                    "_id": 1,
                    "address": {"zip": "75001", "house_number": 5, "place": {"lat": 48.5}, "extra": {"x": [1]}},
                    "found": {"a": {"b": 5, "c": "x"}},
                },
                {"_id": 2, "address": {"zip": "1", "place": None}},
                {"_id": 3},
            ]
        )
        yield made


@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("example", examples(SCRIPT), ids=str)
def test_examples_give_their_exact_json(db: phantomdb.Database, example: Example, executor: str) -> None:
    db.sql(f"SET phantomdb.executor = {executor}")
    example.check(db)
    db.sql("RESET phantomdb.executor")


def test_object_types_print_as_expected(db: phantomdb.Database) -> None:
    types = db.frontend("graphql").schema.graphql.type_map
    names = ("People", "PeopleAddress", "PeopleAddressPlace", "PeopleAddressWhere", "PeopleAddressOrder")
    assert (
        "\n".join(print_type(types[name]) for name in names)
        == '''\
type People implements Node {
  """For Query.node."""
  _nodeId: ID!
  _id: BigInt!
  address: PeopleAddress
  found(path: [String!]): JSON
  _doc(path: [String!]): JSON
}
type PeopleAddress {
  zip: String
  houseNumber: BigInt
  place: PeopleAddressPlace
  extra: JSON
}
type PeopleAddressPlace {
  lat: Float
}
input PeopleAddressWhere {
  zip: StringWhere
  houseNumber: BigIntWhere
  place: PeopleAddressPlaceWhere
  extra: JSONWhere
}
input PeopleAddressOrder @oneOf {
  zip: SortOrder
  houseNumber: SortOrder
  place: PeopleAddressPlaceOrder
  extra: SortOrder
}'''
    )


def test_documents_older_than_their_validator_keep_the_declared_type() -> None:
    """Their objects may be anything, and the type stays what is declared."""
    with graphql_database("") as db:
        db.collection("people").insert_many([{"_id": 1, "address": "x"}, {"_id": 2, "address": {"zip": 5}}])
        assert data_of(db, "{ people { address } }")["people"] == [{"address": "x"}, {"address": {"zip": 5}}]
        validator = {"$jsonSchema": {"properties": {"address": ADDRESS}}}
        db.frontend("document").command({"collMod": "people", "validator": validator})
        response = db.graphql("{ people { address { zip } } }")
        assert response.data == {"people": [{"address": None}, {"address": {"zip": "5"}}]}
        assert [(error["path"], error["extensions"]["code"]) for error in response.errors or ()] == [
            (["people", 0, "address"], "other_type")
        ]


def test_clashing_names_of_fields_get_numbers() -> None:
    with graphql_database("CREATE TABLE people_address (id int PRIMARY KEY)") as db:
        inner = {"bsonType": "object", "properties": {name: {"bsonType": "int"} for name in ("zip_code", "zipCode")}}
        people = db.create_collection("people", validator={"$jsonSchema": {"properties": {"address": inner}}})
        people.insert_one({"_id": 1, "address": {"zipCode": 2, "zip_code": 1}})
        found = data_of(
            db,
            """{ people(where: {address: {zipCode2: {eq: 2}}}) {
            address { zipCode zipCode2 __typename } } }""",
        )
        assert found["people"] == [{"address": {"zipCode": "1", "zipCode2": "2", "__typename": "PeopleAddress2"}}]
        assert data_of(db, "{ peopleAddress { __typename } }") == {"peopleAddress": []}


def test_conditions_and_orders_are_the_sql_they_stand_for(db: phantomdb.Database) -> None:
    choose = random.Random(3)
    things = db.create_collection(
        "thing",
        validator={
            "$jsonSchema": {
                "properties": {
                    "a": {
                        "bsonType": "object",
                        "properties": {
                            "n": {"bsonType": "int"},
                            "b": {"bsonType": "object", "properties": {"n": {"bsonType": "int"}}},
                        },
                    }
                }
            }
        },
    )
    documents: list[dict[str, Any]] = [
        {},
        {"a": {}},
        {"a": {"b": {}}},
        *({"a": {"n": choose.randrange(4), "b": {"n": choose.randrange(4)}}} for _ in range(30)),
    ]
    things.insert_many([{"_id": number, **document} for number, document in enumerate(documents)])
    for name, sign in (("eq", "="), ("ne", "<>"), ("lt", "<"), ("gte", ">=")):
        for path, text in (("{{n: {0}}}", "{n}"), ("{{b: {{n: {0}}}}}", "{b,n}")):
            value = choose.randrange(4)
            test, order = path.format(f"{{{name}: {value}}}"), path.format("DESC_NULLS_LAST")
            found = data_of(db, f"{{ thing(where: {{a: {test}}}, orderBy: [{{a: {order}}}]) {{ _id }} }}")["thing"]
            rows = db.sql(f"""SELECT _id FROM thing WHERE (a #>> '{text}')::int {sign} {value}
                              ORDER BY (a #>> '{text}')::int DESC NULLS LAST, _id DESC""").fetchall()
            assert [row["_id"] for row in found] == [str(number) for (number,) in rows]
