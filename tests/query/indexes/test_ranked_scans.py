"""ORDER BY an ordering operator with a LIMIT gives the rows of a plain sort, and reads few others.

The method here knows only the whole part of each number, so its bounds are as loose as those of an index of vectors.
"""

from __future__ import annotations

import math
import random
from collections.abc import Iterator, Sequence
from typing import Any

import pytest

import phantomdb
from phantomdb.errors import InvalidLimit
from phantomdb.plugin import (
    BIGINT,
    EntryReader,
    IndexMethod,
    Kind,
    OperatorClass,
    OrderedKeys,
    Part,
    Ranking,
    Search,
    Type,
    register_index_method,
    register_operator_class,
)

WHOLE_PARTS = 100
given: list[bytes] = []  # the row keys that the executor has taken


class WholeParts(IndexMethod):
    """Ranks by `number - ?`."""

    name = "whole_parts"

    def key_types(self, parts: Sequence[Part]) -> list[Type]:
        return [BIGINT]

    def entries(self, parts: Sequence[Part], values: Sequence[Any]) -> list[tuple[int]]:
        return [] if values[0] is None or math.isnan(values[0]) else [(math.floor(values[0]),)]

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking:
        def rows() -> Iterator[tuple[float, bytes]]:
            for whole in range(WHOLE_PARTS):
                for row_key in reader.row_keys(keys.prefix_of([whole])):
                    given.append(row_key)
                    yield whole - order.values[0], row_key

        return Ranking(rows())


class Numbers(OperatorClass):
    name, structure, ordering_operators = "whole_ops", "whole_parts", frozenset("-")

    def takes(self, type_: Type) -> bool:
        return type_.kind is Kind.FLOAT


register_index_method(WholeParts())
register_operator_class(Numbers())


@pytest.fixture(scope="module")
def items() -> Iterator[phantomdb.Database]:
    """The tables `item` and `plain` have the same rows, and only the first has the index."""
    chance = random.Random(1)
    numbers = [round(chance.uniform(0, WHOLE_PARTS - 1), 1) for _ in range(3000)] + [None, math.nan] * 3
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE kind (id int PRIMARY KEY, name text); CREATE ROLE guest")
        db.sql("INSERT INTO kind SELECT n, 'kind ' || n FROM generate_series(0, 49) n")
        for name in ("item", "plain"):
            db.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, kind int, x float8)")
            rows = f"INSERT INTO {name} SELECT n, n % 100, x FROM unnest(?::float8[]) WITH ORDINALITY AS u (x, n)"
            db.sql(rows, [numbers])
            db.sql(f"ALTER TABLE {name} ENABLE ROW LEVEL SECURITY; GRANT SELECT ON {name} TO guest")
            db.sql(f"CREATE POLICY few ON {name} USING (kind < 10)")
        db.sql("CREATE INDEX ranks ON item USING whole_parts (x); ANALYZE")
        yield db


def compare(db: Any, query: str, parameters: Sequence[object] = (5.0,)) -> int:
    """Asserts that both tables give the same rows, and returns how many the index has given."""
    expected = db.sql(query.format("plain"), parameters).fetchall()
    given.clear()
    assert repr(db.sql(query.format("item"), parameters).fetchall()) == repr(expected)
    return len(given)


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "SELECT x FROM {} ORDER BY x - $1 LIMIT 10",
        "SELECT id, x - $1 AS d, 1 - (x - $1) FROM {} ORDER BY d, id DESC LIMIT 40 OFFSET 7",
        "SELECT id FROM {} WHERE kind < 20 ORDER BY x - $1, id LIMIT 10",
        "SELECT t.id, k.name FROM kind k JOIN {} t ON k.id = t.kind ORDER BY x - $1, t.id LIMIT 10",
        "SELECT t.id, k.name FROM {} t LEFT JOIN kind k ON k.id = t.kind ORDER BY x - $1, t.id LIMIT 10",
        "SELECT * FROM (SELECT id, x - $1 AS d FROM {}) s WHERE d > -4 ORDER BY d, id LIMIT 5",
        "SELECT x, rank() OVER (ORDER BY x - $1) FROM {} ORDER BY x - $1 LIMIT 20",
        "SELECT x FROM {} ORDER BY x - (SELECT $1::float8 FROM kind WHERE id = 1) LIMIT (SELECT 3)",
        (
            "SELECT k.id, n.x FROM kind k, LATERAL (SELECT x FROM {} WHERE kind <> k.id ORDER BY x - (k.id + $1::real)"
            " LIMIT 2) n WHERE k.id < 4 ORDER BY 1, 2"
        ),
        "SELECT x FROM {} AS OF SYSTEM TIME '-0s' ORDER BY x - $1 LIMIT 10",
    ],
)
def test_the_best_rows_come_from_few(items: phantomdb.Database, query: str) -> None:
    assert 0 < compare(items, query) < 200


@pytest.mark.parametrize(
    "query",
    [
        "SELECT x FROM {} ORDER BY x - $1 DESC LIMIT 10",
        "SELECT x FROM {} ORDER BY x - $1 NULLS FIRST LIMIT 10",
        "SELECT x, count(*) OVER () FROM {} ORDER BY x - $1 LIMIT 10",
        "SELECT x FROM {} WHERE id < 20 ORDER BY x - $1 LIMIT 10",
        "SELECT x FROM kind k LEFT JOIN {} t ON k.id = t.id ORDER BY x - $1 LIMIT 10",
        "SELECT x FROM kind k JOIN {} t ON k.id = t.kind ORDER BY x - (k.id * $1::float8), x LIMIT 10",
    ],
)
def test_other_queries_sort(items: phantomdb.Database, query: str) -> None:
    assert compare(items, query) == 0


def test_rows_without_an_entry_come_last(items: phantomdb.Database) -> None:
    query = "SELECT id, x FROM {} WHERE id + 0 > 2995 ORDER BY x - $1, id LIMIT $2"
    for count in (0, 6, 9, 30, None):
        assert compare(items, query, [5.0, count]) == (3000 if count != 0 else 0)
    compare(items, query, [None, 7])
    with pytest.raises(InvalidLimit):
        items.sql(query.format("item"), [5.0, -1])


def test_a_policy_does_not_leave_the_limit_unfilled(items: phantomdb.Database) -> None:
    with items.session() as session:
        session.sql("SET ROLE guest")
        assert 100 < compare(session, "SELECT id, kind FROM {} ORDER BY x - $1, id LIMIT 10") < 300


def test_a_transaction_finds_its_own_rows(items: phantomdb.Database) -> None:
    with items.session() as session:
        session.sql("BEGIN")
        for name in ("item", "plain"):
            session.sql(f"DELETE FROM {name} WHERE x < 1; UPDATE {name} SET x = 0.5 WHERE id = 3001")
        assert 0 < compare(session, "SELECT id FROM {} ORDER BY x - $1, id LIMIT 3") < 100
        session.sql("ROLLBACK")


def test_explain_names_the_ranking(items: phantomdb.Database) -> None:
    lines = [row[0].strip() for row in items.sql("EXPLAIN ANALYZE SELECT id FROM item ORDER BY x - 1 LIMIT 3")]
    assert "Access: index ranks of item: ranked by -" in lines
