"""What a leader holds ends with its term, even if the same node is elected again. The test acts as consensus."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

import phantomdb
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import CommitUnknown, NotLeader
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.transactions import ISOLATIONS, Isolation
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.cluster.request_term import Effects
from tests.support.blocks import outside
from tests.support.cluster.servers import eventually
from tests.support.waiting import lock_waiters

MEMBERS = Members(voters=(1, 2), newest_id=2)
SCHEMA = """
CREATE TABLE account (id integer PRIMARY KEY, balance integer, mail text UNIQUE);
INSERT INTO account VALUES (1, 100, NULL);
CREATE TABLE item (id serial PRIMARY KEY)"""


class Pair:
    """Two replicas. A thread commits whatever the leader writes, unless `has_majority` is False."""

    def __init__(self) -> None:
        self.dbs = [phantomdb.open("/db", file_system=MemoryFileSystem(), replicated=True) for _ in range(2)]
        self.logs = [StoreLog(db.store) for db in self.dbs]
        self.threads = ThreadPoolExecutor()
        self.leader, self.term, self.has_majority = 0, 0, True
        self._mutex, self._is_closed = threading.RLock(), threading.Event()
        self.elect(0)
        self.threads.submit(self._run)

    def _run(self) -> None:
        while not self._is_closed.wait(0.001):
            with self._mutex:
                if self.has_majority:
                    self._replicate()
                for log in self.logs:
                    log.replica.expire()

    def _replicate(self) -> None:
        leader, follower = self.logs[self.leader], self.logs[1 - self.leader]
        for section in leader.sections():
            if section.index > follower.last:
                follower.append_mark(section)
            while follower.last < section.last:
                entries = leader.read(follower.last, section.last, 1 << 20)
                assert entries is not None
                follower.append(entries[0], follower.last)
        for log in (follower, leader):
            log.commit(follower.last)

    def elect(self, number: int) -> None:
        with self._mutex:
            self.logs[self.leader].follow()
            self._replicate()
            self.leader, self.term = number, self.term + 1
            self.logs[number].lead(self.term, MEMBERS)
            self._replicate()

    def elsewhere(self, text: str) -> None:
        """The second node leads for one statement."""
        self.elect(1)
        self.dbs[1].sql(text)
        self.elect(0)

    def session(self, number: int = 0) -> Any:
        return self.dbs[number].session().frontend("sql")

    def close(self) -> None:
        self._is_closed.set()
        with self._mutex:
            for db in self.dbs:
                db.close()
        self.threads.shutdown()


@pytest.fixture
def pair() -> Iterator[Pair]:
    made = Pair()
    try:
        made.dbs[0].sql(SCHEMA)
        yield made
    finally:
        made.close()


def one(result: Any) -> Any:
    return result.fetchone()[0]


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.parametrize(
    "then",
    [
        lambda txn: txn.commit(),
        lambda txn: txn.sql("UPDATE account SET balance = 0"),
        lambda txn: txn.kv.get(b"a"),
        lambda txn: txn.sql("SELECT balance FROM account WHERE id = 1"),
        lambda txn: txn.collection("c").insert_one({}),
    ],
    ids=["commit", "update", "get", "select", "document"],
)
def test_a_transaction_is_lost_with_its_term(pair: Pair, isolation: Isolation, then: Callable[[Any], Any]) -> None:
    db = pair.dbs[0]
    txn = db.transaction(isolation=isolation)
    txn.sql("UPDATE account SET balance = balance + 1; INSERT INTO account VALUES (2, 0, 'same')")
    pair.elsewhere("UPDATE account SET balance = balance + 10; INSERT INTO account VALUES (3, 0, 'same')")
    with pytest.raises(NotLeader):
        then(txn)
    txn.rollback()
    assert db.sql("SELECT id, balance FROM account ORDER BY id").fetchall() == [(1, 110), (3, 0)]


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_lost_transaction_holds_up_nobody_in_a_later_term(pair: Pair, isolation: Isolation) -> None:
    lost = pair.dbs[0].transaction(isolation=isolation)
    lost.sql("SELECT * FROM account FOR UPDATE; UPDATE account SET balance = 0; SELECT pg_advisory_xact_lock(1)")
    pair.elsewhere("SELECT 1")
    with pair.dbs[0].transaction(isolation=isolation) as txn:
        txn.sql("SELECT * FROM account FOR UPDATE NOWAIT; UPDATE account SET balance = 5")
        assert one(txn.sql("SELECT pg_try_advisory_xact_lock(1)"))
        lost.rollback()  # it releases nothing of the new term's
        assert not one(pair.session().execute("SELECT pg_try_advisory_lock(1)"))
    assert one(pair.dbs[0].sql("SELECT balance FROM account")) == 5


def test_the_locks_of_a_term_that_is_over_are_not_listed(pair: Pair) -> None:
    holder, listed = pair.session(), "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"
    holder.execute("SELECT pg_advisory_lock(1)")
    assert one(pair.dbs[0].sql(listed)) == 1
    pair.elect(1)
    assert one(pair.dbs[0].sql(listed)) == 0


def test_a_function_that_locks_its_reads_is_lost_with_its_term(pair: Pair) -> None:
    attempts: list[int] = []

    def work(txn: Any) -> None:
        attempts.append(balance := one(txn.sql("SELECT balance FROM account")))
        txn.sql("UPDATE account SET balance = ?", [balance + 1])
        if len(attempts) == 1:
            outside(pair.dbs[0].sql, "UPDATE account SET balance = 200")
        else:
            assert txn.is_holding
            pair.elsewhere("UPDATE account SET balance = 300")

    with pytest.raises(NotLeader):
        pair.dbs[0].run(work)
    assert one(pair.dbs[0].sql("SELECT balance FROM account")) == 300


def test_a_change_of_members_ends_no_term(pair: Pair) -> None:
    with pair.dbs[0].transaction(isolation="read committed") as txn:
        txn.sql("UPDATE account SET balance = 1")
        pair.logs[0].lead(pair.term, Members(voters=(1, 2), learners=(3,), newest_id=3))
    assert one(pair.dbs[0].sql("SELECT balance FROM account")) == 1


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_transaction_of_a_follower_only_reads_even_after_an_election(pair: Pair, isolation: Isolation) -> None:
    txn = pair.dbs[1].transaction(isolation=isolation)
    assert one(txn.sql("SELECT balance FROM account")) == 100
    pair.elect(1)
    assert one(txn.sql("SELECT balance FROM account")) == 100
    with pytest.raises(NotLeader), txn:
        txn.sql("UPDATE account SET balance = 0")


@pytest.mark.parametrize(
    "text",
    [
        "SELECT pg_try_advisory_lock(1)",
        "SELECT pg_advisory_xact_lock_shared(1)",
        "SELECT * FROM account FOR UPDATE",
        "SELECT * FROM account FOR SHARE",
        "LOCK TABLE account",
        "SELECT nextval('item_id_seq')",
    ],
)
def test_a_follower_grants_no_lock_and_no_number(pair: Pair, text: str) -> None:
    pair.dbs[0].sql("INSERT INTO item DEFAULT VALUES")
    pair.elect(1)
    with pytest.raises(NotLeader), pair.dbs[0].transaction(isolation="read committed") as txn:
        txn.sql(text)


@pytest.mark.parametrize("move", ["SELECT setval('item_id_seq', 100)", "ALTER SEQUENCE item_id_seq RESTART WITH 101"])
def test_blocks_of_a_sequence_end_with_their_term(pair: Pair, move: str) -> None:
    db = pair.dbs[0]
    db.sql("INSERT INTO item DEFAULT VALUES")
    pair.elsewhere(move)
    assert one(db.sql("SELECT last_value FROM item_id_seq")) >= 100
    assert one(db.sql("INSERT INTO item DEFAULT VALUES RETURNING id")) == 101


@pytest.mark.parametrize("take", ["SELECT pg_advisory_lock(7)", "SELECT take()"])
def test_a_session_that_has_lost_an_advisory_lock_does_not_go_on(pair: Pair, take: str) -> None:
    holder, insert = pair.session(), "INSERT INTO account VALUES (?, 0, NULL)"
    holder.execute(
        "CREATE FUNCTION take() RETURNS boolean LANGUAGE plpgsql AS "
        "$$ BEGIN PERFORM pg_advisory_lock(7); RETURN true; END $$"
    )
    for number in (2, 3):  # so that the statement takes the fast path
        holder.execute(insert, [number])
    holder.execute(take)
    assert not one(pair.session().execute("SELECT pg_try_advisory_lock(7)"))
    pair.elsewhere("SELECT 1")
    assert one(pair.session().execute("SELECT pg_try_advisory_lock(7)"))
    for text, parameters in [(insert, [4]), ("SELECT pg_advisory_unlock(7)", [])]:
        with pytest.raises(NotLeader):
            holder.execute(text, parameters)


def test_a_session_that_held_nothing_takes_locks_in_the_next_term(pair: Pair) -> None:
    session = pair.session()
    session.execute("SELECT pg_advisory_lock(7); SELECT pg_advisory_unlock(7)")
    pair.elsewhere("SELECT 1")
    assert one(session.execute("SELECT pg_try_advisory_lock(7)"))
    assert not one(pair.session().execute("SELECT pg_try_advisory_lock(7)"))


@pytest.mark.parametrize(
    "text", ["SELECT pg_advisory_lock(1)", "SELECT * FROM account FOR UPDATE", "UPDATE account SET balance = 0"]
)
def test_waits_for_locks_end_with_the_term(pair: Pair, text: str) -> None:
    holder, waiter, term = pair.session(), pair.session(), pair.dbs[0].store.term
    holder.execute("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_lock(1); UPDATE account SET balance = 1")
    waiter.execute("SET lock_timeout = '1h'; BEGIN ISOLATION LEVEL READ COMMITTED")
    waiting = pair.threads.submit(waiter.execute, text)
    eventually(lambda: lock_waiters(term.locks))
    pair.elect(1)
    assert isinstance(waiting.exception(60), NotLeader)


def test_a_commit_without_a_majority_is_answered_soon_after_the_step_down(pair: Pair) -> None:
    pair.has_majority, last = False, pair.logs[0].last
    waiting = pair.threads.submit(pair.dbs[0].sql, "UPDATE account SET balance = 0")
    eventually(lambda: pair.logs[0].last > last)
    pair.logs[0].follow()
    assert isinstance(waiting.exception(20), CommitUnknown)  # its own time limit is 30 s


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("SELECT 1", NotLeader),
        ("BEGIN; UPDATE account SET balance = 0", NotLeader),
        ("UPDATE account SET balance = 0", CommitUnknown),
        ("INSERT INTO account VALUES (2)", CommitUnknown),
    ],
)
def test_a_request_says_not_leader_only_if_it_has_done_nothing(pair: Pair, text: str, error: type[Exception]) -> None:
    sql = pair.session()
    sql.session.within = cancellation = Cancellation()
    with pytest.raises(error), Effects(pair.dbs[0].store.term).of(sql.session, cancellation):
        sql.execute(text)
        pair.elect(1)
        sql.execute("SELECT pg_sleep(600)")


@pytest.mark.parametrize(("text", "error"), [("SELECT 1", NotLeader), ("DELETE FROM account", CommitUnknown)])
def test_so_does_an_error_that_graphql_has_put_into_its_response(pair: Pair, text: str, error: type[Exception]) -> None:
    sql = pair.session()
    sql.session.within = cancellation = Cancellation()
    with pytest.raises(error), Effects(pair.dbs[0].store.term).of(sql.session, cancellation):
        sql.execute(text)
        sql.session.commits.raise_among(["statement_cancelled"])  # not by the term, which lasts
        pair.elect(1)
        sql.session.commits.raise_among(["statement_cancelled"])


@pytest.mark.slow
def test_a_new_leader_finishes_index_builds(pair: Pair) -> None:
    first, second = pair.dbs
    first.sql("INSERT INTO item SELECT generate_series(1, 20000)")
    session = first.session()
    session.build = lambda builds: None  # the leader is lost before it builds
    session.frontend("sql").execute("CREATE INDEX CONCURRENTLY by_id ON item ((id + 1))")
    is_valid = "SELECT indisvalid FROM pg_index WHERE indexrelid = 'by_id'::regclass"
    pair.elect(1)
    assert not one(second.sql(is_valid))
    second.queries.maintenance.resume(second.store.term.first_ts)
    eventually(lambda: one(second.sql(is_valid)))
