"""Rows chosen and ordered by what their relations have, taken together."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from tests.support.graphql import codes_of, data_of, graphql_database

pytestmark = pytest.mark.variants("sharded", "lowest", "newest")

SHOP = """
CREATE TABLE region (id integer PRIMARY KEY, name text);
CREATE TABLE customer (id integer PRIMARY KEY, name text, region_id integer REFERENCES region);
CREATE TABLE orders (id integer PRIMARY KEY, customer_id integer REFERENCES customer, total numeric(8, 2),
                     paid boolean);
INSERT INTO region VALUES (1, 'North'), (2, 'South');
INSERT INTO customer VALUES (1, 'Ada', 1), (2, 'Bob', 1), (3, 'Cleo', 2), (4, 'Dan', 2);
INSERT INTO orders VALUES (1, 3, 1, true), (2, 3, 2, true), (3, 3, 3, false), (4, 1, 100, false), (5, 2, 20, true),
    (6, 2, 20, true), (7, NULL, 1000, true);
"""


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(SHOP) as found:
        yield found


@pytest.mark.parametrize(
    ("order", "names"),
    [
        ("{ordersAggregate: {count: DESC}}", "Cleo Bob Ada Dan"),
        ("{ordersAggregate: {count: ASC}}", "Dan Ada Bob Cleo"),  # none is nothing less than one
        ("{ordersAggregate: {sum: {total: DESC_NULLS_LAST}}}", "Ada Bob Cleo Dan"),
        ("{ordersAggregate: {countDistinct: {total: DESC}}}, {name: ASC}", "Cleo Ada Bob Dan"),
        ("{ordersAggregate: {max: {total: ASC_NULLS_FIRST}}}", "Dan Cleo Bob Ada"),
        ("{region: {customerAggregate: {count: ASC}}}, {ordersAggregate: {count: DESC}}", "Cleo Bob Ada Dan"),
    ],
)
def test_rows_are_ordered_by_aggregates_of_relations(db: phantomdb.Database, order: str, names: str) -> None:
    found = data_of(db, f"{{ customer(orderBy: [{order}]) {{ name }} }}")["customer"]
    assert [one["name"] for one in found] == names.split()


@pytest.mark.parametrize(
    ("where", "names"),
    [
        ("{ordersAggregate: {count: {gt: 2}}}", "Cleo"),
        ("{ordersAggregate: {count: {eq: 0}}}", "Dan"),
        ("{ordersAggregate: {count: {gt: 1}, sum: {total: {gt: 10}}}}", "Bob"),
        ("{ordersAggregate: {where: {paid: {eq: true}}, count: {eq: 0}}}", "Ada Dan"),
        ('{or: [{ordersAggregate: {max: {total: {gte: 100}}}}, {name: {eq: "Dan"}}]}', "Ada Dan"),
        ('{region: {customerAggregate: {min: {name: {eq: "Cleo"}}}}}', "Cleo Dan"),
        ("{not: {ordersAggregate: {countDistinct: {total: {eq: 1}}}}}", "Cleo Dan"),
    ],
)
def test_rows_are_filtered_by_aggregates_of_relations(db: phantomdb.Database, where: str, names: str) -> None:
    found = data_of(db, f"{{ customer(where: {where}, orderBy: [{{id: ASC}}]) {{ name }} }}")["customer"]
    assert [one["name"] for one in found] == names.split()


def test_aggregate_conditions_take_variables(db: phantomdb.Database) -> None:
    text = """query ($where: CustomerWhere, $order: [CustomerOrder!]) {
        customer(where: $where, orderBy: $order) { name } }"""
    for least, names in ((1, ["Cleo", "Bob", "Ada"]), (2, ["Cleo", "Bob"])):
        found = data_of(
            db,
            text,
            {
                "where": {"ordersAggregate": {"count": {"gte": least}}},
                "order": [{"ordersAggregate": {"count": "DESC"}}],
            },
        )
        assert [one["name"] for one in found["customer"]] == names


def test_pages_follow_an_order_by_aggregates(db: phantomdb.Database) -> None:
    text = """query ($after: Cursor) { customerConnection(first: 1, after: $after, orderBy: [{ordersAggregate: {
        sum: {total: DESC}}}]) { nodes { name } pageInfo { hasNextPage endCursor } } }"""
    found, after, has_more = [], None, True
    while has_more:
        page = data_of(db, text, {"after": after})["customerConnection"]
        found += [one["name"] for one in page["nodes"]]
        after, has_more = page["pageInfo"]["endCursor"], page["pageInfo"]["hasNextPage"]
    assert found == ["Dan", "Ada", "Bob", "Cleo"]  # nothing comes first, as in SQL
    for own, other in (("sum: {total: DESC}", "avg: {total: DESC}"), ("count: DESC", "countDistinct: {total: DESC}")):
        first = data_of(db, text.replace("sum: {total: DESC}", own), {"after": None})["customerConnection"]
        assert codes_of(db, text.replace("sum: {total: DESC}", other), {"after": first["pageInfo"]["endCursor"]}) == [
            "BAD_USER_INPUT"
        ]


def test_nested_lists_are_ordered_by_aggregates_too(db: phantomdb.Database) -> None:
    found = data_of(db, "{ region { customer(orderBy: [{ordersAggregate: {count: DESC}}], limit: 1) { name } } }")
    assert found == {"region": [{"customer": [{"name": "Bob"}]}, {"customer": [{"name": "Cleo"}]}]}


@pytest.mark.parametrize(
    "where",
    [
        "{}",
        "{count: {}}",
        "{where: {id: {eq: 1}}}",
        "{sum: {}}",
        "{sum: {total: {}}}",
        "{where: {id: {}}, count: {gt: 1}}",
    ],
)
def test_an_empty_aggregate_condition_does_not_allow_a_mutation(db: phantomdb.Database, where: str) -> None:
    assert codes_of(db, f"mutation {{ deleteCustomer(where: {{ordersAggregate: {where}}}) {{ id }} }}") == [
        "BAD_USER_INPUT"
    ]


def test_columns_and_tables_named_like_aggregate_fields_stay_usable() -> None:
    with graphql_database("""CREATE TABLE a (id integer PRIMARY KEY, b_aggregate integer);
                             CREATE TABLE b (id integer PRIMARY KEY, a_id integer REFERENCES a);
                             CREATE TABLE b_aggregate (id integer PRIMARY KEY);
                             INSERT INTO a VALUES (1, 5), (2, 4)""") as db:
        assert data_of(db, "{ a(orderBy: [{bAggregate: ASC}]) { id } }") == {"a": [{"id": 2}, {"id": 1}]}
        assert data_of(db, "query ($w: BAggregateWhere) { bAggregate2(where: $w) { id } }") == {"bAggregate2": []}
