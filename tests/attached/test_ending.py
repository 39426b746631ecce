"""The end of a worker or of the owner: what is released, and that nobody gives an old answer afterwards."""

from __future__ import annotations

import gc
import os
import signal
import socket
import struct
import weakref
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy

import phantomdb
from phantomdb.attached import messages
from phantomdb.attached.database import AttachedDatabase
from phantomdb.cluster.transactions.requests import NoAnswer
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.sharding import encode, encode_range
from phantomdb.core._ext.storage.transactions import log_commit
from phantomdb.core.errors import DatabaseClosed, InvalidArgument
from phantomdb.core.storage.attachments import end_attachments
from phantomdb.core.support.system import IS_PORTABLE
from phantomdb.query.catalog.keys import CATALOG_PREFIX, ROWS_PREFIX
from tests.support.attached import Owned, owned
from tests.support.waiting import lock_waiters, until

REQUEST, ANSWER, COMMIT, INVALID = struct.Struct("=IIQQQQQQQ"), struct.Struct("=qQQQ"), 1, -12


def test_a_detached_worker_loses_its_locks_and_answers_nothing(
    one: Owned, first: AttachedDatabase, second: AttachedDatabase
) -> None:
    first.sql("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)")
    first.sql("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET v = 1; SELECT pg_advisory_lock(1)")
    with ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(second.sql, "UPDATE t SET v = v + 2; SELECT pg_advisory_lock(1)")
        until(lambda: lock_waiters(one.db.store.term.locks))
        one.sessions[first].detach()
        waiting.result()
    assert second.sql("SELECT v FROM t").scalar() == 2
    for call in (lambda: first.kv.get(b"k"), lambda: first.sql("COMMIT"), lambda: first.kv.put(b"k", b"")):
        with pytest.raises(DatabaseClosed, match="no longer attached"):
            call()


def test_a_detached_worker_reads_nothing_even_before_its_channels_end(
    one: Owned, first: AttachedDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Their end frees its locks and snapshots. Until then a channel that was waiting could lend it a new view."""
    first.kv.put(b"k", b"1")
    assert first.kv.get(b"k") == b"1"
    with monkeypatch.context() as patch, pytest.raises(DatabaseClosed, match="no longer attached"):
        patch.setattr("phantomdb.attached.session._shut_down", lambda *_: first.kv.get(b"k"))
        one.sessions[first].detach()


def test_a_worker_without_reports_is_detached_and_holds_no_versions(
    one: Owned, first: AttachedDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    first.kv.put(b"k", b"1")
    snapshot = first.kv.snapshot()
    one.db.kv.put(b"k", b"2")
    first.attached_store.link.report()
    until(lambda: one.db.stats()["snapshots"] == 1)  # the first sweep may have one too
    monkeypatch.setattr(first.attached_store.link, "report", lambda: None)
    monkeypatch.setattr(messages, "IDLE_STALL_S", messages.REPORT_S)
    one.sessions[first].has_ended.wait()
    until(lambda: not one.owner.sessions())
    one.db.compact()
    assert one.db.stats()["oldest_readable_ts"] > snapshot.timestamp
    until(lambda: one.db.stats()["snapshots"] == 0)
    with pytest.raises(DatabaseClosed):
        snapshot.get(b"k")


def test_a_worker_ends_although_its_own_request_waits_for_its_table_locks(
    one: Owned, first: AttachedDatabase, second: AttachedDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    def no_answer(*_: object) -> None:
        raise NoAnswer

    first.sql("CREATE TABLE t (k int PRIMARY KEY)")
    monkeypatch.setattr(one.sessions[first], "_exchange", no_answer)
    with pytest.raises(DatabaseClosed):
        first.sql("BEGIN ISOLATION LEVEL READ COMMITTED; LOCK t")
    until(one.sessions[first].has_ended.is_set)
    second.sql("DROP TABLE t")


def test_a_silent_program_is_detached_early_only_if_it_holds_a_lock(
    one: Owned, first: AttachedDatabase, second: AttachedDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    second.sql("SELECT pg_advisory_lock(1)")
    for program in (first, second):
        monkeypatch.setattr(program.attached_store.link, "report", lambda: None)
    monkeypatch.setattr(messages, "STALL_S", messages.REPORT_S)
    one.sessions[second].has_ended.wait()
    until(lambda: one.sessions[first].silent_s > 2 * messages.STALL_S)
    assert first.sql("SELECT pg_try_advisory_lock(1)").scalar()


@pytest.mark.parametrize(
    "waiting", ["SELECT pg_advisory_lock(1)", "TABLE t FOR UPDATE", "UPDATE t SET v = 9", "DROP TABLE t"]
)
def test_ctrl_c_ends_the_wait_at_the_owner_too(
    one: Owned, first: AttachedDatabase, second: AttachedDatabase, waiting: str
) -> None:
    first.sql("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)")
    first.sql("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET v = 1; SELECT pg_advisory_lock(1)")
    locks = one.db.store.term.locks

    def interrupt() -> None:
        until(lambda: lock_waiters(locks))
        os.kill(os.getpid(), signal.SIGUSR1)

    before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with ThreadPoolExecutor(1) as thread, pytest.raises(KeyboardInterrupt):
            thread.submit(interrupt)
            second.sql(waiting)
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert not lock_waiters(locks)
    first.sql("COMMIT; SELECT pg_advisory_unlock(1)")
    assert second.sql("TABLE t FOR UPDATE").fetchall() == [(1, 1)]
    assert locks.listed() == []


@pytest.mark.parametrize("one", ["commit"], indirect=True)
def test_the_owner_finishes_the_commit_of_a_lost_worker(one: Owned, first: AttachedDatabase) -> None:
    transaction = first.transaction()
    transaction.kv.put(b"k", b"1")
    assert log_commit(transaction.core) is not None
    assert one.db.kv.get(b"k") is None
    one.sessions[first].detach()
    one.sessions[first].has_ended.wait()
    assert one.db.kv.get(b"k") == b"1"
    first.attached_store.abandon()


def test_the_temporary_objects_of_a_lost_worker_are_removed_and_no_others(
    one: Owned, first: AttachedDatabase, second: AttachedDatabase
) -> None:
    def stored() -> set[bytes]:
        rows, catalog = (KeySpace(one.db.store.engine, prefix) for prefix in (ROWS_PREFIX, CATALOG_PREFIX))
        return {key for keys in (rows, catalog) for key, _ in keys.scan()}

    create = "CREATE TEMP TABLE t (k serial PRIMARY KEY, v int UNIQUE); INSERT INTO t (v) VALUES (1), (2)"
    for db in (one.db, second):
        db.sql(create)
    before = stored()
    first.sql(create)
    assert stored() > before
    one.sessions[first].detach()
    until(lambda: stored() == before)
    for db in (one.db, second):
        assert db.sql("SELECT count(*) FROM t").scalar() == 2


def test_the_next_owner_of_the_folder_stops_the_reads_at_once(one: Owned, first: AttachedDatabase) -> None:
    assert first.kv.get(b"k") is None
    end_attachments(one.db.path)
    with pytest.raises(DatabaseClosed):
        first.kv.get(b"k")


def test_a_closed_owner_leaves_nothing_behind(tmp_path: Path) -> None:
    with owned(tmp_path) as one:
        worker = one.worker()
        worker.sql("CREATE SEQUENCE s; SELECT nextval('s')")
        one.close_owner()
        with pytest.raises(DatabaseClosed):
            worker.sql("SELECT nextval('s')")
    assert "attached-workers" not in os.listdir(tmp_path)
    with phantomdb.open(tmp_path) as db:
        assert db.sql("SELECT nextval('s')").scalar() == 2


@pytest.mark.parametrize(
    "writes",
    [
        b"\x01\x00\x00\x7fk",  # a key that is longer than the batch
        b"\x02\x00\x00\x02kx\x20" + bytes(32),  # a pointer into a value file
        encode([(b"h1234", b"rule")]),
        encode_range(b"ka", b"kz", 1),
        encode([(b"kx", b"in another partition")], 7),
        b"",
    ],
)
def test_the_owner_refuses_malformed_writes(tmp_path: Path, small: dict[str, Any], writes: bytes) -> None:
    with owned(tmp_path, **{**small, "partitions": 4}) as one:
        worker = one.worker()
        with socket.socket(fileno=worker.attached_store.link.open_channel()) as channel:
            channel.sendall(b"\0")  # a line without mailboxes
            channel.sendall(REQUEST.pack(COMMIT, 0, 0, 0, 0, 0, 0, 0, len(writes)) + writes)
            assert ANSWER.unpack(channel.recv(ANSWER.size, socket.MSG_WAITALL))[0] == INVALID
        worker.kv.put(b"k", b"1")
        assert list(one.db.kv.scan()) == [(b"k", b"1")]


def test_a_program_attaches_to_the_server_of_a_folder(tmp_path: Path) -> None:
    with phantomdb.connect(tmp_path, attach=True) as attached:
        attached.sql("CREATE TABLE t (k serial PRIMARY KEY)")
        with phantomdb.connect(tmp_path) as plain:
            plain.sql("INSERT INTO t DEFAULT VALUES")
        assert attached.sql("INSERT INTO t DEFAULT VALUES RETURNING k").scalar() == 2  # the server has stayed for it
        attached.create_function("twice", lambda k: 2 * k, parameters=[int], returns=int)
        assert attached.sql("SELECT sum(twice(k)) FROM t").scalar() == 6
    with phantomdb.open(tmp_path) as db:  # the server has let go
        assert db.sql("SELECT count(*) FROM t").scalar() == 2


def test_a_pool_shares_one_attachment_and_replaces_it_when_it_is_lost(tmp_path: Path) -> None:
    with phantomdb.connect(tmp_path) as plain:
        engine = sqlalchemy.create_engine(f"phantomdb:///{tmp_path}?attach=true", pool_pre_ping=True)
        with engine.begin() as a, engine.connect() as b:
            a.exec_driver_sql("CREATE TABLE t AS SELECT 1 AS k")
            [database] = {one.connection.driver_connection.database for one in (a, b)}
        assert plain.sql("TABLE t").fetchall() == [(1,)]
        database.attached_store.link.close()
        with engine.connect() as later:
            assert later.exec_driver_sql("TABLE t").fetchall() == [(1,)]
            attachment = weakref.ref(later.connection.driver_connection.database.store)
        del a, b, later
        engine.dispose()
        gc.collect()
        assert attachment() is None or attachment().is_closed


@pytest.mark.skipif(IS_PORTABLE, reason="only Linux has a path for an open folder")
def test_workers_go_on_in_a_renamed_folder_and_leave_its_successor_alone(tmp_path: Path) -> None:
    with owned(tmp_path / "db") as one, owned(tmp_path / "restored") as successor:
        early, other = one.worker(), successor.worker()
        os.rename(tmp_path / "db", tmp_path / "renamed")
        os.rename(tmp_path / "restored", tmp_path / "db")
        for worker, value in ((early, b"first"), (other, b"other")):
            worker.kv.put(b"k", value)
            worker.flush()
        assert early.kv.get(b"k") == one.worker().kv.get(b"k") == b"first"
        one.close_owner()
        assert other.kv.get(b"k") == b"other"


def test_only_a_folder_can_be_attached_to() -> None:
    with pytest.raises(InvalidArgument, match="takes a folder"):
        phantomdb.connect("phantomdb://127.0.0.1:1", attach=True)
