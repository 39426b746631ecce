"""Relay's nodes: every row with a primary key is found by its id, whatever the key is, and nothing else is."""

from __future__ import annotations

import datetime
from typing import Any

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.frontends.graphql.planning.slots import pack
from tests.support.graphql import codes_of, data_of, graphql_database

pytestmark = pytest.mark.variants("lowest", "newest")

NODE = "query ($id: ID!) { node(id: $id) { __typename _nodeId ...Thing } } fragment Thing on %s { %s }"


def check(db: phantomdb.Database, field: str, type_name: str, values: str) -> None:
    """Each row is the node with its id, asked for by a variable and in the text."""
    rows = data_of(db, f"{{ {field} {{ __typename _nodeId {values} }} }}")[field]
    assert rows and len({row["_nodeId"] for row in rows}) == len(rows)
    for row in rows:
        text = NODE % (type_name, values)
        assert data_of(db, text, {"id": row["_nodeId"]}) == {"node": row}
        assert data_of(db, f'{{ node(id: "{row["_nodeId"]}") {{ ... on Node {{ _nodeId }} }} }}') == {
            "node": {"_nodeId": row["_nodeId"]}
        }


def test_rows_are_found_by_their_id() -> None:
    with graphql_database() as db:
        check(db, "flight", "Flight", "id number airportByTarget { _nodeId }")
        check(db, "booking", "Booking", "id")
        db.sql("""CREATE TABLE thing (a text, b numeric(8, 2), c timestamptz, d uuid, e bytea, f date, g bigint,
                                      h boolean, PRIMARY KEY (a, b, c, d, e, f, g, h));
                  INSERT INTO thing VALUES
                      ('', 1.50, '2013-01-01 05:15:00.123456+01', '9f6f5a04-0b6c-4e0e-8a3c-0d6f7c0a1c11', '\\x00ff',
                       '0044-03-15', -9007199254740993, true),
                      ('é', 0, '1969-01-01 00:00:00+00', '00000000-0000-0000-0000-000000000000', '', '2013-01-31', 0,
                       false)""")
        check(db, "thing", "Thing", "a b c d e f g h")


def test_documents_are_found_by_their_id() -> None:
    identities: list[Any] = [1, "1", 1.5, ObjectId(), datetime.datetime(2013, 1, 1), {"a": 1}, True]
    with graphql_database("") as db:
        db.collection("people").insert_many([{"_id": own, "name": str(own)} for own in identities])
        check(db, "people", "People", "_id name")


def test_a_wrong_id_is_refused_or_finds_nothing() -> None:
    with graphql_database() as db:
        db.sql("CREATE VIEW few AS SELECT * FROM flight; CREATE TABLE log (line text); INSERT INTO log VALUES ('a')")
        known: str = data_of(db, "{ flightById(id: 1) { _nodeId } }")["flightById"]["_nodeId"]
        others = [
            pack(*packed)
            for packed in (  # type: ignore[arg-type]
                ("Flight", ["x"]),
                ("Flight", []),
                ("Flight", [None]),
                ("Flight", [1, 2]),
                ("Flight", [{"a": 1}]),
                ("Few", [1]),
                ("Log", [1]),
                ("Nothing", [1]),
                (5, [1]),
            )
        ]
        for wrong in ("", "x", "é", known[:-4], known.lower(), *others):
            assert codes_of(db, "query ($id: ID!) { node(id: $id) { _nodeId } }", {"id": wrong}) != [], wrong
            assert codes_of(db, f'{{ node(id: "{wrong}") {{ _nodeId }} }}') != [], wrong
        for table in ("few", "log"):
            assert codes_of(db, f"{{ {table} {{ _nodeId }} }}") == ["GRAPHQL_VALIDATION_FAILED"]
        db.sql("DELETE FROM booking; DELETE FROM flight")
        assert data_of(db, f'{{ node(id: "{known}") {{ _nodeId }} }}') == {"node": None}


def test_a_table_called_node_gets_another_name() -> None:
    with graphql_database("""CREATE TABLE node (id int PRIMARY KEY, node_id int REFERENCES node);
                             INSERT INTO node VALUES (1, 1)""") as db:
        assert data_of(db, "{ node_ { id nodeId node { id } } }") == {
            "node_": [{"id": 1, "nodeId": 1, "node": {"id": 1}}]
        }


def test_a_subscription_to_a_node_delivers_its_updates() -> None:
    with graphql_database() as db:
        known = data_of(db, "{ flightById(id: 1) { _nodeId } }")["flightById"]["_nodeId"]
        text = "subscription ($id: ID!) { node(id: $id) { ... on Flight { miles } } }"
        with db.frontend("graphql").begin(text, {"id": known}) as node:
            assert node.next(30).data == {"node": {"miles": 2475}}
            db.sql("UPDATE flight SET miles = 5 WHERE id = 1")
            assert node.next(30).data == {"node": {"miles": 5}}
