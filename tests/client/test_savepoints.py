"""`with txn.savepoint():` undoes all that its block did, with open() and with connect()."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

import phantomdb
from phantomdb.query.errors import UndefinedTable
from tests.support.server.relays import Served


@pytest.fixture(params=["open", "connect"])
def db(request: pytest.FixtureRequest, served: Served) -> Iterator[Any]:
    if request.param == "open":
        yield served.database
    else:
        with phantomdb.connect(served.url) as connected:
            yield connected


@contextmanager
def undone(txn: Any) -> Iterator[None]:
    with pytest.raises(ZeroDivisionError), txn.savepoint():
        yield
        raise ZeroDivisionError


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
@pytest.mark.parametrize("is_first", [True, False])
def test_definitions_and_settings_are_undone(db: Any, isolation: str, is_first: bool) -> None:
    with db.transaction(isolation=isolation) as txn:
        if not is_first:
            txn.sql("CREATE TABLE kept (n integer)")
        with undone(txn):
            txn.kv.put(b"key", b"")
            txn.sql("CREATE TABLE gone (n integer); CREATE INDEX ON item (n); SET TIME ZONE 'Asia/Tokyo'")
            txn.sql("DROP TABLE item")
            txn.collection("note").insert_one({"_id": 1})
        with pytest.raises(UndefinedTable):
            txn.sql("INSERT INTO gone VALUES (1)")
        assert txn.sql("SHOW timezone").scalar() == "UTC"
        txn.sql("INSERT INTO item VALUES (1, 0)")
        txn.collection("note").insert_one({"_id": 2})
    assert list(db.collection("note").find()) == [{"_id": 2}]
    assert db.sql("TABLE item").fetchall() == [(1, 0)] and db.kv.get(b"key") is None
    assert ("kept" in db.list_collection_names()) is not is_first


def test_blocks_nest_although_nothing_is_written_between_them(db: Any) -> None:
    with db.transaction() as txn:
        with undone(txn):
            txn.sql("SET TIME ZONE 'Asia/Tokyo'")
            with undone(txn):
                txn.sql("SET TIME ZONE 'Europe/Paris'; SAVEPOINT inside; CREATE TEMP TABLE item (other text)")
            assert txn.sql("SHOW timezone").scalar() == "Asia/Tokyo"
            assert txn.sql("TABLE item").names == ("id", "n")
        assert txn.sql("SHOW timezone").scalar() == "UTC"


def test_an_index_that_was_undone_is_not_built(db: Any) -> None:
    db.sql("INSERT INTO item SELECT n, 0 FROM generate_series(1, 20000) AS n")
    with db.transaction() as txn:
        with undone(txn):
            txn.sql("CREATE INDEX by_n ON item (n)")
        txn.sql("CREATE TABLE later (n integer)")
    assert db.sql("SELECT count(*) FROM pg_indexes WHERE indexname = 'by_n'").scalar() == 0
