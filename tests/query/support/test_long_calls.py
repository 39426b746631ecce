"""A timeout and a cancel end one long call, on each path of a statement. Left alone, each call would take an hour."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.errors import StatementCancelled, StatementTimeout
from phantomdb.frontends.document.errors import MaxTimeMSExpired
from phantomdb.query.library.functions.trigrams import word_similarity
from phantomdb.query.support import long_calls
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.support.watchdog import INTERVAL_S, threads
from tests.support.postgresql.wire import served
from tests.support.waiting import until

pytestmark = pytest.mark.slow

LONG = "".join(chr(0x4E00 + number) + chr(0x4E00 + number % 997) * 2 for number in range(20_000))
SETUP = """
CREATE EXTENSION pg_trgm;
CREATE TABLE score (value real);
CREATE TABLE checked (body text CHECK (word_similarity(body, body) > 0));
CREATE FUNCTION alike(a text) RETURNS real LANGUAGE plpgsql AS 'BEGIN RETURN word_similarity(a, a); END'"""
STATEMENTS = [
    "SELECT word_similarity($1, $1)",
    "INSERT INTO score VALUES (word_similarity($1, $1))",
    "INSERT INTO checked VALUES ($1)",
    "SELECT alike($1)",
]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


@pytest.fixture
def session(db: phantomdb.Database) -> Iterator[Any]:
    with db.session() as own:
        yield own


@contextmanager
def cancelled_by(cancel: Callable[[], None]) -> Iterator[None]:
    """Expects the block to call word_similarity(), and cancels it then, once."""

    def wait_and_cancel() -> None:
        module = (f"{word_similarity.__module__}.",)
        until(lambda: any(thread.is_busy and thread.call(module, ()) for thread in threads.copy().values()))
        cancel()

    thread = threading.Thread(target=wait_and_cancel)
    thread.start()
    try:
        yield
    finally:
        thread.join()


@pytest.mark.heavy
@pytest.mark.parametrize("earlier_runs", [0, 4], ids=["general", "fast"])
@pytest.mark.parametrize("text", STATEMENTS)
def test_a_cancel_and_a_timeout_end_a_call(session: Any, text: str, earlier_runs: int) -> None:
    for _ in range(earlier_runs):
        session.sql(text, ["tea"])
    count = "SELECT (SELECT count(*) FROM score) + (SELECT count(*) FROM checked)"
    before = session.sql(count).fetchall()
    with cancelled_by(session.interrupt), pytest.raises(StatementCancelled):
        session.sql(text, [LONG])
    assert session.sql(count).fetchall() == before
    session.sql("SET statement_timeout = 100")
    with pytest.raises(StatementTimeout):
        session.sql(text, [LONG])


def test_a_call_with_constants_ends_while_it_is_planned(session: Any) -> None:
    text = f"SELECT 1 FROM score WHERE value < word_similarity('{LONG}', '{LONG}')"
    session.sql("INSERT INTO score VALUES (1)")
    with cancelled_by(session.interrupt), pytest.raises(StatementCancelled):
        session.sql(text)
    session.sql("SET statement_timeout = 100")
    with pytest.raises(StatementTimeout):
        session.sql(text)


def test_a_call_from_duckdb_ends(session: Any) -> None:
    session.sql("CREATE TABLE note (body text); SET phantomdb.executor = vector")
    session.sql("INSERT INTO note VALUES ($1)", [LONG])
    with cancelled_by(session.interrupt), pytest.raises(StatementCancelled):
        session.sql("SELECT max(word_similarity(body, body)) FROM note").fetchall()


def test_a_routine_handles_the_cancel_and_goes_on(session: Any) -> None:
    session.sql("""
        CREATE FUNCTION tried(a text) RETURNS real LANGUAGE plpgsql
        AS 'BEGIN RETURN word_similarity(a, a); EXCEPTION WHEN query_canceled THEN RETURN -1; END'""")
    with cancelled_by(session.interrupt):
        assert session.sql("SELECT tried($1)", [LONG]).fetchall() == [(-1,)]


@pytest.mark.parametrize("text", STATEMENTS[:2])
def test_a_served_call_ends_without_a_budget(db: phantomdb.Database, text: str) -> None:
    with served(db) as port, psycopg.connect(f"postgresql://anybody@127.0.0.1:{port}/main", autocommit=True) as client:
        cursor = psycopg.RawCursor(client)
        for _ in range(8):
            cursor.execute(text, ["tea"])
        with cancelled_by(client.cancel_safe), pytest.raises(psycopg.errors.QueryCanceled):
            cursor.execute(text, [LONG])
        cursor.execute("SET statement_timeout = 100")
        with pytest.raises(psycopg.errors.QueryCanceled):
            cursor.execute(text, [LONG])


def test_max_time_ends_an_operator_of_documents(db: phantomdb.Database) -> None:
    notes = db.collection("notes")
    notes.insert_one({"body": "a" * 10_000_000})
    rest = {"$trim": {"input": "$body", "chars": "a" * 1000}}
    with pytest.raises(MaxTimeMSExpired):
        list(notes.aggregate([{"$project": {"rest": {"$concat": [rest] * 2000}}}], maxTimeMS=500))


def test_a_statement_leaves_a_slow_library_behind(session: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    slow = "SELECT crypt('tea', '$2a$13$' || repeat('a', 22))"
    assert session.sql(slow).fetchall()[0][0].startswith("$2a$13$aaa")
    may_end = threading.Event()
    monkeypatch.setattr("bcrypt.hashpw", lambda *_: may_end.wait())
    session.sql("SET statement_timeout = 100")
    try:
        with pytest.raises(StatementTimeout):
            session.sql(slow.replace("'tea'", "'coffee'"))
    finally:
        may_end.set()


def test_a_handler_that_passes_over_the_error_does_not_save_the_statement() -> None:
    with pytest.raises(StatementTimeout), long_calls.enforcing(Cancellation(0)), pytest.raises(StatementTimeout):
        word_similarity(LONG, LONG)


def test_other_code_than_a_function_is_never_interrupted() -> None:
    with long_calls.enforcing(Cancellation(0)):
        end_s = time.thread_time() + 6 * INTERVAL_S
        while time.thread_time() < end_s:
            word_similarity("tea", "a cup of tea")
