"""An index gives the first rows of an order, at whichever end that order has its NULLs."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb

pytestmark = pytest.mark.variants("sharded")

ORDERS = [f"n {direction} NULLS {end}" for direction in ("ASC", "DESC") for end in ("FIRST", "LAST")]


def value(number: int) -> int | None:
    return None if number % 700 == 3 else number * 7 % 3001


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        for name, key in (("up", "n"), ("down", "n DESC NULLS LAST")):
            db.sql(f"CREATE TABLE {name} (id integer PRIMARY KEY, n integer); CREATE INDEX ON {name} ({key})")
            db.sql(
                f"INSERT INTO {name} SELECT g, CASE WHEN g % 700 <> 3 THEN g * 7 % 3001 END "
                "FROM generate_series(0, 2999) g"
            )
        db["song"].insert_many(
            [{"_id": number} if number in (3, 1403) else {"_id": number, "n": value(number)} for number in range(3000)]
        )  # some NULLs are missing fields
        db["song"].create_index("n")
        yield db


@pytest.mark.parametrize("order", ORDERS)
@pytest.mark.parametrize("table", ["up", "down", "song"])
def test_an_index_gives_the_first_rows_without_a_sort(db: phantomdb.Database, table: str, order: str) -> None:
    numbers = sorted((n for n in map(value, range(3000)) if n is not None), reverse="DESC" in order)
    expected = [None] * 5 + numbers if "FIRST" in order else numbers + [None] * 5
    text = f"SELECT n FROM {table} ORDER BY {order} LIMIT 8 OFFSET 2"
    assert [n for (n,) in db.sql(text)] == expected[2:10]
    assert "Sort" not in str(db.sql(f"EXPLAIN {text}").fetchall())
    with db.transaction() as txn:
        txn.sql("SET LOCAL phantomdb.executor = 'row'")
        assert [n for (n,) in txn.sql(f"SELECT n FROM {table} ORDER BY {order}")] == expected
