"""Groups split as nodes come; on nodes in this process."""

from __future__ import annotations

import itertools
import os
import shutil
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.cluster import recovery
from phantomdb.cluster.groups.splits import Splits
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.storage.sharding import changes
from tests.support.cluster.raw_calls import Raw
from tests.support.cluster.servers import eventually, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster, begin_split, is_over, split


def command(cluster: Cluster, name: str, *words: object) -> str:
    result = CliRunner().invoke(app, ["cluster", name, cluster.any.address, *map(str, words)], catch_exceptions=False)
    return result.output


def balance(cluster: Cluster) -> dict[str, Any]:
    return status(cluster.any)["spread"]["balance"]


@contextmanager
def without_new_replicas(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with monkeypatch.context() as patch:
        patch.setattr(Splits, "must_wait", lambda _self, group, _number: bool(group.split_at))
        yield


def copies_by_checkpoint(caplog: pytest.LogCaptureFixture) -> list[tuple[int, int]]:
    return [
        (facts["node"], facts["group"])
        for record in caplog.records
        if "another node's tables" in (facts := getattr(record, "facts", {})).get("is", "") and "group" in facts
    ]


@pytest.mark.long
def test_a_fifth_node_doubles_the_groups(three: Cluster) -> None:
    three.sharded_accounts()
    three.start(4)
    three.start(5)
    eventually(lambda: len(status(three.any)["spread"]["groups"]) == 8)
    assert "as even as they can be" in command(three, "balance")
    groups = status(three.any)["spread"]["groups"]
    assert [(group["group"], group["trees"]) for group in groups] == [(number, 4) for number in range(0, 32, 4)]
    assert sorted(Counter(group["leader"] for group in groups).values()) == [1, 1, 2, 2, 2]
    eventually(three.is_whole)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("page_bytes", [changes.PAGE_BYTES, 16_000])
def test_rows_scans_transactions_feeds_and_the_past_outlive_two_splits(
    three: Cluster, tmp_path: Path, caplog: pytest.LogCaptureFixture, page_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(changes, "PAGE_BYTES", page_bytes)
    caplog.set_level("INFO", "phantomdb.cluster")
    three.sharded_accounts()
    notes = {number: os.urandom(9000) for number in range(1, ACCOUNTS + 1)}  # for value files
    with three.connect(1) as db, three.connect(2) as other, db.changes(["account"], timeout_s=120) as stream:
        db.sql("CREATE TABLE event (id int PRIMARY KEY) PARTITION BY HASH (id)")
        db.sql("INSERT INTO event SELECT generate_series(1, 9000)")
        for number, note in notes.items():
            db.sql("UPDATE account SET note = ? WHERE id = ?", [note, number])
        since = db.timestamp
        db.sql("UPDATE account SET money = 99")
        between = db.timestamp
        with KeySpace(three.groups(3).node.log.store.engine, ord("t")).snapshot_at(0) as snapshot:
            whole = [*snapshot.scan()]
            forwards, backwards = snapshot.scan(), snapshot.scan(reverse=True)
            first, last = next(forwards), next(backwards)
            with other.transaction() as begun_before:
                begun_before.sql("UPDATE account SET money = money + 1")
                split(three, 8, 4)
                split(three, 12, 2)
            assert [first, *forwards] == whole == [last, *backwards][::-1] and len(whole) > 9000
        assert db.sql("SELECT id, money, note FROM account ORDER BY id").fetchall() == [
            (number, 100, note) for number, note in notes.items()
        ]
        assert db.sql(f"SELECT sum(money) FROM account AS OF SYSTEM TIME {between}").fetchone() == (99 * ACCOUNTS,)
        with other.changes(["account"], since, timeout_s=120) as resumed:
            for batches in (
                [*itertools.islice(resumed, 2)],
                [*itertools.islice(itertools.dropwhile(lambda batch: batch.timestamp <= since, stream), 2)],
            ):
                assert [
                    sorted((change.key[0], change.old[1], change.new[1]) for change in batch.changes)
                    for batch in batches
                ] == [[(number, *money) for number in notes] for money in ((100, 99), (99, 100))]
    eventually(three.is_whole)
    assert not copies_by_checkpoint(caplog), "each replica has made the new groups from its own files"
    assert CliRunner().invoke(app, ["backup", f"phantomdb://{three.any.address}", str(tmp_path / "b")]).exit_code == 0
    with phantomdb.open(tmp_path / "b") as copy:
        assert dict(copy.sql("SELECT id, note FROM account").fetchall()) == notes
        copy.verify()


@pytest.mark.slow
@pytest.mark.heavy
def test_reports_of_the_present_and_the_past_count_each_row_once_after_a_split_or_a_new_leader(three: Cluster) -> None:
    three.sharded_accounts()
    with three.connect(1) as db:
        db.sql("CREATE TABLE event (id int PRIMARY KEY, n int) PARTITION BY HASH (id)")
        db.sql("INSERT INTO event SELECT generate_series(1, 40000), 1")  # enough for column copies
        report = "SELECT count(*), sum(n) FROM event"
        past = f"{report} AS OF SYSTEM TIME {db.timestamp}"
        db.sql("UPDATE event SET n = 2 WHERE id <= 100; DELETE FROM event WHERE id > 39900")

        def runs_in_groups() -> bool:
            declined = db.stats()["slow_paths"]["fragment_declined"]
            for _ in range(3):
                assert db.sql(report).fetchone() == (39_900, 40_000)
                assert db.sql(past).fetchone() == (40_000, 40_000)
                assert db.sql(f"{past} WHERE n = 1").fetchone() == (40_000, 40_000)
            return db.stats()["slow_paths"]["fragment_declined"] == declined

        assert "Gather" in str(db.sql(f"EXPLAIN {past}").fetchall())
        eventually(runs_in_groups)
        split(three, 8, 4)
        eventually(runs_in_groups)
        three.lead_all_groups(2)
        eventually(runs_in_groups)


@pytest.mark.long
def test_a_call_that_is_sent_again_after_a_split_takes_effect_once(three: Cluster) -> None:
    three.sharded_accounts()
    calls = [
        (os.urandom(16), ("sql", f"UPDATE account SET money = money + 1 WHERE id = {number}", []))
        for number in range(1, ACCOUNTS + 1)
    ]
    for session, call in calls:
        assert Raw(three.nodes[1], session=session, unreachable=[], resumes=False).call(1, *call)
    split(three, 8, 4)
    for session, call in calls:
        assert Raw(three.nodes[2], session=session, unreachable=[], resumes=True).call(1, *call)
    with three.connect(1) as db:
        assert db.sql("SELECT DISTINCT money FROM account").fetchall() == [(101,)]


@pytest.mark.long
def test_status_shows_each_step_and_a_truncate_waits_for_the_last(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("phantomdb.cluster.transactions.leaders.PATIENCE_S", 120)
    three.sharded_accounts()
    with three.connect(1) as db, three.connect(2) as other, ThreadPoolExecutor() as threads:
        db.sql("CREATE TABLE event (id int PRIMARY KEY) PARTITION BY HASH (id)")
        db.sql("INSERT INTO event SELECT generate_series(1, 500)")
        with without_new_replicas(monkeypatch):
            with other.transaction(isolation="read committed") as holding:
                holding.sql("UPDATE account SET note = 'held'")
                begin_split(three, 0)
                eventually(
                    lambda: "Held up: the split of shard 0 waits for open transactions" in command(three, "status")
                )
                assert "Splitting shard 0 into 0 and 4.\n" in command(three, "status")
                db.sql("UPDATE event SET id = id + 500")
            eventually(lambda: "Splitting shard 0 into 0 and 4, which elects its leader." in command(three, "status"))
            assert balance(three)["splits"] == [{"group": 0, "new_group": 4, "step": "electing"}]
            truncate = threads.submit(db.sql, "TRUNCATE event")
            eventually(lambda: any(KeySpace(three.leader(8).store.engine, ord("p")).scan()))
        truncate.result()
        eventually(lambda: is_over(three, 0, 4))
        db.sql("INSERT INTO event SELECT generate_series(1, 100)")
        for replica in three.replicas(0) + three.replicas(4):
            replica.store.compact()
        assert db.sql("SELECT count(*), max(id) FROM event").fetchone() == (100, 100)
        assert db.sql("SELECT count(*) FROM account WHERE note = 'held'").fetchone() == (ACCOUNTS,)
    eventually(three.is_whole)


@pytest.mark.long
@pytest.mark.parametrize("truncates", [False, True])
def test_a_replica_that_was_away_uses_its_own_files_if_they_are_as_at_the_split(
    three: Cluster, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch, truncates: bool
) -> None:
    caplog.set_level("INFO", "phantomdb.cluster")
    three.sharded_accounts()
    with three.connect(1) as db:
        db.sql("CREATE TABLE event (id int PRIMARY KEY) PARTITION BY HASH (id)")
        db.sql("INSERT INTO event SELECT generate_series(1, 500)")
    three.stop(3)
    split(three, 16, 4)
    with three.connect(1) as db:
        db.sql("TRUNCATE event" if truncates else "DELETE FROM event")
        db.sql("INSERT INTO event SELECT generate_series(1, 100)")
    with without_new_replicas(monkeypatch):
        three.start(3)
        last = three.leader(16).log.last
        eventually(lambda: three.groups(3).replica(16).visible >= last)
    eventually(lambda: three.is_whole() and is_over(three, 16, 4))
    assert copies_by_checkpoint(caplog) == [(3, 20)] * truncates


@pytest.mark.long
@pytest.mark.parametrize("survivor", ["has not heard of it", "has only the parent", "has an old map"])
def test_a_lone_survivor_recovers_all_rows(three: Cluster, monkeypatch: pytest.MonkeyPatch, survivor: str) -> None:
    three.sharded_accounts()
    eventually(three.is_whole)
    if survivor == "has an old map":
        three.stop(3)
        shutil.copytree(three.folder / "3", three.folder / "old", ignore=shutil.ignore_patterns("groups", "GROUPS"))
        three.start(3)
        split(three, 8, 4)
        three.close()
        for name in ("groups", "GROUPS"):
            (three.folder / "3" / name).rename(three.folder / "old" / name)
        shutil.rmtree(three.folder / "3")
        (three.folder / "old").rename(three.folder / "3")
    else:
        if survivor == "has not heard of it":
            three.change_map(
                lambda group_map: replace(
                    group_map.with_group(replace(group_map.by_number[8], leader=1)), is_paused=True
                )
            )
            eventually(three.leaders_are_as_mapped)
            three.groups(3).replica(8).freeze()
        with without_new_replicas(monkeypatch):
            begin_split(three, 8)
            eventually(lambda: 12 in three.groups(3).refresh().by_number)
            three.close()
    assert [*recovery.recover(str(three.folder / "3"), {1, 2}).groups] == [0, 8, 12, 16, 24]
    three.start(3)
    assert eventually(three.totals) == (ACCOUNTS, 100 * ACCOUNTS)
    three.start(4)
    three.start(5)
    eventually(three.is_whole)
    with three.connect() as db:
        db.sql("UPDATE account SET note = 'written'")
        db.sql("TRUNCATE account")
