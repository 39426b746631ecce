"""Collections and scripts go the same by every way in."""

from __future__ import annotations

import datetime
import gzip
import io
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.cli.shell import Shell, read_all

pytestmark = pytest.mark.slow

DOCUMENTS = [
    {"_id": ObjectId(b"abcdefghijkl"), "at": datetime.datetime(2024, 1, 2), "tags": ["a"]},
    {"_id": 2, "n": None},
]
DUMP = """SET transaction_timeout = 0;
SET client_encoding = '%s';
CREATE TABLE public.city (name text);
COPY public.city (name) FROM stdin;
Łódź
\\.
GRANT SELECT ON TABLE public.city TO PUBLIC;
"""


@pytest.fixture(params=[phantomdb.open, phantomdb.connect])
def db(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Any]:
    with request.param(tmp_path / "db") as db:
        yield db


def test_a_collection_survives_export_and_import_as_json_lines(db: Any, tmp_path: Path) -> None:
    path = str(tmp_path / "c.jsonl")
    db.collection("c").insert_many(DOCUMENTS)
    assert db.sql("COPY c TO ? (FORMAT jsonl)", [path]).row_count == 2
    for bring in (
        lambda: db.sql("COPY c FROM ? (FORMAT jsonl)", [path]),
        lambda: db.load("c", path),
        lambda: db.sql("COPY c FROM ? (FORMAT auto)", [path]),
    ):
        db.collection("c").delete_many({})
        bring()
        assert list(db.collection("c").find().sort("_id", -1)) == DOCUMENTS
    db.load("new", path, create=True)
    assert list(db.collection("new").find().sort("_id", -1)) == DOCUMENTS


def test_a_collection_is_loaded_and_exported_as_a_table(db: Any, tmp_path: Path) -> None:
    (tmp_path / "c.csv").write_text("_id,Name,born\n1,Ada,1815-12-10\n2,Bob,\n")
    db.create_collection("c")
    db.load("c", tmp_path / "c.csv")
    assert list(db.collection("c").find()) == [
        {"_id": 1, "Name": "Ada", "born": datetime.datetime(1815, 12, 10)},
        {"_id": 2, "Name": "Bob"},
    ]
    db.sql('COPY c (_id, "Name") TO ? (FORMAT csv)', [file := io.BytesIO()])
    assert file.getvalue() == b"1,Ada\n2,Bob\n"
    db.sql("COPY c TO ? (FORMAT csv, HEADER)", [file := io.BytesIO()])
    assert file.getvalue().startswith(b"_id,Name,born,_doc\n")


@pytest.mark.parametrize(
    "data",
    [(DUMP % "UTF8").encode("utf-8-sig"), (DUMP % "LATIN2").encode("latin2"), gzip.compress((DUMP % "UTF8").encode())],
    ids=["mark", "latin2", "gzip"],
)
def test_an_included_dump_is_read_in_its_encoding(tmp_path: Path, data: bytes) -> None:
    (tmp_path / "dump").write_bytes(data)
    with phantomdb.open(":memory:") as db:
        shell = Shell(db, io.StringIO(), errors := io.StringIO(), data=io.BytesIO())
        assert read_all(shell, [[f"\\i {tmp_path / 'dump'}"]]) == 0, errors.getvalue()
        assert db.sql("TABLE city").fetchall() == [("Łódź",)]


@pytest.mark.parametrize(
    ("encoding", "words"), [("utf-8-sig", "größe"), ("utf-16", "line 1"), ("cp1252", "--encoding NAME")]
)
def test_a_piped_script_is_decoded_or_refused(encoding: str, words: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "phantomdb.cli", "shell", ":memory:"],
        check=False,
        input="SELECT 'größe';\r\n".encode(encoding),
        capture_output=True,
    )
    assert words in (done.stdout + done.stderr).decode()
