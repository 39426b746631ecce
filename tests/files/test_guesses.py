"""A guess loses no row and changes no value without a word."""

from __future__ import annotations

import datetime
import io
from decimal import Decimal
from typing import Any
from uuid import UUID

import pyarrow as pa
import pytest
import xlsxwriter

from phantomdb.core.errors import LimitExceeded
from phantomdb.query.errors import BadFileFormat, CharacterNotInRepertoire, QueryError
from phantomdb.query.values import Interval

pytestmark = pytest.mark.slow


def column(*cells: str, mark: str = ",") -> str:
    return f"id{mark}v\n" + "".join(f'{number}{mark}"{cell}"\n' for number, cell in enumerate(cells))


@pytest.mark.parametrize("mark", [",", ";"])
@pytest.mark.parametrize(
    "cells",
    [
        ["192.168.178.101", "192.168.178.102"],
        ["10.100.200.201"],
        ["192.168.17.101", "172.16.100.200"],
        ["255.255.255.255", "0"],
        ["103,204,305", "101,102", "106"],
        ["612 345 678", "698 765 432"],
        ["+4915112345678", "+14155550123"],
        ["+49", "+1"],
        ["+33 612 345 678", "0"],
    ],
)
def test_what_only_looks_like_numbers_stays_text(load: Any, cells: list[str], mark: str) -> None:
    assert [cell for _, cell in load(column(*cells, mark=mark))] == cells


def test_addresses_do_not_decide_the_decimal_mark_and_fill_no_column_of_numbers(load: Any) -> None:
    assert load("ip,load\n192.168.178.101,1.500\n") == [("192.168.178.101", 1.5)]
    load.db.sql("DROP TABLE t; CREATE TABLE t (id integer, v bigint)")
    with pytest.raises(QueryError, match=r"192\.168\.178\.101"):
        load(column("192.168.178.101"))
    assert load(column("192.168.178.101"), decimal=",") == [(0, 192168178101)]


@pytest.mark.parametrize(
    ("cells", "numbers", "is_told"),
    [
        (["1,234,567", "12"], [1234567, 12], True),
        (["1.200.000.000"], [1200000000], True),
        (["1,2", "5"], [Decimal("1.2"), 5], True),
        (["1,234.50", "12"], [1234.5, 12], False),
        (["+5", "-3"], [5, -3], False),
        (["+1.25", "+3"], [1.25, 3], False),
    ],
)
def test_numbers_with_separators_are_read_and_reported(
    load: Any, cells: list[str], numbers: list[float], is_told: bool
) -> None:
    assert [cell for _, cell in load(column(*cells))] == numbers
    assert ("is read as the number" in load.notes) == is_told


def grown(first: list[list[Any]], count: int = 30) -> list[list[Any]]:
    return first + [[number, "b", "new", "more"] for number in range(10, count)]


@pytest.mark.parametrize(
    "rows",
    [
        grown([["id", "name"], [1, "a"]]),
        grown([["id", "name"], [1, "a"], [2, "a"], []]),
        grown([[1, "a"], [2, "a"]]),
        grown([["id"], [1], [2]]),
        grown([["id", "name"], [1, "a"], ["id", "name", "x", "y"]]),
        grown([["id", "name"]]),
        [["name", "city"], ["Ann", "Rome"], *[["Bob", "Bari", "new"]] * 9],
        [["name", "city"], *[["Bob", "Bari", "new"]] * 9],
    ],
)
def test_short_first_rows_are_no_title(load: Any, rows: list[list[Any]]) -> None:
    with pytest.raises(BadFileFormat, match="extra data"):
        load("".join(",".join(map(str, row)) + "\n" for row in rows))
    book = io.BytesIO()
    with xlsxwriter.Workbook(book) as workbook:
        sheet = workbook.add_worksheet()
        for number, row in enumerate(rows):
            sheet.write_row(number, 0, row)
    assert len(load(book.getvalue(), "data.xlsx")) >= len(list(filter(None, rows))) - 1


@pytest.mark.parametrize("title", ["Report\n", "Account,123\nPeriod,2024-01-31\n", "2024-01-31,Report\n\n"])
def test_title_lines_above_the_header_are_skipped(load: Any, title: str) -> None:
    assert load(f"{title}id,name,n\n1,a,2\n2,b,3\n3,c,4\n") == [(1, "a", 2), (2, "b", 3), (3, "c", 4)]


def test_a_last_row_with_one_value_is_no_footer(load: Any) -> None:
    assert load("id,name\n1,a\n\n2,\n") == [(1, "a"), (2, None)]


@pytest.mark.parametrize("text", ['a,b\n1,"x,",\n3,y,\n', 'a,b\n1,"x,"\n3,y,,\n', 'a,b,\n1,"x,"\n3,y,\n'])
def test_trailing_separators_add_no_column(load: Any, text: str) -> None:
    assert load(text) == [(1, "x,"), (3, "y")]


def test_a_row_of_quotes_around_nothing_is_a_row(load: Any) -> None:
    assert load('"n","done"\n"5","true"\n"",""\n') == [(5, True), (None, None)]


@pytest.mark.parametrize(("mark", "quote", "header"), [(",", '"', ""), (",", '"', "id,v\n"), ("\t", "", "id\tv\n")])
def test_long_cells_in_the_first_rows_are_read(load: Any, mark: str, quote: str, header: str) -> None:
    text = ("1 2,\n" if quote else "1 2, ") * 80_000 + "."
    assert load(f"{header}1{mark}{quote}{text}{quote}\n2{mark}x\n", header=bool(header)) == [(1, text), (2, "x")]


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-8-sig"])
def test_the_text_format_is_read_in_other_encodings(load: Any, encoding: str) -> None:
    load("größe\tn\n1\t2\n".encode(encoding), kind="text", header=True, encoding=encoding)
    assert load.db.sql("TABLE t").names == ("größe", "n")


@pytest.mark.parametrize("kind", ["csv", "text", "jsonl"])
def test_copy_names_the_encoding(load: Any, kind: str) -> None:
    load.db.sql("CREATE TABLE t (v text)")
    text = '{"v": "größe"}\n' if kind == "jsonl" else "größe\n"
    for encoding in ("utf-16", "utf-16-le", "cp1252"):
        with pytest.raises(CharacterNotInRepertoire, match="line 1: .*ENCODING 'NAME'"):
            load.db.sql(f"COPY t FROM ? (FORMAT {kind})", [load.file(text.encode(encoding))])
    with pytest.raises(CharacterNotInRepertoire, match="line 3: the file is not in CP1252"):
        load.db.sql(f"COPY t FROM ? (FORMAT {kind}, ENCODING win1252)", [load.file(text.encode() * 2 + b"\x81")])
    load.db.sql(f"COPY t FROM ? (FORMAT {kind}, ENCODING win1252)", [load.file(text.encode("cp1252"))])
    assert load.db.sql("TABLE t").fetchall() == [("größe",)]


@pytest.mark.parametrize("cell", ['5" disk', ' "a"', 'a"b"c'])
def test_copy_refuses_a_quote_that_postgresql_reads_otherwise(load: Any, cell: str) -> None:
    load.db.sql("CREATE TABLE t (n integer, v text)")
    with pytest.raises(BadFileFormat, match="line 2: a quote stands inside a cell"):
        load.db.sql("COPY t FROM ? (FORMAT csv)", [load.file(f"1,a\n2,{cell}\n")])


def test_copy_obeys_escape_and_force_options(load: Any) -> None:
    load.db.sql("CREATE TABLE t (a text, b text, c text)")
    load.db.sql(
        "COPY t FROM ? (FORMAT csv, ESCAPE '!', FORCE_NULL (a, c), FORCE_NOT_NULL (b, c))",
        [load.file('"",,""\n"x!"!!\\",y,\n')],
    )
    assert load.db.sql("TABLE t").fetchall() == [(None, "", None), ('x"!\\', "y", "")]
    load.db.sql("COPY t TO ? WITH CSV ESCAPE '!' FORCE QUOTE b", [file := io.BytesIO()])
    assert file.getvalue() == b',"",\n"x!"!!\\","y",""\n'


@pytest.mark.parametrize("depth", [600, 5000])
@pytest.mark.parametrize(
    ("name", "frame"),
    [("a.jsonl", '{"a": %s}'), ("a.json", '[{"a": %s}]'), ("a.json", '{\n"_id": {"$numberLong": "1"}, "a": %s}')],
)
def test_too_deep_json_is_refused(load: Any, name: str, frame: str, depth: int) -> None:
    with pytest.raises((LimitExceeded, QueryError), match="deep|nest"):
        load(frame % ("[" * depth + "]" * depth), name)


MOMENT, ONE = datetime.datetime(2024, 1, 1, 10), UUID(int=1)


@pytest.mark.parametrize(
    ("data", "value"),
    [
        (pa.array([-90_000_000], pa.duration("ms")), Interval(0, -1, -3_600_000_000)),
        (pa.array([[1_001]], pa.list_(pa.duration("ns"))), [Interval(0, 0, 1)]),
        (pa.array([[MOMENT]], pa.large_list(pa.timestamp("ns"))), [MOMENT]),
        (pa.array([["a", None]], pa.large_list(pa.large_string())), ["a", None]),
        (pa.array([[1]], pa.list_view(pa.uint8())), [1]),
        (pa.array([[[1], [2]]], pa.large_list(pa.large_list(pa.int8()))), [[1], [2]]),
        (pa.array([[ONE.bytes]], pa.list_(pa.binary(16))).cast(pa.list_(pa.uuid())), [ONE]),
        (pa.array([Decimal("1.5")], pa.decimal32(5, 1)), Decimal("1.5")),
        (pa.array([Decimal(10**45)], pa.decimal256(50, 0)), Decimal(10**45)),
        (pa.array([[(1, "a")]], pa.map_(pa.int32(), pa.string())), {"1": "a"}),
        (pa.array([{"at": MOMENT}], pa.struct([("at", pa.timestamp("ns"))])), {"at": "2024-01-01T10:00:00"}),
        (pa.RunEndEncodedArray.from_arrays([1], ["a"]), "a"),
    ],
)
def test_arrow_files_load_like_frames(load: Any, data: pa.Array, value: Any) -> None:
    table = pa.concat_tables([pa.table({"v": data}), pa.table({"v": pa.nulls(1, data.type)})])
    load.db.load("frame", table, create=True)
    with pa.ipc.new_file(file := io.BytesIO(), table.schema) as writer:
        writer.write_table(table)
    assert load(file.getvalue(), "data.arrow") == load.db.sql("TABLE frame").fetchall() == [(value,), (None,)]


@pytest.mark.parametrize("cells", [["(1)", "(2)"], ["12-", "3"], [*(f"{n}.5" for n in range(300)), "(1.5)"]])
def test_a_sign_that_only_accountants_write_is_reported(load: Any, cells: list[str]) -> None:
    assert min(value for _, value in load(column(*cells))) < 0 and "is read as -" in load.notes
    load(column(*cells), decimal=".")  # into the table that is there now
    assert "is read as -" in load.notes


@pytest.mark.parametrize(
    ("cells", "values"),
    [
        (["Pepper, red", "Beans, green", "Rice, brown"], None),
        (["Smith, Ann", "Miller", "Doe, Jo", "Roe, Al"], None),
        (["red; green", "blue; black"], None),
        (["Main Street, 12", "High Street, 7"], None),
        (["1,5", "2,25"], [1.5, 2.25]),
    ],
)
def test_one_column_whose_values_have_separators_loses_no_row(load: Any, cells: list[str], values: Any) -> None:
    assert [value for (value,) in load("\n".join(["name", *cells, ""]))] == (values or cells)
    assert "each line is one value" in load.notes


@pytest.mark.parametrize(
    ("text", "name", "is_told"),
    [
        ("name,city\nAnn,Berlin\n", "a.csv", False),
        ("Members\nname, age\nAnn, 36\nBob, 41\n", "a.csv", False),
        ("name\nPepper,red\nBeans,green\nRice,brown\n", "a.csv", True),
        ("Ann,Berlin\nBob,Paris\nCy,Berlin\n", "a.csv", True),
        ("Ann,ann@example.org\nBob,bob@example.org\n", "a.csv", True),
        ("007,Bond\n008,Fairbanks\n", "a.csv", True),
        ('[["Ann", "Berlin"], ["Bob", "Berlin"]]', "a.json", True),
    ],
)
def test_names_that_may_be_a_row_are_reported(load: Any, text: str, name: str, is_told: bool) -> None:
    load(text, name)
    assert ("header=False" in load.notes) is is_told


ORDER = '{"number": 1, "items": [{"sku": "a"}, {"sku": "b"}]}'


@pytest.mark.parametrize("one", [ORDER, '{"from": {"x": 1}, "to": {"x": 2}}', '{"columns": ["a"], "rows": [[1], [2]]}'])
@pytest.mark.parametrize("around", ["[%s]", "[%s,] // lenient"])
def test_a_list_of_one_object_is_one_row(load: Any, one: str, around: str) -> None:
    [row] = load(around % one, "a.json")
    assert len(row) == 2


def test_members_beside_the_rows_are_reported_and_can_be_kept(load: Any) -> None:
    assert load(ORDER, "a.json") == [("a",), ("b",)] and "not read: number (sheet='.'" in load.notes
    assert len(load(f"[{ORDER}, {ORDER}]", "a.json", sheet="items")) == 6
    load.db.sql("DROP TABLE t")
    assert load(ORDER, "a.json", sheet=".") == [(1, [{"sku": "a"}, {"sku": "b"}])]


def test_rows_under_keys_keep_a_field_that_is_called_key(load: Any) -> None:
    assert load('{"ann": {"key": 1}, "bob": {"key": 2}}', "a.json") == [("ann", 1), ("bob", 2)]
