"""A node that cannot work gives up its groups, harms no write, says so, and returns by itself."""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Callable
from pathlib import Path

import httpx
import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.client.cluster import ask, nodes_at
from phantomdb.cluster.control import health
from phantomdb.cluster.faults import Fault, failures_survived
from phantomdb.cluster.groups import manager, reconciler
from phantomdb.cluster.replica import LocalReplica
from phantomdb.cluster.runtime import system_host
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core._ext.storage.disk import PosixFileSystem
from phantomdb.core.errors import DiskFull, InvalidArgument, PhantomError, WritesStopped
from phantomdb.core.storage.file_names import table_name
from phantomdb.core.storage.filesystems import FaultyFileSystem
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.store import Store
from phantomdb.server.cluster.comparison import Comparison
from phantomdb.server.cluster.metrics import ClusterMetrics
from phantomdb.server.parts import application
from tests.support.cluster.servers import Nearby, eventually, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, SMALL_LOG, Cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setattr(health, "HOLD_S", 1.5)
    monkeypatch.setattr(manager, "REOPEN_S", 0.5)
    three.sharded_accounts()
    eventually(three.leaders_are_as_mapped)
    return three


def led(cluster: Cluster, number: int) -> list[LocalReplica]:
    return [replica for replica in cluster.groups(number).held() if replica.raft.leading]


def fault(cluster: Cluster, number: int) -> str | None:
    return status(cluster.any)["nodes"][number - 1]["fault"]


def change_all(cluster: Cluster) -> None:
    """One statement for each account, and one for all."""
    with cluster.connect(1) as db:
        for account in range(1, ACCOUNTS + 1):
            db.sql("UPDATE account SET money = money + 1 WHERE id = ?", [account])
        db.sql("UPDATE account SET money = money - 1")


def is_on(cluster: Cluster, number: int, directory: str) -> bool:
    return Path(directory).is_relative_to(cluster.folder / str(number))


def test_a_node_without_room_leads_nothing_until_it_has_room(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as full:
        full.setattr(system_host, "free_bytes", lambda directory: 0 if is_on(cluster, 3, directory) else 1 << 40)
        eventually(lambda: fault(cluster, 3) == "disk_full" and not led(cluster, 3))
        change_all(cluster)
        said = CliRunner().invoke(app, ["cluster", "status", cluster.any.address], catch_exceptions=False).output
        assert "Node 3 has a disk that is full" in said
        assert "Survives no further failure until all disks can take more" in said
        assert "Sharded tables survive no further failure" in said
        figures = {metric.name: metric for metric in ClusterMetrics(cluster.nodes[3].host.member).collect()}
        assert [one.labels["fault"] for one in figures["phantomdb_cluster_fault"].samples if one.value] == ["disk_full"]
        with pytest.raises(InvalidArgument, match="node 3 should not lead now: its disk is full"):
            ask(nodes_at(cluster.any.address), "transfer", 3)
        assert [bool(node.host.member.health.sends_clients_away) for node in cluster.nodes.values()] == [
            False,
            False,
            True,
        ]
        assert cluster.groups(1).view().usable(cluster.groups(1).map) == [1, 2]
        assert not led(cluster, 3)
    eventually(lambda: led(cluster, 3))
    assert fault(cluster, 3) is None


@pytest.mark.heavy
def test_data_can_only_be_removed_while_most_disks_are_full(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    def is_refused(text: str) -> bool:
        try:
            db.sql(text)
        except DiskFull:
            return True
        return False

    full, changes = {2, 3}, ["UPDATE account SET money = money + 1", "INSERT INTO note VALUES (1)"]
    is_full = property(lambda store: any(is_on(cluster, number, store.directory) for number in full))
    with cluster.connect(1) as db:
        db.sql("CREATE TABLE note (n int)")
        monkeypatch.setattr(Store, "is_disk_full", is_full)
        eventually(lambda: all(map(is_refused, changes)))
        db.sql("DELETE FROM account WHERE id > 2; TRUNCATE note")
        assert db.sql("SELECT count(*) FROM account").scalar() == 2
        full.remove(2)
        eventually(lambda: not any(map(is_refused, changes)))


def test_no_node_is_ready_while_all_disks_are_full(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(node: Nearby) -> tuple[int, str | None]:
        transport = httpx.ASGITransport(application(node.host.database, host=node.host))
        async with httpx.AsyncClient(transport=transport, base_url="http://localhost") as client:
            response = await client.get("/ready")
        return response.status_code, response.json().get("error", {}).get("code")

    def all_answer(*expected: object) -> bool:
        return all(asyncio.run(answer(node)) == expected for node in cluster.nodes.values())

    monkeypatch.setattr(system_host, "free_bytes", lambda _directory: 0)
    eventually(lambda: all(fault(cluster, number) == "disk_full" for number in cluster.nodes))
    with monkeypatch.context() as full:
        full.setattr(Store, "is_disk_full", property(lambda _store: True))
        eventually(lambda: all_answer(503, "disk_full"))
    eventually(lambda: all_answer(200, None))  # they are nearly full, and still take commits


@pytest.mark.parametrize(
    ("sound", "faults", "expected"),
    [
        ((1, 2, 3), {1: "clock", 2: "stopping"}, 1),
        ((1, 2, 3), {3: "disk_fails"}, 0),
        ((1, 2, 3), dict.fromkeys((1, 2, 3), "disk_full"), 0),  # they are nearly full, and still take commits
        ((1, 2), {3: "disk_full"}, 0),
        ((1,), {1: "disk_full"}, -1),
    ],
)
def test_a_bad_disk_is_no_spare(sound: tuple[int, ...], faults: dict[int, Fault], expected: int) -> None:
    assert failures_survived(sound, [(1, 2, 3), ()], faults) == expected


def test_the_previous_voters_count_while_they_change() -> None:
    assert failures_survived((1, 2, 3), [(1, 2, 3), (1,)], {}) == 0
    assert failures_survived((1, 2, 2_000_004), [(1, 2, 2_000_004), (1, 2, 3)], {}) == 0


def test_a_follower_without_room_for_large_values_serves_their_writers(cluster: Cluster) -> None:
    disk = FaultyFileSystem(PosixFileSystem())
    cluster.stop(3)
    cluster.nodes[3] = Nearby(cluster.folder / "3", cluster.any.address, file_system=disk, **SMALL_LOG)
    eventually(cluster.is_whole)
    notes = {account: os.urandom(20_000) for account in range(1, 6)}
    with phantomdb.connect(f"phantomdb://{cluster.nodes[3].address}?read=nearest") as db:
        db.sql("CREATE COLLECTION event PARTITION BY HASH (_id)")
        disk.fail("pwrite", ".values", errno=errno.ENOSPC, count=None)
        db.collection("event").insert_one({"_id": 1, "note": notes[1]})
        for account, level in enumerate(("serializable", "snapshot", "read committed"), 1):
            with db.transaction(isolation=level) as transaction:
                transaction.sql("UPDATE account SET note = ? WHERE id = ?", [notes[account], account])
                assert transaction.sql("SELECT note FROM account WHERE id = ?", [account]).scalar() == notes[account]
        db.sql("UPDATE account SET note = CASE id WHEN 4 THEN ? ELSE ? END WHERE id IN (4, 5)", [notes[4], notes[5]])
    assert disk.failures >= len(notes)
    with cluster.connect(1) as db:
        assert dict(db.sql("SELECT id, note FROM account WHERE note IS NOT NULL").fetchall()) == notes
        assert db.collection("event").find_one({"_id": 1})["note"] == notes[1]
    eventually(cluster.is_whole)


@pytest.mark.long
def test_a_read_only_disk_is_found_before_a_write(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(system_host, "is_writable", lambda directory: not is_on(cluster, 1, directory))
    eventually(lambda: status(cluster.any)["leader"] != 1 and not led(cluster, 1))
    assert fault(cluster, 1) == "disk_fails"


def test_writes_that_a_disk_refuses_go_to_the_next_leader(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk seems to have room, as under a quota. It takes neither entries nor the votes of the hand-over."""
    replicas = list(cluster.groups(3).node.replicas.values())
    engines = [replica.store.engine for replica in replicas]

    def refusing(method: Callable[..., object]) -> Callable[..., object]:
        def refuse(participant: Participant, *arguments: object, **named: object) -> object:
            if participant.engine in engines:
                raise DiskFull
            return method(participant, *arguments, **named)

        return refuse

    def refuse(*_: object) -> None:
        raise DiskFull

    with monkeypatch.context() as full:
        for name in ("commit", "commit_small", "prepare"):
            full.setattr(Participant, name, refusing(getattr(Participant, name)))
        for replica in replicas:
            full.setattr(replica.store.manifest, "append", refuse)
        change_all(cluster)
        assert fault(cluster, 3) == "disk_full" and not led(cluster, 3)
    eventually(lambda: led(cluster, 3) and cluster.is_whole())


def fail_syncs(monkeypatch: pytest.MonkeyPatch, replicas: list[LocalReplica]) -> None:
    sync, logs = StoreLog.sync, [replica.log for replica in replicas]

    def failing(log: StoreLog) -> None:
        if log in logs:
            raise WritesStopped
        sync(log)

    monkeypatch.setattr(StoreLog, "sync", failing)
    for log in logs:
        monkeypatch.setattr(log, "has_unsaved_state", lambda: True)  # so sync() is called


@pytest.mark.long
def test_a_failed_store_ends_only_its_replica_which_is_made_anew(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(manager, "REOPEN_S", 120)  # else a slow election makes the node open the failed store again
    failed = led(cluster, 3)[0]
    fail_syncs(monkeypatch, [failed])
    change_all(cluster)
    eventually(lambda: (new := cluster.groups(3).replica(failed.group)) and new.raft.replica != failed.raft.replica)
    eventually(cluster.is_whole)
    assert cluster.nodes[3].host.failure is None


@pytest.mark.long
def test_no_row_is_lost_when_all_stores_of_a_group_fail_at_once(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    replicas = cluster.replicas(0)
    fail_syncs(monkeypatch, replicas)
    for replica in replicas:
        replica.post(replica.raft.save)
    eventually(lambda: all(replica.is_stopped for replica in replicas))
    eventually(cluster.is_whole)


def test_damage_at_a_groups_leader_fails_no_read(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """One read may miss the damage: a compaction that is under way replaces the tables with sound ones. So it goes
    on until the replica is replaced."""
    monkeypatch.setattr(Comparison, "_compare", lambda *_: None)  # which would find the damage, too
    damaged = eventually(lambda: led(cluster, 3))[0]

    def is_replaced_after_a_read() -> bool:
        if damaged.is_leading:
            damaged.store.flush()
            for table in damaged.store.tree.tables():
                with open(damaged.store.path(table_name(table.number)), "r+b") as file:
                    file.write(b"\xff" * 32)
        try:
            assert cluster.totals() == (ACCOUNTS, 100 * ACCOUNTS)
        except PhantomError as error:  # which eventually() would pass over
            pytest.fail(f"a read has failed: {error!r}")
        new = cluster.groups(3).replica(damaged.group)
        return new is not None and new.raft.replica != damaged.raft.replica

    eventually(is_replaced_after_a_read)
    eventually(cluster.is_whole)


@pytest.mark.heavy
def test_a_replica_that_has_made_way_is_lost_if_the_map_returns_to_it(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The balancer may give up a replacement by a report from before the old replica was removed."""
    before = next(group for group in cluster.groups(3).map.groups if group.leader != 3)
    old = cluster.groups(3).replica(before.number).raft.replica
    during = before.without(old).with_replica_on(3)
    new = during.replicas[-1]
    with monkeypatch.context() as slow:
        slow.setattr(reconciler, "has_caught_up", lambda *_: False)
        cluster.change_map(lambda known: known.with_group(during))
        eventually(lambda: (held := cluster.groups(3).replica(before.number)) and held.raft.replica == new)
        cluster.change_map(lambda known: known.with_group(replace(during, replicas=before.replicas, leaving=(new,))))
        eventually(lambda: new not in cluster.leader(before.number).raft.members.all)
    eventually(lambda: (held := cluster.groups(3).replica(before.number)) and held.raft.replica > new)
    eventually(cluster.is_whole)


@pytest.mark.long
def test_a_node_starts_with_a_damaged_group_and_gets_a_new_copy(cluster: Cluster) -> None:
    damaged = led(cluster, 3)[0]
    cluster.stop(3)
    for manifest in Path(damaged.store.directory).glob("MANIFEST*"):
        manifest.write_bytes(b"damage")
    cluster.start(3)
    eventually(lambda: (new := cluster.groups(3).replica(damaged.group)) and new.raft.replica != damaged.raft.replica)
    eventually(cluster.is_whole)
