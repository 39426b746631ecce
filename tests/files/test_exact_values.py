"""A load stores the value that its source has, or refuses it: nothing is rounded, and no century is guessed."""

from __future__ import annotations

import datetime
import io
import sqlite3
from contextlib import closing
from decimal import Decimal
from typing import Any

import pyarrow as pa
import pyarrow.parquet
import pytest
import xlsxwriter

from phantomdb.files.importing import Import, Importer, Quiet
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import AmbiguousFile, InvalidParameterValue
from phantomdb.query.loading.formats import Dialect
from phantomdb.query.loading.names import Name

pytestmark = pytest.mark.slow
NOON = datetime.datetime(2024, 3, 5, 12, 0, 0, 500_000)
COMPOSITES = "CREATE TYPE price AS (amount numeric(10, 2), since date); CREATE TYPE offer AS (price price, note text)"


def workbook(*cells: object) -> bytes:
    with xlsxwriter.Workbook(file := io.BytesIO()) as book:
        book.add_worksheet().write_column(0, 0, cells)
    return file.getvalue()


@pytest.mark.parametrize(
    ("name", "data", "texts"),
    [
        ("a.csv", "v\n0.10\n1.10\n2\n", ["0.10", "1.10", "2"]),
        ("a.csv", "k;v\n1;0,10\n2;1.001,10\n", ["0.10", "1001.10"]),
        ("a.csv", "v\n1e-3\n0.10\n-inf\n", ["0.001", "0.10", "-Infinity"]),
        ("a.jsonl", '{"v": 0.10}\n{"v": 1.10}\n{"v": 2}\n', ["0.10", "1.10", "2"]),
        ("a.xlsx", workbook("v", 0.1, 0.2, 1234567890123456), ["0.1", "0.2", "1234567890123456"]),
    ],
    ids=["csv", "comma", "exponent", "json", "workbook"],
)
def test_fractions_of_a_new_table_keep_their_digits(load: Any, name: str, data: str, texts: list[str]) -> None:
    load(data, name)
    for source in ("t", f"read_file('{load.file(data, name)}')"):
        rows = load.db.sql(f"SELECT v::text, pg_typeof(v)::text FROM {source}").fetchall()
        assert rows == [(text, "numeric") for text in texts]


@pytest.mark.parametrize("last", ["-2", "1e+2"])
def test_the_vector_executor_reads_the_numerics_of_a_file_with_their_digits(load: Any, last: str) -> None:
    path = load.file(f"k,v\n1,0.10\n1,0.2\n2,\n3,{last}\n")
    sql = SqlSession(load.db.session())
    sql.session.settings.only_executor = "vector"
    sums = sql.execute(f"SELECT sum(v) FROM read_file('{path}') GROUP BY k ORDER BY k").fetchall()
    assert [str(total) for (total,) in sums] == ["0.30", "None", str(int(float(last)))]


@pytest.mark.parametrize(
    ("type_", "value"),
    [
        ("integer", 1.5),
        ("bigint", Decimal("1.5")),
        ("numeric(10, 2)", 1.005),
        ("numeric(10, 2)", Decimal("1.005")),
        ("numeric(10, 2)", "1.005"),
        ("money", "$1.005"),
        ("money", 1.005),
        ("integer[]", [1.0, 1.5]),
        ("numeric(4, 1)[]", "{1.25}"),
        ("date", NOON),
        ("date", "2024-03-05 12:00"),
        ("timestamp(0)", NOON),
        ("timestamp", "2024-03-05 12:00+02"),
        ("time(0)", "12:00:00.5"),
        ("date", "Dec 31, 65"),
        ("time", "10:00:00+02"),
        ("time", "2024-03-05 12:00"),
        ("time", NOON),
        ("timetz(0)", "10:00:00.5+02"),
        ("interval(0)", "1 day 0.75 sec"),
        ("interval year", "1 year 2 mons"),
        ("interval(0)[]", '{"0.75 sec"}'),
        ("interval", "0.1234567 seconds"),
        ("daterange", "[2024-01-01 10:00,2024-01-03)"),
        ("datemultirange", "{[2024-01-01,2024-01-03 11:00)}"),
        ("daterange", "[1/2/65,)"),
        ("tsrange", "[2024-01-01 10:00+02,)"),
        ("real", "1234567.89"),
        ("real", 1234567.89),
        ("real", 16777217),
        ("real[]", "{16777217}"),
        ("float8", "9007199254740993"),
        ("float8", Decimal("1234567890123456.78")),
        ("timestamp", "2024-01-01 10:00:00.123456789"),
        ("timestamptz", "2024-01-01T23:59:59.9999999Z"),
        ("time", "10:00:00.000000001"),
        ("price", "(1.005,2024-01-01)"),
        ("price", "(,2024-01-01 10:00)"),
        ("price[]", '{"(1,)","(1.005,)"}'),
        ("offer", '("(1.005,)",a)'),
    ],
    ids=str,
)
def test_a_value_that_its_column_would_change_is_refused(load: Any, type_: str, value: object) -> None:
    db, table = load.db, pa.table({"v": [None, value]})
    db.sql(f"{COMPOSITES}; CREATE TABLE t (v {type_})")
    pyarrow.parquet.write_table(table, parquet := load.folder / "a.parquet")
    db.sql("COPY (SELECT * FROM read_file(?)) TO ? (FORMAT jsonl)", [str(parquet), lines := load.folder / "a.jsonl"])
    for way in (
        lambda: db.load("t", table),
        lambda: db.load("t", parquet),
        lambda: db.load("t", lines),
        lambda: db.sql("COPY t FROM ? (FORMAT parquet)", [parquet]),
        lambda: db.sql("COPY t FROM ? (FORMAT jsonl)", [lines]),
    ):
        with pytest.raises(InvalidParameterValue, match="(row|line) 2: .*(would become|no century)"):
            way()
    assert db.sql("TABLE t").fetchall() == []


@pytest.mark.parametrize(
    ("type_", "value", "text"),
    [
        ("integer", 2.0, "2"),
        ("bigint", float(1 << 60), str(1 << 60)),
        ("numeric(10, 2)", 0.1 + 0.2, "0.30"),
        ("numeric(10, 2)", "1.500", "1.50"),
        ("numeric(10, 2)", float("nan"), "NaN"),
        ("numeric(20, 2)", 12345678901234.56, "12345678901234.56"),
        ("numeric", 0.1234567890123456, "0.1234567890123456"),
        ("money", "$1,000.50", "$1,000.50"),
        ("date", "2024-03-05 00:00", "2024-03-05"),
        ("date", "infinity", "infinity"),
        ("time", "10:00:00Z", "10:00:00"),
        ("timetz", "10:00:00.5+02", "10:00:00.5+02"),
        ("interval minute to second(0)", "2:03", "00:02:03"),
        ("interval", "0.3333333333 hours", "00:20:00"),
        ("daterange", "[2024-01-01 00:00,infinity)", "[2024-01-01,infinity)"),
        ("daterange[]", '{empty,NULL,"(,2024-01-01]"}', '{empty,NULL,"(,2024-01-02)"}'),
        ("price", "(1.500,)", "(1.50,)"),
        ("offer", '("(1,2024-01-01 00:00)",a)', '("(1.00,2024-01-01)",a)'),
        ("real", "3.14159265358979", "3.1415927"),
        ("real", "1234567.891234", "1.2345679e+06"),
        ("real", "1.23456789e8", "1.2345679e+08"),
        ("real", "1234567.9", "1.2345679e+06"),
        ("real", "1234567.88", "1.2345679e+06"),
        ("real", float("inf"), "Infinity"),
        ("timestamp", "2024-01-01 10:00:00.123456000", "2024-01-01 10:00:00.123456"),
        ("timestamp", "2024-03-05T12:00Z", "2024-03-05 12:00:00"),
    ],
)
def test_a_value_that_its_column_holds_is_stored(load: Any, type_: str, value: object, text: str) -> None:
    load.db.sql(f"{COMPOSITES}; CREATE TABLE t (v {type_})")
    load.db.load("t", pa.table({"v": [value]}))
    assert load.db.sql("SELECT v::text FROM t").scalar() == text


@pytest.mark.parametrize(
    ("type_", "good", "bad"),
    [
        ("real", "1.5", "1234567.89"),
        ("float8", "1.5", "9007199254740993"),
        ("time", "10:00:00", "10:00:00+02"),
        ("interval(0)", "1 day", "1 day 0.75 sec"),
        ("timestamp", "2024-01-01 10:00", "2024-01-01 10:00:00.123456789"),
        ("timestamp", "31.01.2024 10:00", "31.01.2024 10:00:00.123456789"),
    ],
)
@pytest.mark.parametrize("count", [1, 30_000])
def test_a_late_value_of_csv_is_not_rounded(load: Any, type_: str, good: str, bad: str, count: int) -> None:
    load.db.sql(f"CREATE TABLE t (k integer PRIMARY KEY, v {type_})")
    with pytest.raises(InvalidParameterValue, match=f"line {count + 2}: .* would become"):
        load("k,v\n" + "".join(f"{k},{good}\n" for k in range(count)) + f"-1,{bad}\n")


def test_a_new_table_keeps_nanoseconds_as_text(load: Any) -> None:
    rows = load("a,b\n2024-01-01 10:00:00.123456789,2024-01-01 10:00:00.5000000\n")
    assert rows == [("2024-01-01 10:00:00.123456789", datetime.datetime(2024, 1, 1, 10, 0, 0, 500_000))]


def test_csv_is_rounded_only_by_postgresqls_copy(load: Any) -> None:
    load.db.sql("CREATE TABLE t (k integer, v numeric(10, 2))")
    path = load.file("k,v\n1,0.25\n2,0.2551\n")
    with pytest.raises(InvalidParameterValue, match="line 3: 0.2551 would become 0.26"):
        load.db.sql("COPY t FROM ? (FORMAT auto)", [path])
    job = Import(path, Dialect(), Name("", "t"), "append", batch_rows=9)
    done = Importer(load.db.frontend("sql"), job, Quiet).run()
    assert done.rows == 1 and "line 3: 0.2551 would become" in done.refused[0]
    load.db.sql("TRUNCATE t")
    load.db.sql("COPY t FROM ? (FORMAT csv, HEADER)", [path])
    assert load.db.sql("SELECT sum(v)::text FROM t").scalar() == "0.51"


def test_a_float_of_sqlite_loses_only_its_noise(load: Any) -> None:
    with closing(sqlite3.connect(path := load.folder / "old.db")) as old:
        old.executescript("CREATE TABLE a (v REAL); CREATE TABLE b (v REAL); INSERT INTO a VALUES (0.1 + 0.2);")
        old.executescript("INSERT INTO b VALUES (0.125)")
    load.db.sql("CREATE TABLE t (v numeric(10, 2))")
    load.db.load("t", path, sheet="a")
    with pytest.raises(InvalidParameterValue, match="0.125 would become 0.13"):
        load.db.load("t", path, sheet="b")
    assert load.db.sql("TABLE t").fetchall() == [(Decimal("0.30"),)]


def test_a_document_keeps_the_digits_that_a_double_lacks(load: Any) -> None:
    load.db.collection("t").insert_one({"_id": 0})
    text = '{"_id": 1, "a": 0.10, "b": 0.10000000000000001, "c": 12345678901234567.89}'
    load.db.load("t", load.file(text, "a.jsonl"))
    found = load.db.collection("t").find_one({"_id": 1})
    assert (found["a"], found["b"], str(found["c"])) == (0.1, 0.1, "12345678901234567.89")


@pytest.mark.parametrize("is_new", [True, False])
@pytest.mark.parametrize(
    ("name", "data"),
    [
        ("a.csv", "k,v\n1,13/01/1984\n2,31/12/65\n3,01/02/05\n"),
        ("a.csv", "k,v\n1,13.01.1984\n2,31.12.65\n3,01.02.05\n"),
        ("a.jsonl", '{"v": "13/01/1984"}\n\n{"v": "31/12/65"}\n{"v": "01/02/05"}\n'),
    ],
)
def test_only_the_user_gives_a_year_its_century(load: Any, name: str, data: str, is_new: bool) -> None:
    if not is_new:
        load.db.sql("CREATE TABLE t (k integer, v date)")
    for dates in (None, "dmy"):
        with pytest.raises(AmbiguousFile, match="line 3: .*65.* has no century: use dates='dmy-1900' or"):
            load(data, name, dates=dates)
    days = [str(row[-1]) for row in load(data, name, dates="dmy-1930")]
    assert days == ["1984-01-13", "1965-12-31", "2005-02-01"]


def test_a_year_behind_the_name_of_a_month_needs_its_century_too(load: Any) -> None:
    load.db.sql("CREATE TABLE t (v date)")
    with pytest.raises(AmbiguousFile, match="no century"):
        load("v\n31-Dec-65\n")
    assert load("v\n31-Dec-65\n", dates="dmy-1900") == [(datetime.date(1965, 12, 31),)]
