"""load(), imports and exports find a table as SQL does in their session, and obey or refuse each option."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import phantomdb
from phantomdb import aio
from phantomdb.core.errors import InvalidArgument
from phantomdb.errors import FileGuess
from phantomdb.files.export import write_named
from phantomdb.query.errors import (
    BadFileFormat,
    InvalidParameterValue,
    QueryError,
    UndefinedSchema,
    WrongObjectType,
)
from phantomdb.query.loading.formats import FileFormat
from tests.support.server.relays import Served

FRAME = pa.table({"n": [2]})


@pytest.fixture
def served() -> Iterator[Served]:
    with closing(Served()) as served:
        served.database.sql("CREATE SCHEMA shop; CREATE TABLE sale (n bigint); CREATE TABLE shop.sale (n bigint)")
        yield served


@pytest.fixture(params=["open", "connect"])
def db(request: pytest.FixtureRequest, served: Served) -> Iterator[Any]:
    if request.param == "open":
        yield served.database
    else:
        with phantomdb.connect(served.url) as db:
            yield db


@pytest.fixture(params=["frame", "file"])
def data(request: pytest.FixtureRequest, tmp_path: Path) -> Any:
    (tmp_path / "sale.csv").write_text("n\n2\n")
    return FRAME if request.param == "frame" else tmp_path / "sale.csv"


def counts(db: Any, *tables: str) -> list[int]:
    return [db.sql(f"SELECT count(*) FROM {table}").scalar() for table in tables]


@pytest.mark.slow
def test_a_load_fills_the_table_that_insert_fills(db: Any, data: Any) -> None:
    db.sql("SET search_path = shop, public")
    db.load("sale", data)
    db.load("item", data, ["id"], create=True)  # is there, later on the path
    db.load("fresh", data, create=True)
    assert counts(db, "shop.sale", "public.sale", "public.item", "shop.fresh") == [1, 0, 1, 1]
    db.sql("CREATE TEMPORARY TABLE sale (n bigint)")
    db.load("sale", data, create=True)
    assert counts(db, "pg_temp.sale", "shop.sale", "public.sale") == [1, 1, 0]
    db.load("sale", data, schema="public")
    db.load("shop.sale", data, create=True)
    db.load('"shop".SALE', data)
    assert counts(db, "pg_temp.sale", "shop.sale", "public.sale") == [1, 3, 1]
    db.load("v1.sale", data, create=True)
    assert counts(db, 'shop."v1.sale"') == [1]


@pytest.mark.slow
def test_a_load_belongs_to_the_open_transaction(db: Any, data: Any) -> None:
    db.sql("BEGIN; CREATE TABLE fresh (n bigint)")
    db.load("sale", data)
    db.load("fresh", data)
    db.sql("ROLLBACK")
    assert counts(db, "sale") == [0]


@pytest.mark.slow
def test_a_name_that_is_no_table_is_refused(db: Any, data: Any) -> None:
    db.sql("CREATE TEMPORARY VIEW sale AS SELECT 1 AS n")
    with pytest.raises(WrongObjectType):
        db.load("sale", data, create=True)
    with pytest.raises(UndefinedSchema):
        db.load("sale", data, schema="nowhere", create=True)


def test_a_failed_load_leaves_no_new_table(db: Any) -> None:
    with pytest.raises(QueryError):
        db.load("fresh", pa.table({"day": pa.array([2**31 - 2], pa.date32())}), create=True)
    assert db.sql("SELECT to_regclass('fresh')").scalar() is None


def test_asyncio_names_tables_and_checks_options_alike(served: Served, data: Any) -> None:
    async def load() -> None:
        async with aio.connect(served.url) as db:
            await db.sql("SET search_path = shop")
            await db.load("sale", data)
            with pytest.raises(InvalidArgument, match="no option replace"):
                await db.load("sale", data, replace=True)

    asyncio.run(load())
    assert counts(served.database, "shop.sale", "public.sale") == [1, 0]


def test_exports_collections_and_changes_follow_schema_and_search_path(served: Served, tmp_path: Path) -> None:
    db = served.database

    def exported(what: str, kind: str = "csv") -> bytes:
        write_named(db.frontend("sql"), what, file := io.BytesIO(), FileFormat(kind))
        return file.getvalue()

    (tmp_path / "notes.json").write_text('{"_id": {"$oid": "0123456789abcdef01234567"}}\n')
    db["note"].insert_one({"_id": 1})
    db.load("note", tmp_path / "notes.json", schema="shop", create=True)
    assert b"$oid" in exported("shop.note", "jsonl") and exported("note", "jsonl") == b'{"_id": 1}\n'
    db.sql("SET search_path = shop")
    with db.changes(["sale"], timeout_s=60) as changes:
        db.sql("INSERT INTO sale VALUES (1)")
        assert next(changes, None) is not None
    db.sql("CREATE TEMPORARY TABLE sale (other text); INSERT INTO sale VALUES ('a')")
    assert [exported(name).split() for name in ("sale", "shop.sale", "public.sale")] == [[b"a"], [b"1"], []]


@pytest.mark.slow
@pytest.mark.parametrize(
    "options", [{"replace": True}, {"shema": "shop"}, {"skip": 1}, {"dates": "dmy"}, {"columns": "n"}]
)
def test_a_frame_refuses_what_it_would_ignore(db: Any, options: dict[str, Any]) -> None:
    with pytest.raises(InvalidArgument, match=min(options)):
        db.load("fresh", FRAME, create=True, **options)
    assert db.load("sale", FRAME, header=True, null=None) == 1


@pytest.mark.parametrize(
    ("name", "options", "error"),
    [
        ("a.parquet", {"skip": 1}, InvalidArgument),
        ("a.parquet", {"null": "NA"}, InvalidArgument),
        ("a.jsonl", {"header": False}, InvalidArgument),
        ("a.csv", {"sheet": "items"}, InvalidArgument),
        ("a.csv", {"delimiter": "||"}, InvalidParameterValue),
        ("a.csv", {"header": "infer"}, InvalidParameterValue),
        ("a.csv", {"null": ["NA"]}, InvalidParameterValue),
        ("a.json", {"header": False}, BadFileFormat),
        ("a.json", {"sheet": "items"}, BadFileFormat),
    ],
)
def test_a_file_refuses_what_it_would_ignore(load: Any, name: str, options: dict[str, Any], error: type) -> None:
    pq.write_table(FRAME, parquet := io.BytesIO())
    content = {"a.parquet": parquet.getvalue(), "a.csv": "n\n2\n"}.get(name, '{"n": 1}\n{"n": 2}\n')
    with pytest.raises(error):
        load(content, name, **options)


def test_one_call_with_the_options_of_csv_loads_every_kind_of_source(db: Any, tmp_path: Path) -> None:
    pq.write_table(FRAME, tmp_path / "a.parquet")
    (tmp_path / "a.jsonl").write_text('{"n": 1}\n')
    for source in (FRAME, tmp_path / "a.parquet", tmp_path / "a.jsonl"):
        assert db.load("sale", source, delimiter=";", encoding="latin-1", quote="'") == 1


@pytest.mark.slow
def test_a_note_names_the_callers_line_and_an_option_that_works(db: Any, tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("Ann\nBob\n")
    with pytest.warns(FileGuess, match="header=False") as notes:
        db.load("one", tmp_path / "a.csv", create=True)
    assert notes[0].filename == __file__
    assert db.load("two", tmp_path / "a.csv", create=True, header=False) == 2


@pytest.mark.parametrize("name", ["utf\0-8", "hex", "unknown"])
def test_a_name_that_is_no_encoding_is_refused(db: phantomdb.Database, tmp_path: Path, name: str) -> None:
    (file := tmp_path / "rows.csv").write_text("a\n1\n")
    with pytest.raises(InvalidParameterValue, match="encoding name"):
        db.load("t", file, encoding=name)
    with pytest.raises(InvalidParameterValue, match="encoding name"):
        db.sql("SELECT convert_to('a', ?)", [name]).scalar()
