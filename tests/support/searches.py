"""A table with the three indexes for search, random changes of it, and the comparison of searches with its rows."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from random import Random
from typing import Any

import pytest

from phantomdb.query.indexes.registry import method_named
from tests.support.texts import WORDS, bm25, random_text

ROWS = 1000  # with fewer, a filter makes a scan cheaper than the index of vectors
TABLE = """CREATE EXTENSION IF NOT EXISTS vector;
    CREATE TABLE doc (id int PRIMARY KEY, body text, v vector(3), note text,
                      words tsvector GENERATED ALWAYS AS (to_tsvector('simple', body)) STORED)"""
INDEXES = (
    "CREATE INDEX by_words ON doc USING gin (words)",
    "CREATE INDEX by_score ON doc USING bm25 (body) WITH (text_config = 'simple')",
    "CREATE INDEX by_distance ON doc USING hnsw (v vector_l2_ops)",
)
# By the name of the method: what follows the table in a query that finds the row of RARE, and no other.
SEARCHES = {
    "text": "WHERE words @@ 'rare'",
    "bm25": "ORDER BY body <@> 'rare' LIMIT 1",
    "vectors": "ORDER BY v <-> '[900,900,900]' LIMIT 1",
}
RARE = "INSERT INTO doc (id, body, v) VALUES (-1, 'rare tea', '[800,800,800]')"


def create(db: Any, rng: Random, clause: str = "", count: int = ROWS) -> None:
    for text in (f"{TABLE} {clause}", *INDEXES):
        db.sql(text)
    write(db, rng, range(count))


def _point(rng: Random) -> list[int]:
    """With so few dimensions the index is exact."""
    return [rng.randrange(100) for _ in range(3)]


def write(db: Any, rng: Random, keys: Sequence[int]) -> None:
    db.sql(
        """INSERT INTO doc (id, body, v) SELECT id, body, v::vector FROM unnest(?::int[], ?::text[], ?::text[])
           n (id, body, v) ON CONFLICT (id) DO UPDATE SET body = excluded.body, v = excluded.v""",
        [list(keys), [random_text(rng) for _ in keys], [str(_point(rng)) for _ in keys]],
    )


def change(db: Any, rng: Random) -> None:
    """One statement."""
    keys = sorted(rng.sample(range(ROWS + 100), rng.choice([1, 5, 40])))
    if rng.random() < 0.3:
        db.sql("DELETE FROM doc WHERE id = ANY (?::int[])", [keys])
    else:
        write(db, rng, keys)


def assert_searches(db: Any, rng: Random, table: str = "doc") -> None:
    """Each index gives what Python computes from the rows, which must not change meanwhile."""
    rows = db.sql(f"SELECT id, body, v::real[] FROM {table} ORDER BY id").fetchall()
    texts, words, point = {key: body for key, body, _ in rows}, rng.sample(WORDS, 2), _point(rng)
    step, phrase = rng.choice([1, 1, 7, 90]), " ".join(words)
    source = f"FROM {table} WHERE id % {step} < 1"

    found = db.sql(f"SELECT id FROM {table} WHERE words @@ ?::tsquery ORDER BY id + 0", [" <-> ".join(words)])
    assert [key for (key,) in found] == [key for key, body in texts.items() if f" {phrase} " in f" {body} "]
    scores = {key: -score for key, score in bm25(texts, phrase).items()}
    for value, argument, expected in (
        ("body <@> ?", phrase, dict.fromkeys(texts) | scores),
        ("v <-> ?::vector", str(point), {key: math.dist(vector, point) for key, _, vector in rows}),
    ):
        best = db.sql(f"SELECT id, {value} AS value {source} ORDER BY value LIMIT 5", [argument]).fetchall()
        wanted = [one for key, one in expected.items() if key < 0 or key % step == 0]
        wanted.sort(key=lambda one: math.inf if one is None else one)
        assert list(dict(best).values()) == pytest.approx(wanted[:5])
        assert dict(best) == pytest.approx({key: expected[key] for key, _ in best})


def watch_methods(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """A list that gets the name of the method for each search, followed by " in a group" if it runs there."""
    calls: list[str] = []

    def watched(search: Callable[..., Any]) -> Callable[..., Any]:
        def call(method: Any, reader: Any, *rest: Any) -> Any:
            calls.append(method.name + " in a group" * (reader.group is not None))
            return search(method, reader, *rest)

        return call

    for name in SEARCHES:
        kind, function = type(method_named(name)), "scan" if name == "text" else "ranked"
        monkeypatch.setattr(kind, function, watched(getattr(kind, function)))
    return calls


IN_GROUPS = {f"{name} in a group" for name in SEARCHES}
