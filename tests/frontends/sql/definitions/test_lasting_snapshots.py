"""A transaction at REPEATABLE READ defines things after others have, unless the definitions concern each other."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.catalog import locks
from phantomdb.query.catalog.catalog import Catalog

SETUP = """
CREATE ROLE clerk; CREATE SCHEMA side; CREATE TABLE side.note (a int); CREATE SEQUENCE counter;
CREATE TABLE item (a int PRIMARY KEY, b varchar(9)); CREATE TABLE other (a int); CREATE TABLE seen (a int);
CREATE TYPE mood AS ENUM ('sad');
"""
Sessions = tuple[SqlSession, SqlSession]


@pytest.fixture
def sessions(db: phantomdb.Database) -> Iterator[Sessions]:
    db.sql(SETUP)
    with db.session() as one, db.session() as other:
        yield one.frontend("sql"), other.frontend("sql")


def begin(sql: SqlSession) -> None:
    sql.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    sql.execute("SELECT * FROM seen")


def tables(sql: SqlSession) -> set[str]:
    return {name for (name,) in sql.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'").fetchall()}


def test_unrelated_definitions_all_take_effect(sessions: Sessions) -> None:
    sql, other = sessions
    begin(sql)
    other.execute("CREATE TABLE theirs (id serial PRIMARY KEY); ALTER TABLE other ADD b int")
    sql.execute("CREATE TABLE ours (id serial PRIMARY KEY, a int REFERENCES item)")
    other.execute("DROP TABLE other")
    sql.execute("ALTER TABLE item ADD c int; CREATE INDEX ON item (c); INSERT INTO ours DEFAULT VALUES")
    sql.execute("COMMIT")
    assert tables(sql) == tables(other) == {"item", "seen", "ours", "theirs"}
    assert other.execute("SELECT id, c FROM ours LEFT JOIN item USING (a)").fetchall() == [(1, None)]


def test_a_catalog_that_was_loaded_again_has_only_its_real_changes(sessions: Sessions) -> None:
    sql, other = sessions
    begin(sql)
    for number in range(20):  # more catalogs than are kept
        other.execute(f"CREATE TABLE theirs{number} (a int)")
    with sql.session._database.session() as third:
        other.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        other.execute("CREATE TABLE one (a int)")
        third.frontend("sql").execute("CREATE TABLE two (a int)")
        other.execute("COMMIT")
    sql.execute("ALTER TABLE item ADD c int")
    sql.execute("COMMIT")


def test_definitions_in_another_database_do_not_count(db: phantomdb.Database, sessions: Sessions) -> None:
    sql, other = sessions
    begin(sql)
    other.execute("CREATE DATABASE second")
    with db.session("second") as second:
        second.frontend("sql").execute("CREATE TABLE item (a int); CREATE TYPE mood AS ENUM ('glad')")
        sql.execute("DROP TYPE mood; DROP TABLE item")
    sql.execute("COMMIT")
    assert tables(other) == {"other", "seen"}


RELATED = [
    ("CREATE TABLE new (a int)", "CREATE TYPE new AS ENUM ('a')"),
    ("DROP TABLE item", "CREATE VIEW new AS SELECT a FROM item"),
    ("ALTER TABLE item ALTER b TYPE text", "CREATE INDEX ON item (b)"),
    ("DROP TYPE mood", "CREATE TABLE new (a mood)"),
    ("DROP SCHEMA side CASCADE", "CREATE TABLE side.new (a int)"),
    ("ALTER SCHEMA side RENAME TO aside", "CREATE VIEW new AS SELECT a FROM side.note"),
    ("ALTER TABLE item RENAME TO thing", "CREATE VIEW new AS SELECT (NULL::item).a"),
    ("DROP SEQUENCE counter", "CREATE VIEW new AS SELECT nextval('counter')"),
    ("ALTER ROLE clerk RENAME TO porter", "CREATE POLICY own ON item TO clerk USING (true)"),
]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ours", "theirs"),
    [*RELATED, *[pair[::-1] for pair in RELATED], ("CREATE TABLE new AS TABLE item", "GRANT SELECT ON item TO clerk")],
)
def test_a_definition_that_concerns_an_unseen_one_fails(sessions: Sessions, ours: str, theirs: str) -> None:
    sql, other = sessions
    begin(sql)
    other.execute(theirs)
    with pytest.raises(RetryableConflict):
        sql.execute(ours)


@pytest.mark.one_worker("replaces a function of this process")
def test_the_commit_finds_a_definition_that_the_statement_has_missed(
    sessions: Sessions, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As when the other's node was lost with its locks, while its commit was on the way."""
    are_independent = locks.are_independent

    def missing(start: Catalog, own: Catalog, stored: Catalog, *, is_late: bool) -> bool:
        return is_late or are_independent(start, own, stored, is_late=is_late)

    monkeypatch.setattr(locks, "are_independent", missing)
    sql, other = sessions
    begin(sql)
    other.execute("CREATE VIEW new AS SELECT a FROM item")
    sql.execute("DROP TABLE item")
    with pytest.raises(RetryableConflict):
        sql.execute("COMMIT")
    assert "item" in tables(other)
