"""The compiled steps remember conversions and types between runs, and let other threads run."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from decimal import Decimal

import pytest

from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from tests.support.sql.database import sql_database


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        yield session


def define(sql: SqlSession, result: str, body: str) -> None:
    sql.execute(f"CREATE FUNCTION f() RETURNS {result} LANGUAGE plpgsql AS $$ {body} $$")


def test_one_assignment_converts_values_of_changing_types(sql: SqlSession) -> None:
    define(
        sql,
        "SETOF numeric",
        """DECLARE q text; r record; n numeric(4, 1); i item; BEGIN
        FOREACH q IN ARRAY ARRAY['1', '2', '1.26', '1.24', '''7.77''::text', 'NULL::int', '3'] LOOP
            EXECUTE 'SELECT ' || q || ' AS v' INTO r;
            n := r.v; i.price := r.v;
            RETURN NEXT n; RETURN NEXT i.price; RETURN NEXT r.v;
        END LOOP; END""",
    )
    expected = "1.0 1 1 2.0 2 2 1.3 1.26 1.26 1.2 1.24 1.24 7.8 7.77 7.77 None None None 3.0 3 3".split()
    assert [str(value) for (value,) in sql.execute("SELECT * FROM f()")] == expected


@pytest.mark.parametrize(
    ("declaration", "error"),
    [("smallint", e.NumericValueOutOfRange), ("int NOT NULL := 0", e.NullValueNotAllowed), ("small", e.CheckViolation)],
)
def test_a_later_value_is_tested_like_the_first(sql: SqlSession, declaration: str, error: type[Exception]) -> None:
    sql.execute("CREATE DOMAIN small AS int CHECK (VALUE < 100)")
    with pytest.raises(error):
        sql.execute(
            f"DO $$ DECLARE n {declaration}; v int; BEGIN "
            "FOREACH v IN ARRAY ARRAY[1, 2, 3, 70000, NULL] LOOP n := v; END LOOP; END $$"
        )


def test_a_declared_type_follows_the_catalog_and_the_search_path(sql: SqlSession) -> None:
    define(sql, "text", "DECLARE v item.price%TYPE := 1.55; BEGIN RETURN v; END")
    sql.execute("CREATE SCHEMA other; CREATE TABLE other.item (price int)")
    for text, expected in (
        ("SELECT 1", "1.55"),
        ("ALTER TABLE item ALTER price TYPE numeric(3, 1)", "1.6"),
        ("SET search_path = other, public", "2"),
    ):
        sql.execute(text)
        assert [sql.execute("SELECT f()").scalar() for _ in range(2)] == [expected] * 2


def test_a_loop_that_only_computes_can_be_interrupted(sql: SqlSession) -> None:
    """The other thread has to get the GIL, which compiled code does not give up by itself."""
    is_over = threading.Event()

    def interrupt() -> None:
        while not is_over.wait(0.02):
            sql.session.interrupt()

    (thread := threading.Thread(target=interrupt)).start()
    try:
        with pytest.raises(e.StatementCancelled) as caught:
            sql.execute("SET statement_timeout = '20s'; DO $$ DECLARE n int; BEGIN LOOP n := 1; END LOOP; END $$")
    finally:
        is_over.set()
        thread.join()
    assert not isinstance(caught.value, e.StatementTimeout)


def test_executed_texts_that_differ_in_constants_share_a_plan(sql: SqlSession, monkeypatch: pytest.MonkeyPatch) -> None:
    define(
        sql,
        "SETOF text",
        """DECLARE name text; count int; BEGIN FOR i IN 1..40 LOOP
            EXECUTE format('UPDATE item SET price = %s.5 WHERE id = %L', i, i % 4);
            GET DIAGNOSTICS count = ROW_COUNT;
            EXECUTE format('SELECT name FROM item WHERE id = %L', i % 4) INTO name;
            RETURN NEXT concat(count, name);
        END LOOP; END""",
    )
    texts, binder = list[str](), BaseSqlSession.binder
    monkeypatch.setattr(
        BaseSqlSession, "binder", lambda self, one, *rest: texts.append(one.text) or binder(self, one, *rest)
    )
    assert [row[0] for row in sql.execute("SELECT * FROM f()")] == ["1one", "1two", "1three", "0"] * 10
    assert sql.execute("SELECT price::numeric FROM item WHERE id = 3").scalar() == Decimal("39.5")
    assert sum(text.startswith(("UPDATE", "SELECT name")) for text in texts) <= 6
