"""Statements run at followers as at the leader: locks, sequences, definitions, and calls that take effect once."""

from __future__ import annotations

import datetime
import os
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

import pymongo
import pytest

import phantomdb
from phantomdb.core.errors import PhantomError, RetryableConflict, TransactionLost
from phantomdb.core.storage.transactions import ISOLATIONS
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.protocol.servers import host_of
from phantomdb.protocol.transport import Transport
from phantomdb.query.errors import LockNotAvailable, StatementCancelled
from phantomdb.server.cluster.member import Member
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.receipt_store import ReceiptStore, fence_key
from phantomdb.server.node.receipts import Receipts
from tests.support.cluster.raw_calls import Raw
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread, status
from tests.support.server.mongo_sessions import Session as MongoSession
from tests.support.waiting import lock_waiters

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", params=["in the root", "spread"])
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Nearby]]:
    folder, started = tmp_path_factory.mktemp("nodes"), list[Nearby]()
    with ExitStack() as stack:
        for number in (1, 2, 3):
            started.append(Nearby(folder / str(number), started[0].address if started else None))
            stack.callback(started[-1].close)
        eventually(lambda: are_equal(started[0], 3))
        if request.param == "spread":
            spread(started[0])
        yield started


def lead(nodes: list[Nearby], number: int) -> None:
    eventually(lambda: status(nodes[0])["leader"] == number or not ask(nodes_at(nodes[0].address), "transfer", number))
    eventually(lambda: all(node.host.member.node.raft.leader == number for node in nodes))


@pytest.fixture
def at(cluster: list[Nearby], monkeypatch: pytest.MonkeyPatch) -> Iterator[list[Any]]:
    """A client that stays at each node. The first node leads, and there is a new table of two accounts."""
    monkeypatch.setattr(Member, "keeps", lambda *_: True)
    lead(cluster, 1)
    with ExitStack() as stack:
        clients = [stack.enter_context(phantomdb.connect(f"phantomdb://{node.address}")) for node in cluster]
        clients[1].sql("DROP TABLE IF EXISTS account")
        clients[2].sql("CREATE TABLE account (id bigserial PRIMARY KEY, balance integer) PARTITION BY HASH (id)")
        clients[1].sql("INSERT INTO account VALUES (-1, 0), (-2, 0)")
        yield clients


def one(client: Any, text: str) -> Any:
    return client.sql(text).fetchone()[0]


def waiters(cluster: list[Nearby]) -> int:
    term = cluster[0].host.member.term
    return len(lock_waiters(term.locks))


# -------------------------------------------------------------------- where a client stays


def test_a_client_that_cannot_reach_the_leader_stays_at_a_follower(
    cluster: list[Nearby], monkeypatch: pytest.MonkeyPatch
) -> None:
    connect, closed = Transport._connect_to, socket.socket()

    async def behind_a_firewall(transport: Transport, family: int, place: Any, patience: Any) -> None:
        is_open = transport.address == host_of(cluster[1].address)
        await connect(transport, family, place if is_open else closed.getsockname(), patience)

    lead(cluster, 1)
    closed.bind(("127.0.0.1", 0))
    monkeypatch.setattr(Transport, "_connect_to", behind_a_firewall)
    with closed, phantomdb.connect(f"phantomdb://{cluster[1].address}") as db:
        db.kv.put(b"key", b"value")
        assert db.kv.get(b"key") == b"value"


def test_a_follower_sends_clients_to_the_leader_until_tables_are_sharded(cluster: list[Nearby]) -> None:
    lead(cluster, 1)
    follower = cluster[1]
    assert Raw(follower, unreachable=[]).is_welcome == follower.host.member.is_sharded
    assert Raw(follower, unreachable=[cluster[2].address]).is_welcome == follower.host.member.is_sharded
    assert not Raw(follower).is_welcome, "a client of an older version takes any node that answers for the leader"


# -------------------------------------------------------------------- statements


@pytest.mark.heavy
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_no_update_is_lost(at: list[Any], isolation: str) -> None:
    def add(client: Any) -> None:
        for _ in range(8):
            client.run(lambda txn: txn.sql("UPDATE account SET balance = balance + 1"), isolation=isolation)
            client.sql("UPDATE account SET balance = balance + 1 WHERE id = -1")

    with ThreadPoolExecutor() as threads:
        list(threads.map(add, at))
    assert [client.sql("SELECT balance FROM account ORDER BY id").fetchall() for client in at] == [[(24,), (48,)]] * 3


def test_each_node_sees_what_another_has_acknowledged(at: list[Any]) -> None:
    for value in range(30):
        at[value % 3].sql("UPDATE account SET balance = ? WHERE id = -1", [value])
        assert one(at[(value + 1 + value // 3 % 2) % 3], "SELECT balance FROM account WHERE id = -1") == value


def test_sequences_give_no_value_twice_and_follow_setval(at: list[Any]) -> None:
    def take(client: Any) -> list[int]:
        return [one(client, "INSERT INTO account (balance) VALUES (0) RETURNING id") for _ in range(40)]

    with ThreadPoolExecutor() as threads:
        assert len({value for values in threads.map(take, at) for value in values}) == 120
    for start, setter in ((100_000, at[1]), (200_000, at[0])):
        setter.sql(f"SELECT setval('account_id_seq', {start})")
        assert [one(setter, "SELECT nextval('account_id_seq')") for _ in range(2)] == [start + 1, start + 2]
        assert all(one(client, "SELECT nextval('account_id_seq')") > start for client in at)


def test_a_follower_builds_an_index_and_has_temporary_tables(at: list[Any]) -> None:
    at[1].sql("INSERT INTO account SELECT n, n FROM generate_series(1, 3000) n")
    at[2].sql("CREATE INDEX by_balance ON account (balance)")
    at[2].sql("CREATE TEMPORARY TABLE mine AS SELECT * FROM account WHERE balance = 7")
    assert at[2].sql("SELECT * FROM mine").fetchall() == [(7, 7)]
    assert "by_balance" in str(at[0].sql("EXPLAIN SELECT id FROM account WHERE balance = 7").fetchall())


def test_the_leader_removes_rows_whose_expiry_a_follower_has_defined(cluster: list[Nearby], at: list[Any]) -> None:
    at[1].collection("event").create_index("at", expireAfterSeconds=3600)
    eventually(lambda: cluster[0].host.database.queries.existing("maintenance"))
    at[1].collection("event").insert_one({"at": datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC)})
    assert cluster[0].host.database.queries.maintenance.sweep().removed <= 1
    assert one(at[2], "SELECT count(*) FROM event") == 0


def test_a_driver_of_mongodb_writes_at_a_follower(cluster: list[Nearby], at: list[Any]) -> None:
    with pymongo.MongoClient(f"mongodb://{cluster[1].address}/?directConnection=true") as client:
        with client.start_session() as session, session.start_transaction():
            client.main.note.insert_one({"_id": 1}, session=session)
        client.main.note.update_one({"_id": 1}, {"$inc": {"n": 1}})
    assert at[2].collection("note").find_one(1) == {"_id": 1, "n": 1}


@pytest.mark.usefixtures("at")
def test_a_retryable_write_that_another_node_overtakes_gets_its_answer(
    cluster: list[Nearby], monkeypatch: pytest.MonkeyPatch
) -> None:
    slow, fast = (MongoSession(int(node.address.rpartition(":")[2])) for node in cluster[:2])
    fast.lsid, insert, run = slow.lsid, {"insert": "overtaken", "documents": [{"_id": 1}]}, Receipts.run
    answers = []

    def overtaken(*arguments: Any) -> Any:
        """The slow copy has looked for a receipt, and found none."""
        monkeypatch.setattr(Receipts, "run", run)
        answers.append(fast.send(insert, 1))
        return run(*arguments)

    monkeypatch.setattr(Receipts, "run", overtaken)
    answers.append(slow.send(insert, 1))
    assert answers == [{"n": 1, "ok": 1.0}] * 2


# -------------------------------------------------------------------- locks


@pytest.mark.parametrize(("first", "second"), [(1, 2), (0, 1), (1, 0)])
def test_a_row_lock_holds_at_every_node(cluster: list[Nearby], at: list[Any], first: int, second: int) -> None:
    lock = "SELECT balance FROM account WHERE id = -1 FOR UPDATE"
    with ThreadPoolExecutor() as threads:
        with at[first].transaction() as holder:
            holder.sql(lock)
            with pytest.raises(LockNotAvailable):
                at[second].sql(f"{lock} NOWAIT")
            waiting = threads.submit(one, at[second], lock)
            eventually(lambda: waiters(cluster))
            holder.sql("UPDATE account SET balance = 7 WHERE id = -1")
        assert waiting.result(60) == 7
    assert one(at[first], f"{lock} NOWAIT") == 7


@pytest.mark.parametrize("lock", ["SELECT pg_advisory_xact_lock({})", "UPDATE account SET balance = 1 WHERE id = {}"])
def test_a_deadlock_between_nodes_is_found(cluster: list[Nearby], at: list[Any], lock: str) -> None:
    def take(transaction: Any, number: int) -> str | None:
        try:
            with transaction:
                transaction.sql(lock.format(number))
        except RetryableConflict as error:
            return error.sqlstate
        return None

    first, second = (client.transaction(isolation="read committed") for client in at[1:])
    first.sql(lock.format(-1))
    second.sql(lock.format(-2))
    with ThreadPoolExecutor() as threads:
        assert set(threads.map(take, (first, second), (-2, -1))) == {None, "40P01"}


def test_an_advisory_lock_holds_at_every_node(at: list[Any]) -> None:
    for holder, other in ((at[1], at[2]), (at[2], at[0]), (at[0], at[1])):
        holder.sql("SELECT pg_advisory_lock(7), pg_advisory_lock(7)")
        assert one(holder, "SELECT pg_advisory_unlock(7)") is True
        assert one(other, "SELECT pg_try_advisory_xact_lock_shared(7)") is False
        assert one(holder, "SELECT pg_advisory_unlock(7)") is True
        assert one(other, "SELECT pg_try_advisory_xact_lock(7)") is True


@pytest.mark.parametrize("lock", ["SELECT pg_advisory_xact_lock(7)", "SELECT * FROM account FOR UPDATE"])
def test_a_cancelled_wait_leaves_the_queue(cluster: list[Nearby], at: list[Any], lock: str) -> None:
    with at[2].transaction() as holder:
        holder.sql(lock)
        at[1].sql("SET statement_timeout = 300")
        with pytest.raises(StatementCancelled):
            at[1].sql(lock)
        assert waiters(cluster) == 0
    at[0].sql(lock)


def test_a_follower_loses_its_locks_with_its_connection(cluster: list[Nearby], at: list[Any]) -> None:
    at[1].sql("SELECT pg_advisory_lock(7)")
    transactions = cluster[0].host.member.transactions
    transactions.post(lambda: [lost(2) for lost in transactions.agent.requests.on_lost])
    at[2].sql("SELECT pg_advisory_xact_lock(7)")
    with pytest.raises(ConnectionLost):
        at[1].sql("SELECT 1")
    assert one(at[1], "SELECT pg_try_advisory_xact_lock(7)") is True


def test_transactions_at_followers_end_with_the_leaders_term(cluster: list[Nearby], at: list[Any]) -> None:
    transactions = [at[2].transaction(isolation=isolation) for isolation in ISOLATIONS]
    for transaction in transactions:
        transaction.sql("INSERT INTO account (balance) VALUES (1)")
    lead(cluster, 2)
    for transaction in transactions:
        with pytest.raises(TransactionLost):
            transaction.commit()
    assert one(at[2], "SELECT count(*) FROM account") == 2


# -------------------------------------------------------------------- once only

ADD = "sql", "UPDATE account SET balance = balance + 1 WHERE id = -1", []


@pytest.mark.heavy
@pytest.mark.parametrize(("first", "second"), [(1, 2), (0, 1), (1, 0)])
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_call_that_is_sent_to_two_nodes_takes_effect_once(
    cluster: list[Nearby], at: list[Any], first: int, second: int, isolation: str
) -> None:
    session = {"session": os.urandom(16), "unreachable": []}
    old = Raw(cluster[first], **session, resumes=False)
    old.call(0, "isolation", isolation)
    assert old.call(1, *ADD)
    new = Raw(cluster[second], **session, resumes=True)
    assert new.call(1, *ADD), "its answer comes from the receipt"
    assert new.call(2, *ADD)
    assert old.call(2, *ADD) is None, "it was still on its way"
    assert one(at[0], "SELECT balance FROM account WHERE id = -1") == 2


def test_a_query_that_writes_takes_effect_once(cluster: list[Nearby], at: list[Any]) -> None:
    greeting = {"resumes": True, "resends_sql": True}
    at[0].sql(f"""CREATE OR REPLACE FUNCTION log(text, text) RETURNS integer LANGUAGE plpgsql
        AS $$ BEGIN {ADD[1]}; RETURN 1; END $$; CREATE OR REPLACE VIEW logging AS SELECT log(''::text, '')""")
    calls = [("sql", "SELECT log(''::text, '')", []), ("sql", "TABLE logging"), ("export", "logging", {})]
    for count, call in enumerate(calls, 1):
        session = {"session": os.urandom(16), "unreachable": []}
        old = Raw(cluster[1], **session, resumes=False)
        assert old.call(1, *call) and Raw(cluster[2], **session, **greeting).call(1, *call)
        assert old.call(2, *call) is None, "it is fenced off"
        assert one(at[0], "SELECT balance FROM account WHERE id = -1") == count
    session = {"session": os.urandom(16), "unreachable": []}
    old = Raw(cluster[1], **session, resumes=False)
    assert Raw(cluster[2], **session, **greeting).call(1, *ADD) and old.call(1, *ADD) is None
    identity = os.urandom(16)
    assert Raw(cluster[0], session=identity, unreachable=[], **greeting).call(1, "sql", "TABLE account", [])
    assert ReceiptStore.of(cluster[0].host.database.queries).get(fence_key(identity)) is None, "a read costs no commit"


@pytest.mark.parametrize("call", [("kv", "put", b"late", b""), ("run", 0, [])])
def test_the_fast_path_commits_nothing_for_a_session_that_has_moved(
    cluster: list[Nearby], at: list[Any], call: tuple[Any, ...]
) -> None:
    session = {"session": os.urandom(16), "unreachable": []}
    old = Raw(cluster[0], **session, resumes=False)
    assert all((old.call(1, *ADD), *(old.call(number, *call) for number in range(2, 6))))
    assert Raw(cluster[1], unreachable=[]).call(1, "outcome", session["session"], 6) == [1, "done", None]
    assert old.call(6, *call) is None


def test_rules_hold_at_every_node_as_soon_as_they_are_committed(at: list[Any]) -> None:
    at[1].sql("""CREATE TABLE memo (id int PRIMARY KEY, owner text) PARTITION BY HASH (id);
        INSERT INTO memo VALUES (1, 'ada'), (2, 'bob'); CREATE ROLE member; GRANT ALL ON memo TO member;
        ALTER TABLE memo ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON memo USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub')""")
    with ExitStack() as stack:
        users = [stack.enter_context(db.session(role="member", claims={"sub": "ada"})) for db in at]
        for ada in users * 3:
            assert ada.sql("SELECT id FROM memo").fetchall() == [(1,)]
            assert [ada.sql("SELECT id FROM memo WHERE id = ?", [key]).fetchall() for key in (1, 2)] == [[(1,)], []]
            assert [ada.sql("UPDATE memo SET owner = 'ada' WHERE id = ?", [key]).row_count for key in (1, 2)] == [1, 0]
        at[2].sql("REVOKE ALL ON memo FROM member")
        for ada in users:
            with pytest.raises(PhantomError, match="permission denied"):
                ada.sql("SELECT id FROM memo WHERE id = ?", [1])


def test_a_client_of_an_older_version_connects_without_a_commit_until_tables_are_sharded(cluster: list[Nearby]) -> None:
    lead(cluster, 1)
    identity, database = os.urandom(16), cluster[0].host.database
    assert Raw(cluster[0], session=identity).is_welcome
    assert (ReceiptStore.of(database.queries).get(fence_key(identity)) is not None) == database.store.is_sharded


def test_a_call_that_was_held_up_commits_nothing_in_a_later_term(
    cluster: list[Nearby], at: list[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its client has sent it to the next leader by then, and may have left no fence."""
    monkeypatch.setattr(Calls, "_end_with_term", lambda _: None)  # as if the call were on its way
    old = Raw(cluster[0], session=os.urandom(16))
    lead(cluster, 2)
    assert old.call(1, *ADD) is None
    assert one(at[2], "SELECT balance FROM account WHERE id = -1") == 0
