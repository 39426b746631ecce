"""Views have the relations of the columns that they pass on."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from tests.support.graphql import FLIGHTS, Example, data_of, examples, graphql_database

pytestmark = [pytest.mark.slow, pytest.mark.variants("sharded")]

VIEWS = """
CREATE VIEW long_flight AS SELECT id, airline_code AS carrier_id, miles FROM flight WHERE miles > 2000;
CREATE VIEW seats AS SELECT flight_id, count(*)::integer AS taken FROM booking GROUP BY flight_id;
CREATE MATERIALIZED VIEW names AS SELECT passenger, flight_id FROM booking;
"""

EXAMPLES = examples("""
{ longFlight(orderBy: [{carrier: {name: ASC}}]) { id carrier { name } bookingAggregate { count } seats { taken } } }
-> {"longFlight": [{"id": 2, "carrier": {"name": "American"}, "bookingAggregate": {"count": 0}, "seats": null},
   {"id": 1, "carrier": {"name": "United"}, "bookingAggregate": {"count": 2}, "seats": {"taken": 2}}]}

{ airline(where: {longFlight: {seats: {taken: {gt: 1}}}}) { code longFlight { id } } }
-> {"airline": [{"code": "UA", "longFlight": [{"id": 1}]}]}

{ booking { flight { id } longFlight { id } } }
-> {"booking": [{"flight": {"id": 1}, "longFlight": {"id": 1}}, {"flight": {"id": 3}, "longFlight": null},
   {"flight": {"id": 1}, "longFlight": {"id": 1}}]}

{ flightById(id: 3) { names { passenger flight { number } } } }
-> {"flightById": {"names": [{"passenger": "Cleo", "flight": {"number": "UA2"}}]}}

mutation { insertAirline(rows: {code: "Z", name: "Z", longFlight: {id: 9}}) { code } }
! GRAPHQL_VALIDATION_FAILED []
""")


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(FLIGHTS + VIEWS) as database:
        yield database


@pytest.mark.parametrize("executor", ["auto", "vector"])
@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_examples_give_their_exact_json(db: phantomdb.Database, example: Example, executor: str) -> None:
    db.sql(f"SET phantomdb.executor = {executor}")
    example.check(db)


@pytest.mark.parametrize(
    ("query", "type_"),
    [
        ("SELECT id FROM flight", "V"),
        ("SELECT id FROM long_flight ORDER BY miles LIMIT 1", "V"),
        ("SELECT f.id, a.name FROM flight f LEFT JOIN airline a ON a.code = f.airline_code", "V"),
        ("SELECT f.id, f.number, count(*) FROM flight f JOIN booking b ON b.flight_id = f.id GROUP BY 1, 2", "V"),
        ("WITH f AS (SELECT * FROM flight) SELECT id FROM f", "V"),
        ("SELECT DISTINCT f.id FROM flight f, airport", "V"),
        ("SELECT f.id FROM flight f JOIN booking b ON b.flight_id = f.id", "[V!]!"),
        ("SELECT f.id, b.passenger FROM flight f JOIN booking b ON b.flight_id = f.id GROUP BY 1, 2", "[V!]!"),
        ("SELECT id, generate_series(1, 2) FROM flight", "[V!]!"),
        ("SELECT id + 0 AS id FROM flight", None),
        ("SELECT id FROM flight UNION SELECT 7", None),
    ],
)
def test_a_relation_of_a_view_is_one_row_only_where_that_is_certain(
    db: phantomdb.Database, query: str, type_: str | None
) -> None:
    db.sql(f"CREATE VIEW v AS {query}")
    field = db.frontend("graphql").schema.graphql.type_map["Booking"].fields.get("v")
    assert (field and str(field.type)) == type_


def test_a_view_is_read_as_of_a_moment(db: phantomdb.Database) -> None:
    [(moment,)] = db.sql("SELECT clock_timestamp()").fetchall()
    db.sql("SELECT pg_sleep(0.01)")
    db.sql("DELETE FROM booking")
    assert data_of(db, "query ($t: DateTime) { flightById(id: 1, asOf: $t) { seats { taken } } }", {"t": moment}) == {
        "flightById": {"seats": {"taken": 2}}
    }
