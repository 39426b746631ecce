"""What the sessions at other nodes keep when the root gets another leader."""

from __future__ import annotations

import select
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing
from functools import partial
from unittest.mock import AsyncMock, Mock

import psycopg
import pytest

from phantomdb.cluster.locks import claims, remote
from phantomdb.core.errors import NotLeader, TransactionLost
from phantomdb.core.storage.transactions import ISOLATIONS, Isolation
from phantomdb.protocol.errors import AnswerLost, ConnectionLost
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.query.activity.backends import Backends
from phantomdb.query.tables.temporary import left_ids
from phantomdb.server.cluster import temporary
from phantomdb.server.cluster.temporary import TemporaryTables
from tests.support.cluster.servers import eventually, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
Connect = Callable[[], psycopg.Connection]
MINE = "CREATE TEMPORARY TABLE mine (n serial PRIMARY KEY); INSERT INTO mine DEFAULT VALUES"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("nodes"))) as made, pytest.MonkeyPatch.context() as patch:
        patch.setattr(TemporaryTables, "pause_s", 0.2)
        made.begin(3).sharded_accounts()
        made.lead_all_groups(1)
        yield made


@pytest.fixture
def connect(cluster: Cluster) -> Iterator[Connect]:
    """Connects to node 3, which does not lead the root, and whose sessions go on at node 1 for a tenant's rows."""
    lead(cluster, 1)
    url = f"postgresql://any@{cluster.nodes[3].address}/main"
    with ExitStack() as stack:
        yield lambda: stack.enter_context(closing(psycopg.connect(url, autocommit=True, prepare_threshold=0)))


def lead(cluster: Cluster, number: int) -> None:
    address = cluster.any.address
    eventually(lambda: status(cluster.any)["leader"] == number or not ask(nodes_at(address), "transfer", number))
    eventually(lambda: all(node.host.member.node.raft.leader == number for node in cluster.nodes.values()))


def temporary_ids(cluster: Cluster, node: int = 2) -> set[int]:
    return set(left_ids(cluster.nodes[node].host.database.queries.tables))


def test_a_transaction_fails_with_40001_and_its_session_goes_on(cluster: Cluster, connect: Connect) -> None:
    cases = [
        (level, routing, then)
        for level in ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
        for routing in ("on", "off")
        for then in ("COMMIT", "SELECT money FROM account WHERE id = 1", "ROLLBACK TO here", "ROLLBACK")
    ]
    clients = [connect() for _ in cases]
    for number, (client, (level, routing, _)) in enumerate(zip(clients, cases, strict=True), 1):
        client.execute(f"SET phantomdb.routing = {routing}")
        client.execute("SET application_name = 'kept'")
        client.execute(f"BEGIN ISOLATION LEVEL {level}")
        client.execute("UPDATE account SET money = 0 WHERE id = %s", [number])
        client.execute("SET application_name = 'undone'")
        client.execute("SAVEPOINT here")
    lead(cluster, 2)
    connect().execute("UPDATE account SET money = money")  # the idle ones hold no row
    for client, (_, _, then) in zip(clients, cases, strict=True):
        if then != "ROLLBACK":
            with pytest.raises(psycopg.errors.SerializationFailure):
                client.execute(then)
        if then != "COMMIT":
            client.execute("ROLLBACK")
        assert client.execute("SHOW application_name").fetchone() == ("kept",)
        assert client.execute("SELECT sum(money) FROM account").fetchone() == (100 * ACCOUNTS,)


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_connect_loses_only_its_transactions(cluster: Cluster, connect: Connect, isolation: Isolation) -> None:
    change = "UPDATE account SET money = money + ? WHERE id = ?"
    with cluster.connect(3) as db, ExitStack() as stack:
        block, joined = (stack.enter_context(db.session()) for _ in range(2))
        for session in (block, joined):
            session.sql(MINE)
        pid = "SELECT pg_backend_pid()"
        pids = [session.sql(pid).fetchone() for session in (block, joined)]
        block.sql(f"BEGIN ISOLATION LEVEL {'repeatable read' if isolation == 'snapshot' else isolation}")
        transactions = [joined.transaction(isolation=isolation), db.transaction(isolation=isolation)]
        for number, owner in [*enumerate((block, *transactions), 1)] * 3:  # the last run is inline
            owner.sql(change, [1, number])
        for owner in (block, transactions[0]):
            owner.sql("INSERT INTO mine VALUES (-1); SELECT pg_advisory_xact_lock_shared(9)")
        lead(cluster, 2)
        connect().execute("UPDATE account SET money = money")  # the idle ones hold no row
        for owner in (block, *transactions):
            for _ in range(3):
                with pytest.raises(TransactionLost):
                    owner.sql(change, [1, 1])
            with pytest.raises(TransactionLost):
                block.sql("COMMIT") if owner is block else owner.commit()
        assert [session.sql(pid).fetchone() for session in (block, joined)] == pids
        for session in (block, joined):
            assert session.sql("SELECT * FROM mine").fetchall() == [(1,)]
    assert cluster.totals() == (ACCOUNTS, 100 * ACCOUNTS)


@pytest.mark.parametrize(
    "text",
    [
        "BEGIN; UPDATE account SET money = 0; SELECT pg_sleep(600)",
        "SET application_name = 'undone'; UPDATE account SET money = 0; SELECT pg_advisory_xact_lock(8)",
    ],
)
def test_a_running_call_of_connect_fails_and_its_session_goes_on(cluster: Cluster, connect: Connect, text: str) -> None:
    watcher = connect()
    waits = "SELECT 1 FROM pg_stat_activity WHERE query ~ 'pg_(sleep|advisory)' AND state = 'active' AND pid <> %s"
    with cluster.connect(3) as db, ThreadPoolExecutor(1) as thread:  # which has the session
        thread.submit(db.sql, MINE).result()
        with cluster.nodes[3].host.database.transaction() as holder:
            holder.sql("SELECT pg_advisory_xact_lock(8)")
            running = thread.submit(db.sql, text)
            eventually(lambda: watcher.execute(waits, [watcher.info.backend_pid]).fetchall())
            lead(cluster, 2)
            assert isinstance(running.exception(120), TransactionLost)
            holder.rollback()
        left = thread.submit(db.sql, "ROLLBACK; SELECT n, current_setting('application_name') FROM mine")
        assert left.result().fetchall() == [(1, "")]
    assert cluster.totals() == (ACCOUNTS, 100 * ACCOUNTS)


def test_a_call_of_connect_that_has_committed_fails_and_its_session_goes_on(cluster: Cluster, connect: Connect) -> None:
    with cluster.connect(3) as db, ThreadPoolExecutor(1) as thread:
        thread.submit(db.sql, MINE).result()
        running = thread.submit(db.sql, "INSERT INTO account VALUES (-1, 0); COMMIT; BEGIN; SELECT pg_sleep(600)")
        eventually(lambda: cluster.totals()[0] > ACCOUNTS)
        lead(cluster, 2)
        assert isinstance(running.exception(120), AnswerLost)
        left = thread.submit(db.sql, "ROLLBACK; DELETE FROM account WHERE id < 0; SELECT * FROM mine")
        assert left.result().fetchall() == [(1,)]


def test_an_idle_session_of_connect_keeps_its_connection(cluster: Cluster, connect: Connect) -> None:
    with cluster.connect(3) as db:
        before = db.sql("CREATE SEQUENCE kept; SELECT pg_backend_pid(), nextval('kept')").fetchone()
        lead(cluster, 2)
        assert db.sql("SELECT pg_backend_pid(), currval('kept')").fetchone() == before


def is_free(cluster: Cluster, node: int, number: int) -> bool:
    with cluster.connect(node) as db:
        return bool(db.sql("SELECT pg_try_advisory_xact_lock(?)", [number]).fetchone()[0])


def refuse_terms(cluster: Cluster, patch: pytest.MonkeyPatch) -> None:
    """Node 3 begins no term any more, as if it were cut off."""
    patch.setattr(cluster.nodes[3].host.member._following, "_open", AsyncMock(side_effect=NotLeader))


@pytest.mark.parametrize("leaders", [(2,), (3,), (2, 1), ()], ids=str)
def test_a_session_keeps_its_advisory_locks(cluster: Cluster, connect: Connect, leaders: tuple[int, ...]) -> None:
    holder = connect()
    with cluster.connect(3) as db:
        runs = {7: holder.execute, 8: db.sql}
        for number, run in runs.items():
            run(f"SELECT pg_advisory_lock({number}), pg_advisory_lock({number}), pg_advisory_lock_shared(9)")
        holder.execute("BEGIN")
        holder.execute("SELECT pg_advisory_xact_lock(10)")
        for leader in leaders:
            lead(cluster, leader)
        if not leaders:  # as after a lost connection
            cluster.nodes[3].host.member.term.end()
        assert [is_free(cluster, 2, number) for number in (7, 8, 9)] == [False] * 3
        eventually(lambda: is_free(cluster, 2, 10))
        with pytest.raises(psycopg.errors.SerializationFailure):
            holder.execute("COMMIT")
        for number, run in runs.items():
            for _ in range(2):
                assert not is_free(cluster, 1, number)
                assert run(f"SELECT pg_advisory_unlock({number})").fetchone() == (True,)
            assert is_free(cluster, 1, number)
    holder.close()
    eventually(lambda: is_free(cluster, 1, 9))


@pytest.mark.parametrize("leader", [1, 2])
def test_no_lock_is_granted_before_its_late_holder_has_claimed_it(
    cluster: Cluster, connect: Connect, monkeypatch: pytest.MonkeyPatch, leader: int
) -> None:
    for module in (claims, remote):
        monkeypatch.setattr(module, "CLAIM_TIMEOUTS", 1000)
    lead(cluster, 3 - leader)
    holder = connect()
    holder.execute("SELECT pg_advisory_lock(7)")
    with ThreadPoolExecutor() as threads:
        with monkeypatch.context() as patch:
            refuse_terms(cluster, patch)
            lead(cluster, leader)
            tries = [threads.submit(is_free, cluster, node, 7) for node in (1, 2)]
            assert not wait(tries, 0.5).done
        assert [one.result(120) for one in tries] == [False, False]
    assert holder.execute("SELECT pg_advisory_unlock(7)").fetchone() == (True,)


def test_the_leader_keeps_the_locks_of_a_node_whose_connection_has_ended(
    cluster: Cluster, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in (claims, remote):
        monkeypatch.setattr(module, "CLAIM_TIMEOUTS", 1000)
    lead(cluster, 2)  # a term begins with that patience
    holder = connect()
    holder.execute("BEGIN")
    holder.execute("SELECT pg_advisory_lock(7), pg_advisory_xact_lock(10)")
    with monkeypatch.context() as patch:
        refuse_terms(cluster, patch)
        leader = cluster.nodes[2].host.member.transactions
        for lose in leader.agent.requests.on_lost:
            leader.post(partial(lose, 3))
        eventually(lambda: is_free(cluster, 1, 10))
        assert not is_free(cluster, 1, 7)
    holder.execute("ROLLBACK")
    assert holder.execute("SELECT pg_advisory_unlock(7)").fetchone() == (True,)


@pytest.mark.parametrize(("patience", "then"), [(1, ()), (1000, ()), (1000, (1,)), (1000, (3,))], ids=str)
def test_a_session_whose_lock_has_gone_to_another_ends(
    cluster: Cluster, connect: Connect, monkeypatch: pytest.MonkeyPatch, patience: int, then: tuple[int, ...]
) -> None:
    """The node gives up in time, or was held up and makes its claim too late."""
    monkeypatch.setattr(claims, "CLAIM_TIMEOUTS", 0)
    monkeypatch.setattr(remote, "CLAIM_TIMEOUTS", patience)
    holder = connect()
    holder.execute("SELECT pg_advisory_lock(7)")
    with cluster.connect(3) as db:
        db.sql("SELECT pg_advisory_lock(8)")
        with monkeypatch.context() as patch:
            refuse_terms(cluster, patch)
            lead(cluster, 2)
            assert is_free(cluster, 1, 7)
            for leader in then:
                lead(cluster, leader)
            assert patience > 1 or select.select([holder], [], [], 120)[0]
        with pytest.raises(psycopg.OperationalError, match="advisory locks were lost|closed"):
            holder.execute("SELECT 1")
        with pytest.raises(ConnectionLost):
            db.sql("SELECT 1")
    assert holder.closed


def test_a_lock_whose_statement_has_failed_is_not_held(
    cluster: Cluster, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    client = connect()
    with monkeypatch.context() as patch:
        patch.setattr(remote.RemoteTerm, "catch_up", Mock(side_effect=NotLeader))
        with pytest.raises(psycopg.errors.SerializationFailure):
            client.execute("SELECT pg_advisory_lock(7)")
    assert is_free(cluster, 2, 7)


@pytest.mark.parametrize("leader", [2, 3])
def test_an_export_goes_on_and_a_running_change_fails(cluster: Cluster, connect: Connect, leader: int) -> None:
    exporter, writer, watcher = connect(), connect(), connect()
    export = "COPY (SELECT repeat('x', 20000) FROM account, generate_series(1, 50)) TO STDOUT"
    with exporter.cursor().copy(export) as copy, ThreadPoolExecutor() as threads:
        assert copy.read()
        writer.execute("BEGIN")
        writing = threads.submit(writer.execute, "UPDATE account SET money = 0 WHERE pg_sleep(600) IS NOT NULL")
        eventually(lambda: watcher.execute("SELECT 1 FROM pg_stat_activity WHERE query ^@ 'UPDATE'").fetchall())
        lead(cluster, leader)
        assert isinstance(writing.exception(120), psycopg.errors.SerializationFailure)
        assert sum(1 for _ in copy) == 50 * ACCOUNTS - 1
    writer.execute("ROLLBACK")


def test_a_change_outside_a_transaction_does_not_commit_after_its_term(cluster: Cluster, connect: Connect) -> None:
    writer, watcher = connect(), connect()
    backends = "SELECT 1 FROM pg_stat_activity WHERE query ^@ 'INSERT' AND state = 'active'"
    with ThreadPoolExecutor() as threads, cluster.nodes[3].host.database.transaction() as holder:
        holder.sql("SELECT pg_advisory_xact_lock(8)")
        text = "INSERT INTO account SELECT n, 1 FROM generate_series(-2, -1) n, pg_advisory_xact_lock(8)"
        writing = threads.submit(writer.execute, text)
        eventually(lambda: watcher.execute(backends).fetchall())
        lead(cluster, 2)
        assert isinstance(writing.exception(120), psycopg.errors.SerializationFailure)
        holder.rollback()
    assert writer.execute("SELECT count(*) FROM account").fetchone() == (ACCOUNTS,)


def test_temporary_tables_stay_and_those_of_lost_sessions_go(
    cluster: Cluster, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    earlier = temporary_ids(cluster)  # a session that ends while the leader changes leaves its tables for GRACE_S
    idle, busy = connect(), connect()
    with cluster.connect(3) as db, cluster.connect(1) as lost:
        for run in (idle.execute, busy.execute, db.sql):
            for text in MINE.split(";"):
                run(text)
        busy.execute("BEGIN")
        busy.execute("INSERT INTO mine VALUES (-1)")
        kept = temporary_ids(cluster, 3) - earlier
        lost.sql(MINE)
        eventually(lambda: temporary_ids(cluster) - earlier > kept)
        keeper = cluster.nodes[2].host.member.temporary_tables
        lead(cluster, 2)
        sessions = cluster.nodes[3].host.database.queries.shared(Backends).all
        eventually(lambda: not any(one.temporary.unclaimed() for backend in sessions() for one in backend.sessions))
        eventually(lambda: keeper._term is cluster.nodes[2].host.member.term)
        monkeypatch.setattr(keeper, "_due_at", 0.0)
        eventually(lambda: temporary_ids(cluster) == kept)
        busy.execute("ROLLBACK")
        for run in (idle.execute, busy.execute, db.sql):
            run("INSERT INTO mine DEFAULT VALUES")
            assert run("SELECT count(*), min(n) FROM mine").fetchone() == (2, 1)


def test_a_session_whose_temporary_tables_were_removed_ends(
    cluster: Cluster, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster.nodes[3].host.member.temporary_tables, "turn", lambda: None)
    monkeypatch.setattr(temporary, "GRACE_S", 0.0)
    client = connect()
    with cluster.connect(3) as db:
        client.execute(MINE, prepare=False)
        db.sql(MINE)
        eventually(lambda: temporary_ids(cluster))
        lead(cluster, 2)
        eventually(lambda: not temporary_ids(cluster))
        with pytest.raises(psycopg.OperationalError, match="temporary tables were lost"):
            client.execute("SELECT * FROM mine")
        with pytest.raises(ConnectionLost):
            db.sql("SELECT * FROM mine")
