"""current_query() is the client's text, as an audit trigger needs it, by whichever plan the statement runs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest

import phantomdb
from phantomdb.frontends.sql.syntax.lifting import DIFFERENT_TEXTS
from tests.support.postgresql.wire import served
from tests.support.ways import deployed

SETUP = """
CREATE TABLE item (id integer PRIMARY KEY, origin text DEFAULT current_query());
CREATE FUNCTION asked() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN current_query(); END';
CREATE TABLE audited (LIKE item);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.origin := current_query(); RETURN NEW; END';
CREATE TRIGGER audit BEFORE INSERT ON audited FOR EACH ROW EXECUTE FUNCTION audit()
"""
NUMBERS = range(1, 2 * DIFFERENT_TEXTS)
ADD = "INSERT INTO item (id) VALUES (§) RETURNING origin"
PATTERNS = [
    "SELECT CURRENT_QUERY(), § + 1",
    "SELECT asked(), § + 1",
    ADD,
    "UPDATE item SET origin = current_query() WHERE id = § RETURNING origin",
    f"SELECT current_query() FROM item WHERE id IN (§, {', '.join(map(str, range(-500, 0)))})",
    "DELETE FROM item WHERE id = § RETURNING asked()",
    "INSERT INTO audited (id) VALUES (§) RETURNING origin",
]
TEXTS = [pattern.replace("§", str(number)) for pattern in PATTERNS for number in NUMBERS]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


def test_texts_that_share_a_plan(db: phantomdb.Database) -> None:
    assert [db.sql(text).scalar() for text in TEXTS] == TEXTS


def test_a_text_of_several_statements(db: phantomdb.Database) -> None:
    texts = [f"SELECT 1; {text}" for text in TEXTS]
    assert [db.sql(text).scalar() for text in texts] == texts


def test_streamed_rows(db: phantomdb.Database) -> None:
    sql = db.session().frontend("sql")
    assert [sql.run_with(text, (), lambda stream: stream.fetchmany()[0][0]) for text in TEXTS] == TEXTS


@pytest.mark.parametrize("ending", ["", " RETURNING id"])
def test_many_rows_of_parameters(db: phantomdb.Database, ending: str) -> None:
    sql, text = db.session().frontend("sql"), f"INSERT INTO item (id) VALUES (?){ending}"
    for number in NUMBERS:
        sql.execute("SELECT 1")
        sql.execute_each(text, [(number,), (-number,)])
    assert db.sql("SELECT DISTINCT origin FROM item").fetchall() == [(text,)]


@pytest.mark.slow
@pytest.mark.parametrize("is_extended", [False, True])
def test_by_postgresqls_protocol(db: phantomdb.Database, is_extended: bool) -> None:
    with ExitStack() as stack:
        port = stack.enter_context(served(db))
        client = stack.enter_context(psycopg.connect(host="127.0.0.1", port=port, dbname="main", autocommit=True))
        assert [next(client.execute(text, binary=is_extended))[0] for text in TEXTS] == TEXTS


@pytest.mark.slow
@pytest.mark.parametrize("way", ["attach", "connect", pytest.param("cluster", marks=pytest.mark.heavy)])
def test_known_statements_in_turns(tmp_path: Path, way: str) -> None:
    with deployed(tmp_path) as enter, enter(way) as db:
        db.sql(SETUP)
        assert [db.sql(text).scalar() for text in TEXTS] == TEXTS
        db.sql("DELETE FROM item")
        texts = [pattern.replace("§", "$1") for pattern in PATTERNS]
        for number in NUMBERS:
            assert [db.sql(text, [number]).scalar() for text in texts] == texts
