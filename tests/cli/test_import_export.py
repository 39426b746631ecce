"""`phantomdb import` and `export`: what goes out comes in again; what is refused is named; memory stays bounded."""

from __future__ import annotations

import datetime
import gzip
import os
import sqlite3
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID

import pyarrow as pa
import pytest

import phantomdb
from phantomdb import cli
from phantomdb.cli.targets import opened
from phantomdb.files.detection.discovery import discover
from phantomdb.query.loading.values import Batch
from phantomdb.query.values import Interval
from tests.support.paths import environment
from tests.support.server.served import shared_database

pytestmark = [pytest.mark.slow, pytest.mark.variants("lowest", "newest")]

Row = Sequence[Any]


class Command:
    """Calls `phantomdb ...` in this process on the database of the test: `target`, a folder or a URL."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], target: str) -> None:
        self.monkeypatch, self.capsys, self.target = monkeypatch, capsys, target
        self.output = self.errors = ""

    def __call__(self, command: str, *arguments: str | Path) -> int:
        """The exit status."""
        words = ["phantomdb", command, self.target, *map(str, arguments)]
        self.monkeypatch.setattr(sys, "argv", words)
        status: Any = 0
        self.capsys.readouterr()
        try:
            cli.main()
        except SystemExit as stop:
            status = stop.code or 0
        self.output, self.errors = self.capsys.readouterr()
        return int(status)

    def sql(self, text: str) -> list[Row]:
        with self.opened() as db:
            return list(db.sql(text).fetchall())

    def opened(self) -> Any:
        return opened(self.target)


@pytest.fixture(params=["folder", "server"])
def command(
    request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> Iterator[Command]:
    if request.param == "folder":
        yield Command(monkeypatch, capsys, str(tmp_path / "db"))
        return
    with shared_database("") as url:
        yield Command(monkeypatch, capsys, url)


def write(path: Path, text: str) -> Path:
    path.write_text(text, "utf-8")
    return path


# ---------------------------------------------------------------- there and back

COLUMNS = {
    "i": "integer",
    "s": "smallint",
    "b": "bigint",
    "f": "double precision",
    "r": "real",
    "n": "numeric(30,6)",
    "t": "text",
    "v": "varchar(9)",
    "o": "boolean",
    "d": "date",
    "m": "time",
    "ts": "timestamp",
    "tz": "timestamptz",
    "iv": "interval",
    "u": "uuid",
    "j": "jsonb",
    "y": "bytea",
    "a": "integer[]",
    "ta": "text[]",
}
VALUES: list[Row] = [
    (
        1,
        -32768,
        -1 << 63,
        1.5,
        0.25,
        Decimal("123456789012345678901234.567890"),
        "äöü €",
        "näme",
        True,
        datetime.date(2024, 2, 29),
        datetime.time(23, 59, 59, 999999),
        datetime.datetime(1, 1, 1, 0, 0),
        datetime.datetime(2024, 6, 1, 12, 30, tzinfo=datetime.UTC),
        Interval(14, 3, 4_500_000),
        UUID(int=7),
        '{"k": [1, null, "x"], "ü": 1.5}',
        b"\x00\xff",
        "{1,NULL,3}",
        '{"a,b",NULL,"\\"q\\"","NULL",""}',
    ),
    (
        2,
        0,
        0,
        float("nan"),
        float("inf"),
        Decimal("0.000001"),
        "",
        "",
        False,
        datetime.date(1, 1, 1),
        datetime.time(0, 0),
        datetime.datetime(9999, 12, 31, 23, 59, 59),
        datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC),
        Interval(0, -1, -1),
        UUID(int=(1 << 128) - 1),
        '"a text"',
        b"",
        "{}",
        "{}",
    ),
    (3, None, None, None, None, None, None, None, None, None, None, None, None, None, None, None, None, None, None),
    (
        4,
        1,
        1,
        -0.0,
        1e-30,
        Decimal("-5"),
        'quote " comma , line\nbreak\ttab \\N \\ ',
        "\\.",
        None,
        datetime.date(9999, 12, 31),
        datetime.time(1, 2, 3),
        datetime.datetime(2024, 1, 1, 1, 1, 1, 1),
        datetime.datetime(2024, 1, 1, 1, 1, 1, 1, tzinfo=datetime.UTC),
        Interval(),
        UUID(int=1),
        "[]",
        b"abc",
        "{5}",
        '{"\n"}',
    ),
]


def same(one: Any, other: Any) -> bool:
    return repr(one) == repr(other)  # NaN, -0.0


@pytest.mark.heavy
@pytest.mark.parametrize("kind", ["csv", "tsv", "text", "jsonl", "parquet", "arrow"])
def test_every_type_survives_export_and_import(command: Command, tmp_path: Path, kind: str) -> None:
    # Parquet has no intervals
    kept = [place for place, name in enumerate(COLUMNS) if not (kind == "parquet" and name == "iv")]
    definition = ", ".join(f"{name} {COLUMNS[name]}" for name in [list(COLUMNS)[place] for place in kept])
    rows = [tuple(row[place] for place in kept) for row in VALUES]
    with command.opened() as db:
        for name in ("t", "t2"):
            db.sql(f"CREATE TABLE {name} ({definition}, PRIMARY KEY (i))")
        for row in rows:
            db.sql(f"INSERT INTO t VALUES ({', '.join('?' * len(row))})", row)
        expected = db.sql("SELECT * FROM t ORDER BY i").fetchall()
    file = tmp_path / f"x.{kind}"
    form = ["--format", "text"] if kind == "text" else []
    assert command("export", "t", file, *form) == 0 and "4 rows exported" in command.output
    assert command("import", file, "--table", "t2", "--append", *form) == 0, command.errors
    found = command.sql("SELECT * FROM t2 ORDER BY i")
    assert same(found, expected), [
        pair for one, two in zip(found, expected, strict=True) for pair in zip(one, two, strict=True) if not same(*pair)
    ]


@pytest.mark.parametrize("kind", ["csv", "jsonl", "parquet", "arrow"])
def test_an_empty_table_survives_export_and_import(command: Command, tmp_path: Path, kind: str) -> None:
    command.sql("CREATE TABLE t (a int, b text); CREATE TABLE t2 (a int, b text)")
    assert command("export", "t", tmp_path / f"x.{kind}") == 0
    assert command("import", tmp_path / f"x.{kind}", "--table", "t2", "--append") == 0, command.errors
    assert "0 rows imported into t2" in command.output
    assert command.sql("SELECT * FROM t2") == []


def test_generated_columns_are_made_again(command: Command, tmp_path: Path) -> None:
    definition = "(a int PRIMARY KEY, b int GENERATED ALWAYS AS (a * 2) STORED)"
    command.sql(f"CREATE TABLE t {definition}; CREATE TABLE t2 {definition}; INSERT INTO t VALUES (1), (2)")
    assert command("export", "t", tmp_path / "x.csv") == 0
    assert (tmp_path / "x.csv").read_text() == "a\n1\n2\n"
    assert command("import", tmp_path / "x.csv", "--table", "t2", "--append") == 0, command.errors
    assert command.sql("SELECT * FROM t2 ORDER BY a") == [(1, 2), (2, 4)]


def test_a_database_of_sqlite_is_imported(command: Command, tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "old.db")) as old:
        old.executescript("""
            CREATE TABLE "Item" (id integer PRIMARY KEY, "Name" text, price real, zip text, made datetime, raw blob);
            INSERT INTO "Item" VALUES (1, 'O''Brien', 1.5, '01234', '2024-01-31 10:00:00', x'00ff'),
                                      (9007199254740993, NULL, NULL, '10115', NULL, NULL);
            CREATE TABLE sale (item integer, number integer, PRIMARY KEY (item, number));
            INSERT INTO sale VALUES (1, 2)""")
    assert command("import", tmp_path / "old.db") == 0, command.errors
    assert "CREATE TABLE item (id bigint, name text, price double precision, zip text, made timestamp" in command.output
    assert "PRIMARY KEY (item, number)" in command.output
    assert command.sql("TABLE item") == [
        (1, "O'Brien", 1.5, "01234", datetime.datetime(2024, 1, 31, 10), b"\x00\xff"),
        (9007199254740993, None, None, "10115", None, None),
    ]
    assert command("import", tmp_path / "old.db", "--table", "one") == 1
    assert "use --sheet Item or --sheet sale" in command.errors
    assert command("import", tmp_path / "old.db", "--table", "one", "--sheet", "sale") == 0


@pytest.mark.heavy
@pytest.mark.parametrize("name", ["x.csv.gz", "x.jsonl.xz", "x.tsv.bz2"])
def test_compressed_files_survive_export_and_import(command: Command, tmp_path: Path, name: str) -> None:
    command.sql("CREATE TABLE t (a int, b text); INSERT INTO t VALUES (1, 'x')")
    assert command("export", "t", tmp_path / name) == 0, command.errors
    assert (tmp_path / name).read_bytes()[:2] in (b"\x1f\x8b", b"\xfd7", b"BZ")
    assert command("import", tmp_path / name, "--table", "t2") == 0 and command.sql("TABLE t2") == [(1, "x")]


def test_a_file_in_place_of_the_database_gets_a_hint(command: Command, tmp_path: Path) -> None:
    command.target, target = str(write(tmp_path / "a.csv", "a\n1\n")), command.target
    assert command("import", target) == 1 and "the database comes first" in command.errors


def test_queries_and_views_are_exported_to_standard_output(command: Command) -> None:
    command.sql("CREATE TABLE t (a int, b text); INSERT INTO t VALUES (1, 'x'), (2, NULL); CREATE VIEW w AS TABLE t")
    assert command("export", "SELECT a, b FROM t ORDER BY a", "-") == 0
    assert command.output == "a,b\n1,x\n2,\n"
    assert command("export", "w", "-", "--format", "jsonl") == 0
    assert command.output == '{"a":1,"b":"x"}\n{"a":2,"b":null}\n'
    assert command("export", "INSERT INTO t VALUES (3) RETURNING a", "-") == 1  # not a query: a table's name
    assert command("export", "public.t", "-", "--no-header", "--delimiter", ";", "--null", "?") == 0
    assert command.output == "1;x\n2;?\n"


# ---------------------------------------------------------------- new tables


def test_import_discovers_the_types_of_columns(command: Command, tmp_path: Path) -> None:
    file = write(
        tmp_path / "My File-1.csv",
        "ID,Price,When,Flag,Zip,Note\n1,1.5,2024-01-01,true,00501,\n3000000000,2,2024-02-30,f,10001,x\n",
    )
    assert command("import", file, "--primary-key", "id") == 0, command.errors
    assert command.output.startswith(
        'CREATE TABLE my_file_1 (id bigint, price numeric, "when" text, '
        "flag boolean, zip text, note text, PRIMARY KEY (id))\n"
    )
    assert command.sql("SELECT zip, note FROM my_file_1 WHERE id = 1") == [("00501", None)]


def test_import_takes_types_from_the_command_line(command: Command, tmp_path: Path) -> None:
    file = write(tmp_path / "x.csv", "a;b\n1;2\n")
    assert command("import", file, "--type", "a=numeric(8,2)", "--delimiter", ";", "--columns", "a,c") == 0
    assert "(a numeric(8,2), c integer)" in command.output
    assert command("import", file, "--table", "y", "--type", "z=int") == 1
    assert 'there is no column "z"; the file has a, b' in command.errors


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (["1", "-2", None], "integer"),
        (["1", "3000000000"], "bigint"),
        (["1", "1.5"], "numeric"),
        (["-.5", "1e+09", "0"], "numeric"),
        (["1E5", "20E3"], "text"),
        (["0.1234567890123456"], "numeric"),
        (["9" * 30], "numeric"),
        (["9" * 60], "text"),
        (["007"], "text"),
        (["true", "f"], "boolean"),
        (["F", "F"], "text"),
        (["1", "true"], "text"),
        (["2024-02-29"], "date"),
        (["2023-02-29"], "text"),
        (["2024-01-01 12:00", "2024-01-01T12:00:00.5"], "timestamp without time zone"),
        (["2024-01-01 12:00+02"], "timestamp with time zone"),
        (["12:30", "23:59:59.999"], "time without time zone"),
        (["24:30"], "text"),
        (["12345678-1234-1234-1234-123456789abc"], "uuid"),
        ([None], "text"),
        ([], "text"),
        ([""], "text"),
        (["."], "text"),
        (["-"], "text"),
        (["0001-01-01"], "date"),
        (["0000-01-01"], "text"),
    ],
)
def test_texts_get_the_narrowest_type(values: list[str | None], expected: str) -> None:
    batches = [Batch(["a"], [pa.array([value], pa.string())], 1, str) for value in values]
    assert str(discover(["a"], batches)[0]) == expected
    assert str(discover(["a"], [Batch(["a"], [pa.array(values, pa.string())], len(values), str)])[0]) == expected


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ([1, None], "integer"),
        ([1, 1 << 40], "bigint"),
        ([1 << 70], "numeric"),
        ([1 << 300], "jsonb"),
        ([1, Decimal("1.5")], "numeric"),
        (["1"], "text"),
        (["2024-01-01"], "date"),
        ([1, "a"], "jsonb"),
        ([{"a": 1}], "jsonb"),
        ([[1], "x"], "jsonb"),
        ([True], "boolean"),
        ([True, 1], "jsonb"),
        ([None], "text"),
    ],
)
def test_json_values_get_the_narrowest_type(values: list[Any], expected: str) -> None:
    assert str(discover(["a"], [Batch(["a"], [values], len(values), str)])[0]) == expected


def test_json_lines_make_a_table(command: Command, tmp_path: Path) -> None:
    file = write(tmp_path / "x.jsonl", '{"a": 1, "b": "x"}\n\n{"b": "{}", "C": {"d": [1]}}\n{"C": "text"}\n')
    assert command("import", file) == 0, command.errors
    assert "(a integer, b text, c jsonb)" in command.output
    assert command.sql("SELECT * FROM x") == [(1, "x", None), (None, "{}", {"d": [1]}), (None, None, "text")]


def test_import_from_standard_input_needs_a_table_name(
    command: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with open(write(tmp_path / "x.csv", "a,b\n1,x\n"), encoding="utf-8") as file:
        monkeypatch.setattr(sys, "stdin", file)
        assert command("import", "-") == 1 and "use --table" in command.errors
        assert command("import", "-", "--table", "t", "--format", "csv") == 0, command.errors
    assert command.sql("SELECT * FROM t") == [(1, "x")]


# ---------------------------------------------------------------- scripts, documents, trials

DUMP = """--
-- PostgreSQL database dump
--

\\restrict abc

-- Dumped by pg_dump version 15.14

SET default_table_access_method = heap;
SELECT pg_catalog.set_config('search_path', '', false);
CREATE SCHEMA stock;
ALTER SCHEMA stock OWNER TO postgres;
CREATE FUNCTION stock.touch() RETURNS trigger LANGUAGE plperl AS $$ return; $$;
ALTER FUNCTION stock.touch() OWNER TO postgres;
CREATE TABLE stock.city (id bigint NOT NULL, name text);
ALTER TABLE stock.city ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME stock.city_id_seq START WITH 1 INCREMENT BY 1 NO MINVALUE NO MAXVALUE CACHE 1);
COPY stock.city (id, name) FROM stdin;
1\tRome
2\t\\N
\\.

SELECT pg_catalog.setval('stock.city_id_seq', 2, true);
ALTER TABLE ONLY stock.city ADD CONSTRAINT city_pkey PRIMARY KEY (id);
CREATE TRIGGER touched BEFORE UPDATE ON stock.city FOR EACH ROW EXECUTE FUNCTION stock.touch();
GRANT SELECT ON TABLE stock.city TO PUBLIC;

--
-- PostgreSQL database dump complete
--

\\unrestrict abc
"""


def test_a_script_of_pg_dump_is_imported(command: Command, tmp_path: Path) -> None:
    (tmp_path / "dump.sql.gz").write_bytes(gzip.compress(DUMP.encode()))
    assert command("import", tmp_path / "dump.sql.gz") == 1
    assert "plperl" in command.errors and "--skip-unsupported" in command.errors
    command.sql("DROP SCHEMA stock")
    assert command("import", tmp_path / "dump.sql.gz", "--skip-unsupported") == 0, command.errors
    assert command.sql("SELECT has_table_privilege('public', 'stock.city', 'SELECT')") == [(True,)]
    assert "CREATE FUNCTION is skipped" in command.errors and "CREATE TRIGGER is skipped" in command.errors
    assert command.errors.count("is skipped") == 3 and "were run, except 3 named in the warnings" in command.output
    assert command.sql("INSERT INTO stock.city (name) VALUES ('Como') RETURNING id") == [(3,)]
    assert command.sql("SELECT name FROM stock.city ORDER BY id") == [("Rome",), (None,), ("Como",)]
    assert command("import", write(tmp_path / "bad.sql", "SELECT 1;\nSELECT nothing;\n")) == 1
    assert "bad.sql stopped there" in command.errors


@pytest.mark.parametrize(
    "lost",
    [
        "CREATE RULE keep AS ON DELETE TO t DO INSTEAD NOTHING;",
        "CREATE TRIGGER guard BEFORE DELETE ON t FOR EACH ROW EXECUTE FUNCTION missing();",
        "CREATE EVENT TRIGGER guard ON sql_drop EXECUTE FUNCTION missing();",
        "CREATE POLICY own ON t USING (missing(a));",
        "ALTER TABLE t OWNER TO reader;",
        "SET SESSION AUTHORIZATION bob; CREATE VIEW v AS TABLE t;",
        "-- Dumped from database version 18.1\nSET row_security = off;\nCREATE TABLE page (\n    words tsvector\n);",
    ],
)
def test_a_script_loses_a_rule_or_an_owner_only_if_told_to(command: Command, tmp_path: Path, lost: str) -> None:
    dump = write(tmp_path / "dump.sql", f"CREATE TABLE IF NOT EXISTS t (a int);\n{lost}\nINSERT INTO t VALUES (1);")
    assert command("import", dump) == 1 and "--skip-unsupported" in command.errors
    assert command("shell", "-c", f"\\i {dump}") == 1 and command.sql("TABLE t") == []
    assert command("import", dump, "--skip-unsupported") == 0 and "WARNING" in command.errors
    assert command.sql("TABLE t") == [(1,)] and "all its statements" not in command.output


PAYMENTS = "CREATE TABLE pay (amount numeric);\nCOPY pay FROM stdin;\n"
HEADER = "--\r\n-- PostgreSQL database dump\r\n--\r\n\r\n-- Dumped by pg_dump version 15.4\r\n"


@pytest.mark.parametrize(
    ("script", "missing"),
    [
        (f"{PAYMENTS}500.00\n12", "\\."),
        (f"{PAYMENTS}500.00\n", "\\."),
        (f"{HEADER}{PAYMENTS}500.00\n12", "dump complete"),
        (f"{HEADER}{PAYMENTS}\\.\n", "dump complete"),
        (f"{HEADER}{PAYMENTS}\\.\nINSERT INTO pay VALUES (1)", "dump complete"),
        (f"-- PostgreSQL database cluster dump\n{HEADER}{PAYMENTS}\\.\n-- PostgreSQL database dump complete", "lacks"),
    ],
    ids=["in a row", "after a row", "dump in a row", "between statements", "in a statement", "between databases"],
)
def test_a_script_that_is_cut_off_fails(command: Command, tmp_path: Path, script: str, missing: str) -> None:
    path = write(tmp_path / "cut.sql", script)
    for way in (("import", path), ("shell", "-c", f"\\i {path}")):
        assert command(*way) == 1 and "is cut off" in command.errors and missing in command.errors
        assert command.sql("TABLE pay") == []
        command.sql("DROP TABLE pay")


def test_a_script_that_ends_in_a_transaction_fails(command: Command, tmp_path: Path) -> None:
    path = write(tmp_path / "cut.sql", "BEGIN TRANSACTION;\nCREATE TABLE pay (amount numeric);\n")
    assert command("import", path) == 1 and "ends without COMMIT" in command.errors
    assert "were run" not in command.output


@pytest.mark.parametrize("end", ["\x1a", "\n\x1a", "\r\n\x1a\r\n", "\n" + "\x1a" * 120], ids=len)
@pytest.mark.parametrize(
    ("name", "text"),
    [("t.csv", "a,b\n1,2"), ("t.jsonl", '{"a":1,"b":2}'), ("t.sql", "CREATE TABLE t AS SELECT 1 a, 2 b;")],
)
def test_a_file_may_end_in_ctrl_z(command: Command, tmp_path: Path, name: str, text: str, end: str) -> None:
    assert command("import", write(tmp_path / name, text + end)) == 0, command.errors
    assert command.sql("TABLE t") == [(1, 2)]


def test_bytes_that_are_no_text_are_named_by_their_line(command: Command, tmp_path: Path) -> None:
    assert command("import", write(tmp_path / "t.csv", "a,b\n1,2\n\x01\x02\x03")) == 1
    assert "line 3: this is neither text" in command.errors


def test_a_restrictive_policy_is_never_skipped(command: Command, tmp_path: Path) -> None:
    dump = write(tmp_path / "dump.sql", "CREATE TABLE t (a int); CREATE POLICY p ON t AS RESTRICTIVE USING (no(a));")
    assert command("import", dump, "--skip-unsupported") == 1 and "--skip-unsupported" not in command.errors


def test_documents_are_imported_into_collections(command: Command, tmp_path: Path) -> None:
    file = write(
        tmp_path / "city.json",
        '{"_id": {"$oid": "5f1d7f3e2b9c4a0012345678"}, "at": {"$date": '
        '"2024-01-01T00:00:00Z"}}\n{"_id": 7, "tags": ["port"]}\n',
    )
    assert command("import", file) == 0 and "2 rows imported" in command.output, command.errors
    assert command("import", file) == 1 and "use --append" in command.errors
    assert command("export", "city", tmp_path / "out.json") == 0
    assert command("import", tmp_path / "out.json", "--table", "city", "--replace") == 0, command.errors
    assert command.sql("SELECT count(*) FROM city") == [(2,)]


def test_edited_extended_json_is_imported(command: Command, tmp_path: Path) -> None:
    file = write(tmp_path / "city.json", '{"_id": 1, "at": {"$date": "2024-01-31 10:00:00Z"},}\n{"_id": 2}\n')
    assert command("import", file) == 0, command.errors
    with command.opened() as db:
        assert db.collection("city").find_one(1) == {"_id": 1, "at": datetime.datetime(2024, 1, 31, 10)}


def test_a_named_pipe_is_imported_like_a_file(command: Command, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "item.csv")
    writer = threading.Thread(target=(tmp_path / "item.csv").write_text, args=["id\n1\n"])
    writer.start()
    assert command("import", tmp_path / "item.csv") == 0, command.errors
    writer.join()
    assert command.sql("TABLE item") == [(1,)]


def test_a_dry_run_shows_the_table_and_imports_nothing(command: Command, tmp_path: Path) -> None:
    file = write(tmp_path / "t.csv", "id;name\n1;Ada\n2;Bob\n")
    assert command("import", file, "--dry-run") == 0, command.errors
    assert "CREATE TABLE t (id integer, name text)" in command.output and "Bob" in command.output
    assert "://" in command.target or not Path(command.target).exists()
    assert command("import", file) == 0 and command("import", file, "--append", "--dry-run") == 0, command.errors
    assert command.sql("SELECT count(*) FROM t") == [(2,)]


def test_a_wrong_number_of_named_columns_is_refused(command: Command, tmp_path: Path) -> None:
    file = write(tmp_path / "t.csv", "id,name,price\n1,pear,2.5\n")
    for names in ("id,name", "a,b,c,d"):
        assert command("import", file, "--columns", names) == 1
        assert "the file has 3 columns (id, name, price)" in command.errors


@pytest.mark.parametrize("name", ["values", "show", "table"])
def test_tables_named_like_keywords_are_imported_and_exported(command: Command, tmp_path: Path, name: str) -> None:
    assert command("import", write(tmp_path / f"{name}.csv", "a\n1\n")) == 0, command.errors
    assert command("export", name, "-") == 0 and command.output == "a\n1\n"


# ---------------------------------------------------------------- tables that are there


def test_columns_go_by_the_header(command: Command, tmp_path: Path) -> None:
    command.sql("CREATE TABLE t (a int, b text, c int DEFAULT 7)")
    assert command("import", write(tmp_path / "t.csv", "B,a\nx,1\n"), "--append") == 0, command.errors
    assert command("import", write(tmp_path / "t.csv", "2,y\n"), "--append", "--no-header", "--columns", "a,b") == 0
    assert command.sql("SELECT * FROM t ORDER BY a") == [(1, "x", 7), (2, "y", 7)]
    assert command("import", write(tmp_path / "t.csv", "a,z\n1,2\n"), "--append") == 1
    assert 'table t has no column "z" to put data into; it has a, b, c' in command.errors


def test_import_into_an_existing_table_needs_append_or_replace(command: Command, tmp_path: Path) -> None:
    file = write(tmp_path / "t.csv", "a\n1\n")
    assert command("import", file) == 0
    for mode in ([], ["--create"]):
        assert command("import", file, *mode) == 1
        assert "table t already exists: use --append to add to it, or --replace" in command.errors
    assert command("import", file, "--append") == 0 and command.sql("SELECT count(*) FROM t") == [(2,)]
    assert command("import", file, "--replace") == 0 and command.sql("SELECT count(*) FROM t") == [(1,)]
    assert command("import", file, "--append", "--replace") == 1
    assert command("import", file, "--append", "--table", "none") == 1 and "use --create" in command.errors


def test_a_missing_file_makes_no_database(command: Command, tmp_path: Path) -> None:
    assert command("import", tmp_path / "none.csv") == 1 and "file_missing" in command.errors
    assert "://" in command.target or not Path(command.target).exists()


# ---------------------------------------------------------------- what is refused

BAD = "a,b\n1,2\nx,3\n4,5\n1,9\n,7\n8,\n"


def test_a_bad_line_leaves_the_table_unchanged(command: Command, tmp_path: Path) -> None:
    command.sql("CREATE TABLE t (a int PRIMARY KEY, b int CHECK (b < 9)); INSERT INTO t VALUES (100, 1)")
    file = write(tmp_path / "t.csv", BAD)
    for mode, kept in (("--append", "nothing was imported"), ("--replace", "the old rows are still there")):
        assert command("import", file, mode) == 1
        assert f'line 3: invalid input syntax for type integer: "x"; {kept}' in command.errors
        assert command.sql("TABLE t") == [(100, 1)]
    write(file, "a,b\n1,2\n,3\n")
    assert command("import", file, "--append") == 1
    assert 'line 3: null value in column "a"' in command.errors
    write(file, "a,b\n1,2\n1,3\n")
    assert command("import", file, "--append") == 1
    assert "line 3: duplicate key value" in command.errors and "Key (a)=(1) already exists" in command.errors
    assert command.sql("TABLE t") == [(100, 1)]


def test_a_failed_import_drops_its_new_table(command: Command, tmp_path: Path) -> None:
    file = write(tmp_path / "t.csv", "a,b\n1,2\n1,3\n")
    assert command("import", file, "--primary-key", "a") == 1
    assert command.sql("SELECT * FROM pg_catalog.pg_tables WHERE schemaname = 'public'") == []
    write(file, "a,b\n1,2\n1,3,4\n")
    assert command("import", file) == 1
    assert "Fix the file" in command.errors


@pytest.mark.parametrize("rows", [1, 2, 100])
def test_batches_skip_and_report_refused_rows(command: Command, tmp_path: Path, rows: int) -> None:
    command.sql("CREATE TABLE t (a int PRIMARY KEY, b int CHECK (b < 9))")
    assert command("import", write(tmp_path / "t.csv", BAD), "--append", "--batch", str(rows)) == 1
    assert command.sql("SELECT * FROM t ORDER BY a") == [(1, 2), (4, 5), (8, None)]
    lines = command.errors.splitlines()
    assert [line.split(":")[1].strip() for line in lines[:3]] == ["line 3", "line 5", "line 6"]
    assert "check_violation" in lines[1] and "not_null_violation" in lines[2]
    assert "3 rows refused" in lines[3] and "3 rows imported" in command.output


def test_a_foreign_key_violation_in_a_batched_import_names_its_line(command: Command, tmp_path: Path) -> None:
    command.sql("CREATE TABLE p (a int PRIMARY KEY); INSERT INTO p VALUES (1); CREATE TABLE t (a int REFERENCES p)")
    file = write(tmp_path / "t.csv", "a\n1\n2\n1\n")
    assert command("import", file, "--append", "--batch", "10") == 1
    assert "line 3: insert or update" in command.errors and "Key (a)=(2) is not present" in command.errors
    assert command.sql("TABLE t") == [(1,), (1,)]
    assert command("import", file, "--append") == 1
    assert "Key (a)=(2) is not present" in command.errors and "nothing was imported" in command.errors


@pytest.mark.heavy
def test_errors_in_a_large_import_name_the_line_or_key(command: Command, tmp_path: Path) -> None:
    """One that goes past the transaction."""
    command.sql("CREATE TABLE t (a int PRIMARY KEY, b int NOT NULL, c int CHECK (c >= 0))")
    lines = [f"{number},1,1" for number in range(30_000)]
    for bad, message in (
        ("25000,,1", "line 25002: null value"),
        ("25000,1,-1", "line 25002: new row for relation"),
        ("25000,1,x", "line 25002: invalid input"),
        ("7,1,1", "Key (a)=(7) already exists"),
    ):
        lines[25_000] = bad
        file = write(tmp_path / "t.csv", "a,b,c\n" + "\n".join(lines))
        assert command("import", file, "--append") == 1
        assert message in command.errors
    assert command.sql("SELECT count(*) FROM t") == [(0,)]


@pytest.mark.parametrize("command", ["folder"], indirect=True)
def test_an_import_may_exceed_the_memory_of_a_transaction(
    command: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = phantomdb.open
    monkeypatch.setattr(phantomdb, "open", lambda path, **given: real(path, memtable_bytes=1 << 20, **given))
    command.sql("CREATE TABLE t (a int, b text); INSERT INTO t VALUES (0, '')")
    file = write(tmp_path / "t.csv", "a,b\n" + "".join(f"{number},{'x' * 100}\n" for number in range(20_000)))
    assert command("import", file, "--append") == 0, command.errors
    assert command.sql("SELECT count(*) FROM t") == [(20_001,)]
    assert command("import", file, "--append", "--batch", "1000") == 0, command.errors
    assert command.sql("SELECT count(*) FROM t") == [(40_001,)]
    assert command("import", file, "--replace", "--batch", "10000") == 0, command.errors
    assert command.sql("SELECT count(*) FROM t") == [(20_000,)]


# ---------------------------------------------------------------- memory

MEASURED = """
import functools, resource, sys
import phantomdb
sys.argv = ["phantomdb", *sys.argv[1:]]
import phantomdb
from phantomdb import cli
phantomdb.open = functools.partial(phantomdb.open, memtable_bytes=16 << 20, block_cache_bytes=16 << 20,
                                   column_cache_bytes=16 << 20, durability="none")
try:
    cli.main()
except SystemExit as stop:
    assert not stop.code, stop.code
print(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10)
"""


def peak_mib(*arguments: str | Path) -> int:
    done = subprocess.run(
        [sys.executable, "-c", MEASURED, *map(str, arguments)],
        capture_output=True,
        text=True,
        check=True,
        env=environment(),
    )
    return int(done.stdout.split()[-1])


@pytest.mark.long
def test_import_and_export_of_many_rows_take_bounded_memory(tmp_path: Path) -> None:
    """And more rows take hardly more, with budgets of 48 MiB: neither way holds the rows."""
    peaks, sizes = [], []
    for name, count in (("small", 200_000), ("large", 450_000)):
        file = tmp_path / f"{name}.csv"
        with file.open("w") as target:
            target.write("id,text\n")
            target.writelines(f"{number},{f'x{number}' * 83}\n" for number in range(1_000_000, 1_000_000 + count))
        peaks.append(
            (
                peak_mib("import", tmp_path / "db", file, "--batch", "5000"),
                peak_mib("export", tmp_path / "db", name, tmp_path / "out.csv"),
            )
        )
        sizes.append(file.stat().st_size >> 20)
        with file.open("rb") as one, (tmp_path / "out.csv").open("rb") as other:
            assert all(a == b for a, b in zip(one, other, strict=True))
    imported, exported = (large - small for small, large in zip(*peaks, strict=True))
    assert max(imported, exported) < (sizes[1] - sizes[0]) * 3 // 4, (peaks, sizes)


def test_names_in_a_file_do_not_steer_the_terminal(command: Command, tmp_path: Path) -> None:
    (tmp_path / "part.csv").write_text("id,\x1b]0;not yours\x07\n1,2\nx\x1b[2J,3\n")
    for options in (["--dry-run"], []):
        assert command("import", tmp_path / "part.csv", *options) == 0
        assert "not yours" in command.output and "\x1b" not in command.output + command.errors


@pytest.mark.parametrize("end", ["", "COMMIT;", "\\q"])
def test_a_grant_before_its_grantors_option_keeps_its_grantor(command: Command, tmp_path: Path, end: str) -> None:
    dump = f"""CREATE TABLE t (a int); CREATE TABLE u (); CREATE FUNCTION f(int) RETURNS int RETURN 1;
        GRANT SELECT ON u TO bob WITH GRANT OPTION; {"BEGIN" if end == "COMMIT;" else "SELECT"};
        SET SESSION AUTHORIZATION bob; GRANT ALL ON FUNCTION f(int) TO cy; RESET SESSION AUTHORIZATION;
        GRANT ALL ON FUNCTION f(int) TO bob WITH GRANT OPTION; GRANT SELECT ON t TO bob WITH GRANT OPTION;
        SET SESSION AUTHORIZATION bob; GRANT SELECT, INSERT ON t TO cy; GRANT SELECT ON u TO cy;
        SET SESSION AUTHORIZATION ann; GRANT INSERT ON t TO bob WITH GRANT OPTION;
        RESET SESSION AUTHORIZATION; GRANT ALL ON t TO ann WITH GRANT OPTION;
        {end}"""
    assert command("import", write(tmp_path / "dump.sql", dump)) == 0, command.errors
    assert command.sql("""SELECT item FROM (SELECT relacl FROM pg_class UNION ALL SELECT proacl FROM pg_proc) acl,
        unnest(relacl) item WHERE item NOT LIKE '%/phantomdb' ORDER BY 1""") == [
        (item,) for item in ("bob=a*/ann", "cy=X/bob", "cy=ar/bob", "cy=r/bob")
    ]
