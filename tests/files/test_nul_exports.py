"""An export of values with U+0000 can be loaded again."""

from __future__ import annotations

import io

import pytest

import phantomdb
from phantomdb.query.errors import UntranslatableCharacter


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["csv, HEADER", "jsonl", "parquet", "arrow", "text"])
def test_an_export_keeps_the_character(kind: str) -> None:
    row, file = (1, "a\x001", None if kind == "text" else {"k": "a\0b"}), io.BytesIO()
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE a (id integer, body text, facts jsonb); CREATE TABLE b (LIKE a)")
        db.sql("INSERT INTO a VALUES (?, ?, ?)", row)
        db.sql(f"COPY a TO ? (FORMAT {kind})", [file])
        db.sql(f"COPY b FROM ? (FORMAT {'text' if kind == 'text' else 'auto'})", [io.BytesIO(file.getvalue())])
        assert db.sql("TABLE b").fetchall() == [row]
    assert kind != "text" or file.getvalue() == b"1\ta\\0001\t\\N\n"


@pytest.mark.parametrize(("kind", "data"), [("text", rb'"\\u0000"'), ("csv", rb'"""\u0000"""')])
def test_the_formats_of_postgresql_refuse_its_escape_in_jsonb(kind: str, data: bytes) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE a (facts jsonb)")
        with pytest.raises(UntranslatableCharacter):
            db.sql(f"COPY a FROM ? (FORMAT {kind})", [io.BytesIO(data)])
