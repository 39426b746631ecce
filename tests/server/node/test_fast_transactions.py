"""Transactions on one connection keep nothing of each other, whether the fast path or a thread has run them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

import phantomdb
from phantomdb.client.database import RemoteDatabase
from phantomdb.client.dialing import Dialer
from tests.support.server.relays import Served

INSERT = "INSERT INTO ware (name) VALUES (?)"


@pytest.fixture
def db() -> Iterator[RemoteDatabase]:
    with closing(Served()) as served, phantomdb.connect(f"phantomdb://127.0.0.1:{served.port}") as db:
        db.sql("CREATE TABLE ware (id serial PRIMARY KEY, name text)")
        yield db


@pytest.mark.parametrize(
    ("text", "parameters", "probe"),
    [
        (INSERT, ["cup"], "SELECT lastval()"),
        ("PREPARE one AS SELECT 1", [], "EXECUTE one"),
        ("CREATE TEMPORARY TABLE scratch (a int)", [], "SELECT * FROM scratch"),
    ],
)
def test_a_transaction_inherits_no_session_state_without_one_session(
    db: RemoteDatabase, text: str, parameters: list[str], probe: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Clients of 0.4.0 and of Node run the transactions of all their callers on the same connections."""
    dial = Dialer.dial
    monkeypatch.setattr(
        Dialer, "dial", lambda dialer, driver, hello: dial(dialer, driver, hello | {"one_session": False})
    )
    db._connection().close()
    for _ in range(3):
        with db.transaction() as txn:
            mark = txn.savepoint()
            with pytest.raises(KeyError), mark:  # so that nothing is written, and the end needs no thread
                txn.sql(text, parameters)
                raise KeyError
        with db.transaction() as txn, pytest.raises(phantomdb.PhantomError):
            txn.sql(probe)


def test_transactions_see_fresh_snapshots_and_known_statements_stay_on_the_fast_path(db: RemoteDatabase) -> None:
    def names() -> list[object]:
        with db.transaction() as txn:
            txn.sql(f"SELECT {len(seen)}")
            rows = txn.sql("SELECT name FROM ware WHERE id = ?", [1]).fetchall()
        with db.transaction() as txn:
            assert txn.sql("SELECT name FROM ware WHERE id = ?", [1]).fetchall() == rows
        assert txn.commit_timestamp is not None
        return [*rows]

    seen: list[object] = []
    db.sql(INSERT, ["0"])
    for number in range(1, 5):
        seen += names()
        db.sql(f"UPDATE ware SET name = '{number}'")
    assert seen == [("0",), ("1",), ("2",), ("3",)]
    assert db.stats()["slow_paths"]["server_statement"] == 0
