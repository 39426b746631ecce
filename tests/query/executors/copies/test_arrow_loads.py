"""Loads that encode Arrow columns in Cython store the same bytes, and refuse the same rows, as those through Python."""

from __future__ import annotations

import datetime
import uuid
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet
import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX
from phantomdb.query.loading import load, stored_columns, whole_rows
from phantomdb.query.loading.values import Batch

UUID = uuid.UUID("0123abcd-ef01-2345-6789-abcdef012345")
NOON = datetime.datetime(2020, 2, 29, 12, 0, 0, 123456)
# (type of the column, data, whether Arrow alone converts it)
CASES = [
    ("boolean", pa.array([True, False]), True),
    ("boolean", pa.array(["yes", "f"]), False),
    ("smallint", pa.array([-32768, 0, 32767]), True),
    ("smallint", pa.array([32768]), False),
    ("bigint", pa.array(["-9223372036854775808", "7"]), True),
    ("int", pa.array(["0x10", " 5"]), False),
    ("int", pa.array([1.5, 2.5]), False),
    ("real", pa.array([0.1, -0.0, float("inf")], pa.float32()), True),
    ("real", pa.array(["0.1", "16777216", "16777217.001"]), True),
    ("real", pa.array(["0.1", "16777217"]), False),
    ("real", pa.array(["1e39"]), False),
    ("double precision", pa.array([0.1, 0.5, float("nan")]), True),
    ("double precision", pa.array(["0.1", "-0", "1e300", ".5", "5."]), True),
    ("double precision", pa.array(["1e-400"]), False),
    ("double precision", pa.array(["nan", "-inf"]), False),
    ("numeric(15,2)", pa.array(["1.5", "-0.01", "0", "9999999999999.99"]), True),
    ("numeric(15,2)", pa.array(["1.005"]), False),
    ("numeric(4,2)", pa.array(["100"]), False),
    ("numeric(38,5)", pa.array(["9" * 33 + ".99999", "-10000000000000", "9999999999999.99999"]), True),
    ("numeric(10,3)", pa.array([Decimal("1.5"), Decimal("-2.0")]), True),
    ("numeric(10,3)", pa.array([1, -2]), True),
    ("numeric(10,1)", pa.array([Decimal("1.55")]), False),
    ("numeric", pa.array(["1.50", "2"]), True),
    ("text", pa.array(["", "ä", "x" * 5000], pa.large_string()), True),
    ("text", pa.array([""]), True),
    ("text", pa.array(["a", "b", "a"]).dictionary_encode(), True),
    ("varchar(2)", pa.array(["abc"]), False),
    ("char(3)", pa.array(["a", "b "]), False),
    ("bytea", pa.array([b"", b"\0\xff"]), True),
    ("date", pa.array(["0001-01-01", "9999-12-31"]), True),
    ("date", pa.array(["infinity", "2020-01-01"]), False),
    ("time", pa.array([NOON.time()]), True),
    ("timestamp", pa.array([NOON], pa.timestamp("ns")), True),
    ("timestamp(0)", pa.array([NOON]), False),
    ("timestamptz", pa.array([NOON], pa.timestamp("us", "+02:00")), True),
    ("timestamptz", pa.array(["2020-01-01 10:00:00+02", "2020-01-01T10:00:00.5Z"]), True),
    ("timestamptz", pa.array(["2020-01-01 10:00:00+23:00"]), False),
    ("timestamptz", pa.array(["2020-01-01"]), False),
    ("uuid", pa.array([str(UUID), str(uuid.UUID(int=2**128 - 1)).upper()]), True),
    ("uuid", pa.array([UUID.bytes], pa.uuid()), True),
    ("uuid", pa.array([UUID.hex]), False),
    ("uuid", pa.array([UUID.bytes], pa.binary(16)), True),
    ("interval", pa.array(["1 day"]), False),
    ("jsonb", pa.array(['{"a": 1}']), True),
    ("int[]", pa.array([[1, None], []]), False),
]


@pytest.fixture(scope="module")
def database(tmp_path_factory: pytest.TempPathFactory) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path_factory.mktemp("loads") / "db", durability="none") as db:
        yield db


def all_ways(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, definition: str, data: pa.Table) -> Any:
    """What is stored, or the error; it must be the same as tables, as a transaction, and through Python's values."""
    outcomes: list[Any] = []
    for few_rows, by_python in ((0, False), (1 << 30, False), (1 << 30, True)):
        monkeypatch.setattr(load, "suits", (lambda _: False) if by_python else whole_rows.suits)
        monkeypatch.setattr(load, "FEW_ROWS", few_rows)
        db.sql(f"DROP TABLE IF EXISTS l; CREATE TABLE l {definition}")
        try:
            db.load("l", data)
        except PhantomError as error:
            outcomes.append((error.code, str(error)))
        else:
            outcomes.append([(key[ID_BYTES:], value) for key, value in KeySpace(db.store.engine, ROWS_PREFIX)])
    assert outcomes[0] == outcomes[1] == outcomes[2]
    return outcomes[0]


@pytest.mark.slow
@pytest.mark.parametrize(("type_", "values", "is_by_arrow"), CASES, ids=[case[0] for case in CASES])
def test_arrow_columns_store_the_same_values_as_rows(
    database: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, type_: str, values: pa.Array, is_by_arrow: bool
) -> None:
    column = pa.concat_arrays([values, pa.nulls(1, values.type), values]).slice(1)  # with a NULL and an offset
    index = "" if type_ in ("jsonb", "int[]") else "; CREATE INDEX ON l (v DESC)"
    all_ways(
        database,
        monkeypatch,
        f"(id int PRIMARY KEY, v {type_}){index}",
        pa.table({"id": range(len(column), 0, -1), "v": column}),
    )
    target = database.session().catalog.table(database.queries.table_ids(["l"])[0]).columns[1].type
    assert (stored_columns.by_arrow(column, target, may_round=False) is not None) is is_by_arrow


@pytest.mark.parametrize("zone", [None, "+02:00"])
def test_nanoseconds_are_cut_on_both_sides_of_1970(database: phantomdb.Database, zone: str | None) -> None:
    database.sql(f"DROP TABLE IF EXISTS l; CREATE TABLE l (v timestamp{'tz' if zone else ''})")
    database.load("l", pa.table({"v": pa.array([-2000, -1999, -1, 0, 1999, None], pa.timestamp("ns", zone))}))
    assert database.sql("SELECT (extract(epoch FROM v) * 1e6)::int FROM l ORDER BY 1").fetchall() == [
        (-2,),
        (-2,),
        (-1,),
        (0,),
        (1,),
        (None,),
    ]


def test_one_nul_does_not_make_a_file_utf_16(database: phantomdb.Database, tmp_path: Path) -> None:
    (tmp_path / "l.csv").write_bytes(b"a\na\0b\n")
    database.sql(f"DROP TABLE IF EXISTS l; CREATE TABLE l (v text); COPY l FROM '{tmp_path}/l.csv' (FORMAT csv)")
    assert database.sql("SELECT v FROM l ORDER BY v").fetchall() == [("a",), ("a\0b",)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("definition", "error"),
    [
        ("(a int, b text, c int DEFAULT 7, d serial, e date)", None),
        ("(a int UNIQUE, b text UNIQUE)", None),
        ("(a int, b text, x int); ALTER TABLE l DROP COLUMN x", None),
        ("(a int, b text NOT NULL)", "row 2"),
        ("(a int, b text, c int NOT NULL)", "row 1"),
        ("(a int CHECK (a < 3), b text CHECK (b <> 'y'))", "row 1"),
        ("(a int CHECK (a > 1), b text NOT NULL)", "row 2"),
        ("(a int CHECK (1 / (a - 1) < 5), b text)", "row 3"),
        ("(a int, b text, c int DEFAULT 2, CHECK (a <> c))", "row 2"),
        ("(a int PRIMARY KEY, b text, c serial CHECK (c > 0))", None),
        ("(a int, b text, c serial); ALTER SEQUENCE l_c_seq MAXVALUE 2", "row 3"),
    ],
)
def test_both_paths_obey_the_same_table_definitions(
    database: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, definition: str, error: str | None
) -> None:
    outcome = all_ways(database, monkeypatch, definition, pa.table({"a": [3, 2, 1], "b": ["x", None, "z"]}))
    assert isinstance(outcome, list) if error is None else outcome[1].startswith(error)


@pytest.mark.slow
@pytest.mark.parametrize("form", ["csv", "parquet"])
def test_a_file_is_loaded_without_python_values(
    database: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, form: str
) -> None:
    count, path = 30_000, tmp_path / f"rows.{form}"
    data = pa.table({"id": [number * 7919 % count for number in range(count)], "x": [0.5] * count, "s": ["s"] * count})
    (pyarrow.csv.write_csv if form == "csv" else pyarrow.parquet.write_table)(data, path)
    monkeypatch.delattr(Batch, "values_of")
    monkeypatch.setattr(load, "SORT_BYTES", 1000)
    database.sql("DROP TABLE IF EXISTS l; CREATE TABLE l (id int PRIMARY KEY, x double precision, s text)")
    database.sql(f"COPY l FROM '{path}' (FORMAT {form}{', HEADER' if form == 'csv' else ''})")
    database.load("l", pa.table({"id": [count, count + 1], "x": [0.5] * 2, "s": ["s"] * 2}))  # beside other rows
    assert database.sql("SELECT * FROM l ORDER BY id").fetchall() == [(number, 0.5, "s") for number in range(count + 2)]
    with pytest.raises(PhantomError, match=r"^row 2: duplicate key"):
        database.load("l", pa.table({"id": [-1, 5, None]}))
