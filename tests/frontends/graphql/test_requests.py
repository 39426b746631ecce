"""Requests that are refused, limited, explained, named by a hash; fields in Python; collections and views."""

from __future__ import annotations

import random
import re
import time
from collections.abc import Iterator
from dataclasses import replace
from decimal import Decimal
from typing import Any

import pytest
from graphql import GraphQLSchema, validate_schema

import phantomdb
from phantomdb import Context
from phantomdb.frontends.graphql.limits import Limits
from tests.support.graphql import Example, codes_of, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("lowest", "newest")

ERRORS = """
{ flight { id }
! GRAPHQL_PARSE_FAILED []

{ flight { nothing } }
! GRAPHQL_VALIDATION_FAILED []

query a { __typename } query b { __typename }
! OPERATION_RESOLUTION_FAILURE []

query ($id: Int!) { flightById(id: $id) { id } }
$ {"id": "x"}
! BAD_USER_INPUT []

query ($id: Int!) { flightById(id: $id) { id } }
! BAD_USER_INPUT []

{ flight(where: {miles: {gt: null}}) { id } }
! BAD_USER_INPUT []

{ flight(limit: -1) { id } }
! invalid_limit ["flight"]
-> null

{ flight(where: {number: {regex: "("}}) { id } ok: airline(limit: 1) { code } }
! invalid_regular_expression ["flight"]
-> null

{ flightById(id: 1, asOf: "2001-01-01") { id } airline(limit: 1) { code } }
! snapshot_too_old ["flightById"]
-> {"flightById": null, "airline": [{"code": "AA"}]}

# null goes up to the nearest field that may have it

{ nan(limit: 1) { id value } }
! not_finite ["nan", 0, "value"]
-> {"nan": [{"id": 1, "value": null}]}

{ nanById(id: 2) { id must } airline(limit: 1) { code } }
! not_finite ["nanById", "must"]
-> {"nanById": null, "airline": [{"code": "AA"}]}
"""


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database() as made:
        made.sql("CREATE TABLE nan (id integer PRIMARY KEY, value double precision, must double precision NOT NULL)")
        made.sql("INSERT INTO nan VALUES (1, 'nan', 1), (2, 1, 'infinity')")
        made.compact()  # from here on it refuses moments of long ago
        yield made


@pytest.mark.parametrize("example", examples(ERRORS), ids=str)
def test_wrong_requests_give_their_exact_errors(db: phantomdb.Database, example: Example) -> None:
    example.check(db)


def test_the_schema_is_valid(db: phantomdb.Database) -> None:
    made = db.frontend("graphql").schema.graphql.to_kwargs()
    made["assume_valid"] = False
    assert validate_schema(GraphQLSchema(**made)) == []


# -------------------------------------------------------------------- limits


@pytest.mark.parametrize(
    "limits, text, code",
    [
        (Limits(depth=2), "{ flight { booking { id } } }", "query_too_deep"),
        (Limits(fields=3), "{ a: airline { code } b: airline { code } }", "too_many_fields"),
        (Limits(cost=1000), "{ airline(limit: 100) { flight(limit: 100) { id } } }", "query_too_costly"),
        (Limits(page_rows=2), "{ airline(limit: 3) { code } }", "page_too_large"),
        (Limits(page_rows=2), "{ airline { code } }", "too_many_rows"),
        (Limits(page_rows=2), "{ airline(limit: 1) { code flight { id } } }", None),
        (Limits(page_rows=2), '{ airline(where: {code: {eq: "UA"}}) { code flight { id } } }', "too_many_rows"),
        (Limits(page_rows=2), "{ flightConnection(first: 3) { nodes { id } } }", "page_too_large"),
        (Limits(tokens=6), "{ airline { code } }", None),
        (Limits(tokens=5), "{ airline { code } }", "GRAPHQL_PARSE_FAILED"),
        (Limits(text_bytes=5), "{ airline { code } }", "document_too_large"),
        (Limits(introspection=False), "{ __schema { queryType { name } } }", "introspection_disabled"),
        (Limits(introspection=False), "{ __typename }", None),
        (Limits(persisted_only=True), "{ __typename }", "PERSISTED_QUERY_NOT_FOUND"),
        (Limits(written_rows=0), 'mutation { insertAirline(rows: {code: "1", name: ""}) { code } }', "too_many_rows"),
        (Limits(timeout_s=1e-6), "{ airline { code } }", "statement_timeout"),
    ],
)
def test_requests_beyond_a_limit_are_refused(
    db: phantomdb.Database, limits: Limits, text: str, code: str | None
) -> None:
    session = db.frontend("graphql")
    session.limits = limits
    try:
        assert codes_of(db, text) == ([] if code is None else [code])
    finally:
        session.limits = Limits()


def test_a_mutation_of_too_many_rows_says_what_to_do(db: phantomdb.Database) -> None:
    session = db.frontend("graphql")
    session.limits = Limits(page_rows=1)
    try:
        [error] = db.graphql('mutation { updateAirline(where: {}, set: {name: "Same"}) { code } }').errors
    finally:
        session.limits = Limits()
    assert "change fewer rows" in error["message"] and "offset" not in error["message"]
    assert db.sql("SELECT FROM airline WHERE name = 'Same'").fetchall() == []


@pytest.mark.slow
@pytest.mark.heavy
def test_bad_requests_end_in_time(db: phantomdb.Database) -> None:
    """Whatever a text does to be slow is refused, or done, within a few seconds."""
    deep = "{ flight { airlineByAirlineCode " * 200
    texts = [
        "{ " + "a: airline { code } " * 800 + "}",
        "{ " + " ".join(f"a{number}: airline {{ code }}" for number in range(800)) + " }",
        deep + "{ code }" + " } }" * 200,
        "{ airline(where: " + "{not: " * 3000 + "{}" + "}" * 3000 + ") { code } }",
        "{ airline(where: {code: {in: [" + '"x" ' * 3000 + "]}}) { code } }",
        "{ ...a } " + " ".join(f"fragment {name} on Query {{ ...{other} }}" for name, other in ("ab", "bc", "ca")),
        "{ ...f0 } "
        + " ".join(f"fragment f{n} on Query {{ ...f{n + 1} ...f{n + 1} }}" for n in range(60))
        + " fragment f60 on Query { __typename }",
        "query (" + " ".join(f"$v{number}: Int" for number in range(3000)) + ") { __typename }",
    ]
    for text in texts:
        began = time.process_time()
        db.graphql(text)
        assert time.process_time() - began < 10, text[:60]
    nested: Any = {}
    for _ in range(5000):
        nested = {"not": nested}
    assert codes_of(db, "query ($where: AirlineWhere) { airline(where: $where) { code } }", {"where": nested}) == [
        "BAD_USER_INPUT"
    ]


DAMAGED = """query ($where: FlightWhere, $size: Int) { flight(where: $where, orderBy: [{miles: DESC}], limit: $size) {
    id price booking { passenger } airlineByAirlineCode { name flightAggregate { count } } }
    flightConnection(first: 2, where: {or: [{miles: {gt: 5}}, {number: {like: "U%"}}]}) { edges { cursor node { id } } }
    flightGroups(orderBy: [{count: ASC}]) { key { origin } count sum { miles } } }"""
STRANGE = [
    None,
    0,
    -1,
    2**70,
    float("nan"),
    "",
    "\ud800",
    [None],
    {},
    {"miles": {"eq": 2**31}},
    {"or": []},
    b"x",
    object(),
]


@pytest.mark.slow
def test_damaged_requests_cause_no_internal_error(db: phantomdb.Database) -> None:
    """Tokens lost, doubled and exchanged, variables of any class: an answer, or errors with a code of their own."""
    choose = random.Random(7)
    tokens = re.findall(r'\w+|"[^"]*"|[^\s\w]', DAMAGED)
    for _ in range(250):
        parts = list(tokens)
        for _ in range(choose.randrange(3)):
            place = choose.randrange(len(parts))
            parts[place : place + choose.randrange(2)] = choose.choices(
                [*tokens, "null", "-1", "1e400"], k=choose.randrange(2)
            )
        variables = {name: choose.choice(STRANGE) for name in ("where", "size") if choose.random() < 0.5}
        assert "internal" not in codes_of(db, " ".join(parts), variables), (" ".join(parts), variables)


# -------------------------------------------------------------------- names, hashes, plans


def test_a_persisted_query_runs_by_its_hash(db: phantomdb.Database) -> None:
    session = db.frontend("graphql")
    text = "query ($code: String!) { airlineByCode(code: $code) { name } }"
    named = {"persistedQuery": {"version": 1, "sha256Hash": "0" * 64}}
    assert session.execute(None, extensions=named).errors[0]["extensions"]["code"] == "PERSISTED_QUERY_NOT_FOUND"
    assert session.execute(text, {"code": "UA"}, extensions=named).errors[0]["extensions"]["code"] == "BAD_USER_INPUT"
    named["persistedQuery"]["sha256Hash"] = session.persist(text)
    session.limits = replace(session.limits, persisted_only=True)
    try:
        assert session.execute(None, {"code": "UA"}, None, named).data == {"airlineByCode": {"name": "United"}}
        assert session.execute(text, {"code": "UA"}).errors is None
    finally:
        session.limits = Limits()


def test_explain_adds_the_plan_to_the_response(db: phantomdb.Database) -> None:
    response = db.graphql("query @explain { flight(limit: 2) { id airlineByAirlineCode { name } } }")
    assert response.data == {
        "flight": [
            {"id": 1, "airlineByAirlineCode": {"name": "United"}},
            {"id": 2, "airlineByAirlineCode": {"name": "American"}},
        ]
    }
    assert response.extensions is not None
    tree = response.extensions["explain"]["flight"]
    assert (tree["node"], tree["rows"], [part["node"] for part in tree["inputs"]]) == (
        "Nested Loop (left)",
        2,
        ["Limit", "Scan on airline"],
    )


# -------------------------------------------------------------------- fields in Python


def test_fields_written_in_python_are_resolved() -> None:
    with graphql_database() as db:
        app = phantomdb.App()

        @app.field("flight")
        def price_in(price: Decimal | None, *, rate: Decimal = Decimal(2)) -> Decimal | None:
            """In another currency."""
            if rate < 0:
                raise ValueError("a secret")
            return price and price * rate

        @app.query
        def greeting(name: str = "you") -> str:
            return f"hello {name}"

        @app.mutation
        def cancel(context: Context, flight: int) -> int:
            return context.sql("DELETE FROM booking WHERE flight_id = ?", (flight,)).row_count

        app.start(db)
        text = """query ($rate: Decimal, $name: String) {
            flight(limit: 1) { priceIn(rate: $rate) } greeting(name: $name) }"""
        for rate, name, price in (("3", "Ann", "599.70"), ("0.5", "Bob", "99.950")):
            assert data_of(db, text, {"rate": rate, "name": name}) == {
                "flight": [{"priceIn": price}],
                "greeting": f"hello {name}",
            }
        response = db.graphql("{ flight(limit: 1) { id priceIn(rate: -1) } greeting }")
        assert response.data == {"flight": [{"id": 1, "priceIn": None}], "greeting": "hello you"}
        assert b"secret" not in response.json and b'"internal"' in response.json
        # statements of a function belong to the transaction of the request
        failing = 'mutation { cancel(flight: 1) insertAirline(rows: {code: "UA", name: ""}) { code } }'
        assert codes_of(db, failing) == ["unique_violation"]
        assert data_of(db, "{ bookingAggregate { count } }") == {"bookingAggregate": {"count": 3}}
        assert data_of(db, "mutation { cancel(flight: 1) }") == {"cancel": 2}


# -------------------------------------------------------------------- views, collections


def test_a_view_is_queried_like_a_table() -> None:
    with graphql_database() as db:
        db.sql("""CREATE VIEW long_flight AS SELECT f.id, a.name AS airline FROM flight f
                  JOIN airline a ON a.code = f.airline_code WHERE miles > 2000""")
        assert data_of(db, '{ longFlight(where: {airline: {eq: "United"}}) { id } longFlightAggregate { count } }') == {
            "longFlight": [{"id": 1}],
            "longFlightAggregate": {"count": 2},
        }


def test_a_collections_type_follows_its_fields() -> None:
    """Its type has the fields that are known, and follows them."""
    with graphql_database("") as db:
        people = db.collection("people")
        people.insert_many([{"_id": 1, "name": "Ada", "age": 36, "tags": ["a"]}, {"_id": 2, "name": "Bob"}])
        assert data_of(db, '{ people(where: {name: {like: "A%"}, age: {gt: 30}}) { _id name age tags } }') == {
            "people": [{"_id": "1", "name": "Ada", "age": "36", "tags": ["a"]}]
        }
        assert data_of(db, "{ people(orderBy: [{name: DESC}]) { name } peopleById(_id: 1) { name } }") == {
            "people": [{"name": "Bob"}, {"name": "Ada"}],
            "peopleById": {"name": "Ada"},
        }
        people.insert_one({"_id": 3, "email": "c@example.org"})
        assert data_of(db, "{ people(where: {email: {isNull: false}}) { email } }") == {
            "people": [{"email": "c@example.org"}]
        }


def test_documents_and_tables_are_joined_by_references() -> None:
    """By declared references, in both directions; written together, and read by either executor."""
    with graphql_database() as db:
        db.collection("town").insert_many([{"_id": 1, "name": "Paris"}, {"_id": 2, "name": "Rome"}])
        db.collection("people").insert_many(
            [{"_id": "a", "name": "Ada", "town_id": 1, "flies": "UA"}, {"_id": "b", "town_id": 9, "flies": 5}]
        )
        db.sql("""ALTER TABLE people ADD FOREIGN KEY (town_id) REFERENCES town NOT ENFORCED;
                  ALTER TABLE people ADD FOREIGN KEY (flies) REFERENCES airline NOT ENFORCED""")
        text = """{ people { town { name } airlineByFlies { name } } town { people { name } }
                    airline(where: {people: {name: {eq: "Ada"}}}) { code people { _id } } }"""
        expected = {
            "people": [
                {"town": {"name": "Paris"}, "airlineByFlies": {"name": "United"}},
                {"town": None, "airlineByFlies": None},
            ],
            "town": [{"people": [{"name": "Ada"}]}, {"people": []}],
            "airline": [{"code": "UA", "people": [{"_id": "a"}]}],
        }
        for executor in ("row", "vector"):
            db.sql(f"SET phantomdb.executor = {executor}")
            assert data_of(db, text) == expected
        db.sql("RESET phantomdb.executor")
        assert data_of(
            db,
            """mutation {
            insertPeople(rows: [{_id: "e", name: "Eve", town: {_id: 3, name: "Oslo"}}, {_doc: {_id: "x", a: {b: 1}}}]) {
                _doc town { name } }
            updatePeople(where: {name: {eq: "Eve"}}, set: {name: "Eva"}) { name }
            deletePeopleById(_id: "x") { _id }
            upsertTown(rows: [{_id: 3, name: "Bergen"}]) { name people { name } } }""",
        ) == {
            "insertPeople": [
                {"_doc": {"_id": "e", "name": "Eve", "town_id": 3}, "town": {"name": "Oslo"}},
                {"_doc": {"_id": "x", "a": {"b": 1}}, "town": None},
            ],
            "updatePeople": [{"name": "Eva"}],
            "deletePeopleById": {"_id": "x"},
            "upsertTown": [{"name": "Bergen", "people": [{"name": "Eva"}]}],
        }
        assert data_of(
            db,
            """mutation {
            updateTownById(_id: 1, set: {people: {delete: {name: {eq: "Ada"}}, connect: {_id: {eq: "b"}},
                                                  insert: {_id: "f", name: "Fay"}}}) { people { _id } }
            updatePeopleById(_id: "e", set: {town: {update: {name: "Oslo"}},
                                             airlineByFlies: {connect: {code: {eq: "XX"}}}}) {
                _doc town { name } } }""",
        ) == {
            "updateTownById": {"people": [{"_id": "b"}, {"_id": "f"}]},
            "updatePeopleById": {
                "_doc": {"_id": "e", "name": "Eva", "town_id": 3, "flies": "XX"},
                "town": {"name": "Oslo"},
            },
        }


def test_rows_of_relations_are_found_by_object_ids() -> None:
    with graphql_database("") as db:
        town = db.collection("town").insert_one({"name": "Paris"}).inserted_id
        db.collection("people").insert_one({"_id": 1, "town_id": town})
        db.sql("ALTER TABLE people ADD FOREIGN KEY (town_id) REFERENCES town NOT ENFORCED")
        assert data_of(
            db,
            """mutation { updatePeopleById(_id: 1, set: {town: {update: {name: "Rome"}}}) {
            town { name } } }""",
        ) == {"updatePeopleById": {"town": {"name": "Rome"}}}


def test_references_inside_documents_are_followed() -> None:
    with graphql_database() as db:
        db.collection("people").insert_one({"_id": 1, "home": {"near": "JFK", "street": "5th"}})
        db.sql("ALTER TABLE people ADD FOREIGN KEY (home.near) REFERENCES airport NOT ENFORCED")
        assert data_of(
            db,
            """mutation {
            insertAirport(rows: {code: "ORD", name: "O'Hare", people: {_id: 2}}) { people { _doc } }
            updatePeopleById(_id: 1, set: {airportByHomeNear: {connect: {code: {eq: "ORD"}}}}) { _doc } }""",
        ) == {
            "insertAirport": [{"people": [{"_doc": {"_id": 2, "home": {"near": "ORD"}}}]}],
            "updatePeopleById": {"_doc": {"_id": 1, "home": {"near": "ORD", "street": "5th"}}},
        }


def test_a_table_that_refers_to_itself_is_read_and_written() -> None:
    with graphql_database("CREATE TABLE person (id integer PRIMARY KEY, boss_id integer REFERENCES person)") as db:
        assert data_of(db, "mutation { insertPerson(rows: {id: 2, boss: {id: 1}, person: [{id: 3}]}) { id } }") == {
            "insertPerson": [{"id": 2}]
        }
        assert data_of(db, "{ person { id boss { id } person { id } } }") == {
            "person": [
                {"id": 1, "boss": None, "person": [{"id": 2}]},
                {"id": 2, "boss": {"id": 1}, "person": [{"id": 3}]},
                {"id": 3, "boss": {"id": 2}, "person": []},
            ]
        }
        assert data_of(
            db,
            """mutation {
            updatePerson(where: {}, set: {boss: {connect: {id: {eq: 1}}}}) { id boss { id } }
            updatePersonById(id: 1, set: {bossId: null, boss: {update: {id: 7}}, person: {
                update: {where: {id: {eq: 3}}, set: {id: 30}}, delete: {id: {eq: 2}}, insert: {id: 4}}}) {
                boss { id } person { id } } }""",
        ) == {
            "updatePerson": [{"id": number, "boss": {"id": 1}} for number in (1, 2, 3)],
            "updatePersonById": {"boss": None, "person": [{"id": 4}, {"id": 30}]},
        }


@pytest.mark.parametrize(
    "value", ["x: 1e400", f"x: -1{'0' * 400}", "extra: 1e400", "extra: {a: [1e400]}"], ids=lambda value: value[:20]
)
def test_a_number_that_no_float_holds_is_refused(value: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (x double precision, extra jsonb, exact numeric)")
        for _ in range(3):  # later, the constants are variables
            result = db.graphql(f"mutation {{ insertTMany(rows: {{{value}}}) {{ count }} }}")
            assert result.errors[0]["extensions"]["code"] == "GRAPHQL_VALIDATION_FAILED"
            assert db.graphql("mutation { insertTMany(rows: {x: 1e308, exact: 1e400}) { count } }").errors is None
