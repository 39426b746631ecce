"""Keys spare a query joins, DISTINCT and scans. tests/postgresql/scripts/needless_joins.sql checks more results."""

from __future__ import annotations

import pytest

from phantomdb.query.planning.optimizer import keys
from tests.support.sql.database import sql_database

SETUP = """
CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE town (id integer PRIMARY KEY, near integer);
CREATE TABLE tag (name varchar(5) PRIMARY KEY);
CREATE TABLE person (id bigint PRIMARY KEY, town bigint, tag text, any_tag text COLLATE loose);
INSERT INTO tag VALUES ('a'), ('A'); INSERT INTO person VALUES (1, 1, 'a', 'a')
"""
JOINED = "FROM person p LEFT JOIN town t ON t.id = p.town"


@pytest.mark.parametrize(
    "query",
    [
        f"SELECT count(DISTINCT p.id) {JOINED}",
        f"SELECT p.tag {JOINED} LEFT JOIN town u ON u.id = t.near LEFT JOIN tag ON tag.name = p.tag",
        f"SELECT DISTINCT id FROM (SELECT p.id, t.near {JOINED}) page ORDER BY id LIMIT 5",
        """SELECT p.id FROM person p LEFT JOIN (SELECT near, max(id) AS m FROM town GROUP BY 1) t ON t.near = p.town
        LEFT JOIN town u ON u.id = t.m""",
    ],
)
def test_an_unread_join_by_a_key_and_a_distinct_key_cost_nothing(query: str) -> None:
    with sql_database(SETUP) as sql:
        shown = "\n".join(line for (line,) in sql.execute(f"EXPLAIN (VERBOSE) {query}")).lower()
        assert "person" in shown and not any(word in shown for word in ("on town", "on tag", "distinct", "unique"))


def test_a_grouped_subquery_may_have_several_matches() -> None:
    with sql_database(f"{SETUP}; INSERT INTO town VALUES (1, 1), (2, 1)") as sql:
        for grouping in ("near, id", "ROLLUP (near), near"):
            grouped = f"SELECT near FROM town GROUP BY {grouping}"
            assert sql.execute(f"SELECT count(*) FROM person LEFT JOIN ({grouped}) t ON near = town").scalar() == 2


EVENTS = """
CREATE TABLE event (id int PRIMARY KEY, kind int, flags jsonb); CREATE TABLE talk (id int PRIMARY KEY, event int);
INSERT INTO event VALUES (1, 0, '{"a": 1}'), (2, 0, 'null'), (3, 0, NULL), (4, 0, '{"a": 1.0}');
INSERT INTO talk VALUES (1, 1), (2, 1), (3, 2), (4, 9)
"""
TALKS = "FROM event e FULL JOIN talk t ON t.event = e.id"


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize(
    ("query", "row_count", "is_compared"),
    [
        (f"SELECT e.flags, count(t.id) {TALKS} GROUP BY e.id", 5, False),
        (f"SELECT DISTINCT e.flags, e.id {TALKS}", 5, False),
        (f"SELECT DISTINCT e.*, count(t.id) {TALKS} GROUP BY e.flags, e.id", 5, False),
        (f"SELECT e.flags, count(*) {TALKS} GROUP BY e.kind, e.flags", 4, True),
        (f"SELECT DISTINCT e.flags, t.id {TALKS}", 6, True),
        (f"SELECT e.flags {TALKS} GROUP BY ROLLUP (e.flags), e.id", 10, True),
        (f"SELECT DISTINCT any_value(e.id), any_value(e.flags) {TALKS} GROUP BY t.id", 4, True),
    ],
)
def test_a_document_that_a_key_determines_is_not_compared(
    executor: str, query: str, row_count: int, is_compared: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    with sql_database(EVENTS) as sql:
        sql.execute(f"SET phantomdb.executor = '{executor}'")
        rows = sql.execute(query).fetchall()
        shown = [line for (line,) in sql.execute(f"EXPLAIN {query}") if "any_value(flags" in line or "On:" in line]
        assert len(rows) == row_count and (not shown or "any_value(e" in query) is is_compared
        monkeypatch.setattr(keys, "_is_costly", lambda _key: False)
        assert sorted(map(str, rows)) == sorted(map(str, sql.execute(f"{query} LIMIT 99")))


def test_a_key_may_have_several_matches_under_another_collation() -> None:
    with sql_database(SETUP) as sql:
        assert sql.execute("SELECT count(*) FROM person p LEFT JOIN tag ON tag.name = p.any_tag").scalar() == 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "found", "scan_count"),
    [
        ("SELECT min(id), max(id) FROM town", (1, 3000), 2),
        ("SELECT max(id) - min(id), min(id) FROM town WHERE near = 3", (2996, 3), 2),
        ("SELECT min(id), max(id) FROM town WHERE id > 9 AND near IS NOT NULL AND near < 0 + id", (10, 3000), 2),
        ("SELECT min(id), max(near) FROM town", (1, 6), 1),
        ("SELECT (SELECT max(id) - min(id) FROM town WHERE id > person.id) FROM person", (2998,), 1),
    ],
)
def test_an_index_answers_each_of_several_extremes(query: str, found: tuple[object, ...], scan_count: int) -> None:
    with sql_database(f"{SETUP}; INSERT INTO town SELECT i, i % 7 FROM generate_series(1, 3000) i") as sql:
        assert sql.execute(query).fetchall() == [found]
        shown = "\n".join(line for (line,) in sql.execute(f"EXPLAIN {query}"))
        assert shown.count("on town") == scan_count
