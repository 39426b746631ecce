"""The program's files in scripts, and loads and values beyond the size of a message."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.client import files
from phantomdb.core.errors import FileMissing, LimitExceeded
from phantomdb.frontends.sql.utility import copy
from tests.support.server.relays import Relay, Served


@pytest.fixture(autouse=True)
def _own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The server is in this process, and would find the files: it may not use any."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(copy, "Role", None)
    monkeypatch.setattr(files, "PIECE_BYTES", 5)
    Path("one.csv").write_text("1,0\n2,0\n")
    Path("it's.csv").write_text("3,0\n")
    Path("empty.csv").touch()


@pytest.fixture
def db(served: Served) -> Iterator[Any]:
    with phantomdb.connect(served.url) as db:
        yield db


@pytest.mark.parametrize(
    ("text", "ids"),
    [
        ("DELETE FROM item; COPY item FROM 'one.csv' (FORMAT csv)", [1, 2]),
        ("COPY item FROM 'one.csv' CSV; DELETE FROM item WHERE id = 1", [2]),
        ("BEGIN; /* both */ copy item FROM E'it\\'s.csv' CSV; COPY item FROM $$one.csv$$ CSV; COMMIT", [1, 2, 3]),
        (
            "COPY item FROM 'empty.csv'; COPY item FROM 'one.csv' CSV; TRUNCATE item; COPY item FROM 'one.csv' CSV",
            [1, 2],
        ),
        ("COPY (SELECT 7 AS id, 7 AS n) TO 'new' (FORMAT parquet); COPY item FROM 'new' (FORMAT parquet)", [7]),
        ("COPY item FROM 'one.csv' CSV; COPY (SELECT 9, 9) TO 'one.csv' CSV; COPY item FROM 'one.csv' CSV", [1, 2, 9]),
    ],
)
def test_copy_reads_the_programs_file_anywhere_in_a_text(served: Served, db: Any, text: str, ids: list[int]) -> None:
    db.sql(text)
    assert served.ids() == ids


def test_a_script_with_many_copy_statements_writes_all_files_on_each_run(db: Any) -> None:
    text = "; ".join(f"COPY (SELECT count(*) + {number} FROM item) TO '{number}.txt'" for number in range(15))
    for count in range(12):  # the server keeps none of them
        assert db.sql(f"INSERT INTO item SELECT count(*), 0 FROM item; {text}; SELECT 5").scalar() == 5
        assert [Path(f"{number}.txt").read_text() for number in (0, 14)] == [f"{count + 1}\n", f"{count + 15}\n"]


def test_a_failed_script_leaves_no_rows(served: Served, db: Any) -> None:
    for _ in range(12):
        with pytest.raises(FileMissing):
            db.sql("COPY item FROM 'one.csv' CSV; COPY item FROM 'nothing.csv'")
    text = "COPY item FROM 'one.csv' CSV; COPY item TO 'new.csv'; SELECT nothing"
    with pytest.raises(phantomdb.PhantomError) as raised:
        db.sql(text)
    assert raised.value.position == text.index("nothing") + 1 and served.ids() == []


def test_aio_and_dbapi_read_the_programs_files_too(served: Served) -> None:
    text = "DELETE FROM item; COPY item FROM 'one.csv' CSV"

    async def program() -> None:
        async with phantomdb.aio.connect(served.url) as db, db.transaction() as txn:
            assert (await txn.sql(text)).row_count == 2

    asyncio.run(program())
    with closing(dbapi.connect(served.url)) as connection:
        assert connection.execute(text).rowcount == 2


def test_a_text_whose_upload_is_cut_runs_once(served: Served, relay: Relay) -> None:
    with phantomdb.connect(relay.url) as db:
        relay.loses_answer = True
        db.sql("INSERT INTO item SELECT count(*) + 10, 0 FROM item; COPY item FROM 'one.csv' CSV")
    assert served.ids() == [1, 2, 10]


def test_a_load_is_larger_than_a_message(served: Served, db: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "PIECE_BYTES", 1 << 20)
    db._connection().transport.message_bytes_max = 50_000
    assert db.load("item", pa.table({"id": range(10_000), "n": range(10_000)})) == 10_000
    assert len(served.ids()) == 10_000


def test_many_rows_are_larger_than_a_message(served: Served, db: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "PIECE_BYTES", 1 << 20)
    with closing(dbapi.connect(served.url)) as connection, connection:
        for one in (db._connection(), connection._remote._own):
            one.transport.message_bytes_max = 1000
        assert connection.executemany("INSERT INTO item VALUES (?, 0)", [(n,) for n in range(1000)]).rowcount == 1000
    assert len(db.collection("note").insert_many([{"n": n} for n in range(1000)]).inserted_ids) == 1000
    db.kv.write({b"%d" % n: b"" for n in range(1000)})
    assert len(served.ids()) == db.collection("note").count_documents({}) == len(list(db.kv)) == 1000


def test_a_call_that_is_too_large_is_refused_and_ends_nothing(served: Served, db: Any) -> None:
    with db.transaction() as txn:
        txn.sql("INSERT INTO item VALUES (1, 0)")
        txn._connection().transport.message_bytes_max = 1000
        for call in (
            lambda: txn.sql("SELECT ?", [bytes(2000)]),
            lambda: txn.kv.put(b"a", bytes(2000)),
            lambda: txn.collection("note").insert_one({"text": "x" * 2000}),
        ):
            with pytest.raises(LimitExceeded, match="1,000 bytes"):
                call()
    assert served.ids() == [1]
