"""A change of one group runs at its leader without a grant, and is committed in a batch after one."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from itertools import count
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import pytest

import phantomdb
from phantomdb.cluster.messages import AnyMessage, Append
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.local_commits import Done, LocalCommits
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.sharding import SmallCommit
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.errors import GroupUnavailable, NotLeader, PhantomError, RetryableConflict
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.node.peer import Peer
from phantomdb.server.node.receipt_store import SHARDED_PREFIX
from tests.support.cluster.raw_calls import Raw
from tests.support.cluster.servers import Nearby, Server, are_equal, eventually, groups_are_whole, spread, status
from tests.support.cluster.sharded_nodes import Cluster

TABLES = """DROP TABLE IF EXISTS item, kind, other;
    CREATE TABLE kind (id int PRIMARY KEY, price int); INSERT INTO kind VALUES (1, 10);
    CREATE TABLE item (id int PRIMARY KEY, price int) PARTITION BY HASH (id)"""
INSERT = "INSERT INTO item SELECT ?, price FROM kind WHERE id = ?"
DELETE = "DELETE FROM item WHERE id = ?"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("nodes"), lease_reads=True)) as nodes:
        spread(nodes.begin(3).any)
        eventually(nodes.leaders_are_as_mapped)
        yield nodes


class Client:
    """At a follower of the root. Its INSERT of `key` has been committed in a batch."""

    def __init__(self, cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
        leader = status(cluster.any)["leader"]
        self.leader, self.node = cluster.nodes[leader], cluster.nodes[leader % 3 + 1]
        self.db, self._monkeypatch = self.leader.host.database, monkeypatch
        self.db.sql(TABLES)
        self.session, self._numbers = os.urandom(16), count(1)
        self._raw = Raw(self.node, session=self.session, resumes=False, unreachable=[])
        self.batched: list[SmallCommit] = []
        add = LocalCommits.add

        def note(commits: LocalCommits, commit: SmallCommit, done: Done, needs_grant: bool) -> bool:
            if is_added := add(commits, commit, done, needs_grant):
                self.batched += [commit] * needs_grant
            return is_added

        monkeypatch.setattr(LocalCommits, "add", note)
        self.call("sql", INSERT, [0, 1])
        keys = count(1)
        eventually(lambda: self.call("run", 0, [next(keys), 1]) and self.batched)
        self.key, self.group = next(keys) - 1, self.batched[0].group
        self.call("sql", DELETE, [self.key])

    def call(self, *call: Any) -> list[Any] | None:
        return self._raw.call(next(self._numbers), *call)

    def insert(self, kind: int = 1) -> list[Any] | None:
        return self.call("run", 0, [self.key, kind])

    def rows(self) -> list[tuple[Any, ...]]:
        self.leader.host.member.transactions.catch_up()
        return list(self.db.sql("SELECT price FROM item WHERE id = ?", [self.key]).fetchall())

    def fall_behind(self) -> None:
        """The node gets no entries of the root until it has run its next statement, or has turned it down."""
        raft, patch = self.node.host.member.node.raft, self._monkeypatch
        step, has_run = raft.step, threading.Event()

        def hold_back(message: AnyMessage, now: float) -> None:
            if has_run.is_set() or type(message) is not Append:
                step(message, now)

        def then_catch_up(method: Callable[..., Any]) -> Callable[..., Any]:
            return lambda *arguments: (method(*arguments), has_run.set())[0]

        patch.setattr(raft, "step", hold_back)
        patch.setattr(LocalCommits, "add", then_catch_up(LocalCommits.add))
        patch.setattr(
            Peer,
            "_waits_inline",
            lambda peer, call, body, waits=Peer._waits_inline: (
                peer.calls._identity == self.session and has_run.set(),
                waits(peer, call, body),
            )[1],
        )


@pytest.fixture
def client(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Client:
    return Client(cluster, monkeypatch)


def test_a_local_commit_is_stamped_after_all_that_was_acknowledged(cluster: Cluster, client: Client) -> None:
    for _ in range(3):
        client.fall_behind()
        client.db.kv.put(b"earlier", b"")
        earlier = client.db.store.engine.visible_timestamp
        assert client.insert()
        assert cluster.leader(client.group).log.last > earlier
        assert client.call("sql", DELETE, [client.key])


def test_a_local_commit_sees_a_row_of_the_root_that_its_node_lacked(client: Client) -> None:
    client.fall_behind()
    client.db.sql("UPDATE kind SET price = 20")
    assert client.insert() and client.rows() == [(20,)]
    assert client.call("sql", DELETE, [client.key])
    client.fall_behind()
    client.db.sql("INSERT INTO kind VALUES (2, 30)")
    assert client.insert(2) and client.rows() == [(30,)]


def test_a_local_commit_runs_again_after_any_change_of_the_catalog(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Rights, for one, are no part of the table's definition."""
    general: list[object] = []
    answer = Peer.answer
    monkeypatch.setattr(Peer, "answer", lambda peer, call: (general.append(call[1]), answer(peer, call))[1])
    client.fall_behind()
    client.db.sql("CREATE TABLE other (id int)")
    assert client.insert()
    assert "run" in general and client.rows() == [(10,)]


def test_a_local_commit_is_refused_for_a_session_that_has_moved(client: Client) -> None:
    client.fall_behind()
    assert Raw(client.leader, session=client.session, resumes=True, unreachable=[]).is_welcome
    assert client.insert() is None
    assert client.rows() == []


def group_leader(cluster: Cluster) -> tuple[Nearby, int]:
    """A node, and a group that it leads."""
    return eventually(
        lambda: next(
            (
                (node, leadership.group)
                for node in cluster.nodes.values()
                for leadership in list(node.host.member.transactions.agent.leaderships.by_group.values())
                if leadership.group != ROOT and leadership.ready.is_done
            ),
            None,
        )
    )


def test_a_local_commit_fails_when_the_leader_of_the_root_changes(cluster: Cluster) -> None:
    """The locks that it has respected were that leader's."""
    node, group = group_leader(cluster)
    member, engine = node.host.member, node.host.database.store.engine
    commits = LocalCommits(member.transactions.agent, member.transactions.submit)
    outcomes, key = SimpleQueue[PhantomError | None](), b"late" + bytes((group,))
    member.transactions.catch_up()
    core = TransactionCore(engine, True, 0, 1 << 20)
    TransactionKeySpace(core, SHARDED_PREFIX).put(key, b"")
    assert commits.add(engine.routing.small_commit(core), outcomes.put, True)
    term = member.node.raft.term
    eventually(lambda: ask(nodes_at(node.address), "transfer", None))
    eventually(lambda: member.node.raft.term > term and status(node)["leader"])
    commits.hand_over()
    assert isinstance(outcomes.get(timeout=120), RetryableConflict | NotLeader)
    assert KeySpace(engine, SHARDED_PREFIX).get(key) is None


def test_a_batch_shares_its_rounds_and_may_outgrow_a_room(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    node, group = group_leader(cluster)
    transactions, engine = node.host.member.transactions, node.host.database.store.engine
    commits, outcomes = LocalCommits(transactions.agent, transactions.submit), SimpleQueue[PhantomError | None]()
    rounds: list[int] = []
    committed = Leadership.committed
    monkeypatch.setattr(
        Leadership,
        "committed",
        lambda leadership, index: (rounds.append(leadership.group), committed(leadership, index))[1],
    )
    keys = [b"batch%d" % number + bytes((group,)) for number in range(700)]
    node.host.member.require()
    for key in keys:
        core = TransactionCore(engine, True, 0, 1 << 20)
        TransactionKeySpace(core, SHARDED_PREFIX).put(key, b"")
        assert commits.add(engine.routing.small_commit(core), outcomes.put, True)
    commits.hand_over()
    assert [outcomes.get(timeout=120) for _ in keys] == [None] * len(keys)
    assert 3 <= rounds.count(group) < 50
    spread_keys = KeySpace(engine, SHARDED_PREFIX)
    assert len(list(spread_keys.scan(b"batch", b"batci"))) == len(keys)
    spread_keys.delete_range(b"batch", b"batci")


def count_under(faults: list[Callable[[], object]], url: str) -> None:
    """Clients add to counters by single statements, two to each. Each acknowledged statement counts once."""
    counters, is_over = 6, threading.Event()
    seen: list[list[int]] = [[] for _ in range(2 * counters)]

    def add(number: int) -> None:
        with phantomdb.connect(url) as db:
            while not is_over.is_set():
                with suppress(RetryableConflict, GroupUnavailable, NotLeader):  # each says that nothing was done
                    seen[number] += db.sql(
                        "UPDATE counter SET n = n + 1 WHERE id = ? RETURNING n", [number % counters]
                    ).fetchone()

    def go_on() -> None:
        before = list(map(len, seen))
        eventually(
            lambda: (
                any(client.done() for client in clients)
                or all(len(values) > length + 2 for values, length in zip(seen, before, strict=True))
            )
        )

    with phantomdb.connect(url) as db:
        db.sql(f"""CREATE TABLE counter (id int PRIMARY KEY, n int) PARTITION BY HASH (id);
            INSERT INTO counter SELECT id, 0 FROM generate_series(0, {counters - 1}) id""")
    with ThreadPoolExecutor(len(seen)) as threads:
        clients = [threads.submit(add, number) for number in range(len(seen))]
        try:
            for fault in faults:
                go_on()
                fault()
            go_on()
        finally:
            is_over.set()
    for client in clients:
        client.result()
    with phantomdb.connect(url) as db:
        for number, total in db.sql("SELECT id, n FROM counter").fetchall():
            assert sorted(seen[number] + seen[number + counters]) == list(range(1, total + 1))


@pytest.mark.long
def test_each_increment_counts_once_while_leaders_hand_over(three: Cluster) -> None:
    spread(three.any)
    count_under(
        [
            *(node.host.member.node.hand_over for node in three.nodes.values()),
            lambda: eventually(lambda: ask(nodes_at(three.any.address), "transfer", None)),
        ],
        f"phantomdb://{three.any.address}",
    )


@pytest.mark.long
def test_each_increment_counts_once_while_nodes_are_killed(tmp_path: Path) -> None:
    def restart(number: int) -> None:
        other = servers[2]
        servers[number].kill()
        servers[number].start("--join", other.address)
        eventually(lambda: are_equal(other, 3) and groups_are_whole(other))

    servers: list[Server] = []
    with ExitStack() as stack:
        for name in "123":
            servers.append(
                Server(tmp_path / name, "--lease-reads", *(("--join", servers[0].address) if servers else ()))
            )
            stack.callback(servers[-1].kill)
        eventually(lambda: are_equal(servers[0], 3))
        spread(servers[0])
        count_under([lambda number=number: restart(number) for number in (1, 0)], servers[2].url)
