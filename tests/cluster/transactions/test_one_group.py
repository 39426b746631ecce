"""A transaction whose rows lie in one group runs at that group's leader as it does on one server."""

from __future__ import annotations

import itertools
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from threading import Event
from types import SimpleNamespace
from typing import Any

import psycopg
import pytest

from phantomdb.cluster._ext import FollowerLeases, LockLease
from phantomdb.cluster.groups.placement import even_followers
from phantomdb.cluster.locks.link import Link
from phantomdb.cluster.locks.remote import RemoteTerm
from phantomdb.cluster.log import Section
from phantomdb.cluster.transactions.local_commits import LocalCommits
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.node.across_nodes import AcrossNodes
from phantomdb.server.node.hosting import NodeHost
from tests.support.cluster.lock_clients import lead_root, lock_table
from tests.support.cluster.servers import eventually, spread
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.storage.replicas import ONE, Node
from tests.support.waiting import PATIENCE_S, lock_waiters

pytestmark = pytest.mark.slow

HOME = 2  # a follower of the root
ROUNDS = 3  # of which the best counts: each entry that the root happens to log suspends the lease, and costs grants
TABLES = """DROP TABLE IF EXISTS line, stock, item; DROP ROLE IF EXISTS clerk; CREATE ROLE clerk;
    CREATE TABLE item (i int PRIMARY KEY, price int); INSERT INTO item SELECT generate_series(0, 9), 10;
    CREATE TABLE stock (w int, i int, amount int, PRIMARY KEY (w, i)) PARTITION BY HASH (w);
    CREATE TABLE line (w int, n int, i int REFERENCES item, PRIMARY KEY (w, n)) PARTITION BY HASH (w);
    INSERT INTO stock SELECT w, i, 100 FROM generate_series(0, 19) w, item;
    GRANT ALL ON item, stock, line TO clerk"""
PRICE = "SELECT price FROM item WHERE i = %s"
AMOUNT = "SELECT amount FROM stock WHERE w = %s AND i = %s"
TAKE = "UPDATE stock SET amount = amount - 1 WHERE w = %s AND i = %s"
LINE = "INSERT INTO line VALUES (%s, %s, %s)"
LEVELS = "read committed", "repeatable read", "serializable"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("nodes"), durability="none", lease_reads=True)) as nodes:
        spread(nodes.begin(3).any)
        ask(nodes_at(nodes.any.address), "balance", True, None)
        eventually(nodes.leaders_are_as_mapped)
        yield nodes


class Shop:
    """The warehouse `w` lies in a group that HOME leads, and `far` in a group of another node."""

    def __init__(self, cluster: Cluster, stack: ExitStack) -> None:
        self._cluster, self._stack = cluster, stack
        self._threads = ThreadPoolExecutor()
        stack.callback(self._threads.shutdown, wait=False)
        lead_root(cluster, 1)
        self.other = self.connect(1)
        self.other.execute(TABLES, prepare=False)
        groups = cluster.groups(HOME).refresh().groups
        names = [f"(group {group.number})" for group in groups if group.leader == HOME]
        plans = [str(self.other.execute(f"EXPLAIN SELECT * FROM stock WHERE w = {w}").fetchall()) for w in range(20)]
        is_near = [any(name in plan for name in names) for plan in plans]
        self.w, self.far = is_near.index(True), is_near.index(False)
        eventually(lambda: not self.term.locks.strong)

    @property
    def term(self) -> RemoteTerm:
        return self._cluster.nodes[HOME].host.member.term

    def connect(self, node: int = HOME, level: str = "read committed") -> psycopg.Connection:
        address = self._cluster.nodes[node].address
        link = psycopg.connect(f"postgresql://{address}/main", autocommit=True, prepare_threshold=0)
        self._stack.callback(link.close)
        link.execute(f"SET default_transaction_isolation = '{level}'; SET lock_timeout = '60s'", prepare=False)
        return link

    def order(self, link: psycopg.Connection, first: int, count: int = 3) -> None:
        link.execute("BEGIN")
        for i in range(count):
            link.execute(PRICE, [i])
            link.execute(AMOUNT, [self.w, i])
            link.execute(TAKE, [self.w, i])
            link.execute(LINE, [self.w, first + i, i])
        link.execute("COMMIT")

    def regular(self, level: str = "read committed", role: str = "", node: int = HOME) -> psycopg.Connection:
        """A connection that knows its statements. It has left no trace in the tables."""
        link = self.connect(node, level)
        if role:
            link.execute(f"SET ROLE {role}")
        for first in (1000, 2000):
            self.order(link, first)
        self.other.execute("DELETE FROM line; UPDATE stock SET amount = 100", prepare=False)
        return link

    def waiting(self, link: psycopg.Connection, text: str, *values: int) -> Future[Any]:
        """Starts a statement, and returns when it waits for a lock."""
        before = len(lock_waiters(lock_table(self._cluster)))
        future = self._threads.submit(link.execute, text, values or None)
        eventually(lambda: future.done() or len(lock_waiters(lock_table(self._cluster))) > before)
        assert not future.done(), future.result()
        return future

    def rows(self, text: str, *values: int) -> list[tuple[Any, ...]]:
        return self.other.execute(text, values or None).fetchall()


@pytest.fixture
def shop(cluster: Cluster) -> Iterator[Shop]:
    with ExitStack() as stack:
        yield Shop(cluster, stack)


@pytest.fixture
def requests_of(monkeypatch: pytest.MonkeyPatch) -> Callable[[Callable[[], object]], Counter[str]]:
    """Counts the steps of transactions that HOME sends to other nodes during some work."""
    sent, send = Counter[str](), Requests.ask
    steps = {"tick", "settle", "lock", "prepare", "commit", "release", "locks.enter", "locks.release"}

    def counted(requests: Requests, node: int, method: Any, request: Any) -> Any:
        sent[method.name] += requests.node == HOME != node and method.name in steps
        return send(requests, node, method, request)

    def during(work: Callable[[], object]) -> Counter[str]:
        sent.clear()
        began = time.monotonic()
        work()
        sent["tick"] -= round((time.monotonic() - began) / 0.05)  # these renew the lease
        return +sent

    monkeypatch.setattr(Requests, "ask", counted)
    return during


@pytest.mark.heavy
@pytest.mark.parametrize(("level", "role"), [*((level, "") for level in LEVELS), (LEVELS[0], "clerk")])
def test_a_transaction_at_its_rows_asks_only_for_the_grants_of_its_commit_and_of_a_lasting_snapshot(
    shop: Shop, requests_of: Callable[..., Counter[str]], level: str, role: str
) -> None:
    link, numbers = shop.regular(level, role), itertools.count(0, 10)
    rounds = [requests_of(lambda: [shop.order(link, next(numbers), 10) for _ in range(5)]) for _ in range(ROUNDS)]
    assert min([sent.pop("tick", 0) for sent in rounds]) <= (7 if level == LEVELS[0] else 12) and not any(rounds)
    assert shop.rows("SELECT DISTINCT amount FROM stock WHERE w = %s", shop.w) == [(100 - 5 * ROUNDS,)]
    assert shop.rows("SELECT count(*) FROM line") == [(50 * ROUNDS,)]


@pytest.mark.parametrize("level", LEVELS)
def test_a_transaction_of_connect_takes_no_grant_for_its_statements(
    cluster: Cluster, shop: Shop, requests_of: Callable[..., Counter[str]], level: str
) -> None:
    def work() -> None:
        db.sql(f"BEGIN ISOLATION LEVEL {level}")
        for i in [*range(10)] * 5:
            db.sql(TAKE.replace("%s", "?"), [shop.w, i])
        db.sql("COMMIT")

    with cluster.connect(HOME) as db:
        work()
        rounds = [requests_of(work) for _ in range(ROUNDS)]
    assert min([sent.pop("tick", 0) for sent in rounds]) <= 6 and not any(rounds)
    assert shop.rows("SELECT DISTINCT amount FROM stock WHERE w = %s", shop.w) == [(95 - 5 * ROUNDS,)]


def test_each_statement_sees_what_other_nodes_have_acknowledged(shop: Shop) -> None:
    link = shop.regular()
    link.execute("BEGIN")
    for n in range(1, 20):
        shop.other.execute("UPDATE item SET price = %s WHERE i = 0", [n])
        assert link.execute(PRICE, [0]).fetchall() == [(n,)]
        shop.other.execute(TAKE, [shop.w, 0])
        assert link.execute(AMOUNT, [shop.w, 0]).fetchall() == [(100 - n,)]
        shop.other.execute("UPDATE stock SET amount = %s WHERE w IN (%s, %s) AND i = 1", [n, shop.w, shop.far])
        assert [link.execute(AMOUNT, [w, 1]).fetchall() for w in (shop.w, shop.far)] == [[(n,)]] * 2


@pytest.mark.heavy
@pytest.mark.parametrize("node", [HOME, 1, 3])  # from the others the session moves
@pytest.mark.parametrize("level", LEVELS[1:])
def test_a_snapshot_that_lasts_has_the_commits_of_all_groups(shop: Shop, level: str, node: int) -> None:
    link, far = shop.regular(level, node=node), shop.connect(3)
    for n in range(1, 20):
        far.execute(TAKE, [shop.far, 0])
        link.execute("BEGIN")
        link.execute(AMOUNT, [shop.w, 0])
        assert link.execute(AMOUNT, [shop.far, 0]).fetchall() == [(100 - n,)]
        link.execute("COMMIT")


@pytest.mark.heavy
@pytest.mark.parametrize(("node", "root"), [(HOME, 1), (3, 1), (3, HOME)])
@pytest.mark.parametrize("level", LEVELS[1:])
def test_a_snapshot_that_lasts_gets_its_grant_without_a_thread(
    cluster: Cluster, shop: Shop, monkeypatch: pytest.MonkeyPatch, level: str, node: int, root: int
) -> None:
    lead_root(cluster, root)
    shop.other = shop.connect(1)
    link, far, in_threads, run = shop.regular(level, node=node), shop.connect(3), [], NodeHost.run
    monkeypatch.setattr(NodeHost, "run", lambda *given: (in_threads.append(given[1]), run(*given))[1])
    taken = itertools.count(1)

    def needs_no_thread() -> bool:
        far.execute(TAKE, [shop.far, 0])
        link.execute("BEGIN")
        in_threads.clear()
        link.execute(AMOUNT, [shop.w, 0])
        count = len(in_threads)
        assert link.execute(AMOUNT, [shop.far, 0]).fetchall() == [(100 - next(taken),)]
        link.execute("COMMIT")
        return not count

    for _ in range(5):
        eventually(needs_no_thread, PATIENCE_S)


@pytest.mark.heavy
@pytest.mark.parametrize("node", [HOME, 3])
@pytest.mark.parametrize("level", LEVELS)
def test_a_statement_after_a_new_entry_of_the_root_gets_its_grant_without_a_thread(
    cluster: Cluster, shop: Shop, monkeypatch: pytest.MonkeyPatch, level: str, node: int
) -> None:
    link, in_threads, run = shop.regular(level, node=node), [], NodeHost.run
    monkeypatch.setattr(NodeHost, "run", lambda *given: (in_threads.append(given[1]), run(*given))[1])
    prices = itertools.count(11)
    with closing(Node()) as ahead:
        ahead.log.append_mark(Section(far := 1 << 62 | 1, 1, ONE, far))

    def needs_no_thread() -> bool:
        link.execute("BEGIN")
        link.execute(AMOUNT, [shop.w, 0])
        shop.other.execute("UPDATE item SET price = %s WHERE i = 0", [price := next(prices)])
        in_threads.clear()
        with monkeypatch.context() as patch:  # whenever the statement looks, one more entry is on its way
            for one in cluster.nodes.values():
                patch.setattr(one.host.member.transactions.agent.grants.lease, "log", ahead.log)
            seen = link.execute(PRICE, [0]).fetchall()
        count = len(in_threads)
        assert seen == [(price if level == "read committed" else price - 1,)]
        link.execute("COMMIT")
        return not count

    for _ in range(3):
        eventually(needs_no_thread, PATIENCE_S)


@pytest.fixture
def lapsed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each lease on the root has run out when it arrives, as on a node that is short of processor time."""
    monkeypatch.setattr("phantomdb.cluster.leader.FOLLOWER_LEASE_S", 1e-6)


@pytest.mark.usefixtures("lapsed")
@pytest.mark.parametrize(("level", "node"), [*((level, HOME) for level in LEVELS), (LEVELS[0], 3)])
def test_without_a_lease_statements_and_commits_are_current_and_need_no_thread(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, level: str, node: int
) -> None:
    link, in_threads, run = shop.regular(level, node=node), [], NodeHost.run
    monkeypatch.setattr(NodeHost, "run", lambda *given: (in_threads.append(given[1]), run(*given))[1])
    rounds = itertools.count(1)

    def needs_no_thread() -> bool:
        shop.other.execute("UPDATE item SET price = %s WHERE i = 0", [n := next(rounds)])
        in_threads.clear()
        assert link.execute(PRICE, [0]).fetchall() == [(n,)]
        link.execute(TAKE, [shop.w, 0])
        link.execute("BEGIN")
        link.execute(TAKE, [shop.w, 0])
        link.execute("COMMIT")
        count = len(in_threads)
        assert shop.rows(AMOUNT, shop.w, 0) == [(100 - 2 * n,)]
        return not count

    for _ in range(3):
        eventually(needs_no_thread, PATIENCE_S)


@pytest.mark.usefixtures("lapsed")
def test_a_commit_that_has_waited_for_a_grant_takes_no_other_and_waits_for_its_outcome(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    link, asked, rounds = shop.regular(), [], itertools.count(1)

    def refuse(_commits: object, _commit: object, _done: object, needs_grant: bool) -> bool:
        asked.append(needs_grant)
        return False

    def is_committed_again() -> bool:
        for text, values in (("BEGIN", None), (TAKE, [shop.w, 0]), ("COMMIT", None)):
            link.execute(text, values)
        assert shop.rows(AMOUNT, shop.w, 0) == [(100 - next(rounds),)]
        return False in asked

    monkeypatch.setattr(LocalCommits, "add", refuse)
    eventually(is_committed_again, PATIENCE_S)


def test_each_replica_knows_the_preferred_followers_of_its_group(cluster: Cluster) -> None:
    groups = cluster.groups(HOME)
    expected = even_followers(groups.refresh().groups, groups.node.raft.leader)
    assert all(expected.values())
    eventually(lambda: {one.group: one.raft.preferred for one in groups.held()} == expected, PATIENCE_S)


def test_a_node_whose_data_differs_has_no_leases_even_for_an_open_transaction(cluster: Cluster, shop: Shop) -> None:
    member = cluster.nodes[HOME].host.member
    shop.regular()  # which gives the node a term
    term = SimpleNamespace(lease=LockLease(PATIENCE_S, bool), number=shop.term.number, is_over=False)
    for differs in (False, True):  # only these leases hear of it, or the node would be rebuilt
        identity = SimpleNamespace(differs=differs)
        leases = FollowerLeases(
            member.transactions.agent.grants.lease, cluster.nodes[HOME].host, identity, member.health, lambda: True
        )
        assert [leases.hold(term, inside, has_grant=True) for inside in (False, True)] == [not differs] * 2


def test_a_grant_serves_only_the_statement_that_has_asked_for_it(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first statement is cancelled while it waits, and its grant arrives while the next one waits."""
    link, far, held = shop.regular("serializable"), shop.connect(3), []
    reading, await_tick = Event(), AcrossNodes.await_tick

    def holding(across: AcrossNodes, resume: Any) -> None:
        """Other statements may ask for a grant too, and would wait forever."""
        if reading.is_set():
            held.append(resume)
        else:
            await_tick(across, resume)

    def waiting_read() -> Future[Any] | None:
        link.execute("COMMIT")
        link.execute("BEGIN")
        reading.set()
        before, future = len(held), threads.submit(link.execute, AMOUNT, [shop.w, 0])
        eventually(lambda: future.done() or len(held) > before)
        reading.clear()
        return None if future.done() else future

    with ThreadPoolExecutor(1) as threads, monkeypatch.context() as patch:
        patch.setattr(AcrossNodes, "await_tick", holding)
        first = eventually(waiting_read, PATIENCE_S)
        link.cancel_safe()
        assert isinstance(first.exception(PATIENCE_S), psycopg.errors.QueryCanceled)
        far.execute(TAKE, [shop.far, 0])
        second, peer = eventually(waiting_read, PATIENCE_S), held[0].func.__self__
        peer._server.soon(lambda: held[0](True))
        peer._server.soon(lambda: held.append(peer.waiting))
        eventually(lambda: len(held) == 3)
        peer._server.soon(lambda: held[1](False))
        assert held[2] is not None and second.result(PATIENCE_S).fetchall() == [(100,)]
    assert link.execute(AMOUNT, [shop.far, 0]).fetchall() == [(99,)]


@pytest.mark.heavy
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_transaction_may_go_on_in_another_group_and_in_the_root(shop: Shop, level: str, end: str) -> None:
    link = shop.regular(level)
    link.execute("BEGIN")
    link.execute(LINE, [shop.w, 1, 1])
    link.execute(TAKE, [shop.far, 0])
    link.execute("UPDATE item SET price = 11 WHERE i = 1")
    link.execute(TAKE, [shop.w, 0])
    link.execute(end)
    changed = (
        "SELECT (SELECT count(*) FROM line), count(*), (SELECT max(price) FROM item) FROM stock WHERE amount < 100"
    )
    assert shop.rows(changed) == [(1, 2, 11) if end == "COMMIT" else (0, 0, 10)]


@pytest.mark.parametrize("node", [1, HOME, 3])
def test_a_writer_at_any_node_waits_for_it(shop: Shop, node: int) -> None:
    link = shop.regular()
    link.execute("BEGIN")
    link.execute(TAKE, [shop.w, 0])
    waiter = shop.waiting(shop.connect(node), TAKE, shop.w, 0)
    link.execute("COMMIT")
    waiter.result(PATIENCE_S)
    assert shop.rows(AMOUNT, shop.w, 0) == [(98,)]


def test_a_deadlock_of_two_such_transactions_is_found(shop: Shop) -> None:
    one, two = shop.regular(), shop.regular()
    for i, link in enumerate((one, two)):
        link.execute("BEGIN")
        link.execute(TAKE, [shop.w, i])
    waiter = shop.waiting(one, TAKE, shop.w, 1)
    with pytest.raises(psycopg.errors.DeadlockDetected):
        two.execute(TAKE, [shop.w, 0])
    waiter.result(PATIENCE_S)


@pytest.mark.parametrize(
    ("role", "text"),
    [
        ("", "CREATE INDEX ON line (w, i)"),
        ("", "CREATE INDEX CONCURRENTLY ON line (w, i)"),
        ("", "SELECT FROM item WHERE i = 1 FOR UPDATE"),
        ("clerk", "REVOKE INSERT ON line FROM clerk"),
    ],
)
def test_what_it_relies_on_in_the_root_waits_for_its_commit(shop: Shop, role: str, text: str) -> None:
    link = shop.regular(role=role)
    link.execute("BEGIN")
    link.execute(LINE, [shop.w, 1, 1])
    waiter = shop.waiting(shop.other, text)
    link.execute("COMMIT")
    waiter.result(PATIENCE_S)
    assert shop.rows("SELECT n FROM line WHERE w = %s AND i = 1", shop.w) == [(1,)]


def test_an_index_is_built_concurrently_behind_a_writer_that_has_asked_for_its_lock(
    cluster: Cluster, shop: Shop
) -> None:
    """A follower asks for weak locks for a moment after each definition."""
    link, table = shop.regular(), cluster.nodes[HOME].host.member.term.locks
    catalog = cluster.nodes[1].host.database.queries.tables.catalogs.as_of(0)
    counts = {item.id: 1 for item in catalog.objects.values() if item.name == "line"}
    table.count_strong(counts, 1)
    link.execute("BEGIN")
    link.execute(LINE, [shop.w, 1, 1])
    table.count_strong(counts, -1)
    waiter = shop.waiting(shop.other, "CREATE INDEX CONCURRENTLY ON line (w, i)")
    assert shop.connect(3).execute("SELECT locktype FROM pg_locks WHERE NOT granted").fetchall() == [("transactionid",)]
    link.execute("COMMIT")
    waiter.result(PATIENCE_S)


@pytest.mark.parametrize("text", [AMOUNT, TAKE])
def test_one_that_ends_while_its_locks_are_asked_for_leaves_none(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, text: str
) -> None:
    link, sent = shop.regular(), Link.sent
    link.execute("BEGIN")
    link.execute(text, [shop.w, 0])
    with ThreadPoolExecutor(1) as threads:

        async def after_its_end(self: Link) -> None:
            if self is shop.term.link:
                ended = threads.submit(link.execute, "ROLLBACK")
                while not ended.done():
                    await self._transactions.agent.tasks.sleep(0.01)
            await sent(self)

        monkeypatch.setattr(Link, "sent", after_its_end)
        shop.other.execute("SET lock_timeout = '20s'; BEGIN; LOCK stock; COMMIT", prepare=False)
    assert not shop.rows("SELECT mode FROM pg_locks WHERE relation = 'stock'::regclass")


def test_a_comment_on_its_table_does_not_fail_it(shop: Shop) -> None:
    link = shop.regular()
    link.execute("BEGIN")
    link.execute(LINE, [shop.w, 1, 1])
    shop.other.execute("COMMENT ON TABLE line IS 'sold'; GRANT SELECT ON line TO PUBLIC", prepare=False)
    link.execute("COMMIT")
    assert shop.rows("SELECT n FROM line") == [(1,)]


@pytest.mark.parametrize("level", LEVELS)
def test_its_parent_in_the_root_is_not_deleted(shop: Shop, level: str) -> None:
    link = shop.regular()
    link.execute("BEGIN")
    link.execute(LINE, [shop.w, 1, 5])
    waiter = shop.waiting(shop.connect(3, level), "DELETE FROM item WHERE i = 5")
    link.execute("COMMIT")
    assert isinstance(waiter.exception(PATIENCE_S), psycopg.errors.ForeignKeyViolation)


def test_a_savepoint_frees_the_parents_and_rows_after_it(shop: Shop) -> None:
    link = shop.regular()
    link.execute("BEGIN")
    link.execute(LINE, [shop.w, 1, 1])
    link.execute("SAVEPOINT a")
    link.execute(LINE, [shop.w, 2, 5])
    link.execute(TAKE, [shop.w, 0])
    link.execute("ROLLBACK TO a")
    shop.other.execute("DELETE FROM item WHERE i = 5")
    shop.other.execute(TAKE, [shop.w, 0])
    link.execute(LINE, [shop.w, 3, 1])
    link.execute("COMMIT")
    assert shop.rows("SELECT n FROM line ORDER BY n") == [(1,), (3,)]


@pytest.mark.parametrize("in_transaction", [True, False])
def test_a_commit_that_its_batch_refuses_is_made_by_a_coordinator(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, in_transaction: bool
) -> None:
    link, refused = shop.regular(), []

    def refuse(*_: object) -> int:
        refused.append(True)
        raise RetryableConflict

    monkeypatch.setattr(Participant, "commit_small", refuse)
    count = 0
    while not refused:
        count += 1
        if in_transaction:
            shop.order(link, 10 * count, 1)
        else:
            link.execute(TAKE, [shop.w, 0])
    assert shop.rows(AMOUNT, shop.w, 0) == [(100 - count,)]


def test_a_commit_is_stamped_after_all_that_was_acknowledged_before_it(
    cluster: Cluster, shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    link, far, groups, add = shop.regular(), shop.connect(3), [], LocalCommits.add
    monkeypatch.setattr(LocalCommits, "add", lambda *given: (groups.append(given[1].group), add(*given))[1])
    for n in range(10):
        far.execute(TAKE, [shop.far, 0])
        earlier = max(
            replica.log.last
            for node in (1, 3)
            for replica in cluster.groups(node).node.replicas.values()
            if replica.is_leading and replica.group >= 0
        )
        groups.clear()
        shop.order(link, n, 1)
        assert all(cluster.leader(group).log.last > earlier for group in groups)


def test_a_commit_fails_if_its_table_has_changed_since_its_locks_were_last_known(
    cluster: Cluster, shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The root frees the locks of a node that it has lost, whose commit may still be on its way."""
    link, router = shop.connect(), cluster.nodes[HOME].host.member.router
    link.execute("BEGIN")
    link.execute(LINE, [shop.w, 1, 1])
    commit = router.commit

    def late(work: Any) -> int:
        shop.other.execute("COMMENT ON TABLE line IS 'changed'")
        return commit(work)

    monkeypatch.setattr(router, "commit", late)
    with pytest.raises(psycopg.errors.SerializationFailure):
        link.execute("COMMIT")
    assert shop.rows("TABLE line") == []
