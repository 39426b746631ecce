"""Each step of a search with a long query notices that its statement's time is over."""

from __future__ import annotations

import time
from typing import Any

import pytest

import phantomdb
from phantomdb.errors import StatementCancelled, StatementTimeout
from phantomdb.query import context
from phantomdb.query.functions.registry import resolve
from phantomdb.query.library.indexes.text import search
from phantomdb.query.library.text_search import query_syntax
from phantomdb.query.library.text_search.configurations import configuration
from phantomdb.query.library.types.text_search.types import TSQUERY, TSVECTOR
from phantomdb.query.support.cancellation import Cancellation

WORDS = [f"w{number}" for number in range(1500)]
SIMPLE = configuration("simple")


def too_late() -> context.use:
    return context.use(context.StatementContext(cancellation=Cancellation(0)))


@pytest.mark.parametrize(
    ("function", "text"),
    [
        ("to_tsquery", " | ".join(WORDS)),
        ("to_tsquery", "(" * 3000 + "tea" + ")" * 3000),
        ("websearch_to_tsquery", " or ".join(WORDS)),
        ("plainto_tsquery", " ".join(WORDS)),
        ("phraseto_tsquery", " ".join(WORDS)),
    ],
    ids=lambda value: value[:20],
)
def test_reading_a_long_query_stops(function: str, text: str) -> None:
    with too_late(), pytest.raises(StatementTimeout):
        getattr(query_syntax, function)(SIMPLE, text)


@pytest.mark.parametrize("name", ["@@", "ts_rank", "ts_rank_cd"])
def test_a_long_query_stops_at_the_next_row(name: str) -> None:
    function, query = resolve(name, [TSVECTOR, TSQUERY]).overload.python, query_syntax.parse(" | ".join(WORDS))
    with too_late(), pytest.raises(StatementTimeout):
        function(SIMPLE.tsvector("tea"), query)


@pytest.mark.parametrize("name", ["@@", "ts_rank_cd"])
def test_a_prefix_of_many_lexemes_stops(name: str) -> None:
    function, vector = resolve(name, [TSVECTOR, TSQUERY]).overload.python, SIMPLE.tsvector(" ".join(WORDS))
    query = query_syntax.parse("w:*A")
    with too_late(), pytest.raises(StatementTimeout):
        function(vector, query)


@pytest.mark.slow
@pytest.mark.parametrize(
    "rest",
    [
        "ORDER BY body <@> $1 LIMIT 1",
        "WHERE to_tsvector('simple', body) @@ plainto_tsquery('simple', $1)",
        "WHERE words @@ 'tea' ORDER BY ts_rank(words, plainto_tsquery('simple', $1)) DESC LIMIT 1",
    ],
)
def test_reading_many_lists_stops(monkeypatch: pytest.MonkeyPatch, rest: str) -> None:
    read, pieces_of = [], search.pieces_of

    def interrupting(*arguments: Any) -> Any:
        read.append(arguments)
        session.interrupt()
        time.sleep(0.02)  # a direct run looks once for each tick of the coarse clock
        return pieces_of(*arguments)

    with phantomdb.open(":memory:") as db, db.session() as session:
        db.sql("""
            CREATE TABLE doc (body text, words tsvector GENERATED ALWAYS AS (to_tsvector('simple', body)) STORED);
            INSERT INTO doc SELECT CASE WHEN n < 9 THEN 'tea' END FROM generate_series(1, 8000) n;
            CREATE INDEX ON doc USING gin (words);
            CREATE INDEX ON doc USING bm25 (body) WITH (text_config = 'simple')""")
        monkeypatch.setattr(search, "pieces_of", interrupting)
        with pytest.raises(StatementCancelled):
            session.sql(f"SELECT body FROM doc {rest}", [" ".join(WORDS[:100])])
    assert 0 < len(read) < 25
