"""What locks have to do only in a cluster: reach other nodes cheaply, and fail their holder when they are lost."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from msgspec.structs import replace

from phantomdb.client.database import RemoteDatabase
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.core.errors import RetryableConflict
from tests.support.cluster.lock_clients import AT_THEIR_ROWS, Clients, NodeClient
from tests.support.cluster.servers import eventually
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.lock_schedules import LEVELS, ROW, SCHEDULES, WAITING_LEVELS
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow

MANY = "INSERT INTO note SELECT n, 0 FROM generate_series(1, 24) n"

# A sample of test_as_on_one_server.py, which is long.
SAMPLE = (
    "test_a_child_that_has_waited_finds_its_parent_gone",
    "test_a_deleted_parent_stops_only_its_own_children",
    "test_locks_outlast_a_change_of_the_isolation_level",
)
globals().update({name: SCHEDULES[name] for name in SAMPLE})


def test_a_deadlock_of_a_row_a_table_and_an_advisory_lock_is_found_across_three_nodes(client: Clients) -> None:
    one, two, three = client(), client(), client()
    one("BEGIN", "UPDATE account SET balance = 0 WHERE id = 1")
    two("BEGIN", "TABLE note")
    three("SELECT pg_advisory_lock(1)", "BEGIN")
    waits = {
        one: one.waiting("LOCK note"),
        three: three.waiting(ROW + "SHARE"),
        two: two.start("SELECT pg_advisory_lock(1)"),
    }
    victim = eventually(lambda: next((who for who, wait in waits.items() if wait.done() and wait.exception()), None))
    assert "deadlock detected: 3 transactions" in str(waits[victim].exception())


def test_each_node_shows_all_locks_and_who_waits_for_whom(client: Clients) -> None:
    reader, definer, late = clients = client(), client(), client()
    reader("BEGIN", "TABLE note", "TABLE account")
    definition = definer.waiting("TRUNCATE note")
    queued = late.waiting("TABLE note")
    locks = "SELECT relation::regclass::text, pid, mode, granted FROM pg_locks WHERE locktype = 'relation'"
    for observer in (client() for _ in clients):
        assert sorted(observer(f"{locks} AND relation IN ('note'::regclass, 'account'::regclass)")) == sorted(
            [
                ("account", reader.pid, "AccessShareLock", True),
                ("note", reader.pid, "AccessShareLock", True),
                ("note", definer.pid, "AccessExclusiveLock", False),
                ("note", late.pid, "AccessShareLock", False),
            ]
        )
        blockers = observer(f"SELECT pg_blocking_pids({definer.pid}), pg_blocking_pids({late.pid})")
        assert blockers == [([reader.pid], [definer.pid])]
    reader("COMMIT")
    definition.result(PATIENCE_S)
    queued.result(PATIENCE_S)
    reader("BEGIN", ROW + "UPDATE")
    change = definer.waiting("DELETE FROM account")
    assert late(f"SELECT pg_blocking_pids({definer.pid})") == [([reader.pid],)]
    reader("COMMIT")
    change.result(PATIENCE_S)


def test_reading_and_optimistic_transactions_ask_for_no_lock(
    cluster: Cluster, way: str, client: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    follower = next(one for one in (client(), client()) if one.node == 2)
    eventually(lambda: not cluster.nodes[2].host.member.term.locks.strong)
    sent, ask = Counter[str](), Requests.ask

    def counted(requests: Requests, node: int, method: Any, request: Any) -> Any:
        if requests.node == 2 and method.name.startswith("lock") and method.name != "locks.renew":
            sent[method.name] += 1
        return ask(requests, node, method, request)

    monkeypatch.setattr(Requests, "ask", counted)
    for level in LEVELS:
        follower(f"BEGIN ISOLATION LEVEL {level}", "TABLE account", "TABLE note", "COMMIT", "TABLE account")
    follower("BEGIN ISOLATION LEVEL SERIALIZABLE", "INSERT INTO entry VALUES (1, 1, 101)", "COMMIT")
    assert +sent == {}
    follower("BEGIN", "SELECT FROM account WHERE id = 2 FOR NO KEY UPDATE", "DELETE FROM entry", "COMMIT")
    if way == AT_THEIR_ROWS:  # the node locks its own rows by its fencing token, and notes its tables
        assert +sent == {}
    else:
        eventually(lambda: sent["locks.release"])
        assert +sent == {"locks.enter": 1, "lock": 1, "locks.release": 1}


def test_a_query_that_waits_for_a_row_holds_those_before_it_and_no_others(client: Clients) -> None:
    one, two, three = client(), client(), client()
    two(MANY, "BEGIN", "UPDATE note SET n = 1 WHERE id = 10")
    waiter = one.waiting("BEGIN", "SELECT id, n FROM note ORDER BY id FOR UPDATE")
    assert three("SELECT id FROM note ORDER BY id FOR UPDATE SKIP LOCKED") == [(n,) for n in range(11, 25)]
    two.passes("UPDATE note SET n = 1 WHERE id = 20", "COMMIT")
    assert waiter.result(PATIENCE_S) == [(n, int(n in (10, 20))) for n in range(1, 25)]
    assert three("SELECT id FROM note FOR KEY SHARE SKIP LOCKED") == []


@pytest.mark.heavy
def test_workers_on_all_nodes_take_each_job_of_their_batches_once(client: Clients) -> None:
    def work(worker: NodeClient) -> None:
        while jobs := worker("BEGIN", "SELECT id FROM note WHERE n = 0 ORDER BY id LIMIT 7 FOR UPDATE SKIP LOCKED"):
            worker(f"UPDATE note SET n = n + 1 WHERE id = ANY (ARRAY{[job for (job,) in jobs]})", "COMMIT")
        worker("COMMIT")

    workers = [client() for _ in range(4)]
    workers[0]("INSERT INTO note SELECT n, 0 FROM generate_series(1, 300) n")
    with ThreadPoolExecutor() as threads:
        list(threads.map(work, workers))
    assert workers[0]("SELECT n, count(*) FROM note GROUP BY n") == [(1, 300)]


def test_a_statement_that_waits_in_one_group_holds_nothing_in_the_others(one: NodeClient, two: NodeClient) -> None:
    one(MANY)
    for first in range(1, 5):
        one("BEGIN", f"UPDATE note SET n = n + 1 WHERE id = {first}")
        waiter = two.waiting("UPDATE note SET n = n + 1")
        one.passes(f"UPDATE note SET n = n + 1 WHERE id <> {first}", "COMMIT")
        waiter.result(PATIENCE_S)
    assert one("SELECT DISTINCT n FROM note") == [(8,)]


@pytest.mark.heavy
@pytest.mark.parametrize("level", WAITING_LEVELS)
def test_a_savepoint_gives_back_the_writes_after_it_and_no_others(one: NodeClient, two: NodeClient, level: str) -> None:
    def change(first: int) -> str:
        return f"UPDATE note SET n = n + 1 WHERE id BETWEEN {first} AND {first + 5}"

    one(MANY, f"BEGIN ISOLATION LEVEL {level}", change(1), "SAVEPOINT a", change(7), change(1), "SAVEPOINT b")
    one(change(13), change(19))
    waiter = two.waiting(change(13), change(19))
    one("ROLLBACK TO b")
    waiter.result(PATIENCE_S)
    assert all(two.is_stopped(f"DELETE FROM note WHERE id = {number}") for number in range(7, 13))
    one("ROLLBACK TO a")
    two.passes(change(7))
    assert all(two.is_stopped(f"DELETE FROM note WHERE id = {number}") for number in range(1, 7))
    one("COMMIT")
    assert one("SELECT DISTINCT n FROM note") == [(1,)]


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_row_is_free_at_every_node_once_its_holder_has_ended(
    client: Clients, end: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Releases are late here, so that an answer which does not wait for its own comes first."""
    release = Coordinator.release

    async def release_late(self: Coordinator, *arguments: Any, **named: Any) -> bool:
        await self._tasks.sleep(0.05)
        return await release(self, *arguments, **named)

    monkeypatch.setattr(Coordinator, "release", release_late)
    clients = client(), client(), client()
    for one in clients * 3:
        one("BEGIN", ROW + "UPDATE NOWAIT", "LOCK note NOWAIT", end)


def test_workers_at_all_nodes_take_each_job_once(client: Clients) -> None:
    def work(worker: NodeClient) -> list[int]:
        taken = []
        while jobs := worker("BEGIN", "SELECT id FROM note ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED"):
            taken += [number for (number,) in jobs]
            worker(f"DELETE FROM note WHERE id IN ({jobs[0][0]}, {jobs[-1][0]})", "COMMIT")
        return taken

    workers = client(), client(), client()
    workers[0](MANY)
    with ThreadPoolExecutor() as threads:
        assert sorted(number for taken in threads.map(work, workers) for number in taken) == list(range(1, 25))


@pytest.mark.parametrize("way", ["spread"], indirect=True)
def test_a_transaction_fails_if_a_new_leader_has_forgotten_its_lock(
    db: RemoteDatabase, cluster: Cluster, client: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first to commit has only locked; the second has also written elsewhere."""
    monkeypatch.setattr("phantomdb.cluster.transactions.draining.PATIENCE_S", 0.0)
    holders = []
    for level in LEVELS:
        holders += [client(), client()]
        holders[-2](f"BEGIN ISOLATION LEVEL {level}", "SELECT FROM account FOR SHARE")
        holders[-1](f"BEGIN ISOLATION LEVEL {level}", "SELECT FROM account FOR SHARE")
        holders[-1](f"INSERT INTO note VALUES ({len(holders)})")

    def other_leaders(known: Any) -> Any:
        for group in known.groups:
            known = known.with_group(replace(group, leader=next(one for one in group.replicas if one != group.leader)))
        return known

    terms = {group.number: cluster.leader(group.number).raft.term for group in cluster.groups(1).refresh().groups}
    cluster.change_map(other_leaders)
    eventually(lambda: all(cluster.leader(group).raft.term > term for group, term in terms.items()))
    for holder in holders:
        with pytest.raises(RetryableConflict, match="locks were lost"):
            holder("COMMIT")
    assert db.sql("TABLE note").fetchall() == []
