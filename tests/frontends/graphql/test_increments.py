"""`inc` adds to the numbers of rows and documents."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from tests.support.graphql import Example, codes_of, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("sharded")

SETUP = """
CREATE TABLE shop (id integer PRIMARY KEY);
CREATE TABLE item (id integer PRIMARY KEY, shop_id integer REFERENCES shop, name text, stock smallint
    CHECK (stock >= 0), views bigint, price numeric(30, 2), weight real);
INSERT INTO shop VALUES (1);
INSERT INTO item VALUES (1, 1, 'cup', 5, 9007199254740992, 1000000000000000000000000000.10, 0.5),
    (2, 1, 'pot', NULL, NULL, NULL, NULL);
"""

EXAMPLES = examples("""
mutation { updateItem(where: {}, inc: {stock: -2, views: 1, price: "0.015", weight: 1}) { stock views price weight } }
-> {"updateItem": [{"stock": 3, "views": "9007199254740993", "price": "1000000000000000000000000000.12", "weight": 1.5},
   {"stock": null, "views": null, "price": null, "weight": null}]}

mutation ($by: Int, $not: BigInt) { updateItemById(id: 1, set: {name: "mug"}, inc: {stock: $by, views: $not}) {
  name stock views } }
$ {"by": 1}
-> {"updateItemById": {"name": "mug", "stock": 6, "views": "9007199254740992"}}

mutation { updateShopById(id: 1, set: {item: {update: {where: {}, inc: {stock: 1}}}}) { item { stock } } }
-> {"updateShopById": {"item": [{"stock": 6}, {"stock": null}]}}

mutation { updateItemById(id: 1, inc: {stock: -6}) { id } }
-> null
! check_violation ["updateItemById"]

mutation { updateItemById(id: 1, inc: {stock: 32767}) { id } }
-> null
! numeric_value_out_of_range ["updateItemById"]

mutation { updateItemById(id: 1, set: {stock: 1}, inc: {stock: 1}) { id } }
-> null
! BAD_USER_INPUT ["updateItemById"]

mutation { updateItemById(id: 1) { id } }
-> null
! BAD_USER_INPUT ["updateItemById"]
""")


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(SETUP) as database:
        yield database


@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_examples_give_their_exact_json(db: phantomdb.Database, example: Example) -> None:
    example.check(db)


def test_inc_adds_to_numbers_of_documents_only(db: phantomdb.Database) -> None:
    pages = db.collection("page")
    pages.insert_many([{"_id": number, "hits": 1} for number in range(30)])
    pages.insert_one({"_id": 30})
    assert data_of(db, "mutation { updatePage(where: {_id: {gt: 28}}, inc: {hits: 2}) { hits } }") == {
        "updatePage": [{"hits": "3"}, {"hits": "2"}]
    }
    pages.insert_one({"_id": 31, "hits": "many"})
    assert codes_of(db, "mutation { updatePage(where: {}, inc: {hits: 2}) { _id } }") == ["other_type"]


@pytest.mark.parametrize("isolation", [None, "read committed"])
def test_no_increment_is_lost(db: phantomdb.Database, isolation: str | None) -> None:
    text = "mutation { updateItemById(id: 1, inc: {stock: 1}) { stock } }"

    def add(_: int) -> int:
        if isolation is None:
            return data_of(db, text)["updateItemById"]["stock"]
        with db.transaction(isolation=isolation) as txn:
            return data_of(txn, text)["updateItemById"]["stock"]

    with ThreadPoolExecutor(4) as threads:
        assert sorted(threads.map(add, range(100))) == list(range(6, 106))
