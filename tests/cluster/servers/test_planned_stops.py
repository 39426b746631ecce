"""A node that is told to stop hands over its groups and the root, and open transactions go on to their end."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import httpx
import psycopg
import pytest

import phantomdb
from phantomdb.core.errors import NotLeader
from phantomdb.core.support import stopping
from phantomdb.server.node.calls import Calls
from tests.support.cluster.servers import Server, are_equal, eventually, groups_are_whole, spread, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster

pytestmark = pytest.mark.slow

LEVELS = "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"
HOUR_S = 3600


def postgres(address: str) -> psycopg.Connection:
    return psycopg.connect(f"postgresql://{address}/main", autocommit=True)


def led_by(cluster: Cluster, number: int) -> list[int]:
    return [group for group, replica in cluster.groups(number).node.replicas.items() if replica.raft.leading]


@contextmanager
def leaving(cluster: Cluster, number: int, timeout_s: float = HOUR_S) -> Iterator[Future[None]]:
    """The node is told to stop, and all know of it."""
    with ThreadPoolExecutor(1) as threads:
        left = threads.submit(cluster.nodes[number].host.leave, time.monotonic() + timeout_s)
        try:
            eventually(lambda: all(number in cluster.groups(other).node.unfit for other in cluster.nodes))
            yield left
        finally:
            if not left.done():
                cluster.stop(number)


def test_a_leader_waits_for_the_transactions_of_other_nodes_at_each_level(three: Cluster) -> None:
    three.sharded_accounts()
    eventually(three.leaders_are_as_mapped)
    with ExitStack() as stack:
        links = [stack.enter_context(postgres(three.nodes[2].address)) for _ in range(12)]
        for account, link in enumerate(links, 1):
            link.execute(f"BEGIN ISOLATION LEVEL {LEVELS[account % 3]}")
            link.execute("UPDATE account SET money = money + 1 WHERE id = %s", [account])
        with leaving(three, 1) as left:
            assert status(three.nodes[2])["nodes"][0]["fault"] == "stopping"
            with postgres(three.nodes[3].address) as newcomer:
                newcomer.execute("UPDATE account SET money = money + 1 WHERE id = %s", [ACCOUNTS])
            for link in links:
                assert not left.done()
                link.execute("COMMIT")
            left.result()
        assert led_by(three, 1) == []
        three.stop(1)
        assert links[0].execute("SELECT sum(money) FROM account").fetchone() == (100 * ACCOUNTS + 13,)


def test_the_roots_leader_waits_for_a_transaction_without_locks(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    handover, looks = three.nodes[2].host.member.handover, []
    open_here = handover.open_here
    monkeypatch.setattr(handover, "open_here", lambda: looks.append(None) or open_here())
    with postgres(three.nodes[2].address) as link:
        link.execute("CREATE TABLE item (id int PRIMARY KEY)")
        link.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        link.execute("INSERT INTO item VALUES (1)")
        with leaving(three, 1) as left:
            eventually(lambda: len(looks) > 15 or left.done())
            link.execute("COMMIT")
            left.result()
        with pytest.raises(NotLeader, match="stopping"):
            three.nodes[1].host.require()


def test_a_stop_gives_up_on_a_transaction_at_its_deadline(three: Cluster) -> None:
    with postgres(three.nodes[2].address) as link:
        link.execute("CREATE TABLE item (id int PRIMARY KEY)")
        link.execute("BEGIN")
        link.execute("INSERT INTO item VALUES (1)")
        with leaving(three, 1, 0.5) as left:
            left.result()
            eventually(lambda: not led_by(three, 1))
        with pytest.raises(psycopg.OperationalError):
            link.execute("COMMIT")


def test_a_stop_waits_for_no_subscription_or_idle_session(three: Cluster) -> None:
    with three.connect() as db, postgres(three.nodes[2].address) as link:
        link.execute("CREATE TABLE item (id int PRIMARY KEY)")
        link.execute("LISTEN news")
        with db.live("SELECT id FROM item") as live, db.changes(["item"]):
            assert live.next(HOUR_S) is not None
            with leaving(three, 1) as left:
                eventually(left.done)
        link.execute("INSERT INTO item VALUES (1)")


def test_nodes_that_all_stop_do_not_wait_for_each_other(three: Cluster) -> None:
    with postgres(three.nodes[1].address) as link, ThreadPoolExecutor(3) as threads:
        link.execute("BEGIN")
        link.execute("SELECT 1")
        list(threads.map(lambda node: node.host.leave(time.monotonic() + HOUR_S), three.nodes.values()))
        link.execute("COMMIT")


def test_a_connection_that_ends_cancels_no_later_wait_of_its_thread(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A change of leader ends all connections of connect(), while requests of other protocols wait for the next."""
    run, left_behind = Calls.run, []

    def noting(calls: Calls, *arguments: object) -> object:
        answer = run(calls, *arguments)
        left_behind.append(stopping.thread.check)
        return answer

    monkeypatch.setattr(Calls, "run", noting)
    with three.connect() as db:
        db.sql("CREATE TABLE item (id int PRIMARY KEY)")
    assert set(left_behind) == {None}


@contextmanager
def transactions_without_end(changes: list[Callable[[], object]]) -> Iterator[None]:
    """Each change runs again and again in a thread of its own; the first error of any is raised at the end."""
    is_ending = threading.Event()

    def repeat(change: Callable[[], object]) -> int:
        count = 0
        while not is_ending.wait(0.02):
            change()
            count += 1
        return count

    with ThreadPoolExecutor(len(changes)) as threads:
        counts = [threads.submit(repeat, change) for change in changes]
        try:
            yield
        finally:
            is_ending.set()
    assert all(count.result() for count in counts)


def changes_at(server: Server, stack: ExitStack) -> list[Callable[[], object]]:
    """Short transactions by each way in, and at each level. No two have a row in common."""
    move = "UPDATE account SET money = money + {1} WHERE id = {0}"

    def by_postgres(level: str, account: int) -> Callable[[], object]:
        link = stack.enter_context(postgres(server.address))
        texts = f"BEGIN ISOLATION LEVEL {level}", move.format(account, 1), move.format(account + 1, -1), "COMMIT"
        return lambda: [link.execute(text) for text in texts]

    def by_python() -> None:
        with db.transaction() as transaction:
            transaction.sql(move.format(11, 1))
            transaction.sql(move.format(12, -1))

    def by_http() -> None:
        token = web.post("/transactions", json={}).raise_for_status().json()["transaction"]
        for text in (move.format(13, 1), move.format(14, -1)):
            web.post("/sql", json={"sql": text}, headers={"Phantom-Transaction": token}).raise_for_status()
        web.post(f"/transactions/{token}/commit").raise_for_status()

    db = stack.enter_context(phantomdb.connect(server.url))
    web = stack.enter_context(httpx.Client(base_url=server.http, timeout=60))
    alone = stack.enter_context(postgres(server.address))
    return [
        *(by_postgres(level, 2 * index + 1) for index, level in enumerate(LEVELS)),
        lambda: alone.execute(move.format(15, 0)),
        by_python,
        by_http,
    ]


@pytest.mark.long
@pytest.mark.parametrize("is_sharded", [False, True])
def test_restarting_all_nodes_in_turn_fails_no_transaction_of_the_others(tmp_path: Path, is_sharded: bool) -> None:
    with ExitStack() as processes:
        servers: list[Server] = []
        for number in (1, 2, 3):
            servers.append(Server(tmp_path / str(number), *(["--join", servers[0].address] if servers else [])))
            processes.callback(servers[-1].kill)
        eventually(lambda: are_equal(servers[0], 3))
        with postgres(servers[0].address) as link:
            link.execute("CREATE TABLE account (id int PRIMARY KEY, money int) PARTITION BY HASH (id)")
            link.execute("INSERT INTO account SELECT n, 0 FROM generate_series(1, 20) n")
        if is_sharded:
            spread(servers[0])
        for index, stopped in enumerate(servers):
            other = servers[index - 1]
            with ExitStack() as clients, transactions_without_end(changes_at(other, clients)):
                assert stopped.stop() == 0
                stopped.start("--join", other.address)
                eventually(lambda other=other: all(node["is_alive"] for node in status(other)["nodes"]))
                eventually(lambda other=other: not is_sharded or groups_are_whole(other))
        with postgres(servers[0].address) as link:
            assert link.execute("SELECT sum(money) FROM account").fetchone() == (0,)
