"""Mutations of the GraphQL frontend, each in a transaction of its own that is rolled back."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from tests.support.graphql import Example, codes_of, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("no-shortcuts", "sharded", "compacting", "lowest", "newest")

SCRIPT = """
mutation { insertAirport(rows: [{code: "ORD", name: "O'Hare"}, {code: "BOS", name: "Logan", heightFt: 20}]) {
    code heightFt } }
-> {"insertAirport": [{"code": "ORD", "heightFt": null}, {"code": "BOS", "heightFt": 20}]}

# rows of relations are written with a row, before it and after it

mutation ($rows: [FlightInsert!]!) { insertFlight(rows: $rows) {
    id price airlineByAirlineCode { name } booking { id passenger } } }
$ {"rows": [{"id": 9, "origin": "JFK", "price": "1.005", "airlineByAirlineCode": {"code": "ZZ", "name": "Zed"},
             "booking": [{"id": 7, "passenger": "Dan"}, {"id": "8", "passenger": "Eve"}]}]}
-> {"insertFlight": [{"id": 9, "price": "1.01", "airlineByAirlineCode": {"name": "Zed"},
       "booking": [{"id": "7", "passenger": "Dan"}, {"id": "8", "passenger": "Eve"}]}]}

mutation { insertFlight(rows: {id: 9, origin: "JFK", airlineCode: "UA", airlineByAirlineCode: {code: "Z", name: ""}}) {
    id } }
! BAD_USER_INPUT ["insertFlight"]
-> null

# by filter and by key; what is given back is the row as it is then

mutation ($miles: Int) { updateFlight(where: {airlineCode: {eq: "UA"}, miles: {gt: $miles}}, set: {miles: 7}) {
    id miles airportByTarget { code } } }
$ {"miles": 2000}
-> {"updateFlight": [{"id": 1, "miles": 7, "airportByTarget": {"code": "LAX"}}]}

mutation { updateFlightById(id: 4, set: {id: 40, target: "DEN"}) { id airportByTarget { name } }
           none: updateFlightByNumber(number: "?", set: {miles: 1}) { id } }
-> {"updateFlightById": {"id": 40, "airportByTarget": {"name": "Denver"}}, "none": null}

mutation { upsertAirline(rows: [{code: "UA", name: "Untied"}, {code: "ZZ", name: "Zed"}]) {
    name flightAggregate { count } } }
-> {"upsertAirline": [{"name": "Untied", "flightAggregate": {"count": 3}},
                      {"name": "Zed", "flightAggregate": {"count": 0}}]}

mutation { upsertFlight(by: NUMBER, rows: [{number: "UA2", price: 5}]) { id price miles } }
-> {"upsertFlight": [{"id": 3, "price": "5.00", "miles": 1626}]}

mutation { deleteBooking(where: {passenger: {in: ["Ada", "Bob"]}}) { passenger flight { number } }
           deleteFlightById(id: 1) { number } }
-> {"deleteBooking": [{"passenger": "Bob", "flight": {"number": "UA1"}},
                      {"passenger": "Ada", "flight": {"number": "UA1"}}], "deleteFlightById": {"number": "UA1"}}

# rows of relations beside an update: those that refer to the row ...

mutation { updateFlightById(id: 1, set: {miles: 1, booking: {
    delete: {passenger: {eq: "Ada"}}, update: [{where: {}, set: {passenger: "Bobby"}}],
    connect: [{passenger: {eq: "Cleo"}}], insert: [{id: 9, passenger: "Dan"}]}}) { miles booking { id passenger } } }
-> {"updateFlightById": {"miles": 1, "booking": [{"id": "2", "passenger": "Bobby"}, {"id": "3", "passenger": "Cleo"},
                                                 {"id": "9", "passenger": "Dan"}]}}

mutation ($set: FlightSet!) { updateFlight(where: {airlineCode: {eq: "UA"}}, set: $set) { id booking { id } } }
$ {"set": {"booking": {"delete": {}}}}
-> {"updateFlight": [{"id": 1, "booking": []}, {"id": 3, "booking": []}, {"id": 4, "booking": []}]}

# ... and the one that it refers to

mutation { new: updateFlight(where: {airlineCode: {eq: "UA"}, id: {ne: 1}}, set: {airlineByAirlineCode: {
             insert: {code: "ZZ", name: "Zed"}}}) { airlineCode }
           old: updateFlightById(id: 1, set: {airlineByAirlineCode: {connect: {name: {like: "Gr%"}}}}) { airlineCode }
           its: updateFlightById(id: 1, set: {airlineByAirlineCode: {update: {name: "Flying", flight: {
             update: {where: {}, set: {miles: 3}}}}}}) { miles airlineByAirlineCode { name } }
           none: updateFlightById(id: 4, set: {airportByTarget: {update: {name: "?"}}}) { target } }
-> {"new": [{"airlineCode": "ZZ"}, {"airlineCode": "ZZ"}], "old": {"airlineCode": "XX"},
    "its": {"miles": 3, "airlineByAirlineCode": {"name": "Flying"}}, "none": {"target": null}}

mutation { insertAirport(rows: [{code: "ORD", name: "O'Hare"}]) { code }
           a: updateFlightById(id: 1, set: {target: "ORD"}) { target }
           b: updateFlightById(id: 1, set: {airportByTarget: {delete: true}}) { target }
           c: updateAirportByCode(code: "DEN", set: {flightByOrigin: {connect: {id: {eq: 2}}}}) {
             flightByOrigin { id } } }
-> {"insertAirport": [{"code": "ORD"}], "a": {"target": "ORD"}, "b": {"target": null},
    "c": {"flightByOrigin": [{"id": 2}, {"id": 4}]}}

mutation { updateFlightById(id: 1, set: {airportByTarget: {delete: true}}) { id } }
! foreign_key_violation ["updateFlightById"]
-> null

mutation { upsertFlight(rows: [{id: 1, booking: {delete: {}}}, {id: 9, origin: "JFK", airlineByAirlineCode: {connect: {
    code: {eq: "AA"}}}, booking: {connect: {id: {eq: 3}}, insert: {id: 7, passenger: "Eve"}}}]) {
    id airlineCode booking { id } } }
-> {"upsertFlight": [{"id": 1, "airlineCode": "UA", "booking": []},
                     {"id": 9, "airlineCode": "AA", "booking": [{"id": "3"}, {"id": "7"}]}]}

mutation { updateFlightById(id: 1, set: {booking: {connect: [{id: {eq: 5}}]}}) { id } }
! BAD_USER_INPUT ["updateFlightById"]
-> null

mutation { updateFlight(where: {}, set: {booking: {connect: [{id: {eq: 3}}]}}) { id } }
! BAD_USER_INPUT ["updateFlight"]
-> null

mutation { updateFlightById(id: 1, set: {airlineCode: "AA", airlineByAirlineCode: {connect: {code: {eq: "XX"}}}}) {
    id } }
! BAD_USER_INPUT ["updateFlightById"]
-> null

# constraints

mutation { deleteFlightById(id: 1) { id } }
! foreign_key_violation ["deleteFlightById"]
-> null

mutation { upsertAirline(rows: [{code: "UA"}, {code: "UA"}]) { code } }
! BAD_USER_INPUT ["upsertAirline"]
-> null
"""


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database() as made:
        yield made


@pytest.mark.parametrize("example", examples(SCRIPT), ids=str)
def test_examples_give_their_exact_json(db: phantomdb.Database, example: Example) -> None:
    with db.transaction() as txn:
        example.check(txn)
        txn.rollback()


def test_a_failing_mutation_field_undoes_the_earlier_ones(db: phantomdb.Database) -> None:
    before = data_of(db, "{ airport { code } }")
    text = """mutation { a: insertAirport(rows: [{code: "NEW", name: "New"}]) { code }
                         b: insertAirport(rows: [{code: "JFK", name: "Again"}]) { code } }"""
    response = db.graphql(text)
    assert response.data is None
    assert [(error["path"], error["extensions"]["sqlstate"]) for error in response.errors or ()] == [(["b"], "23505")]
    assert data_of(db, "{ airport { code } }") == before


def test_plans_do_not_depend_on_what_is_written(db: phantomdb.Database) -> None:
    text = "mutation ($rows: [AirlineInsert!]!) { insertAirline(rows: $rows) { code } }"
    with db.transaction() as txn:
        for count in range(1, 5):
            rows = [{"code": f"{count}{number}", "name": ""} for number in range(count)]
            assert data_of(txn, text, {"rows": rows}) == {"insertAirline": [{"code": row["code"]} for row in rows]}
        session = txn.frontend("graphql")
        known = session._cache.of(session.session, session.limits).operations(text)
        assert len(known[""]._compiled) == 1
        txn.rollback()


def test_a_table_without_a_key_has_no_upsert(db: phantomdb.Database) -> None:
    with db.transaction() as txn:
        txn.sql("CREATE TABLE log (line text)")
        assert data_of(txn, 'mutation { insertLog(rows: [{line: "b"}, {line: "a"}, {line: "b"}]) { line } }') == {
            "insertLog": [{"line": "b"}, {"line": "a"}, {"line": "b"}]
        }
        assert data_of(txn, 'mutation { updateLog(where: {line: {eq: "b"}}, set: {line: "c"}) { line } }') == {
            "updateLog": [{"line": "c"}, {"line": "c"}]
        }
        assert data_of(txn, 'mutation { deleteLog(where: {line: {eq: "a"}}) { line } }') == {
            "deleteLog": [{"line": "a"}]
        }
        assert data_of(txn, "{ log { line } }") == {"log": [{"line": "c"}, {"line": "c"}]}
        assert codes_of(txn, "mutation { upsertLog(rows: []) { line } }") == ["GRAPHQL_VALIDATION_FAILED"]
        txn.rollback()


def test_a_one_to_one_relation_is_updated_and_deleted() -> None:
    with graphql_database("""CREATE TABLE person (id int PRIMARY KEY, name text);
                             CREATE TABLE badge (
                                 id int PRIMARY KEY, person_id int UNIQUE REFERENCES person, color text);
                             INSERT INTO person VALUES (1, 'Ada'), (2, 'Bob');
                             INSERT INTO badge VALUES (5, 2, 'red')""") as db:

        def after(todo: str, person: int = 1) -> Any:
            text = f"mutation {{ updatePersonById(id: {person}, set: {{badge: {todo}}}) {{ badge {{ id color }} }} }}"
            return data_of(db, text)["updatePersonById"]["badge"]

        assert after('{update: {color: "blue"}}') is None and after("{delete: true}") is None  # there is none
        assert after("{insert: {id: 6}}") == {"id": 6, "color": None}
        assert after('{update: {color: "blue"}}') == {"id": 6, "color": "blue"}
        assert after("{delete: false}") == {"id": 6, "color": "blue"} and after("{delete: true}") is None
        assert after('{connect: {color: {eq: "red"}}}') == {"id": 5, "color": "red"}
        assert after("{delete: false}", 2) is None
        assert data_of(db, "{ badge { id personId } }") == {"badge": [{"id": 5, "personId": 1}]}


def test_a_resolver_error_rolls_a_mutation_back_only_if_it_nulls_the_data() -> None:
    with graphql_database("CREATE TABLE item (id integer PRIMARY KEY, price integer)") as db:
        db.sql("INSERT INTO item VALUES (1, 5)")
        app = phantomdb.App()

        @app.field("item")
        def share(price: int) -> int:
            return 100 // price

        @app.field("item")
        def part(price: int) -> int | None:
            return 100 // price

        app.start(db)
        for text in (
            "{ insertItem(rows: {id: 2, price: 0}) { id share } }",
            "{ updateItemById(id: 1, set: {price: 0}) { id share } }",
            "{ insertItem(rows: {id: 2, price: 1}) { id } updateItemById(id: 1, set: {price: 0}) { share } }",
            "{ deleteItemById(id: 1) { id } upsertItem(rows: {id: 3, price: 0}) { share } }",
        ):
            response = db.graphql("mutation " + text)
            assert response.data is None and response.errors[0]["extensions"]["code"] == "internal"
            assert db.sql("SELECT * FROM item").fetchall() == [(1, 5)]
            with db.transaction() as txn:
                assert txn.graphql("mutation " + text).data is None
                txn.rollback()
        response = db.graphql("mutation { updateItemById(id: 1, set: {price: 0}) { id part } }")
        assert response.data == {"updateItemById": {"id": 1, "part": None}} and len(response.errors) == 1
        assert db.sql("SELECT * FROM item").fetchall() == [(1, 0)]


# What is left out lets more rows pass: in a query that is a filter nobody has set, in a mutation rows are gone.
WIDENED: list[tuple[str, dict[str, Any]]] = [
    ("mutation ($id: Int) { deleteFlight(where: {id: {eq: $id}}) { id } }", {}),
    ("mutation ($id: Int) { updateFlight(where: {id: {eq: $id}}, set: {miles: 0}) { id } }", {}),
    ("mutation ($id: Int) { deleteFlight(where: {id: {gt: 1, lt: $id}}) { id } }", {}),
    ("mutation ($ids: [Int!]) { deleteFlight(where: {id: {in: $ids}}) { id } }", {}),
    ("mutation ($tests: IntWhere) { deleteFlight(where: {id: $tests}) { id } }", {}),
    ("mutation ($tests: IntWhere) { deleteFlight(where: {id: $tests}) { id } }", {"tests": None}),
    ("mutation ($tests: IntWhere) { deleteFlight(where: {id: $tests}) { id } }", {"tests": {}}),
    ("mutation ($id: Int) { deleteFlight(where: {and: [{miles: {gt: 0}}, {id: {eq: $id}}]}) { id } }", {}),
    ("mutation ($id: Int) { deleteFlight(where: {or: [{id: {eq: 1}}, {id: {eq: $id}}]}) { id } }", {}),
    ("mutation ($id: Int) { deleteFlight(where: {not: {id: {eq: $id}}}) { id } }", {}),
    ("mutation ($all: [FlightWhere!]) { deleteFlight(where: {and: $all}) { id } }", {}),
    ("mutation ($all: [FlightWhere!]) { deleteFlight(where: {and: $all}) { id } }", {"all": []}),
    ("mutation ($who: String) { deleteFlight(where: {booking: {passenger: {eq: $who}}}) { id } }", {}),
    ("mutation ($where: FlightWhere!) { deleteFlight(where: $where) { id } }", {"where": {"id": {}}}),
    ("mutation ($where: FlightWhere!) { deleteFlight(where: $where) { id } }", {"where": {"id": None}}),
    ("mutation ($where: FlightWhere!) { deleteFlight(where: $where) { id } }", {"where": {"or": [{"id": {}}]}}),
    ("mutation ($where: FlightWhere!) { deleteFlight(where: $where) { id } }", {"where": {"or": [{}]}}),
    ("mutation ($where: FlightWhere!) { deleteFlight(where: $where) { id } }", {"where": {"not": {}}}),
    ("mutation ($where: FlightWhere!) { deleteFlight(where: $where) { id } }", {"where": {"booking": {"id": {}}}}),
    # rows of relations
    ("mutation ($id: BigInt) { updateFlightById(id: 1, set: {booking: {delete: {id: {eq: $id}}}}) { id } }", {}),
    ("mutation ($id: BigIntWhere) { updateFlightById(id: 1, set: {booking: {delete: {id: $id}}}) { id } }", {}),
    (
        (
            "mutation ($id: BigInt) { updateFlightById(id: 1, set: {booking: {update: [{where: {id: {eq: $id}}, set: {"
            'passenger: "x"}}]}}) { id } }'
        ),
        {},
    ),
    (
        "mutation ($set: FlightSet!) { updateFlightById(id: 1, set: $set) { id } }",
        {"set": {"booking": {"delete": {"id": {}}}}},
    ),
    (
        "mutation ($set: FlightSet!) { updateFlightById(id: 1, set: $set) { id } }",
        {"set": {"booking": {"update": [{"where": {"id": {}}, "set": {"passenger": "x"}}]}}},
    ),
    (
        (
            "mutation ($code: String) { updateFlightById(id: 1, set: "
            "{airlineByAirlineCode: {connect: {code: {eq: $code}}}}) "
            "{ id } }"
        ),
        {},
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize(("text", "variables"), WIDENED)
def test_an_omitted_filter_value_is_refused(db: phantomdb.Database, text: str, variables: dict[str, Any]) -> None:
    everything = "{ flight { id miles airlineCode booking { id passenger } } }"
    before = data_of(db, everything)
    assert codes_of(db, text, variables) == ["BAD_USER_INPUT"]
    assert data_of(db, everything) == before


@pytest.mark.parametrize("variables", [-1, True, "{}", [1]])
def test_variables_that_are_no_map_are_refused(db: phantomdb.Database, variables: Any) -> None:
    (error,) = db.graphql("{ flight { id } }", variables).errors
    assert error["extensions"]["code"] == "BAD_USER_INPUT"


def test_a_variable_may_be_left_out_on_purpose(db: phantomdb.Database) -> None:
    text = (
        "mutation ($id: Int = 1, $miles: Int, $more: Boolean!, $where: FlightWhere!) {"
        " updateFlight(where: {id: {eq: $id}}, set: {miles: $miles, price: 1}) { id miles }"
        " none: updateFlight(where: {miles: {eq: $miles}}, set: {price: 1}) @include(if: $more) { id }"
        " all: updateFlight(where: $where, set: {price: 2}) { id }"
        " booked: updateFlight(where: {booking: {}}, set: {price: 3}) { id }"
        " nobody: deleteFlight(where: {or: []}) { id } }"
    )
    with db.transaction() as txn:
        assert data_of(txn, text, {"more": False, "where": {}}) == {
            "updateFlight": [{"id": 1, "miles": 2475}],
            "all": [{"id": n} for n in (1, 2, 3, 4)],
            "booked": [{"id": 1}, {"id": 3}],
            "nobody": [],
        }
        txn.rollback()


@pytest.mark.parametrize(
    "field",
    [
        "deleteMemberGroup(where: {id: $test})",
        "deleteMemberGroup(where: {not: {not: {id: $test}}})",
        "updateMemberGroup(where: {id: $test}, set: {rank: 2})",
        "deleteMember(where: {memberGroup: {id: $test}})",
    ],
)
def test_a_missing_variable_is_refused_in_a_numbered_where_type(field: str) -> None:
    """MemberGroupWhere is the `having` of member, so the `where` of member_group is MemberGroupWhere2."""
    with phantomdb.open(":memory:") as database:
        database.sql("""
            CREATE TABLE member (id integer PRIMARY KEY);
            CREATE TABLE member_group (id integer PRIMARY KEY REFERENCES member ON DELETE CASCADE, rank integer);
            INSERT INTO member VALUES (1); INSERT INTO member_group VALUES (1, 1)""")
        result = database.graphql(f"mutation ($test: IntWhere) {{ {field} {{ id }} }}")
        assert "$test was not given" in str(result.errors)
        assert database.sql("SELECT * FROM member_group").fetchall() == [(1, 1)]
