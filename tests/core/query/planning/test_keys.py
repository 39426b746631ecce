"""Primary keys spare a query joins and DISTINCT. tests/postgresql/scripts/needless_joins.sql checks the results."""

from __future__ import annotations

import pytest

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
    ],
)
def test_an_unread_join_by_a_key_and_a_distinct_key_cost_nothing(query: str) -> None:
    with sql_database(SETUP) as sql:
        shown = "\n".join(line for (line,) in sql.execute(f"EXPLAIN (VERBOSE) {query}")).lower()
        assert "person" in shown and not any(word in shown for word in ("on town", "on tag", "distinct", "unique"))


def test_a_key_may_have_several_matches_under_another_collation() -> None:
    with sql_database(SETUP) as sql:
        assert sql.execute("SELECT count(*) FROM person p LEFT JOIN tag ON tag.name = p.any_tag").scalar() == 2
