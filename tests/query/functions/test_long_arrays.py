"""Long arrays: what is asked of them with each row is looked up, and the answers are those of short ones."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.query.functions import long_arrays

ITEMS: list[int | None] = [*range(100, 200), None, 150]
ROWS = 3000


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("CREATE TABLE item (id int PRIMARY KEY, tags int[])")
        database.sql("INSERT INTO item SELECT n, ARRAY[n, n + 1] FROM generate_series(1, ?) s (n)", [ROWS])
        database.collection("thing").insert_many([{"_id": n, "tags": [n, n + 1]} for n in range(1, ROWS + 1)])
        yield database


def places(wanted: int | None) -> list[int]:
    return [place for place, item in enumerate(ITEMS, 1) if item == wanted]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("array_position({}, id)", lambda n: next(iter(places(n)), None)),
        ("array_position({}, id, 60)", lambda n: next((place for place in places(n) if place >= 60), None)),
        ("array_positions({}, id)", places),
        ("array_position({}, nullif(id, 7))", lambda n: 101 if n == 7 else next(iter(places(n)), None)),
        ("tags && {}", lambda n: n in ITEMS or n + 1 in ITEMS),
        ("tags <@ {}", lambda n: n in ITEMS and n + 1 in ITEMS),
        ("tags @> {}", lambda n: False),
    ],
)
def test_long_arrays_give_the_answers_of_a_plain_search(db: phantomdb.Database, expression: str, expected: Any) -> None:
    array = "ARRAY[" + ", ".join("NULL" if item is None else str(item) for item in ITEMS) + "]"
    for condition, last in (("id > 0", ROWS), ("id < 160", 159)):  # by DuckDB, and row by row
        found = dict(db.sql(f"SELECT id, {expression.format(array)} FROM item WHERE {condition}").fetchall())
        assert found == {n: expected(n) for n in range(1, last + 1)}


def test_a_long_array_is_not_indexed_for_each_row(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[int] = []

    def counted(items: list[Any], key: Any, make: Any = long_arrays._positions) -> Any:
        made.append(len(items))
        return make(items, key)

    monkeypatch.setattr(long_arrays, "_positions", counted)
    numbers = ", ".join(map(str, range(1000)))
    assert db.sql(f"SELECT count(array_position(ARRAY[{numbers}], id)) FROM item").scalar() == 999
    assert 1 <= len(made) <= 64  # threads of DuckDB


@pytest.mark.parametrize(("operator", "count"), [("hasAny", 101), ("hasAll", 0)])
def test_graphql_filters_documents_by_long_lists(db: phantomdb.Database, operator: str, count: int) -> None:
    numbers = ", ".join(map(str, range(100, 200)))
    found = db.graphql(f"{{ thing(where: {{tags: {{{operator}: [{numbers}]}}}}) {{ _id }} }}")
    assert len(found.data["thing"]) == count
