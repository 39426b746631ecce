"""The searches that manuals and programs write use their indexes, and find what a scan does."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.library.text_search import query_syntax

SEARCHES = [
    "FROM page, websearch_to_tsquery($1) query WHERE query @@ words ORDER BY ts_rank(words, query) DESC LIMIT 10",
    "FROM page JOIN to_tsquery('english', $1) query ON words @@ query",
    "FROM (SELECT plainto_tsquery($1) AS query) given, page WHERE words @@ query",
    "FROM page WHERE words @@ (SELECT plainto_tsquery($1))",
    "FROM page WHERE words @@ to_tsquery($1) OR words @@ 'absent'",
    "FROM page WHERE words @@ to_tsquery($1) OR to_tsvector('english', body) @@ to_tsquery($1)",
    "FROM page WHERE to_tsvector('pg_catalog.english'::regconfig, body) @@ to_tsquery($1 || ':*')",
    "FROM page WHERE to_tsvector($2, body) @@ to_tsquery($2, $1)",
    "FROM page WHERE to_tsvector($2::regconfig, body) @@ to_tsquery($1)",
    "FROM page WHERE site = 1 AND words @@ to_tsquery($1) ORDER BY id DESC LIMIT 10",
    "FROM alert JOIN page ON words @@ query WHERE name = $1",
    "FROM search($1)",
    "FROM page WHERE (words @@ to_tsquery($1)) = true",
    "FROM page WHERE true = (words @@ to_tsquery($1)) ORDER BY ts_rank(words, to_tsquery($1)) DESC LIMIT 10",
    "FROM page WHERE to_tsvector($2::regconfig, body) @@ plainto_tsquery($1) = true",
    "FROM page WHERE (words @@ to_tsquery($1)) IS TRUE OR (words @@ 'absent') IS NOT DISTINCT FROM true",
]


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("""
            CREATE TABLE page (id int PRIMARY KEY, site int, body text,
                words tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED);
            INSERT INTO page SELECT n, n % 2, 'About topic' || n FROM generate_series(1, 3000) n;
            CREATE INDEX ON page (site);
            CREATE INDEX search_column ON page USING gin (words);
            CREATE INDEX search_expression ON page USING gin (to_tsvector('english', body));
            CREATE TABLE alert (name text PRIMARY KEY, query tsquery);
            INSERT INTO alert VALUES ('topic777', 'topic777');
            CREATE FUNCTION search(text) RETURNS SETOF page LANGUAGE sql STABLE
                AS 'SELECT * FROM page WHERE words @@ to_tsquery($1)'""")
        database.sql("ANALYZE")
        yield database


@pytest.mark.parametrize("search", SEARCHES)
def test_a_search_uses_an_index(db: phantomdb.Database, search: str) -> None:
    values = ["topic777", "english"][: 1 + ("$2" in search)]
    assert db.sql(f"SELECT id {search}", values).fetchall() == [(777,)]
    shown = "\n".join(line for (line,) in db.sql(f"EXPLAIN SELECT id {search}", values))
    assert "index search_" in shown, shown


def test_a_search_that_is_compared_with_a_parameter_uses_the_index_if_that_is_true(db: phantomdb.Database) -> None:
    search = "SELECT count(*) FROM page WHERE (words @@ 'topic7') = ?"
    for wanted, count in [(True, 1), (False, 2999), (None, 0)] * 2:
        assert db.sql(search, [wanted]).scalar() == count
        assert ("index search_" in str(db.sql(f"EXPLAIN {search}", [wanted]).fetchall())) == bool(wanted)


@pytest.mark.parametrize(("test", "count"), [("= false", 2999), ("IS NOT TRUE", 2999), ("= (id > 7)", 6)])
def test_another_comparison_of_a_search_is_no_search(db: phantomdb.Database, test: str, count: int) -> None:
    assert db.sql(f"SELECT count(*) FROM page WHERE (words @@ 'topic7') {test}").scalar() == count


def test_a_language_that_is_a_parameter_uses_only_its_own_index(db: phantomdb.Database) -> None:
    search = "SELECT id FROM page WHERE to_tsvector(?, body) @@ 'about & topic7'"
    for language, rows in [("english", []), ("simple", [(7,)]), (None, [])] * 2:
        assert db.sql(search, [language]).fetchall() == rows


@pytest.mark.parametrize(
    "text",
    [
        "SELECT 1 FROM t, websearch_to_tsquery($1) q WHERE v @@ q ORDER BY ts_rank(v, q) DESC LIMIT 1",
        "SELECT ts_rank(v, websearch_to_tsquery($1)) FROM t WHERE v @@ 'w1'",
    ],
)
def test_a_long_query_is_not_parsed_for_each_row(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    parsed: list[object] = []
    stored = query_syntax.stored
    monkeypatch.setattr(query_syntax, "stored", lambda items: parsed.append(items) or stored(items))
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t AS SELECT (CASE WHEN n < 100 THEN 'w1' END)::tsvector v FROM generate_series(1, 3000) n")
        db.sql("CREATE INDEX ON t USING gin (v)")
        assert db.sql(text, [" or ".join(f"w{number}" for number in range(300))]).fetchall()
    assert 0 < len(parsed) < 20
