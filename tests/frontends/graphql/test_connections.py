"""Pages of a connection over rows that come and go meanwhile."""

from __future__ import annotations

import random
from typing import Any

import pytest

from tests.support.graphql import codes_of, data_of, graphql_database

pytestmark = pytest.mark.variants("lowest", "newest")

ROWS = 60
ORDERS = [
    "[]",
    "[{weight: ASC}]",
    "[{weight: DESC}]",
    "[{weight: DESC_NULLS_LAST}]",
    "[{weight: ASC_NULLS_FIRST}]",
    "[{kind: {name: DESC}}, {weight: ASC}]",
]


@pytest.mark.slow
@pytest.mark.parametrize("is_backward", [False, True])
@pytest.mark.parametrize("order", ORDERS)
def test_paging_during_writes_returns_each_lasting_row_once_and_in_order(order: str, is_backward: bool) -> None:
    """A client pages through all rows while others are added and removed between its requests: it sees every row that
    is there all the time exactly once, and all in the order of the connection."""
    choose = random.Random(f"{order}{is_backward}")
    size, cursor, info = ("last", "before", "startCursor") if is_backward else ("first", "after", "endCursor")
    text = f"""query ($cursor: Cursor) {{ itemConnection({size}: 7, {cursor}: $cursor, orderBy: {order}) {{
        nodes {{ id }} pageInfo {{ {info} more: has{"Previous" if is_backward else "Next"}Page }} }} }}"""
    with graphql_database("""CREATE TABLE kind (id integer PRIMARY KEY, name text);
                             INSERT INTO kind VALUES (1, 'a'), (2, 'b'), (3, NULL);
                             CREATE TABLE item (
                                 id integer PRIMARY KEY, weight integer, kind_id integer REFERENCES kind);
                             CREATE INDEX item_weight ON item (weight)""") as db:

        def add(number: int) -> None:
            db.sql(
                "INSERT INTO item VALUES (?, ?, ?)",
                (number, choose.choice([None, 1, 2, 3]), choose.choice([None, 1, 2, 3])),
            )

        for number in range(0, 2 * ROWS, 2):
            add(number)
        stable = {number for number in range(0, 2 * ROWS, 2) if number % 3}
        found: list[int] = []
        variables: dict[str, Any] = {}
        while True:
            page = data_of(db, text, variables)["itemConnection"]
            ids = [node["id"] for node in page["nodes"]]
            found = ids + found if is_backward else found + ids
            if not page["pageInfo"]["more"]:
                break
            variables = {"cursor": page["pageInfo"][info]}
            gone = [number for number in range(0, 2 * ROWS, 2) if number % 3 == 0]
            db.sql("DELETE FROM item WHERE id = ?", (choose.choice(gone),))
            db.sql("DELETE FROM item WHERE id = ?", (ids[0] if ids[0] not in stable else -1,))
            if (number := choose.randrange(ROWS) * 2 + 1) not in found:
                db.sql("DELETE FROM item WHERE id = ?", (number,))
                add(number)
        assert len(set(found)) == len(found)
        assert stable <= set(found)
        all_rows = [row["id"] for row in data_of(db, f"{{ item(orderBy: {order}) {{ id }} }}")["item"]]
        seen = [number for number in found if number in stable]
        assert seen == [number for number in all_rows if number in stable]


def test_documents_are_paged_by_keys_of_any_type() -> None:
    """Their keys are values that SQL has no type for."""
    with graphql_database("") as db:
        db.collection("people").insert_many([{"name": str(number)} for number in range(5)])
        text = """query ($after: Cursor) { peopleConnection(first: 2, after: $after) {
            nodes { name } pageInfo { endCursor } } }"""
        found: list[str] = []
        after = None
        for _ in range(3):
            page = data_of(db, text, {"after": after})["peopleConnection"]
            found += [node["name"] for node in page["nodes"]]
            after = page["pageInfo"]["endCursor"]
        assert found == ["0", "1", "2", "3", "4"]


def test_foreign_or_damaged_cursors_and_wrong_page_sizes_are_refused() -> None:
    with graphql_database() as db:
        cursor = data_of(db, "{ flightConnection(first: 1) { edges { cursor } } }")["flightConnection"]["edges"][0][
            "cursor"
        ]
        text = "query ($cursor: Cursor) { flightConnection(after: $cursor, orderBy: [{miles: ASC}]) { nodes { id } } }"
        assert codes_of(db, text, {"cursor": cursor}) == ["BAD_USER_INPUT"]
        for damaged in ("", "!", cursor[2:], "AAAA", "DgIFBw=="):
            assert codes_of(db, text, {"cursor": damaged}) == ["BAD_USER_INPUT"]
        assert codes_of(db, "{ flightConnection(first: 1, last: 1) { nodes { id } } }") == ["BAD_USER_INPUT"]
        assert codes_of(db, "{ flightConnection(first: -1) { nodes { id } } }") == ["BAD_USER_INPUT"]
