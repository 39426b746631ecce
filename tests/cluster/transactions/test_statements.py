"""Statements over sharded tables on running nodes, where the simulator has no threads, clients or SQL."""

from __future__ import annotations

import os
import warnings
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any
from unittest.mock import ANY

import pytest

import phantomdb
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions import messages, router
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import CommitUnknown, ForkedProcess, GroupUnavailable, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.support import stopping
from phantomdb.query.errors import StatementCancelled
from phantomdb.query.tables import work
from phantomdb.server.failures import status_of
from phantomdb.server.routes.catalog import described
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread
from tests.support.waiting import PATIENCE_S, lock_waiters, until

ROWS = 40
ADD = "UPDATE account SET balance = balance + ? WHERE id = ?"
CHILDREN = "SELECT r.task FROM task t JOIN remark r ON r.task = t.id WHERE t.tenant = ?"


@contextmanager
def started(folder: Path, count: int) -> Iterator[list[Nearby]]:
    nodes: list[Nearby] = []
    with ExitStack() as stack:
        for number in range(count):
            nodes.append(Nearby(folder / str(number), nodes[0].address if nodes else None))
            stack.callback(nodes[-1].close)
        eventually(lambda: are_equal(nodes[0], count))
        spread(nodes[0])
        with connect(nodes[0]) as db:
            db.sql("CREATE TABLE account (id integer PRIMARY KEY, balance integer) PARTITION BY HASH (id)")
            db.sql(f"INSERT INTO account SELECT n, 0 FROM generate_series(1, {ROWS}) AS n")
        yield nodes


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Nearby]]:
    with started(tmp_path_factory.mktemp("nodes"), 3) as nodes:
        yield nodes


def connect(node: Nearby) -> Any:
    return phantomdb.connect(f"phantomdb://{node.address}")


def inside(node: Nearby) -> Any:
    """The node's own database, as a call of a client finds it."""
    eventually(node.host.member.require)
    return node.host.database


def follower(nodes: list[Nearby]) -> Nearby:
    return next(node for node in nodes if not node.host.member.leads)


def total(db: Any, moment: str = "") -> int:
    return db.sql(f"SELECT sum(balance) FROM account {moment}").fetchone()[0]


@contextmanager
def unanswered(nodes: list[Nearby], method: Method[Any, Any]) -> Iterator[list[int]]:
    """All nodes hold such requests of others back until the block ends. It gives the nodes that have sent one."""
    askers: list[int] = []
    with ExitStack() as stack:
        for node in nodes:
            transactions, gate = node.host.member.transactions, Future[None]()
            _, handler = transactions.agent.requests._handlers[method.name]

            async def later(
                asker: int,
                request: object,
                handler: Any = handler,
                gate: Future[None] = gate,
                own: int = transactions.agent.host.number,
            ) -> object:
                if asker != own:
                    askers.append(asker)
                    await gate
                return await handler(asker, request)

            transactions.serve(method, later)
            stack.callback(transactions.post, lambda gate=gate: gate.set(None))
            stack.callback(transactions.serve, method, handler)
        yield askers


def test_as_of_shows_all_of_a_commit_or_none_in_every_group(cluster: list[Nearby]) -> None:
    db = inside(cluster[1])
    before = total(db)
    with db.transaction() as txn:
        txn.sql("UPDATE account SET balance = balance + 1")
    for node in cluster:
        for timestamp, expected in ((txn.commit_timestamp - 2, before), (txn.commit_timestamp, before + ROWS)):
            assert total(inside(node), f"AS OF SYSTEM TIME {timestamp}") == expected


def test_as_of_a_moment_to_come_is_cut_down_to_the_present(cluster: list[Nearby]) -> None:
    """Or the groups would stamp the next commit beyond that moment, where no reader finds it."""
    before = total(inside(cluster[1]), f"AS OF SYSTEM TIME {1 << 62}")
    inside(cluster[2]).sql("UPDATE account SET balance = balance + 1")
    assert total(inside(cluster[0])) == before + ROWS


def test_write_skew_between_two_nodes_and_all_groups_is_refused(cluster: list[Nearby]) -> None:
    first, second = (inside(node).transaction() for node in cluster[1:])
    for number, txn in enumerate((first, second), 1):
        txn.sql(ADD, [total(txn), number])
    first.commit()
    with pytest.raises(RetryableConflict):
        second.commit()


def test_a_statement_whose_intents_could_not_be_asked_for_leaves_no_write(
    cluster: list[Nearby], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The server's loop tries a statement without waiting, and then has a thread run it again."""
    monkeypatch.setattr(cluster[1].host.member.router, "local", lambda *_: None)  # even if it leads the row's group
    db = inside(cluster[1])
    for _ in range(3):  # it is compiled by then
        db.sql(ADD, [1, 1])
    before = total(db)
    with db.transaction(isolation="read committed") as txn:
        txn.sql(ADD, [1, 1])
        with monkeypatch.context() as patch:
            patch.setattr(stopping.thread, "may_wait", False)
            with pytest.raises(WouldBlock):  # its row is known from the first, so it gets far
                txn.sql(ADD, [1, 1])
        txn.sql(ADD, [1, 1])
    assert total(db) == before + 2


def test_a_statement_that_waits_for_another_node_can_be_cancelled(cluster: list[Nearby]) -> None:
    with connect(cluster[1]) as db:
        with unanswered(cluster, messages.READ):
            db.sql("SET statement_timeout = 200")
            with pytest.raises(StatementCancelled):
                total(db)
        db.sql("SET statement_timeout = 0")
        total(db)


def test_a_cancelled_commit_is_not_called_failed(cluster: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> None:
    def check() -> None:
        if askers:
            raise StatementCancelled

    db = inside(follower(cluster))
    before = total(db)
    monkeypatch.setattr(router, "GRACE_S", 0.1)
    txn = db.transaction()
    txn.sql("UPDATE account SET balance = balance + 1")
    txn.kv.put(b"the root", b"decides")
    with unanswered(cluster, messages.COMMIT) as askers, monkeypatch.context() as patch:
        patch.setattr(stopping.thread, "check", check)
        with pytest.raises(CommitUnknown):
            txn.commit()
    until(lambda: total(inside(cluster[0])) == before + ROWS)


@pytest.mark.slow
def test_a_child_process_waits_for_no_loop(cluster: list[Nearby]) -> None:
    db, transactions = inside(cluster[1]), cluster[1].host.member.transactions
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        child = os.fork()
    if child == 0:
        refused = 0
        try:
            for call in (lambda: total(db), transactions.catch_up):
                try:
                    call()
                except ForkedProcess:
                    refused += 1
        finally:
            os._exit(refused)
    assert os.waitstatus_to_exitcode(until(lambda: os.waitpid(child, os.WNOHANG)[1])) == 2


@pytest.mark.long
@pytest.mark.parametrize("method", [messages.READ, messages.PREPARE, messages.COMMIT], ids=lambda method: method.name)
def test_a_node_stops_while_a_statement_waits_for_another(tmp_path: Path, method: Method[Any, Any]) -> None:
    def change() -> None:
        with connect(nodes[1]) as db, db.transaction() as txn:
            txn.sql("UPDATE account SET balance = balance + 1")
            txn.kv.put(b"the root", b"decides")

    with started(tmp_path, 3) as nodes, ThreadPoolExecutor() as threads:
        with unanswered(nodes, method) as askers:
            changing = threads.submit(change)
            until(lambda: askers)
            threads.submit(nodes[askers[0] - 1].close).result(PATIENCE_S)
        error = changing.exception(PATIENCE_S)
        with connect(nodes[askers[0] % 3]) as db:
            assert total(db) in ((ROWS,) if error is None else (0, ROWS) if isinstance(error, CommitUnknown) else (0,))


@pytest.mark.long
def test_a_group_without_a_majority_stops_its_own_rows_only(tmp_path: Path) -> None:
    def error_of(number: int) -> PhantomError | None:
        with connect(nodes[0]) as db:
            try:
                db.sql(ADD, [1, number])
            except PhantomError as error:
                return error
            assert len(db.sql(CHILDREN, [number]).fetchall()) == 8  # the tenant lies with that account
        return None

    with started(tmp_path, 5) as nodes, ThreadPoolExecutor(ROWS) as threads:
        own = inside(nodes[0])
        own.sql("CREATE TABLE plain (id integer PRIMARY KEY); CREATE COLLECTION notes PARTITION BY HASH (_id)")
        own.sql(f"""CREATE TABLE task (id bigserial PRIMARY KEY, tenant bigint) PARTITION BY HASH (tenant);
            CREATE TABLE remark (tenant bigint, task bigint REFERENCES task) PARTITION BY HASH (tenant);
            CREATE INDEX ON remark (task); INSERT INTO task (tenant) SELECT n / 8 FROM generate_series(0, {ROWS * 9}) n;
            INSERT INTO remark SELECT tenant, id FROM task""")
        with connect(nodes[1]) as db:
            db.sql("INSERT INTO remark VALUES (?, 1)", [1])
            assert [len(db.sql(CHILDREN, [tenant]).fetchall()) for tenant in (0, 1, 0)] == [9, 8, 9]
        assert len(own.sql(CHILDREN, [0])) == 9
        live, changes, spread_changes = own.live("TABLE plain"), own.changes(["plain"]), own.changes(["account"])
        assert live.next(PATIENCE_S).rows == []
        groups = nodes[0].host.member.groups.map.groups
        gone = next(group for group in groups if 1 not in group.nodes).nodes[:2]
        down = {group.number for group in groups if {*gone} <= {*group.nodes}}
        for number in gone:
            nodes[number - 1].close()
        eventually(nodes[0].host.member.require)
        agents = [node.host.member.transactions.agent for number, node in enumerate(nodes, 1) if number not in gone]
        until(lambda: not any(down & {*agent.leaderships.by_group} for agent in agents))  # or a commit is unknown
        errors = [error for error in threads.map(error_of, range(1, ROWS + 1)) if error]
        assert 0 < len(errors) < ROWS
        for error in errors:
            assert (type(error), error.retry) == (GroupUnavailable, True)
            assert status_of(error) == 503
            assert int(str(error).split()[1]) in down
        with connect(nodes[0]) as db:
            db.kv.put(b"the root", b"goes on")
            before = inside(nodes[0]).timestamp
            db.sql("INSERT INTO plain VALUES (7)")
            assert db.graphql("{ plainAggregate { count } }").data == {"plainAggregate": {"count": 1}}
        with pytest.raises(GroupUnavailable):
            spread_changes.next(PATIENCE_S)
        assert live.next(PATIENCE_S).steps == (("added", 0, None, (7,)),)
        for stream in (changes, own.changes(["plain"], since=before)):
            assert [change.new for change in stream.next(PATIENCE_S).changes] == [(7,)]
            stream.close()
        live.close()
        with closing(own.session()) as session:
            (database,) = described(session).databases
        assert {relation.name: relation.row_estimate for relation in database.relations} == {
            "account": None,
            "notes": None,
            "plain": 1,
            "remark": ANY,
            "task": ANY,
        }


@pytest.mark.slow
def test_a_sequence_is_shared_by_the_nodes(cluster: list[Nearby]) -> None:
    def on_each(text: str) -> list[int]:
        return [inside(node).sql(text).fetchone()[0] for node in cluster]

    inside(cluster[0]).sql("CREATE SEQUENCE short MAXVALUE 3; CREATE SEQUENCE wide")
    assert on_each("SELECT nextval('short')") == [1, 2, 3]
    largest = max(on_each("SELECT nextval('wide')"))
    assert min(on_each("SELECT last_value FROM wide")) == largest


def test_a_feed_follows_a_table_into_the_groups_and_back(cluster: list[Nearby]) -> None:
    db = inside(cluster[1])
    db.sql("CREATE TABLE moving (id integer PRIMARY KEY)")
    before, steps = db.timestamp, ["PARTITION BY HASH (id)", "REMOVE PARTITIONING", "ADD CHECK (id > 0)"]
    with db.changes(["moving"]) as following:
        for number, step in enumerate(steps, 1):
            db.sql(f"ALTER TABLE moving {step}")
            db.sql(f"INSERT INTO moving VALUES ({number}), ({number + 10})")
            db.sql("DELETE FROM moving")
        with db.changes(["moving"], since=before) as resumed:
            for stream in (following, resumed):
                rows: list[int] = []
                while 13 not in rows:
                    rows += [change.new[0] for change in stream.next(PATIENCE_S).changes if change.new]
                assert sorted(rows) == [1, 2, 3, 11, 12, 13]


@pytest.mark.slow
@pytest.mark.parametrize("way", [inside, connect])
@pytest.mark.parametrize("clause", ["", "PARTITION BY HASH (id)"])
def test_ddl_completes_despite_steady_writes(
    cluster: list[Nearby], monkeypatch: pytest.MonkeyPatch, way: Any, clause: str
) -> None:
    def disturbed(*given: Any) -> Any:
        """Another node writes a row during each attempt, until it is kept out."""
        catalog = execute(*given)
        attempts.append(1)
        assert len(attempts) < 20
        with suppress(RetryableConflict), other.transaction() as txn:
            txn.sql("UPDATE busy SET n = n + 1 WHERE id = 1")
        return catalog

    db, other, execute, attempts = way(cluster[1]), inside(cluster[2]), work.execute, list[int]()
    db.sql(f"CREATE TABLE busy (id integer PRIMARY KEY, n integer) {clause}; INSERT INTO busy VALUES (1, 0), (2, 0)")
    with monkeypatch.context() as patch:
        patch.setattr(work, "execute", disturbed)
        for text in (
            "CREATE INDEX ON busy (n)",
            "ALTER TABLE busy ADD CHECK (n >= 0)",
            "SELECT 1; ALTER TABLE busy ALTER n SET NOT NULL",
        ):
            attempts.clear()
            eventually(cluster[2].host.member.require)
            db.sql(text)
            assert len(attempts) > 1
    (count,) = db.sql("SELECT n FROM busy WHERE id = 1").fetchone()
    assert db.sql("SELECT id FROM busy WHERE n = ?", [count]).fetchall() == [(1,)]
    db.verify()
    db.sql("DROP TABLE busy")
    if way is connect:
        db.close()


@pytest.mark.slow
def test_a_follower_that_lags_waits_for_the_deleter_of_a_key(cluster: list[Nearby]) -> None:
    leader = inside(next(node for node in cluster if node.host.member.leads))
    leader.sql("CREATE TABLE freed (id int PRIMARY KEY, n int); INSERT INTO freed VALUES (1, 0)")
    other = inside(follower(cluster))
    for _ in range(10):
        leader.sql("UPDATE freed SET n = n + 1")
        with ThreadPoolExecutor() as pool, leader.transaction(isolation="read committed") as txn:
            txn.sql("DELETE FROM freed")
            writing = pool.submit(other.sql, "INSERT INTO freed VALUES (1, 0)")
            until(lambda writing=writing: writing.done() or lock_waiters(leader.store.term.locks))
        writing.result()
