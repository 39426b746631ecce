"""Transactions that go to the groups, or into the root's log, in pieces."""

from __future__ import annotations

import threading
import tracemalloc
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import LimitExceeded, RetryableConflict
from phantomdb.core.storage.sharding import rules
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.sharding.router import ROOT, WouldBlock
from phantomdb.core.storage.sharding.rules import Rules
from phantomdb.core.support import stopping
from phantomdb.errors import IntegrityViolation
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.planning.foreign_changes import ForeignChanges
from tests.simulator.local_groups import LocalGroups
from tests.support.blocks import outside
from tests.support.query.memory import little_memory

ROWS = 3000  # 3 MB, and a transaction keeps 2.5 MB in memory
SUM = "SELECT count(*), sum(n), sum(length(note)) FROM t"
CLAUSES = pytest.mark.parametrize("clause", ["", "PARTITION BY HASH (id)"], ids=["root", "spread"])
CHANGE = "UPDATE t SET n = n + 1, note = note || '.'"
BEFORE, AFTER = [(ROWS, 0, 1000 * ROWS)], [(ROWS, ROWS, 1001 * ROWS)]


def fill(db: phantomdb.Database, clause: str) -> None:
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY, n int, note text) {clause}; CREATE INDEX ON t (n)")
    db.sql(f"INSERT INTO t SELECT i, 0, repeat('x', 1000) FROM generate_series(1, {ROWS}) i")


def by_vector(db: phantomdb.Database, text: str) -> list[tuple[object, ...]]:
    session = db.session()
    session.settings.only_executor = "vector"
    return session.frontend("sql").execute(text).fetchall()


@pytest.mark.slow
@pytest.mark.heavy
@CLAUSES
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_a_large_transaction_has_one_timestamp(
    db: phantomdb.Database, groups: LocalGroups, clause: str, isolation: str
) -> None:
    fill(db, clause)
    groups.requests.clear()
    with db.transaction(isolation=isolation) as txn:
        txn.sql(CHANGE)
        txn.kv.put(b"done", b"1")
        with pytest.raises(ZeroDivisionError), txn.savepoint():
            txn.sql("DELETE FROM t WHERE id > 5")
            raise ZeroDivisionError
    assert groups.requests["stage"] > 4 and not any(one.prepared for one in groups.participants.values())
    assert db.sql(SUM).fetchall() == db.sql(f"{SUM} AS OF SYSTEM TIME {txn.commit_timestamp}").fetchall() == AFTER
    assert db.sql(f"{SUM} AS OF SYSTEM TIME {txn.commit_timestamp - 2}").fetchall() == BEFORE
    assert db.kv.get(b"done") == b"1" and db.verify()


@pytest.mark.slow
@CLAUSES
def test_a_conflict_in_the_last_piece_leaves_nothing(db: phantomdb.Database, groups: LocalGroups, clause: str) -> None:
    fill(db, clause)
    with pytest.raises(RetryableConflict), db.transaction(isolation="snapshot") as txn:
        txn.sql(CHANGE)
        outside(db.sql, f"UPDATE t SET note = note WHERE id = {ROWS}")
    assert db.sql(SUM).fetchall() == BEFORE
    assert not any(one.prepared or list(one.rows(b"p")) for one in groups.participants.values())


@pytest.mark.slow
@CLAUSES
def test_a_half_finished_commit_stays_atomic_after_a_leader_change(
    db: phantomdb.Database, groups: LocalGroups, monkeypatch: pytest.MonkeyPatch, clause: str
) -> None:
    fill(db, clause)
    db.sql("CREATE TABLE other (a int)")
    for _ in range(3):  # so that there is a column copy
        assert by_vector(db, SUM) == BEFORE
    older, is_waiting = db.transaction(), threading.Event()

    def finish_two_pieces(asked: Iterable[int], transaction: bytes, commit_ts: int) -> None:
        for participant in [groups.participants[group] for group in asked] * 2:
            groups._call(participant, lambda one=participant: one.resolve_intents(transaction, commit_ts, True))

    with monkeypatch.context() as patch:
        patch.setattr(groups, "_resolve_intents", finish_two_pieces)
        db.sql(CHANGE)
    for group, old in groups.participants.items():  # the next leaders have only the rows
        store = db.store if group == ROOT else groups.stores[group]
        groups.participants[group] = Participant(store, group, groups.now(), old.hash_slots)
        old.prepared.clear()  # last: no term has ended here, so the thread of the copy may still ask the old one
    assert any(one.prepared for one in groups.participants.values())
    db.sql("INSERT INTO other VALUES (1)")
    assert older.sql(f"SELECT n FROM t WHERE id = {ROWS}").fetchall() == [(0,)]
    older.sql("INSERT INTO other VALUES (2)")
    with pytest.raises(RetryableConflict):
        older.commit()
    owner, name = (Participant, "read") if clause else (Rules, "_wait_at_gate")
    real = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments, **more: is_waiting.set() or real(*arguments, **more))
    with ThreadPoolExecutor() as threads:
        readers = [
            threads.submit(by_vector, db, SUM),
            threads.submit(lambda: db.sql(f"SELECT n FROM t WHERE id = {ROWS}").fetchall()),
        ]
        assert is_waiting.wait(120)
        groups._recover()
        assert [reader.result(120) for reader in readers] == [AFTER, [(1,)]]
    assert by_vector(db, SUM) == AFTER and db.verify()


def test_an_oversized_write_of_raw_keys_is_refused_whole(db: phantomdb.Database, groups: LocalGroups) -> None:
    with pytest.raises(LimitExceeded, match="outside of tables"):
        db.kv.write({b"%d" % i: b"x" * 1000 for i in range(ROWS)})
    assert list(db.kv.scan()) == []


@CLAUSES
def test_estimates_follow_what_other_nodes_write(db: phantomdb.Database, clause: str) -> None:
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY) {clause}")
    figures, table = db.queries.statistics, db.queries.tables.catalogs.as_of(0).find_table("main", "public", "t")
    assert figures.of(table).row_count == 0 and isinstance(figures.foreign, ForeignChanges)
    figures.foreign.look()
    assert not figures.changed[table.id]
    rows, layout = KeySpace(db.store.engine, ROWS_PREFIX), db.queries.tables.layouts.of(table)
    rows.write(layout.encode((i,)) for i in range(700))
    assert db.timestamp and figures.foreign.look()
    assert figures.of(table).row_count == 700


def test_a_thread_that_serves_many_clients_does_not_wait_at_a_gate(
    db: phantomdb.Database, groups: LocalGroups, monkeypatch: pytest.MonkeyPatch
) -> None:
    number = 1000  # of no table
    KeySpace(db.store.engine, rules.PREFIX).put(number.to_bytes(rules.ID_BYTES, "big") + rules.GATE, b"a commit")
    monkeypatch.setattr(rules, "GATE_WAIT_S", 0)
    monkeypatch.setattr(stopping.thread, "may_wait", False)
    with pytest.raises(WouldBlock):
        groups.routing.rules.of(number, db.store.now())


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        "INSERT INTO t {} ON CONFLICT DO NOTHING",
        "MERGE INTO t USING ({}) s ON s.id = t.id WHEN NOT MATCHED THEN INSERT VALUES (s.id, s.note)",
    ],
)
def test_keys_are_fetched_ahead_for_few_wide_rows(db: phantomdb.Database, change: str) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, note text CHECK (note = '')) PARTITION BY HASH (id)")
    db.sql("SET phantomdb.executor = 'row'")
    tracemalloc.start()
    try:
        with little_memory(1 << 20), pytest.raises(IntegrityViolation):
            db.sql(change.format("SELECT id, lpad(id::text, 100000) note FROM generate_series(1, 300) id"))
        assert tracemalloc.get_traced_memory()[1] < 20 << 20
    finally:
        tracemalloc.stop()
