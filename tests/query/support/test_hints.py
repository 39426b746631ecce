"""Errors say what to write instead, to who comes from another database or has mistyped a name."""

from __future__ import annotations

import datetime
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from bson.errors import InvalidDocument

import phantomdb
from tests.support.cluster.servers import Server
from tests.support.paths import ROOT


@pytest.mark.parametrize(
    "text, hint",
    [
        ("SELECT * FROM item WHERE id = %s", "$1"),
        ("SELECT * FROM item WHERE id = %(id)s", ":name"),
        ("INSERT OR REPLACE INTO item VALUES (1)", "ON CONFLICT"),
        ("SELECT ifnull(id, 0) FROM item", "coalesce()"),
        ("SELECT strftime('%Y', now())", "to_char()"),
        ("SELECT id == 1 FROM item", "has ="),
        ("SELECT lowr('A')", "lower()"),
        ("SHOW TABLES", "information_schema.tables"),
        (".tables", "commands of shells"),
        ("SELECT * FROM sqlite_master", "information_schema.tables"),
        ("SELECT * FROM item WHERE id IN ?", "IN (?)"),
        ('SELECT * FROM item WHERE id::text = "cup"', "single quotes"),
        ("SELECT * FROM item WHERE id IN ()", "= ANY (?)"),
        ("SELECT now() + INTERVAL 1 DAY", "INTERVAL '1 day'"),
        ("SELECT 'O'Brien' FROM item", "within a text twice"),
        ("DELETE item WHERE id = 1", "DELETE FROM"),
        ("CREATE TABLE a (b longtext)", "has text"),
        ("CREATE TABLE a (b intger)", '"integer"'),
        ("SELECT i.idd FROM item i", '"id"'),
        ("INSERT INTO item (idd) VALUES (1)", '"id"'),
        ("SELECT year(now())", "extract("),
        ("SELECT * FROM items", '"item"'),
        ("SELECT idd FROM item", '"id"'),
    ],
)
def test_foreign_syntax_gets_a_hint(text: str, hint: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id integer)")
        with pytest.raises(phantomdb.PhantomError) as caught:
            db.sql(text, [1] if "%s" in text else ())
    assert hint in str(caught.value)


@pytest.mark.parametrize(
    "look, hint",
    [
        (lambda db: db.execute, "sql("),
        (lambda db: db.cursor, "phantomdb.dbapi.connect"),
        (lambda db: db.item, "collection('item')"),
        (lambda db: db.set, "kv.put"),
        (lambda db: db.kv.set, "put("),
        (lambda db: db.kv.incr, "get_for_update"),
        (lambda db: db.collection("item").insert, "insert_one"),
        (lambda db: db.collection("item").find().count, "count_documents"),
        (lambda db: db.sql("SELECT 1").df, "pandas()"),
        (lambda db: phantomdb.dbapi.connect(db).executescript, "several statements"),
        (lambda db: setattr(phantomdb.dbapi.connect(db), "row_factory", dict), "description"),
    ],
)
def test_a_method_of_another_library_gets_a_hint(look: Any, hint: str) -> None:
    with phantomdb.open(":memory:") as db:
        with pytest.raises(AttributeError) as caught:
            look(db)
        assert hint in str(caught.value) and not hasattr(db, "cursor") and not hasattr(db, "_repr_html_")
        with pytest.raises(TypeError, match=r"in a list: \[value\]"):
            db.sql("SELECT ?", 1)


def test_unfit_parameters_get_a_hint() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id integer, name text)")
        for value, hint in (
            ({1}, "list() of it"),
            (Path("a"), "str() of it"),
            (1j, "complex"),
        ):
            with pytest.raises(phantomdb.PhantomError, match=f"a parameter of type .*{re.escape(hint)}$"):
                db.sql("SELECT ?", [value])
        with pytest.raises(phantomdb.PhantomError, match=r"executemany\(\)"):
            db.sql("INSERT INTO item VALUES (?, ?)", [(1, "a"), (2, "b"), (3, "c")])
        for rows, hint in (([(1,)], "executemany"), (pd.Series([1]), "to_frame")):
            with pytest.raises(phantomdb.PhantomError, match=hint):
                db.load("item", rows)


@pytest.mark.slow
def test_load_makes_a_named_index_a_column_and_explains_its_refusals(tmp_path: Path) -> None:
    """A frame's index is a column if it has a name, for one program as for several."""
    frame = pd.DataFrame({"City": ["Ulm"]}, index=pd.Index([7], name="id"))
    with phantomdb.open(":memory:") as own, phantomdb.connect(tmp_path / "shared") as shared:
        for db in (own, shared):
            with pytest.raises(phantomdb.PhantomError, match="create=True makes it"):
                db.load("city", frame)
            db.load("city", frame, create=True)
            assert db.sql('SELECT id, "City" FROM city').fetchall() == [(7, "Ulm")]
            with pytest.raises(phantomdb.PhantomError, match="Arrow cannot take the data"):
                db.load("city", pd.DataFrame({"City": [[1], 2]}))


@pytest.mark.slow
def test_an_unfit_target_of_open_or_connect_gets_a_hint(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for target in ("localhost:8643", "phantomdb://localhost:8643", "sqlite:///shop"):
        with pytest.raises(phantomdb.errors.InvalidArgument, match=r"phantomdb.connect\(\) takes the address"):
            phantomdb.open(target)
    for target, words in (("", "a folder is expected"), ("~/shop", "only a shell expands")):
        with pytest.raises(phantomdb.errors.InvalidArgument, match=words):
            phantomdb.open(target)
    with pytest.raises(phantomdb.errors.InvalidArgument, match="only a shell expands"):
        phantomdb.connect("~/shop")
    with pytest.raises(phantomdb.errors.FileMissing, match=r"no/such does not exist; create it"):
        phantomdb.open("no/such/shop")
    with phantomdb.open("own"), pytest.raises(phantomdb.errors.DatabaseLocked, match="^this program .* has opened"):
        phantomdb.connect("own")
    shutil.rmtree("own")
    with pytest.raises(phantomdb.errors.InvalidArgument, match="^http://a:8642 is for browsers .* phantomdb://a:8643"):
        phantomdb.connect("http://secret@a:8642")
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_a_source_folder_without_its_extensions_says_what_to_do(tmp_path: Path) -> None:
    shutil.copytree(
        ROOT / "phantomdb", tmp_path / "phantomdb", ignore=shutil.ignore_patterns("*.so", "static", "*.pyc")
    )
    program = [sys.executable, "-c", "import phantomdb; phantomdb.open(':memory:')"]
    done = subprocess.run(program, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "start your program in another folder, or run `make build`" in done.stderr.splitlines()[-1]


@pytest.mark.slow
def test_a_client_at_the_port_of_http_is_told_of_the_other_port(tmp_path: Path) -> None:
    server = Server(tmp_path)
    try:
        with pytest.raises(phantomdb.PhantomError, match="port of HTTP; .*--node-port"):
            phantomdb.connect(server.http.replace("http://", "phantomdb://"))
    finally:
        server.kill()


def test_opening_a_file_says_that_a_database_is_a_folder(tmp_path: Path) -> None:
    (tmp_path / "shop.db").write_bytes(b"SQLite format 3\0")
    with pytest.raises(phantomdb.errors.FileAlreadyExists, match="a database is a folder"):
        phantomdb.open(tmp_path / "shop.db")


def test_documents_take_numbers_of_numpy() -> None:
    with phantomdb.open(":memory:") as db:
        item = db.collection("item")
        item.insert_one(
            {
                "_id": np.int64(1),
                "a": [np.float32(0.5), np.bool_(True)],
                "b": np.arange(2),
                "c": pd.NA,
                "at": np.datetime64("2024-01-02T03:04:05"),
            }
        )
        found = {"_id": 1, "a": [0.5, True], "b": [0, 1], "c": None, "at": datetime.datetime(2024, 1, 2, 3, 4, 5)}
        assert item.find_one({"_id": {"$in": [np.int32(1)]}, "b": np.int8(1)}) == found
        item.update_one({"_id": np.int64(1)}, {"$inc": {"n": np.int64(2)}, "$set": {"x": np.uint8(3)}})
        assert item.find_one({"n": 2, "x": {"$gt": np.float64(2.5)}}) is not None
        with pytest.raises(InvalidDocument, match="cannot hold longdouble"):
            item.insert_one({"a": np.longdouble(1)})


def test_hinted_methods_of_other_libraries_are_not_attributes() -> None:
    with phantomdb.open(":memory:") as db:
        for thing, name in ((db.sql("SELECT 1"), "df"), (db.kv, "set"), (db.collection("item"), "save")):
            assert name not in dir(thing) and not hasattr(thing, name)


@pytest.mark.slow
def test_a_locked_database_hints_at_connect(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path):
        other = f"import phantomdb; phantomdb.open({str(tmp_path)!r})"
        done = subprocess.run([sys.executable, "-c", other], capture_output=True, text=True, check=False)
        assert "phantomdb.connect()" in done.stderr


@pytest.mark.slow
def test_submodules_are_attributes_of_the_package_without_an_import() -> None:
    program = "import phantomdb as p; print(p.aio.each.__name__, p.dbapi.apilevel, p.errors.__name__)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["each", "2.0", "phantomdb.errors"], done.stderr
