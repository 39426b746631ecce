"""Queries of the GraphQL frontend: an operation and the exact JSON it gives, by either executor."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from graphql import print_type

import phantomdb
from phantomdb.core.storage.timestamps import moment_of
from tests.support.blocks import outside
from tests.support.graphql import Example, codes_of, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("no-shortcuts", "sharded", "compacting", "lowest", "newest")

SCRIPT = """
{ airline { code name } }
-> {"airline": [{"code": "AA", "name": "American"}, {"code": "UA", "name": "United"},
                {"code": "XX", "name": "Grounded"}]}

{ flight(limit: 1) { id price miles bookings: booking { id bookedAt } } }
-> {"flight": [{"id": 1, "price": "199.90", "miles": 2475, "bookings": [
       {"id": "2", "bookedAt": null}, {"id": "9007199254740993", "bookedAt": "2013-01-01T05:15:00+00:00"}]}]}

# relations in both directions, several levels deep

{ booking(where: {passenger: {eq: "Cleo"}}) {
    flight { airlineByAirlineCode { name } airportByTarget { code flightByOrigin { id airportByTarget { code } } } } } }
-> {"booking": [{"flight": {"airlineByAirlineCode": {"name": "United"}, "airportByTarget": {
       "code": "DEN", "flightByOrigin": [{"id": 4, "airportByTarget": null}]}}}]}

{ airline(orderBy: [{name: DESC}]) {
    code flight(limit: 1, orderBy: [{miles: DESC_NULLS_LAST}, {id: ASC}]) { id __typename } } }
-> {"airline": [{"code": "UA", "flight": [{"id": 1, "__typename": "Flight"}]}, {"code": "XX", "flight": []},
                {"code": "AA", "flight": [{"id": 2, "__typename": "Flight"}]}]}

# keys

{ flightById(id: 2) { number } flightByNumber(number: "UA2") { id } none: flightById(id: 9) { id } }
-> {"flightById": {"number": "AA7"}, "flightByNumber": {"id": 3}, "none": null}

# where

query ($code: String!, $miles: Int) { flight(where: {airlineCode: {eq: $code}, miles: {lt: $miles}}) { id } }
$ {"code": "UA", "miles": 2000}
-> {"flight": [{"id": 3}]}

{ flight(where: {or: [{miles: {isNull: true}}, {not: {airlineCode: {in: ["UA"]}}}]}) { id } }
-> {"flight": [{"id": 2}, {"id": 4}]}

{ flight(where: {airportByTarget: {heightFt: {gt: 100}}}) { id } }
-> {"flight": [{"id": 1}]}

{ airline(where: {not: {flight: {}}}) { code } }
-> {"airline": [{"code": "XX"}]}

{ airport(where: {name: {ilike: "%den%"}}) { code } }
-> {"airport": [{"code": "DEN"}]}

{ airport(where: {name: {startsWith: "Los", endsWith: "les", contains: " "}}) { code } }
-> {"airport": [{"code": "LAX"}]}

{ airport(where: {name: {iregex: "^[dk]en"}}) { code } }
-> {"airport": [{"code": "DEN"}, {"code": "JFK"}]}

query ($where: FlightWhere) { flight(where: $where) { id } }
$ {"where": {"price": {"in": ["250", 75.5]}}}
-> {"flight": [{"id": 2}, {"id": 4}]}

# order by a related row, limit, offset

{ flight(orderBy: [{airlineByAirlineCode: {name: DESC}}, {id: DESC}], limit: 2, offset: 1) { id } }
-> {"flight": [{"id": 3}, {"id": 1}]}

# aggregates and groups, of all rows and of those of a relation

{ flightAggregate(where: {miles: {gt: 0}}) {
    count sum { miles } avg { price } min { number } max { miles } countDistinct { airlineCode } } }
-> {"flightAggregate": {"count": 3, "sum": {"miles": "6576"}, "avg": {"price": "224.9500000000000000"},
       "min": {"number": "AA7"}, "max": {"miles": 2475}, "countDistinct": {"airlineCode": 2}}}

{ flightGroups(orderBy: [{count: DESC}], limit: 1) { key { code: airlineCode } count sum { price } } }
-> {"flightGroups": [{"key": {"code": "UA"}, "count": 3, "sum": {"price": "275.40"}}]}

query ($least: BigInt) { flightGroups(having: {count: {gt: 1}, not: {sum: {miles: {lt: $least}}}}) {
    key { origin } } none: flightGroups(having: {or: [{min: {number: {eq: "?"}}}]}) { key { origin } } }
$ {"least": 4000}
-> {"flightGroups": [{"key": {"origin": "JFK"}}], "none": []}

{ airline { code flightAggregate { count avg { miles } } flightGroups { key { origin } count } } }
-> {"airline": [
       {"code": "AA", "flightAggregate": {"count": 1, "avg": {"miles": "2475.0000000000000000"}},
        "flightGroups": [{"key": {"origin": "LAX"}, "count": 1}]},
       {"code": "UA", "flightAggregate": {"count": 3, "avg": {"miles": "2050.5000000000000000"}},
        "flightGroups": [{"key": {"origin": "DEN"}, "count": 1}, {"key": {"origin": "JFK"}, "count": 2}]},
       {"code": "XX", "flightAggregate": {"count": 0, "avg": {"miles": null}}, "flightGroups": []}]}

# connections

{ flightConnection(first: 1, where: {airlineCode: {eq: "UA"}}) {
    totalCount edges { node { id airportByTarget { name } } } pageInfo { hasNextPage hasPreviousPage } } }
-> {"flightConnection": {"totalCount": 3, "edges": [{"node": {"id": 1, "airportByTarget": {"name": "Los Angeles"}}}],
       "pageInfo": {"hasNextPage": true, "hasPreviousPage": false}}}

{ airline(limit: 2) { code flightConnection(last: 1) { nodes { id } pageInfo { hasNextPage hasPreviousPage } } } }
-> {"airline": [
       {"code": "AA", "flightConnection": {"nodes": [{"id": 2}],
        "pageInfo": {"hasNextPage": false, "hasPreviousPage": false}}},
       {"code": "UA", "flightConnection": {"nodes": [{"id": 4}],
        "pageInfo": {"hasNextPage": false, "hasPreviousPage": true}}}]}

# fragments, aliases, directives, merged selections

query ($full: Boolean = false) {
    f: flight(limit: 1) { ...a id airlineByAirlineCode { code } ... on Flight { miles @include(if: $full) } } }
fragment a on Flight { airlineByAirlineCode { name } number @skip(if: $full) }
-> {"f": [{"airlineByAirlineCode": {"name": "United", "code": "UA"}, "number": "UA1", "id": 1}]}

{ __typename __type(name: "Airline") { fields { name } } }
-> {"__typename": "Query", "__type": {"fields": [{"name": "_nodeId"}, {"name": "code"}, {"name": "name"},
       {"name": "flight"}, {"name": "flightConnection"}, {"name": "flightAggregate"}, {"name": "flightGroups"}]}}
"""


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database() as made:
        yield made


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("example", examples(SCRIPT), ids=str)
def test_examples_give_their_exact_json(db: phantomdb.Database, example: Example, executor: str) -> None:
    db.sql(f"SET phantomdb.executor = {executor}")
    try:
        example.check(db)
    finally:
        db.sql("RESET phantomdb.executor")


def test_a_request_in_a_transaction_sees_its_rows_and_tables(db: phantomdb.Database) -> None:
    with db.transaction() as txn:
        txn.sql("CREATE TABLE plane (tail_number text PRIMARY KEY)")
        txn.sql("INSERT INTO plane VALUES ('N1')")
        assert data_of(txn, "{ plane { tailNumber } }") == {"plane": [{"tailNumber": "N1"}]}
        assert outside(codes_of, db, "{ plane { tailNumber } }") == ["GRAPHQL_VALIDATION_FAILED"]
        txn.rollback()


def test_the_schema_follows_the_catalog() -> None:
    with graphql_database("CREATE TABLE a (id integer PRIMARY KEY); INSERT INTO a VALUES (1)") as db:
        assert data_of(db, "{ a { id } }") == {"a": [{"id": 1}]}
        db.sql("ALTER TABLE a ADD COLUMN b_c text DEFAULT 'x'")
        assert data_of(db, "{ a { id bC } }") == {"a": [{"id": 1, "bC": "x"}]}
        db.sql("ALTER TABLE a DROP COLUMN b_c")
        assert codes_of(db, "{ a { id bC } }") == ["GRAPHQL_VALIDATION_FAILED"]
        assert data_of(db, "{ a { id } }") == {"a": [{"id": 1}]}


def test_the_schema_equals_the_stored_file() -> None:
    """The whole schema of two tables, all but Subscription. After a change that is meant, put what is printed into the
    file."""
    with graphql_database("""CREATE TABLE customer (id integer PRIMARY KEY, name text NOT NULL);
                             CREATE TABLE orders (id bigint PRIMARY KEY, customer_id integer REFERENCES customer,
                                                  total numeric(8, 2))""") as db:
        types = db.frontend("graphql").schema.graphql.type_map
        shown = ("Query", "Mutation", "Orders", "PageInfo", "Customer", "Node")
        names = [name for name in types if name.startswith(shown)]
        made = "\n\n".join(print_type(types[name]) for name in sorted(names)) + "\n"
    known = Path(__file__).with_name("schema.graphql").read_text("utf-8")
    assert made == known, made


def test_a_table_prints_as_its_type(db: phantomdb.Database) -> None:
    schema = db.frontend("graphql").schema.graphql
    assert (
        print_type(schema.type_map["Flight"])
        == """\
type Flight implements Node {
  \"\"\"For Query.node.\"\"\"
  _nodeId: ID!
  id: Int!
  number: String
  airlineCode: String!
  origin: String!
  target: String
  miles: Int
  price: Decimal

  \"\"\"Joined by airlineCode = code.\"\"\"
  airlineByAirlineCode: Airline!

  \"\"\"Joined by origin = code.\"\"\"
  airportByOrigin: Airport!

  \"\"\"Joined by target = code.\"\"\"
  airportByTarget: Airport

  \"\"\"Joined by id = flightId.\"\"\"
  booking(where: BookingWhere, orderBy: [BookingOrder!], limit: Int, offset: Int, \
distinctOn: [Booking_Field!]): [Booking!]!
  bookingConnection(first: Int, after: Cursor, last: Int, before: Cursor, where: BookingWhere, \
orderBy: [BookingOrder!]): BookingConnection!
  bookingAggregate(where: BookingWhere): BookingAggregate!
  bookingGroups(where: BookingWhere, having: BookingGroupWhere, orderBy: [BookingGroupOrder!], limit: Int, \
offset: Int): [BookingGroup!]!
}"""
    )


VALUES = """
{ thing(where: {doc: {at: [{path: ["a", "b"], eq: 5}]}}) { id } }
-> {"thing": [{"id": 1}]}

{ thing(where: {doc: {at: [{path: ["a", "b"], in: [5, "5"]}, {path: ["s"], isNull: true}]}}) { id } }
-> {"thing": [{"id": 2}]}

query ($path: [String!]!, $value: JSON) { thing(where: {doc: {at: [{path: $path, gte: $value}]}}) { id } }
$ {"path": ["a", "b"], "value": 4.5}
-> {"thing": [{"id": 1}]}

query ($value: JSON) { thing(where: {doc: {contains: $value, hasKey: "s"}}) { id doc } }
$ {"value": {"a": {"b": 5}}}
-> {"thing": [{"id": 1, "doc": {"a": {"b": 5}, "s": "xyz"}}]}

query ($tag: String) { thing(where: {doc: {contains: {s: $tag}}}) { id } }
$ {"tag": "xyz"}
-> {"thing": [{"id": 1}]}

query ($tags: [String]) { thing(where: {tags: {hasAny: $tags}}) { id tags } }
$ {"tags": ["x", "q"]}
-> {"thing": [{"id": 1, "tags": ["x", null]}]}

{ thing(where: {tags: {has: "y"}, span: {gt: "P1M"}, day: {in: ["2013-01-31"]}, code: {eq: "ab"}}) {
    span data day clock at code } }
-> {"thing": [{"span": "P1Y2M3DT4H5M6.5S", "data": "AAEC", "day": "2013-01-31", "clock": "05:15:00",
               "at": "2013-01-31T05:15:00", "code": "ab   "}]}
"""


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
def test_each_type_of_value_has_its_json(executor: str) -> None:
    with graphql_database("""
            CREATE TABLE thing (id integer PRIMARY KEY, doc jsonb, tags text[], span interval, data bytea, day date,
                                clock time, at timestamp, code char(5));
            INSERT INTO thing (id, doc, tags) VALUES (1, '{"a": {"b": 5}, "s": "xyz"}', '{x, NULL}');
            INSERT INTO thing VALUES (2, '{"a": {"b": "5"}}', '{y}', '1 year 2 mons 3 days 04:05:06.5', '\\x000102',
                                      '2013-01-31', '05:15', '2013-01-31 05:15', 'ab')""") as db:
        db.sql(f"SET phantomdb.executor = {executor}")
        for example in examples(VALUES):
            example.check(db)


def test_as_of_reads_an_earlier_moment() -> None:
    with graphql_database() as db:
        before = moment_of(db.timestamp).isoformat()
        time.sleep(0.005)  # the whole millisecond counts
        db.sql("UPDATE airline SET name = 'Untied' WHERE code = 'UA'")
        text = 'query ($at: DateTime) { airlineByCode(code: "UA", asOf: $at) { name flightAggregate { count } } }'
        for at, name in ((before, "United"), (None, "Untied")):
            assert data_of(db, text, {"at": at}) == {"airlineByCode": {"name": name, "flightAggregate": {"count": 3}}}


NESTED = """query @explain { one: parent(limit: 10) { id kind { name } child { id kind { name } note { id } } }
                             all: parent(limit: 80) { id kind { name } child { id kind { name } note { id } } } }"""


@pytest.mark.parametrize("has_index", [True, False])
def test_reads_do_not_grow_with_the_rows_around(has_index: bool) -> None:
    """One plan for each root field, whatever is selected below it; and it reads no row twice: eight times as many
    parents cost the rows that belong to them, and without an index nothing at all."""

    def reads(node: dict[str, Any], name: str) -> int:
        own = node["rows"] if node["node"].endswith(f"Scan on {name}") else 0
        return own + sum(reads(part, name) for part in node["inputs"])

    with graphql_database("""
            CREATE TABLE kind (id integer PRIMARY KEY, name text);
            CREATE TABLE parent (id integer PRIMARY KEY, kind_id integer REFERENCES kind);
            CREATE TABLE child (id integer PRIMARY KEY, parent_id integer REFERENCES parent,
                                kind_id integer REFERENCES kind);
            CREATE TABLE note (id integer PRIMARY KEY, child_id integer REFERENCES child);
            INSERT INTO kind SELECT n, 'kind ' || n FROM generate_series(0, 299) n;
            INSERT INTO parent SELECT n, n % 5 FROM generate_series(0, 79) n;
            INSERT INTO child SELECT n, n % 80, n % 3 FROM generate_series(0, 159) n;
            INSERT INTO note SELECT n, n FROM generate_series(0, 159) n;""") as db:
        if has_index:
            db.sql("CREATE INDEX child_parent ON child (parent_id); CREATE INDEX note_child ON note (child_id)")
        response = db.graphql(NESTED)
        assert response.data is not None and response.extensions is not None
        assert [len(response.data[name]) for name in ("one", "all")] == [10, 80]
        assert all(len(row["child"]) == 2 and len(row["child"][0]["note"]) == 1 for row in response.data["all"])
        trees = response.extensions["explain"]
        assert list(trees) == ["one", "all"]
        for name in ("child", "note"):
            assert [reads(trees[field], name) for field in ("one", "all")] == ([20, 160] if has_index else [160, 160])
