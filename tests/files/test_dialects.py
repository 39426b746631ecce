"""Files as people, Windows, spreadsheets and other programs save them: the table is the same, or the cause is named."""

from __future__ import annotations

import bz2
import datetime
import gzip
import io
import lzma
import zipfile
from decimal import Decimal
from pathlib import Path
from typing import Any

import pandas as pd
import pyarrow as pa
import pytest
import xlsxwriter

import phantomdb
from phantomdb.errors import FileGuess
from phantomdb.files.detection.source import SourceFile, opened_source
from phantomdb.query.errors import AmbiguousFile, BadFileFormat, CharacterNotInRepertoire, UndefinedColumn
from phantomdb.query.loading.column_names import names_of_columns
from phantomdb.query.loading.formats import Dialect

DAY = datetime.date(2024, 3, 5)


class Read:
    """A file, after it was looked at."""

    def __init__(self, source: SourceFile) -> None:
        self.types = [str(type_) for type_ in source.look()]
        self.names, self.notes = source.names, " ".join(source.notes)
        self.rows = [
            row
            for batch in source.batches()
            for row in zip(
                *(column if isinstance(column, list) else column.to_pylist() for column in batch.columns), strict=True
            )
        ]


def read(folder: Path, data: str | bytes, name: str = "data.csv", **form: Any) -> Read:
    path = folder / name
    path.write_bytes(data if isinstance(data, bytes) else data.encode())
    with opened_source(str(path), Dialect(**form)) as source:
        return Read(source)


# ---------------------------------------------------------------- one table, saved in many ways

TABLE = "id,name,score\n1,Zoë,1.5\n2,Bob,7\n"
ROWS = [("1", "Zoë", "1.5"), ("2", "Bob", "7")]


def archive(data: bytes) -> bytes:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as target:
        target.writestr("data.csv", data)
    return file.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "data"),
    [
        ("data.csv", TABLE.encode("utf-8-sig")),
        ("data.csv", TABLE.replace(",", ";").encode()),
        ("data.csv", TABLE.replace(",", "\t").encode()),
        ("data.csv", TABLE.replace(",", "|").encode()),
        ("data.csv", b"sep=;\r\n" + TABLE.replace(",", ";").encode()),
        ("data.csv", TABLE.replace("\n", "\r\n").encode()),
        ("data.csv", TABLE.replace("\n", "\r").encode()),
        ("data.csv", TABLE.replace(",", ", ").encode()),
        ("data.csv", TABLE.strip().encode()),
        ("data.csv", TABLE.replace("\n", ",\n").encode()),
        ("data.csv", f"```csv\n{TABLE}```\n".encode()),
        ("data.csv", f"Members 2024\n{TABLE}".encode()),
        ("data.csv", f"Members 2024,,\n,,\n{TABLE},,\n,,\n".encode()),
        ("data.csv", f"# by office 7\n# of May\n{TABLE}\nSource: office 7\n".encode()),
        ("data.csv", f"\n{TABLE}".encode()),
        ("data.csv", f"{TABLE}\x1a".encode()),
        ("data.csv", TABLE.replace("2,", "   \n2,").encode()),
        ("data.csv.gz", gzip.compress(TABLE.encode(), mtime=0)),
        ("data", gzip.compress(TABLE.encode(), mtime=0)),
        ("data.csv.bz2", bz2.compress(TABLE.encode())),
        ("data.csv.xz", lzma.compress(TABLE.encode())),
        ("data.csv.zst", pa.compress(TABLE.encode(), "zstd", asbytes=True)),
        ("data.zip", archive(TABLE.encode())),
    ],
)
def test_each_form_of_a_file_gives_the_same_table(tmp_path: Path, name: str, data: bytes) -> None:
    found = read(tmp_path, data, name)
    assert (found.names, found.rows, found.types) == (
        ["id", "name", "score"],
        ROWS,
        ["integer", "text", "numeric"],
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "| id | name | score |\n|--:|---|:-:|\n| 1 | Zoë | 1.5 |\n| 2 | Bob | 7 |\n",
        " id | name | score \n----+------+-------\n  1 | Zoë  |   1.5\n  2 | Bob  |     7\n(2 rows)\n",
        (
            "+----+------+-------+\n| id | name | score |\n+----+------+-------+\n|  1 | Zoë  |   1.5 |\n"
            "|  2 | Bob  |     7 |\n+----+------+-------+\n2 rows in set (0.00 sec)\n"
        ),
        (
            "┌────┬──────┬───────┐\n│ id │ name │ score │\n├────┼──────┼───────┤\n│  1 │ Zoë  │   1.5 │\n"
            "│  2 │ Bob  │     7 │\n└────┴──────┴───────┘\n(2 rows)\n"
        ),
        "id  name  score\n--  ----  -----\n 1  Zoë     1.5\n 2  Bob       7\n\n2 rows selected.\n",
    ],
)
def test_printed_tables_are_read(tmp_path: Path, text: str) -> None:
    found = read(tmp_path, text, "data.txt")
    assert (found.names, found.rows, found.types) == (
        ["id", "name", "score"],
        ROWS,
        ["integer", "text", "numeric"],
    )
    assert read(tmp_path, "a|b\n---|x\n", "data.txt").rows == [("---", "x")]
    assert read(tmp_path, "| a | b |\n|---|---|\n| x\\|y | &lt;i&gt; |\n", "data.md").rows == [("x|y", "<i>")]


@pytest.mark.slow
def test_each_guess_about_a_file_is_reported_in_the_notes(tmp_path: Path) -> None:
    for data, words in (
        (f"A title\n{TABLE}", "line 2"),
        (f"{TABLE},,\n", "1 empty row passed over (--skip 0"),
        ("1,a\n2,b\n", "--header says otherwise"),
        ("a,b\n1,x\nNA,y\n", '"NA" is read as no value in a'),
        ("a,b\nf,1\nf,2\n", "read as boolean"),
        ("a,b\nx,1.5 kg\ny,2 kg\n", "a number with its unit"),
        ("id   name\n1    Ada\n", "no separator was found"),
        ("joined\n44270\n", "as 44270, and"),
        ("id,at\n1,45322.4375\n", "as 45322.4375, and no dates"),
        ("id,t\n1,30:00.1\n", "read as a date"),
        ("ean\n4.00638E+12\n", "last digits are lost"),
        ("apple\npear\nplum\n", '"apple", is taken for the name'),
        ("a,b\nx,15 mars 2024\ny,1 avril 2024\n", "read as a date"),
        ("a,b\nx,1\ny,2\nTotal,3\n", 'line 4 has "Total"'),
        ("a,b\n1,2\n2,2\nsoon,3\n", 'though most of it looks otherwise: line 4 has "soon"'),
    ):
        assert words in read(tmp_path, data).notes
    assert read(tmp_path, TABLE).notes == ""
    assert read(tmp_path, f"{TABLE},,\n", skip=0).rows == [*ROWS, (None, None, None)]


# ---------------------------------------------------------------- spellings


@pytest.mark.slow
@pytest.mark.parametrize(
    ("texts", "type_", "plain"),
    [
        ("2024/03/05 2024/12/31", "date", "2024-03-05"),
        ("2024/03/05T13:30:00GMT+1", "timestamp with time zone", "2024-03-05 13:30:00+01"),
        ("05.03.2024 31.12.2024", "date", "2024-03-05"),
        ("05/03/2024 31/12/2024", "date", "2024-03-05"),
        ("3/5/2024 12/31/2024", "date", "2024-03-05"),
        ("2024-3-5 2024-12-31", "date", "2024-03-05"),
        ("5-Mar-2024 31-Dec-2024", "date", "2024-03-05"),
        ("05/05/2024 07/07/2024", "date", "2024-05-05"),
        ("31.12.2024T9:05 1.1.2025T10:00", "timestamp without time zone", "2024-12-31 09:05:00"),
        ("'1,234.50' 19.99", "numeric", "1234.50"),
        ("'1,234' '12,345,678'", "integer", "1234"),
        ("\u22125 7", "integer", "-5"),
        ("(1.5) 7-", "numeric", "-1.5"),
        ("\uff11\uff12 7", "integer", "12"),
        ("1.0E5 1e+05", "numeric", "1.0E5"),
        ("1E5 20E3", "text", "1E5"),
        ("007 123", "text", "007"),
        ("F F", "text", "F"),
        ("Inf Inf", "text", "Inf"),
        ("1:10 1:25", "text", "1:10"),
        ("9:05 12:30", "time without time zone", "9:05"),
        ("10.4.12 10.4.13", "text", "10.4.12"),
        ("2024-01-01 2024-01-01T10:00", "timestamp without time zone", "2024-01-01"),
    ],
)
def test_each_spelling_of_a_value_gets_its_type(tmp_path: Path, texts: str, type_: str, plain: str) -> None:
    values = texts.replace("'", '"').split()
    found = read(tmp_path, "id,v\n" + "".join(f"{number},{text}\n" for number, text in enumerate(values)))
    assert (found.types[1], found.rows[0][1]) == (type_, plain)


def test_all_cells_of_a_column_decide_its_spelling(tmp_path: Path) -> None:
    found = read(tmp_path, "pieces;weight;from;to\n1.500;0,25;01/02/2024;31/12/2024\n2.750;1,5;03/02/2024;01/01/2024\n")
    assert found.rows == [("1500", "0.25", "2024-02-01", "2024-12-31"), ("2750", "1.5", "2024-02-03", "2024-01-01")]
    assert '"1.500" is read with a decimal comma (--decimal . says otherwise)' in found.notes
    assert '"01/02/2024" is read with the day first (--dates mdy says otherwise)' in found.notes


@pytest.mark.slow
def test_ambiguous_dates_and_decimals_are_refused_with_the_deciding_option(tmp_path: Path) -> None:
    with pytest.raises(AmbiguousFile, match=r'^line 3: "01/02/2024" in column day .* --dates dmy or --dates mdy'):
        read(tmp_path, "id,day\n1,05/05/2024\n2,01/02/2024\n")
    with pytest.raises(AmbiguousFile, match=r'^line 2: "1.500" in column n .* --decimal \. or --decimal ,'):
        read(tmp_path, "id;n\n1;1.500\n")
    assert read(tmp_path, "id,day\n2,01/02/2024\n", dates="mdy").rows == [("2", "2024-01-02")]
    assert read(tmp_path, "id;n\n1;1.500\n", decimal=",").rows == [("1", "1500")]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("word", ["NA", "NULL", "\\N", "n/a", '""', "#N/A"])
def test_common_words_for_no_value_become_null(tmp_path: Path, word: str) -> None:
    found = read(tmp_path, f"n,day\n5,2024-05-01\n{word},{word}\n7,2024-05-01\n")
    assert found.types == ["integer", "date"] and found.rows[1] == (None, None)
    stays = read(tmp_path, f"n,t\n5,x\n{word},{word}\n")
    assert stays.rows[1] == (None, None if word == "\\N" else word.strip('"'))
    assert read(tmp_path, "n\n5\nNA\n", null="x").types == ["text"]
    assert read(tmp_path, "n\n5\nnan\n").types == ["integer"] and read(tmp_path, "n\n5.5\nnan\n").rows[1] == ("nan",)
    assert read(tmp_path, "1\ta\\tb\n2\t\\N\n", "data.txt").rows == [("1", "a\tb"), ("2", None)]  # as COPY writes
    assert read(tmp_path, '"id","t"\n"1",""\n"2","x"\n').rows == [("1", None), ("2", "x")]
    assert read(tmp_path, '[{"a": "n/a"}, {"a": 1}]', "data.json").types == ["integer"]
    assert read(tmp_path, '[{"a": "x"}, {"a": "y"}]', "data.json", null="x").rows == [(None,), ("y",)]


def test_backslashes_escape_only_where_the_file_needs_it(tmp_path: Path) -> None:
    found = read(tmp_path, 'id,text\n1,"He said \\"hi\\", then left"\n2,"C:\\\\"\n3,\\N\n')
    assert found.rows == [("1", 'He said "hi", then left'), ("2", "C:\\"), ("3", None)]
    assert read(tmp_path, 'id,text\n1,"C:\\dir\\"\n2,"a"\n').rows == [("1", "C:\\dir\\"), ("2", "a")]


# ---------------------------------------------------------------- names


@pytest.mark.slow
def test_column_names_are_made_unique(tmp_path: Path) -> None:
    long = "x" * 80
    assert names_of_columns(["ID", "id", "", " a  b ", long, long]) == [
        "id",
        "id_1",
        "column3",
        "a b",
        "x" * 63,
        "x" * 59 + "_1",
    ]
    assert read(tmp_path, ",name\n0,Ada\n1,Bob\n").names == ["", "name"]
    assert read(tmp_path, '"x","y"\n"r1",1,2\n"r2",3,4\n').names == ["", "x", "y"]  # of R
    assert read(tmp_path, "country,1990,1991\nA,1,2\nB,3,4\n").names == ["country", "1990", "1991"]
    assert read(tmp_path, "note\nripe, red\ngreen\n").rows == [("ripe, red",), ("green",)]
    assert read(tmp_path, "note\na, b\nc, d\ne\n").rows == [("a, b",), ("c, d",), ("e",)]
    assert read(tmp_path, "Report\n\nid,name\n5,Eve\n\nSource: x\n").rows == [("5", "Eve")]
    with pytest.raises(BadFileFormat, match="^line 2: extra data"):
        read(tmp_path, "id,price\n1,2,5\n2,3,5\n")  # a decimal comma without quotes
    assert read(tmp_path, "a\n1\n\n3\n\n\n").rows == [("1",), (None,), ("3",)]
    for empty in ("", "\ufeff", "\n\n\n"):
        assert (found := read(tmp_path, empty)).names == [] and found.rows == []


# ---------------------------------------------------------------- JSON, workbooks


@pytest.mark.parametrize(
    "data",
    [
        '[{"id": 1, "d": "2024-03-05"}, {"id": 2}]',
        '[\n  {"id": 1, "d": "2024-03-05"},\n  {"id": 2}\n]\n',
        '{"id": 1, "d": "2024-03-05"}\n{"id": 2}\n',
        '{\n"id": 1,\n"d": "2024-03-05"}\n{\n"id": 2}',
        '{"count": 2, "items": [{"id": 1, "d": "2024-03-05"}, {"id": 2}]}',
        '\ufeff[{"id": 1, "d": "05.03.2024"}, {"id": 2}]',
        '{"id": 1, "d": "2024-03-05"}\r{"id": 2}\r',
        '[{"id": 1, "d": "2024-03-05"}, {"id": 2, "d": NaN}]',
        '{"id": 1, "d": "2024-03-05"}\n{"id": 2, "d": NaN}\n',
    ],
)
def test_each_layout_of_json_gives_the_same_rows(tmp_path: Path, data: str) -> None:
    found = read(tmp_path, data, "data.json")
    assert (found.names, found.types, found.rows) == (["id", "d"], ["integer", "date"], [(1, "2024-03-05"), (2, None)])


def test_errors_of_json_name_the_line(tmp_path: Path) -> None:
    for data in (
        '[{"id": 1},\n {"id": 2 3}]',
        '{"id": 1}\n{"id": 2 3}\n',
        "// x\n[{id: 2 3}]",
        "/* x\n*/ no",
        '[{"id": 1},\n{"id": "2',
        '[{"id": 1},\n{"id": 2',
        '{"id": 1}\n{\n"id": 2}\n',
    ):
        with pytest.raises(BadFileFormat, match="^line 2"):
            read(tmp_path, data, "data.json")


@pytest.mark.parametrize(
    "data",
    [
        '// x\n[{"id": 1, "t": "a//b"}, # y\n{"id": 2, "t": "c,]"}, /* z\n*/ ]',
        "```json\n[{id: 1, t: 'a//b'},{id: 2, t: 'c,]'}]\n```",
        "[{'id': 1, 't': 'a//b', }, {'id': 2, 't': \"c,]\"}]",
        'window.x.part0 = [{"id": 1, "t": "a//b"}, {"id": 2, "t": "c,]"}];',
        "[{“id”: 1, “t”: “a//b”}, {“id”: 2, “t”: “c,]”}]",
        '[{"id": 1, "t": "a//b"}]\n[{"id": 2, "t": "c,]"}]\n',
        '{"id": 1, "t": "a//b"},\n{"id": 2, "t": "c,]"},\n',
        '\x1e{"id": 1, "t": "a//b"}\n\x1e{"id": 2, "t": "c,]"}\n',
        '{"id": 1, "t": "a//b",}\n{"id": 2, "t": "c,]",}\n',
        '{"data": {"rows": [{"id": 1, "t": "a//b"}, {"id": 2, "t": "c,]"}], "n": 2}}',
        '{"columns": ["id", "t"], "index": [0, 1], "data": [[1, "a//b"], [2, "c,]"]]}',
        '{"columns": [{"name": "id"}, {"name": "t"}], "rows": [[1, "a//b"], [2, "c,]"]], "next": null}',
        '{"id": {"0": 1, "1": 2}, "t": {"0": "a//b", "1": "c,]"}}',
        '{"0": {"id": 1, "t": "a//b"}, "1": {"id": 2, "t": "c,]"}}',
        '[["id", "t"], [1, "a//b"], [2, "c,]"]]',
    ],
)
def test_json_with_comments_and_trailing_commas_is_read(tmp_path: Path, data: str) -> None:
    found = read(tmp_path, data, "data.json")
    assert (found.names, found.types, found.rows) == (["id", "t"], ["integer", "text"], [(1, "a//b"), (2, "c,]")])


def test_the_rows_inside_a_json_document_are_found(tmp_path: Path) -> None:
    lists = '{"a": [{"id": 1}], "b": {"c": [{"id": 2}]}, "d": [{"id": 3}]}'
    found = read(tmp_path, lists, "data.json")
    assert found.names == ["a", "b", "d"] and "--sheet a or --sheet d takes" in found.notes
    assert read(tmp_path, lists, "data.json", sheet="b.c").rows == [(2,)]
    with pytest.raises(BadFileFormat, match='no list "x"; it has a, b, d'):
        read(tmp_path, lists, "data.json", sheet="x")
    assert read(tmp_path, '{"id": 1, "tags": [{"a": 1}]}\n', "data.jsonl").names == ["id", "tags"]
    found = read(tmp_path, '{"ann": {"age": 3}, "bob": {"age": 4}}', "data.json")
    assert found.rows == [("ann", 3), ("bob", 4)] and '"key"' in found.notes
    assert read(tmp_path, '{"x": {"5": 1.5, "7": null}}', "data.json").rows == [(5, Decimal("1.5")), (7, None)]
    assert read(tmp_path, "[1, 2]", "data.json").names == ["column1"]
    assert read(tmp_path, '[[1, "a"], [2, "b"]]', "data.json").rows == [(1, "a"), (2, "b")]
    found = read(tmp_path, '[{"x": Infinity}, {"x": -Infinity}, {"x": 1}]', "data.json")
    assert found.types == ["numeric"] and found.rows == [("Infinity",), ("-Infinity",), (1,)]


def test_texts_survive_export_to_a_workbook_and_import(tmp_path: Path) -> None:
    texts = ["=1+1", "+49 30", "-1", "@SUM(A1)", "007", "Zoë", "http://x"]
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("CREATE TABLE t (id int, body text, day date, at timestamp, price numeric(20,2), ok boolean)")
        for number, text in enumerate(texts):
            db.sql(
                "INSERT INTO t VALUES (?, ?, ?, ?, ?, ?)",
                [number, text, DAY, datetime.datetime(2024, 3, 5, 10, 30), "12345678901234567.25", True],
            )
        db.sql("COPY t TO ? (FORMAT excel)", [str(tmp_path / "t.xlsx")])
        expected = db.sql("SELECT * FROM t").fetchall()
        db.sql("TRUNCATE t")
        assert db.load("t", tmp_path / "t.xlsx") == len(texts)
        assert db.sql("SELECT * FROM t").fetchall() == expected


def test_an_index_of_pandas_becomes_a_column(tmp_path: Path) -> None:
    """Of keys that rise by one, Parquet has only the first."""
    frame = pd.DataFrame({"id": [1, 2], "name": ["a", "b"]}).set_index("id")
    frame.to_parquet(tmp_path / "x.parquet")
    found = read(tmp_path, (tmp_path / "x.parquet").read_bytes(), "y.parquet")
    assert (found.names, found.rows) == (["id", "name"], [(1, "a"), (2, "b")])
    with phantomdb.open(":memory:") as db:
        db.load("item", frame, create=True)
        db.load("item", str(tmp_path / "x.parquet"))
        assert db.sql("SELECT id, name FROM item").fetchall() == [(1, "a"), (2, "b")] * 2


def test_formulas_without_results_are_refused(tmp_path: Path) -> None:
    with xlsxwriter.Workbook(tmp_path / "x.xlsx") as book:
        sheet = book.add_worksheet()
        sheet.write_row(0, 0, ["took", "sum"])
        sheet.write_datetime(1, 0, datetime.timedelta(hours=26), book.add_format({"num_format": "[h]:mm:ss"}))
        book.add_worksheet("sums").write_column(0, 0, ["n", 1])
        book.get_worksheet_by_name("sums").write(0, 1, "sum")
        book.get_worksheet_by_name("sums").write_formula(1, 1, "=1+1", value="")
        sheet.write(1, 1, 2)
    assert read(tmp_path, (tmp_path / "x.xlsx").read_bytes(), "y.xlsx").rows == [("26:00:00", "2")]
    with pytest.raises(BadFileFormat, match="sum: the results of formulas are not in the file"):
        read(tmp_path, (tmp_path / "x.xlsx").read_bytes(), "y.xlsx", sheet="sums")


# ---------------------------------------------------------------- what is no table


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"SQLite format 3\0", "SQLite"),
        (b"PGDMP\x01", "pg_restore"),
        (b"<!DOCTYPE html><table>", "web page"),
        (b"%PDF-1.4", "PDF"),
        (gzip.compress(b"a,b" * 99, mtime=0)[:-20], "damaged"),
        (b"\x1f\x8b\x08\x00broken", "damaged"),
        (b"PK\x03\x04broken", "damaged"),
        (b"ORC" + bytes(50), "neither text"),
        (b"\x89PNG\r\n\x1a\n" + bytes(range(32)), "neither text"),
    ],
)
def test_unsupported_and_damaged_files_are_refused_with_their_kind(tmp_path: Path, data: bytes, message: str) -> None:
    with pytest.raises(BadFileFormat, match=message):
        read(tmp_path, data)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("encoding", "texts"),
    [
        ("cp1252", "Zoë größe garçon œuf Ærø 10°C"),
        ("cp1250", "Łódź miłość Żywiec"),
        ("iso8859_2", "Łódź gęślą jaźń"),
        ("cp1254", "İstanbul Iğdır"),
        ("iso8859_15", "5€ œuf"),
        ("mac_roman", "größe Zürich"),
        ("cp850", "größe prénom"),
        ("cp1251", "Москва Казань"),
        ("koi8_r", "Москва Казань"),
        ("cp1253", "πόλη Αθήνα"),
        ("cp932", "名前 東京 大阪"),
        ("gb18030", "北京 上海"),
        ("cp1250", "Plzeň Třebíč"),
        ("cp1255", "חיפה ירושלים"),
        ("utf-16", "größe 東京"),
        ("utf-16-le", "plain words"),
        ("utf-32", "größe"),
    ],
)
def test_an_encoding_is_named_and_never_guessed(tmp_path: Path, encoding: str, texts: str) -> None:
    data = "".join(f"{text},x\n" for text in ["id", *texts.split()]).encode(encoding)
    line = 1 if encoding.startswith("utf") else 2
    for kind in (None, "csv"):
        with pytest.raises((BadFileFormat, CharacterNotInRepertoire), match=f"^line {line}: .*--encoding NAME"):
            read(tmp_path, data, kind=kind)
    assert [row[0] for row in read(tmp_path, data, encoding=encoding).rows] == texts.split()


def test_a_character_that_the_end_of_the_file_cuts_is_refused(tmp_path: Path) -> None:
    with pytest.raises(CharacterNotInRepertoire, match="^line 3"):
        read(tmp_path, "name\nAda\nZoë".encode()[:-1])


def test_damaged_text_names_the_line(tmp_path: Path) -> None:
    with pytest.raises(CharacterNotInRepertoire, match="^line 6"):
        read(tmp_path, "name\nZoë\nÜli\nÅsa\nÇem\n".encode() + b"Zo\xeb\n")


# ---------------------------------------------------------------- into tables that are there


@pytest.mark.slow
def test_load_and_copy_take_the_same_options(tmp_path: Path) -> None:
    path = tmp_path / "sale.csv"
    path.write_text("Day;Price\n01/02/2024;1,5\n02/02/2024;NA\n", encoding="utf-8")
    rows = [(datetime.date(2024, 2, 1), 1.5), (datetime.date(2024, 2, 2), None)]
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("CREATE TABLE sale (day date, price double precision)")
        with pytest.warns(FileGuess, match="no value in"):
            assert db.load("sale", path, dates="dmy") == 2
        assert db.sql("SELECT * FROM sale").fetchall() == rows
        assert db.sql("COPY sale FROM ? (FORMAT auto, DATES dmy)", [str(path)]).row_count == 2
        path.write_text("day,price\n01/02/2024,1.5\n", encoding="utf-8")
        with pytest.raises(AmbiguousFile, match="use dates='dmy' or dates='mdy'"):
            db.load("sale", path)
        with pytest.raises(AmbiguousFile, match="use DATES 'dmy' or DATES 'mdy'"):
            db.sql("COPY sale FROM ? (FORMAT auto)", [str(path)])
        db.sql("CREATE TABLE part (n int)")
        (tmp_path / "part.csv").write_text("n\n5.0\nnan\n", encoding="utf-8")
        with pytest.warns(FileGuess, match='"nan" is read as no value'):
            assert db.load("part", tmp_path / "part.csv") == 2
        assert db.sql("SELECT * FROM part").fetchall() == [(5,), (None,)]
        path.write_text("day,price,size\n2024-02-01,1.5,2\n", encoding="utf-8")
        with pytest.raises(UndefinedColumn, match='no column "size"'):
            db.load("sale", path)
        assert db.sql("SELECT count(*) FROM sale").fetchone() == (4,)
