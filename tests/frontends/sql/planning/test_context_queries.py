"""Repeated queries that depend on the time, a setting or a user's function."""

from __future__ import annotations

import datetime
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.query import context
from phantomdb.query.sessions.session import Session

pytestmark = pytest.mark.variants("sharded")

FUNCTION = "CREATE OR REPLACE FUNCTION f(x integer) RETURNS integer LANGUAGE plpgsql AS $$ BEGIN {}; END $$"


@pytest.fixture
def connection(tmp_path: Path) -> Iterator[dbapi.Connection]:
    made = dbapi.connect(tmp_path / "db", durability="none", autocommit=True)
    made.execute("CREATE TABLE t (id integer PRIMARY KEY, at timestamp)")
    yield made
    made.close()


def thrice(connection: dbapi.Connection, text: str, *values: object) -> list[Any]:
    return [connection.execute(text, values).fetchall()[0][0] for _ in range(3)]


def test_a_query_of_the_time_needs_no_session(connection: dbapi.Connection, monkeypatch: pytest.MonkeyPatch) -> None:
    text = "SELECT count(*) + 2 FROM t WHERE id = ? AND at < now()"
    thrice(connection, text, 1)
    monkeypatch.delattr(Session, "run_statement")
    assert thrice(connection, text, 1) == [2, 2, 2]


def test_a_replaced_function_is_called(connection: dbapi.Connection) -> None:
    for begin, number in (("SELECT", 1), ("SELECT", 2), ("BEGIN", 3)):
        connection.execute(begin)
        connection.execute(FUNCTION.format(f"RETURN x + {number}"))
        assert thrice(connection, "SELECT f(?)", 10) == [10 + number] * 3
    connection.rollback()
    assert thrice(connection, "SELECT f(?)", 10) == [12] * 3


def test_side_effects_of_a_function_happen_once_per_call(connection: dbapi.Connection) -> None:
    connection.execute("CREATE SEQUENCE s")
    connection.execute(
        FUNCTION.format(
            "IF x = 1 THEN RETURN nextval('s'); ELSIF x = 2 THEN RAISE NOTICE 'two'; "
            "ELSIF x = 3 THEN INSERT INTO t VALUES (currval('s')); END IF; RETURN 4 / x"
        )
    )
    assert thrice(connection, "SELECT f(?)", 4) == [1, 1, 1]
    assert thrice(connection, "SELECT f(?)", 1) == [1, 2, 3]
    assert thrice(connection, "SELECT f(?)", 2) == [2, 2, 2] and len(connection.notices) == 1
    assert connection.execute("SELECT f(?)", (3,)).fetchall() == [(1,)]
    assert connection.execute("SELECT id FROM t").fetchall() == [(3,)]
    with pytest.raises(dbapi.DataError):
        connection.execute("SELECT f(?)", (0,))


def test_now_is_that_of_the_transaction_in_the_zone_of_the_session(connection: dbapi.Connection) -> None:
    connection.execute("INSERT INTO t VALUES (1), (2)")
    seen = []
    for _ in range(3):
        connection.execute("BEGIN")
        (now,) = set(thrice(connection, "SELECT now()"))
        for zone, hours in (("UTC", 0), ("Etc/GMT-9", 9)):
            connection.execute(f"SET timezone = '{zone}'")
            connection.execute("UPDATE t SET at = now() WHERE id > ?", (0,))
            local = now.astimezone(datetime.timezone(datetime.timedelta(hours=hours))).replace(tzinfo=None)
            assert thrice(connection, "SELECT count(*) FROM t WHERE at = now()::timestamp AND at = ?", local) == [2] * 3
        connection.commit()
        seen.append(now)
    assert len(set(seen)) == 3


def test_each_field_of_a_statements_context_is_in_its_place() -> None:
    """The session gives them by position."""
    with phantomdb.open(":memory:") as db:
        session = db.session()
        session.identity.user, session.identity.session_user = "one", "other"
        found, rows = session.run_statement(lambda rows: (context.current(), rows))
        assert (found.now, found.statement_started, found.timezone, found.styles) == (rows.now, None, "UTC", None)
        assert (found.user, found.session_user, found.role, found.database) == (
            "one",
            "other",
            session.identity.role,
            "main",
        )
        assert (found.search_path, found.process_id) == (session.search_path, session.backend.number)
        assert (found.catalog, found.caller, found.functions) == (
            rows.catalog,
            (session, rows),
            session.engine.functions,
        )
        assert found.thread == threading.get_ident()
        services = found.sequences, found.locks, found.routines, found.cancellation, found.configuration
        assert all(map(hasattr, services, ("next_value", "take", "call", "cancel", "show"))) and callable(found.measure)
