"""Work in the groups of running nodes, while clients write and leaders are lost: builds, changes, backups, moves."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from phantomdb.backups import parts
from phantomdb.backups.places import Folder
from phantomdb.cluster.fragments import changes
from phantomdb.cluster.fragments.definitions import FragmentWork
from phantomdb.cluster.transactions.router import ClusterRouter
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding import moves
from phantomdb.core.storage.sharding.copier import Copier
from phantomdb.query.errors import UniqueViolation
from phantomdb.query.executors.rows import executor
from phantomdb.query.tables import sharding, work
from phantomdb.server.backups import in_groups
from phantomdb.server.backups.schedule import Schedules
from phantomdb.server.options import ServerOptions
from tests.support.backups import restored
from tests.support.cluster.servers import eventually, spread, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster

pytestmark = [pytest.mark.slow, pytest.mark.heavy]


def test_all_nodes_build_an_index_for_the_groups_that_they_lead(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def noted(*given: object) -> object:
        rounds.append(built := build(*given))
        return built

    build, rounds = FragmentWork.build, list[object]()
    monkeypatch.setattr(FragmentWork, "build", noted)
    monkeypatch.setattr(work, "SMALL_TABLE_ROWS", 10)
    three.sharded_accounts()
    eventually(three.leaders_are_as_mapped)
    with three.connect() as db:
        for _ in range(20):  # a leader may change, and its round is then declined
            db.sql("DROP INDEX IF EXISTS rich; CREATE INDEX rich ON account (money, id) WHERE id > 10")
            if rounds[-1] is not None:
                break
        assert rounds[-1] is not None
        with pytest.raises(UniqueViolation):
            db.sql("CREATE UNIQUE INDEX ON account (money)")
        assert db.verify()["index_entries"] == ACCOUNTS - 10


def test_a_change_in_the_groups_takes_effect_once_although_a_node_is_lost_while_it_stages(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def noted(router: ClusterRouter, name: bytes, group: int, part: bytes) -> None:
        stage(router, name, group, part)
        has_staged.set()
        may_go_on.wait()

    stage, has_staged, may_go_on = ClusterRouter.stage, threading.Event(), threading.Event()
    monkeypatch.setattr(ClusterRouter, "stage", noted)
    monkeypatch.setattr(changes, "LEAST_ROWS", 10)
    monkeypatch.setattr(executor, "MOST_COST", 10.0)  # of a direct run
    three.sharded_accounts()
    eventually(three.leaders_are_as_mapped)
    leader = status(three.any)["leader"]
    lost = leader % 3 + 1
    with three.connect(leader) as db, ThreadPoolExecutor(1) as threads:
        db.sql("ANALYZE")
        may_go_on.set()
        while not has_staged.is_set():  # a leader may change, and the groups then decline
            assert db.sql("UPDATE account SET money = 50").row_count == ACCOUNTS
        may_go_on.clear()
        has_staged.clear()
        updated = threads.submit(db.sql, "UPDATE account SET money = money + 50")
        try:
            eventually(lambda: has_staged.is_set() or updated.done())
            three.stop(lost)
        finally:
            may_go_on.set()
        assert updated.result().row_count == ACCOUNTS
        assert db.sql("SELECT min(money), max(money) FROM account").fetchall() == [(100, 100)]
    three.start(lost)
    eventually(three.is_whole)


def test_the_nodes_that_have_the_place_write_their_parts_of_a_base(
    three: Cluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def noted(store: object, *given: object) -> parts.Written:
        writers.add(store)
        return parts.carry_out(store, *given)

    def has_base_by_two_nodes() -> bool:  # a group may have had no leader for a moment
        for schedule in schedules:
            schedule.want_base()
        return len(writers) == 2 and any(schedule.contents().whole_bases for schedule in schedules)

    writers, options = set[object](), ServerOptions(backup_to=str(tmp_path / "place"))
    monkeypatch.setattr(in_groups, "carry_out", noted)
    three.sharded_accounts()
    eventually(three.leaders_are_as_mapped)
    without_place = status(three.any)["leader"] % 3 + 1
    hosts = [node.host for number, node in three.nodes.items() if number != without_place]
    with ExitStack() as stack:
        schedules = [
            stack.enter_context(Schedules(host.database.queries).running(host.database.store, options, host))
            for host in hosts
        ]
        eventually(has_base_by_two_nodes)
    with restored(Folder(options.backup_to)) as copy:
        assert copy.sql("SELECT count(*), sum(money) FROM account").fetchall() == [(ACCOUNTS, 100 * ACCOUNTS)]


def test_the_next_leader_finishes_a_move_with_all_writes(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    is_copied, may_go_on, follow = threading.Event(), threading.Event(), Copier.follow

    def pausing(copier: Copier, snapshot: int = 0) -> None:
        follow(copier, snapshot)
        if not is_copied.is_set():
            is_copied.set()
            may_go_on.wait()

    def shard() -> None:
        with three.connect(follower) as own, suppress(PhantomError):  # its node loses the leader
            own.sql("ALTER TABLE account PARTITION BY HASH (id)")

    spread(three.any)
    monkeypatch.setattr(sharding, "SMALL_TABLE_BYTES", 100)
    monkeypatch.setattr(Copier, "follow", pausing)
    leader = status(three.any)["leader"]
    follower = leader % 3 + 1
    with three.connect(follower) as db, ThreadPoolExecutor(1) as threads:
        db.sql("CREATE TABLE account (id int PRIMARY KEY, money int, note bytea)")
        db.sql(f"INSERT INTO account SELECT n, 1 FROM generate_series(1, {ACCOUNTS + 5}) n")
        altered = threads.submit(shard)
        try:
            assert is_copied.wait(120)
            db.sql(f"UPDATE account SET money = 100; DELETE FROM account WHERE id > {ACCOUNTS}")
            three.stop(leader)
            altered.result()
            eventually(lambda: not moves.pending(three.groups(follower).node.root.store.engine))
        finally:
            may_go_on.set()
        assert "Groups: all 4" in str(eventually(lambda: db.sql("EXPLAIN SELECT * FROM account").fetchall()))
    three.start(leader)
    eventually(three.is_whole)
