"""Each type in its own form and with its own operators: composites and ranges as objects, reals, padded texts."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from graphql import validate_schema

import phantomdb
from tests.support.graphql import Example, examples, graphql_database, unchecked_schema

pytestmark = [pytest.mark.slow, pytest.mark.variants("lowest", "newest")]

HOTELS = """
CREATE TYPE geo AS (lat real, lon real);
CREATE TYPE address AS (street text, zip integer, geo geo);
CREATE TYPE mood AS ENUM ('calm', 'loud');
CREATE TABLE hotel (id integer PRIMARY KEY, stars real, code char(5), address address, branches address[],
    open daterange, rooms int4multirange, net inet, mood mood, marks real[], seen tstzrange);
COMMENT ON COLUMN hotel.seen IS '@object';
INSERT INTO hotel VALUES
    (1, 4.7, 'ab', ('High, "Street"', 12, (1.1, 2)), ARRAY[('A', 1, NULL)::address, NULL], '[2020-01-01,2020-02-01)',
     '{[1,3), [7,9)}', '10.0.0.0/8', 'calm', '{0.1}', '[2020-01-01 10:00+00,)'),
    (2, 0, 'abc', ('Low', 7, NULL), '{}', 'empty', '{}', '11.0.0.1', 'loud', NULL, NULL);
INSERT INTO hotel (id) VALUES (3);
CREATE FUNCTION zip_of(target address) RETURNS integer IMMUTABLE LANGUAGE sql AS 'SELECT (target).zip';
CREATE FUNCTION ship(targets address[]) RETURNS integer LANGUAGE sql AS 'SELECT sum(zip)::int FROM unnest(targets)';
"""

EXAMPLES = examples(r"""
{ hotel(where: {stars: {eq: 4.7}, marks: {has: 0.1}}) { stars marks } hotelAggregate { max { stars } } }
-> {"hotel": [{"stars": 4.7, "marks": [0.1]}], "hotelAggregate": {"max": {"stars": 4.7}}}

query ($s: Float, $l: [Float!]) { a: hotel(where: {stars: {gte: $s}}) { id } b: hotel(where: {stars: {in: $l}}) { id }
  c: hotel(where: {stars: {in: [4.7, 1]}}) { id } }
$ {"s": 4.7, "l": [4.7, 0]}
-> {"a": [{"id": 1}], "b": [{"id": 1}, {"id": 2}], "c": [{"id": 1}]}

# The digits that earlier releases have shown, and numbers that no real can hold.
{ a: hotel(where: {stars: {eq: 4.699999809265137}}) { id } b: hotel(where: {stars: {lt: 1e300, gt: 1e-300}}) { id } }
-> {"a": [{"id": 1}], "b": [{"id": 1}]}

query ($w: HotelWhere) { hotel(where: $w) { code } }
$ {"w": {"code": {"in": ["ab   "], "endsWith": "b"}}}
-> {"hotel": [{"code": "ab   "}]}

{ hotel { open addressObject { street geoObject { lat } } } }
-> {"hotel": [
   {"open": "[2020-01-01,2020-02-01)", "addressObject": {"street": "High, \"Street\"", "geoObject": {"lat": 1.1}}},
   {"open": "empty", "addressObject": {"street": "Low", "geoObject": null}}, {"open": null, "addressObject": null}]}

{ hotel { branchesObject { zip } roomsObject { lower upper } } }
-> {"hotel": [
   {"branchesObject": [{"zip": 1}, null], "roomsObject": [{"lower": 1, "upper": 3}, {"lower": 7, "upper": 9}]},
   {"branchesObject": [], "roomsObject": []}, {"branchesObject": null, "roomsObject": null}]}

{ hotel(limit: 2) { openObject { lower lowerInclusive upperInclusive isEmpty } seen { upper } } }
-> {"hotel": [{"openObject": {"lower": "2020-01-01", "lowerInclusive": true, "upperInclusive": false, "isEmpty": false},
   "seen": {"upper": null}}, {"openObject": {"lower": null, "lowerInclusive": false, "upperInclusive": false,
   "isEmpty": true}, "seen": null}]}

{ a: hotel(where: {addressObject: {geoObject: {lat: {eq: 1.1}}}}) { id }
  b: hotel(where: {branchesObject: {street: {eq: "A"}}, roomsObject: {has: 8}}) { id }
  c: hotelConnection(orderBy: {addressObject: {zip: ASC}}, first: 2) { nodes { id } } }
-> {"a": [{"id": 1}], "b": [{"id": 1}], "c": {"nodes": [{"id": 2}, {"id": 1}]}}

query ($d: Date, $in: Boolean) { hotel(where: {openObject: {overlaps: {upper: $d, upperInclusive: $in}}}) { id } }
$ {"d": "2020-01-01", "in": true}
-> {"hotel": [{"id": 1}]}

query ($d: Date) { hotel(where: {openObject: {overlaps: {upper: $d}}}) { id } }
$ {"d": "2020-01-01"}
-> {"hotel": []}

query ($t: DateTime) { hotel(where: {seen: {contains: {lower: $t}, has: $t}}) { id } }
$ {"t": "2020-01-01T11:00:00+01:00"}
-> {"hotel": [{"id": 1}]}

{ a: hotel(where: {open: {contains: "[2020-01-05,2020-01-06)"}, net: {contains: "10.1.2.3"}}) { id }
  b: hotel(where: {mood: {startsWith: "lo"}, net: {like: "11.%"}}) { id } }
-> {"a": [{"id": 1}], "b": [{"id": 2}]}

query ($z: Int) { zipOf(target: {street: "a,b", zip: $z, geoObject: {lat: 1}}) }
$ {"z": 7}
-> {"zipOf": 7}

mutation ($t: [Address_Input]!) { ship(targets: $t) none: ship(targets: []) }
$ {"t": [{"zip": 1}, {"zip": 2}]}
-> {"ship": 3, "none": null}

mutation { insertHotel(rows: {id: 4, addressObject: {street: "(x)", geoObject: {lon: 0.3}}, branchesObject: [{zip: 5}],
  openObject: {lower: "2020-01-01", upper: "2020-01-02", upperInclusive: true}, roomsObject: [{upper: 2}, {lower: 5}]})
  { address branches open rooms } }
-> {"insertHotel": [{"address": "(\"(x)\",,\"(,0.3)\")", "branches": ["(,5,)"], "open": "[2020-01-01,2020-01-03)",
   "rooms": "{(,2),[5,)}"}]}

mutation { updateHotelById(id: 2, set: {seen: {isEmpty: true}}, append: {branchesObject: [{zip: 9}]})
  { seenText branches } }
-> {"updateHotelById": {"seenText": "empty", "branches": ["(,9,)"]}}

mutation { updateHotelById(id: 1, set: {open: "empty", openObject: {}}) { id } }
-> null
! BAD_USER_INPUT ["updateHotelById"]

mutation ($d: Date) { deleteHotel(where: {openObject: {overlaps: {upper: $d}}}) { id } }
! BAD_USER_INPUT []

mutation { deleteHotel(where: {addressObject: {zip: {}}}) { id } }
! BAD_USER_INPUT []
""")


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(HOTELS) as database:
        yield database


@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_values_are_read_found_and_written_in_their_form(db: phantomdb.Database, example: Example) -> None:
    example.check_without_effect(db)


def test_the_schema_is_valid(db: phantomdb.Database) -> None:
    assert validate_schema(unchecked_schema(db)) == []
