"""A repeated statement waits for a locked table, also where only a routine or a policy names that table."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.frontends.sql.frontend import SqlSession

SETUP = """
CREATE ROLE clerk;
CREATE TABLE rate (id int PRIMARY KEY, n int); INSERT INTO rate VALUES (1, 1);
CREATE VIEW rates AS SELECT * FROM rate;
CREATE FUNCTION total() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT sum(n) FROM rate); END';
CREATE FUNCTION of_key(k int) RETURNS int STABLE LANGUAGE plpgsql
    AS 'BEGIN RETURN (SELECT n FROM rates WHERE id = k); END';
CREATE FUNCTION in_sql() RETURNS int LANGUAGE sql AS 'SELECT n FROM rate WHERE id = 1';
CREATE FUNCTION bump() RETURNS int LANGUAGE plpgsql AS 'BEGIN UPDATE rate SET n = 1 WHERE id = 1; RETURN 1; END';
CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN NEW.n := (SELECT n FROM rate WHERE id = 1); RETURN NEW; END';
CREATE TABLE fired (n int); CREATE TRIGGER fill BEFORE INSERT ON fired FOR EACH ROW EXECUTE FUNCTION fill();
CREATE TABLE defaulted (n int DEFAULT total());
CREATE VIEW totalled AS SELECT total();
CREATE TABLE by_query AS SELECT 1 AS n; CREATE POLICY own ON by_query USING (n IN (SELECT n FROM rates));
CREATE TABLE by_call AS SELECT 1 AS n; CREATE POLICY own ON by_call USING (n = of_key(n));
ALTER TABLE by_query ENABLE ROW LEVEL SECURITY; ALTER TABLE by_call ENABLE ROW LEVEL SECURITY;
GRANT ALL ON ALL TABLES IN SCHEMA public TO clerk; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO clerk;
"""
STATEMENTS = [
    "SELECT total()",
    "SELECT of_key(1) FROM generate_series(1, 50)",
    "SELECT in_sql()",
    "SELECT bump()",
    "INSERT INTO fired VALUES (0)",
    "INSERT INTO defaulted DEFAULT VALUES",
    "SELECT * FROM totalled",
    "SELECT * FROM by_query",
    "SELECT * FROM by_call",
]


@pytest.fixture
def sessions(db: phantomdb.Database) -> Iterator[tuple[SqlSession, SqlSession]]:
    db.sql(SETUP)
    with db.session() as one, db.session() as other:
        for session in (one, other):
            session.frontend("sql").execute("SET default_transaction_isolation = 'read committed'")
        yield one.frontend("sql"), other.frontend("sql")


@pytest.mark.slow
@pytest.mark.parametrize("is_inside", [False, True], ids=["autocommit", "transaction"])
@pytest.mark.parametrize("text", STATEMENTS)
def test_a_repeated_statement_waits(sessions: tuple[SqlSession, SqlSession], text: str, is_inside: bool) -> None:
    sql, other = sessions
    sql.execute("SET ROLE clerk")
    for _ in range(4):
        sql.execute(text)
    other.execute("BEGIN")
    other.execute("LOCK TABLE rate")
    sql.execute("SET lock_timeout = '5ms'")
    if is_inside:
        sql.execute("BEGIN")
    with pytest.raises(RetryableConflict) as caught:
        sql.execute(text)
    assert caught.value.sqlstate == "55P03"
