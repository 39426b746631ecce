"""An application that moves from SQLite finds its schema, or is told what is missing."""

from __future__ import annotations

import datetime
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.query.errors import QueryError

SCRIPT = """
CREATE TABLE book (id integer PRIMARY KEY AUTOINCREMENT, author_id integer REFERENCES Author ON DELETE CASCADE,
    [Title] varchar(3) NOT NULL DEFAULT "none" CHECK (length([Title]) > 0), -- CHECK (0)
    price decimal(8, 2) DEFAULT -1.5, sold boolean DEFAULT 0 CHECK (sold IN (0, 1)), more json DEFAULT '{}',
    made datetime DEFAULT CURRENT_TIMESTAMP, day text DEFAULT (date('now')), raw blob DEFAULT x'00',
    CONSTRAINT cheap CHECK (price < 100 OR `Title` LIKE 'x%'));
CREATE TABLE Author (id integer PRIMARY KEY, mail text COLLATE NOCASE UNIQUE, code text CHECK (code GLOB 'a*'),
    best integer, odd integer, twice AS (id * 2),
    FOREIGN KEY (best) REFERENCES book (id) DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE loan (book integer REFERENCES book, day date, n integer DEFAULT (random()), PRIMARY KEY (day, book));
CREATE TABLE loose (name text PRIMARY KEY, author REFERENCES author, n integer);
CREATE UNIQUE INDEX unsold ON book (lower(title) DESC, author_id) WHERE sold == 0;
CREATE INDEX by_price ON book (price);
CREATE VIEW titles AS SELECT title FROM book;
CREATE TRIGGER gone AFTER DELETE ON book BEGIN SELECT 1; END;
INSERT INTO Author (mail, odd) VALUES ('A@x', 1), ('b@x', 'many');
INSERT INTO book VALUES (1, 1, 'long title', 9.5, 1, '{"a": 1}', '2024-01-31', '2024-01-31', 'ab');
INSERT INTO book (id) VALUES (7); DELETE FROM book WHERE id = 7;
INSERT INTO loan VALUES (99, '2024-01-31', 1); INSERT INTO loose VALUES (NULL, NULL, 1), ('a', NULL, '');
"""


@pytest.fixture(scope="module", params=[phantomdb.open, phantomdb.connect])
def moved(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Any, str]]:
    folder = tmp_path_factory.mktemp("sqlite")
    with closing(sqlite3.connect(folder / "old.db")) as old:
        old.executescript(SCRIPT)
    with request.param(folder / "new") as db:
        done = CliRunner().invoke(app, ["import", str(folder / "new"), str(folder / "old.db"), "--skip-unsupported"])
        assert done.exit_code == 0, (done.output, done.exception)
        yield db, done.output


@pytest.mark.slow
def test_types_and_defaults_are_carried_over(moved: tuple[Any, str]) -> None:
    db, _ = moved
    assert db.sql("TABLE book").fetchall() == [
        (1, 1, "long title", Decimal("9.5"), True, {"a": 1}, datetime.datetime(2024, 1, 31), "2024-01-31", b"ab")
    ]
    assert db.sql("SELECT odd, twice FROM author").fetchall() == [("1", 2), ("many", 4)]
    with db.transaction() as txn:
        assert txn.sql(
            "INSERT INTO book DEFAULT VALUES RETURNING id, title, price, sold, more, made::date::text = day, raw"
        ).fetchall() == [(8, "none", Decimal("-1.5"), False, {}, True, b"\0")]
        txn.sql("INSERT INTO author (best) VALUES (50); DELETE FROM author")
        assert txn.sql("SELECT id FROM book").fetchall() == [(8,)]
        txn.rollback()
    assert db.graphql("{ book { author { mail } } }").data == {"book": [{"author": {"mail": "A@x"}}]}
    assert db.sql("SELECT count(*) FROM pg_indexes WHERE indexname = 'by_price'").scalar() == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("book (id, title) VALUES (20, NULL)", "23502"),
        ("book (id, title) VALUES (20, '')", "23514"),
        ("book (id, price) VALUES (20, 100)", "23514"),
        ("book (id, author_id) VALUES (20, 5)", "23503"),
        ("book (id, title, author_id) VALUES (20, 'a', 1), (21, 'A', 1)", "23505"),
        ("author (mail) VALUES ('a@X')", "23505"),
        ("author (best) VALUES (50)", "23503"),
        ("loan VALUES (98, '2024-01-31')", "23503"),
        ("loose VALUES ('b', 5)", "23503"),
        ("loan VALUES (1, '2024-01-31'), (1, '2024-01-31')", "23505"),
    ],
)
def test_imported_constraints_are_enforced(moved: tuple[Any, str], statement: str, sqlstate: str) -> None:
    with pytest.raises(QueryError) as raised:
        moved[0].sql(f"INSERT INTO {statement}")
    assert raised.value.sqlstate == sqlstate


def test_import_reports_what_it_could_not_keep(moved: tuple[Any, str]) -> None:
    notes = [line for line in moved[1].splitlines() if line.startswith("note:")]
    for words in (
        "GLOB",
        "Author.odd is text",
        "Author.twice",
        "NOCASE",
        "of loan holds for new rows only",
        "titles",
        "gone",
        "loose: the primary key is not kept",
        "empty texts become NULL",
        "names are in lower case now, in book, Author;",
    ):
        assert any(words in note for note in notes), (words, notes)
    assert len(notes) <= 10, notes


@pytest.mark.slow
@pytest.mark.parametrize(
    ("last", "words"),
    [
        ("(v text CHECK (v GLOB 'a*'))", "GLOB"),
        ("(v text DEFAULT (hex(randomblob(4))))", "the default"),
        ("(v text); CREATE UNIQUE INDEX one ON last (typeof(v))", "the index one"),
        ("(v text); CREATE TRIGGER guard BEFORE DELETE ON last BEGIN SELECT RAISE(ABORT, 'no'); END", "trigger guard"),
        ("(v text COLLATE NOCASE)", "NOCASE"),
        ("(v text UNIQUE ON CONFLICT REPLACE)", "ON CONFLICT"),
        ("(v text, w AS (v || v))", "not computed"),
        ("(v text PRIMARY KEY)", "the primary key"),
    ],
)
def test_an_import_that_would_lose_a_rule_leaves_nothing(tmp_path: Path, last: str, words: str) -> None:
    with closing(sqlite3.connect(tmp_path / "old.db")) as old:
        old.executescript(f"CREATE TABLE first (a int); CREATE TABLE last {last}; INSERT INTO last (v) VALUES (NULL)")
    command = ["import", str(tmp_path / "new"), str(tmp_path / "old.db")]
    refusal = str(CliRunner().invoke(app, command).exception)
    assert words in refusal and "--skip-unsupported" in refusal
    done = CliRunner().invoke(app, [*command, "--skip-unsupported"])  # which would meet any table that was left
    assert done.exit_code == 0 and words in done.output


def test_one_table_is_imported_under_another_name(load: Any, tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "old.db")) as old:
        old.executescript(
            "CREATE TABLE node (id integer PRIMARY KEY, up REFERENCES node, n CHECK (typeof(n) <> ''));"
            "INSERT INTO node VALUES (1, 1, 0)"
        )
    with pytest.raises(QueryError, match="typeof.*skip_unsupported=True"):
        load((tmp_path / "old.db").read_bytes(), "copy.db")
    load.db.sql("BEGIN")
    assert load((tmp_path / "old.db").read_bytes(), "copy.db", skip_unsupported=True) == [(1, 1, 0)]
    load.db.sql("COMMIT")
    assert "typeof" in load.notes
    with pytest.raises(QueryError, match="foreign key"):
        load.db.sql("INSERT INTO t (up) VALUES (9)")


MIGRATED = """
CREATE TABLE "Account" (id serial PRIMARY KEY, "userKey" uuid, is_active boolean, joined timestamptz, pause interval,
    settings jsonb, boss int REFERENCES "Account", twice int GENERATED ALWAYS AS (id * 2) STORED);
CREATE TABLE device (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, owner int REFERENCES "Account", life interval);
CREATE TABLE version (name text); INSERT INTO version VALUES ('new')"""
OF_A_MAPPER = """
CREATE TABLE device (id integer PRIMARY KEY AUTOINCREMENT, owner integer, life datetime);
CREATE TABLE Account (id integer PRIMARY KEY, userKey char(32), is_active bool, joined datetime, pause bigint,
    settings text, boss integer, twice AS (id * 2));
CREATE TABLE version (name text); INSERT INTO version VALUES ('old'); CREATE TABLE unused (a);
INSERT INTO Account VALUES (1, NULL, 0, NULL, NULL, NULL, 5),
    (5, '0000000000000000000000000000000a', 1, '2024-01-31 12:00:00.5', 90000000000, '{"a": 1}', NULL);
INSERT INTO device VALUES (2, 5, '1970-01-03 00:00:01.000000'), (9, 5, NULL); DELETE FROM device WHERE id = 9;
"""


@pytest.mark.slow
@pytest.mark.parametrize("opened", [phantomdb.open, phantomdb.connect])
def test_data_only_fills_the_tables_of_the_migrations_or_none(opened: Any, tmp_path: Path) -> None:
    def imported(change: str, *options: str) -> str:
        with closing(sqlite3.connect(tmp_path / "old.db")) as old:
            old.executescript(change)
        paths = [str(tmp_path / "new"), str(tmp_path / "old.db")]
        done = CliRunner().invoke(app, ["import", *paths, "--data-only", *options])
        return str(done.exception or done.output)

    with opened(tmp_path / "new") as db:
        db.sql(MIGRATED)
        assert "there are rows in version already" in imported(OF_A_MAPPER)
        assert "device: 1 row" in imported("", "--replace", "--dry-run")
        assert 'no table "unused"' in imported("INSERT INTO unused VALUES (1)", "--replace")
        assert "foreign key" in imported("DELETE FROM unused; UPDATE device SET owner = 6", "--replace")
        assert "device, row 1: invalid" in imported("UPDATE device SET owner = 'x'", "--replace")
        assert db.sql('SELECT name, (SELECT count(*) FROM "Account") FROM version').fetchall() == [("new", 0)]
        assert "4 rows imported in" in imported("UPDATE device SET owner = 5", "--replace")
        [(account, life)] = db.sql('SELECT a::text, life::text FROM "Account" a JOIN device ON owner = a.id').fetchall()
        assert account.endswith('00a,t,"2024-01-31 12:00:00.5+00","1 day 01:00:00","{""a"": 1}",,10)')
        assert life == "2 days 00:00:01"
        new_ids = [
            db.sql(f"INSERT INTO {name} DEFAULT VALUES RETURNING id").scalar() for name in ('"Account"', "device")
        ]
        assert new_ids == [6, 10]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("type_", "given", "stored", "words"),
    [
        ("int", "1.5", None, "t, row 2: 1.5 would become 2"),
        ("int", "2.0", "2", ""),
        ("numeric(5,2)", "1.555", None, "t, row 2: 1.555 would become 1.56"),
        ("numeric(5,2)", "0.1 + 0.2", "0.30", ""),
        ("date", "'2024-01-31 12:00'", None, "would become 2024-01-31 in a column of type date"),
        ("timestamp", "'2024-01-31 12:00+02'", None, "would become"),
        ("timestamp", "'2024-01-31 12:00'", "2024-01-31 12:00:00", ""),
        ("uuid", "x'000102030405060708090a0b0c0d0e0f'", "00010203-0405-0607-0809-0a0b0c0d0e0f", ""),
        ("timestamptz", "1706702400.5", "2024-01-31 12:00:00.5+00", "numbers are taken as seconds since 1970"),
        ("timestamptz", "1706702400000", None, "out of range as seconds"),
        ("timestamptz", "julianday('2024-01-31')", None, "may be a Julian day"),
    ],
)
def test_data_only_refuses_each_value_that_it_would_change(
    tmp_path: Path, type_: str, given: str, stored: str | None, words: str
) -> None:
    with closing(sqlite3.connect(tmp_path / "old.db")) as old:
        old.executescript(f"CREATE TABLE t (v); INSERT INTO t VALUES (NULL), ({given})")
    with phantomdb.open(tmp_path / "new") as db:
        db.sql(f"CREATE TABLE t (v {type_})")
        done = CliRunner().invoke(app, ["import", str(tmp_path / "new"), str(tmp_path / "old.db"), "--data-only"])
        told = " ".join(str(done.exception or done.output).split())
        assert words in told if words else "row 2" not in told
        assert db.sql("SELECT max(v::text) FROM t").scalar() == stored
