"""Wide rows pass the ways out of the database in portions that are limited in bytes."""

from __future__ import annotations

from itertools import chain, islice
from typing import Any

import pytest

import phantomdb
from phantomdb.files.export import _batches
from phantomdb.query.executors.stored_rows import StoredRows
from phantomdb.query.memory.portions import STEP_ROWS, portions
from phantomdb.query.result import Result
from phantomdb.server.node.paging import PAGE_BYTES, paged

WIDE = "x" * 100_000


@pytest.mark.parametrize("count", [0, 1, 15, 16, 17, 144, 1000, 1001, 2500])
@pytest.mark.parametrize("value", ["", WIDE], ids=["narrow", "wide"])
def test_portions_have_all_rows_in_their_order(count: int, value: str) -> None:
    rows = [(number, value) for number in range(count)]
    rest = iter(rows)
    parts = list(portions(lambda size: list(islice(rest, size)), 1000))
    assert [row for part in parts for row in part] == rows and all(parts)
    assert max(map(len, parts), default=0) == min(count, 20 if value else 1000)


@pytest.mark.parametrize("way", ["cursor", "export", "node protocol"])
def test_no_way_asks_for_many_wide_rows_at_once(way: str) -> None:
    asked: list[int] = []

    class Watched(Result):
        def fetchmany(self, size: int = 1) -> list[Any]:
            asked.append(size)
            return super().fetchmany(size)

    with phantomdb.open(":memory:") as db:
        source = db.sql("SELECT 1, ''")
        result = Watched(source.names, source.types, [(number, WIDE) for number in range(500)], None, "SELECT", 500)
        if way == "cursor":
            count = len(StoredRows(result, db.queries.workspace))
        elif way == "export":
            count = sum(map(len, _batches(result, lambda _count: None)))
        else:
            first, others = paged(result.fetchmany, 10_000)
            count = len(first) + sum(map(len, others))
    assert count == 500 and max(asked) < 250


@pytest.mark.parametrize("narrow_count", [0, 10, 1000, 9990, 20_000])
def test_wide_rows_after_narrow_ones_come_in_short_pages(narrow_count: int) -> None:
    rows = [(number, "" if number < narrow_count else WIDE * 10) for number in range(narrow_count + 200)]
    rest, fetched = iter(rows), []

    def take(count: int) -> list[Any]:
        fetched.extend(more := list(islice(rest, count)))
        return more

    first, others = paged(take, 10_000)
    sent: list[Any] = []
    for page in chain([first], others):
        assert sum(len(text) for _, text in page) <= PAGE_BYTES
        assert sum(bool(text) for _, text in fetched[len(sent) :]) <= STEP_ROWS + 2
        sent += page
    assert sent == rows
