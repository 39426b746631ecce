"""Clients send statements and transactions to the node that leads their rows' group."""

from __future__ import annotations

import asyncio
import itertools
import sys
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from typing import Any

import pytest
from bson import ObjectId

import phantomdb
import phantomdb.aio
import phantomdb.dbapi
from phantomdb.client.database import RemoteDatabase
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.requests import NoAnswer
from phantomdb.core.errors import RetryableConflict
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.query.errors import CheckViolation, NotInThatState, UniqueViolation
from tests.support.blocks import outside
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread
from tests.support.cluster.tenants import HERE, TABLES, lead_everywhere, number_of, tenants_at

KEYS: dict[str, Callable[[int], Any]] = {
    "bigint": lambda n: (n - 20) * 7 ** (n % 17),
    "text": lambda n: "\x01é" * (n % 3) + str(n),
    "uuid": lambda n: uuid.UUID(int=n * 0x9E3779B97F4A7C15F39CC0605CEDC835 % (1 << 128)),
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Nearby]]:
    folder, started = tmp_path_factory.mktemp("nodes"), list[Nearby]()
    with ExitStack() as stack:
        for number in (1, 2, 3):
            started.append(Nearby(folder / str(number), started[0].address if started else None, lease_reads=True))
            stack.callback(started[-1].close)
        eventually(lambda: are_equal(started[0], 3))
        spread(started[0])
        yield started


@pytest.fixture
def db(cluster: list[Nearby]) -> Iterator[Any]:
    with phantomdb.connect(f"phantomdb://{cluster[1].address}") as connected:
        connected.sql("DROP TABLE IF EXISTS item")
        yield connected


@pytest.fixture
def trips(monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """The reads that a node has had to ask of another."""
    asked: list[object] = []
    read = Coordinator.read
    monkeypatch.setattr(Coordinator, "read", lambda self, requests: (asked.append(requests), read(self, requests))[1])
    return asked


def until_routed(trips: list[object], work: Callable[[int], object]) -> None:
    """Calls `work` with new numbers until 30 calls in a row need no other node for their rows."""
    numbers = iter(range(10_000))

    def is_routed() -> bool:
        trips.clear()
        for _ in range(30):
            work(next(numbers))
        return not trips

    eventually(is_routed)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("kind", KEYS)
def test_statements_by_key_need_no_other_node(db: Any, trips: list[object], kind: str) -> None:
    db.sql(f"CREATE TABLE item (n integer, id {kind}, PRIMARY KEY (id, n)) PARTITION BY HASH (id)")

    def work(n: int) -> None:
        key = KEYS[kind](n)
        assert db.sql("INSERT INTO item VALUES (?, ?)", [n, key]).row_count == 1
        assert db.sql("SELECT n FROM item WHERE n = ? AND id = ?", [n, key]).fetchall() == [(n,)]
        assert db.sql("DELETE FROM item WHERE ? = id AND n = ?", [key, n]).row_count == 1

    until_routed(trips, work)
    assert db.sql("SELECT count(*) FROM item").fetchone() == (0,)


@pytest.mark.slow
def test_documents_by_id_need_no_other_node(db: Any, trips: list[object]) -> None:
    items = db.create_collection("item", shard_key={"_id": "hashed"})

    def work(n: int) -> None:
        key = (n, str(n), ObjectId())[n % 3]
        items.insert_one({"_id": key})
        assert items.update_one({"_id": key}, {"$set": {"n": n}}).modified_count == 1
        assert items.find_one({"_id": key}) == {"_id": key, "n": n}

    until_routed(trips, work)


@pytest.mark.slow
def test_documents_by_their_tenant_need_no_other_node(db: Any, trips: list[object]) -> None:
    items = db.create_collection("item", shard_key={"org": "hashed"})

    def work(n: int) -> None:
        org = (n, str(n))[n % 2]
        assert items.update_many({"org": org}, {"$set": {"n": n}}).modified_count == 0
        assert items.find_one({"org": org}) is None

    until_routed(trips, work)


def test_tasks_of_asyncio_are_routed(cluster: list[Nearby], db: Any, trips: list[object]) -> None:
    db.sql("CREATE TABLE item (id bigint PRIMARY KEY) PARTITION BY HASH (id)")
    with asyncio.Runner() as runner:
        client = runner.run(phantomdb.aio.connect(f"phantomdb://{cluster[2].address}").__aenter__())

        async def work(n: int) -> None:
            await asyncio.gather(*(client.sql("INSERT INTO item VALUES (?)", [key]) for key in (2 * n, 2 * n + 1)))

        until_routed(trips, lambda n: runner.run(work(n)))
        runner.run(client.__aexit__(None, None, None))


def test_a_table_of_tenants_is_routed_by_the_tenant_or_by_a_placed_id(db: Any, trips: list[object]) -> None:
    db.sql("CREATE TABLE item (id bigint GENERATED ALWAYS AS IDENTITY (CACHE 9) PRIMARY KEY, tenant int)")
    db.sql("ALTER TABLE item PARTITION BY HASH (tenant)")
    ids = [row[0] for row in db.sql("INSERT INTO item (tenant) SELECT generate_series(0, 49) RETURNING id").fetchall()]
    until_routed(trips, lambda n: db.sql("SELECT * FROM item WHERE tenant = ? AND id = ?", [n % 50, ids[n % 50]]))
    until_routed(trips, lambda n: db.sql("SELECT * FROM item WHERE id = ?", [ids[n % 50]]))


def test_a_routed_statement_has_its_errors_and_needs_no_coordinator(
    db: Any, trips: list[object], monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql("CREATE TABLE item (id bigint PRIMARY KEY) PARTITION BY HASH (id)")
    commit = Coordinator.commit
    monkeypatch.setattr(Coordinator, "commit", lambda self, work: (trips.append(work), commit(self, work))[1])
    until_routed(trips, lambda n: db.sql("INSERT INTO item VALUES (?)", [n]))
    for key in (1, 2, 3, "4"):
        with pytest.raises(UniqueViolation):
            db.sql("INSERT INTO item VALUES (?)", [key])


@pytest.mark.slow
@pytest.mark.slow
def test_routes_keep_no_text(db: Any, trips: list[object]) -> None:
    db.sql("CREATE TABLE item (id int PRIMARY KEY) PARTITION BY HASH (id)")
    until_routed(trips, lambda number: db.sql("SELECT * FROM item WHERE id = ?", [number]))
    text = f"SELECT count(*) FROM item /* {'long ' * 100_000}*/"
    references = sys.getrefcount(text)
    assert db.sql(text).scalar() == 0
    assert sys.getrefcount(text) == references


def test_a_routed_statement_that_fails_keeps_lastval(db: Any) -> None:
    db.sql("CREATE TABLE item (id bigint PRIMARY KEY, n bigserial, ok bool CHECK (ok)) PARTITION BY HASH (id)")
    for key in range(40):
        (taken,) = db.sql("INSERT INTO item (id, ok) VALUES (?, ?) RETURNING n", [key, True]).fetchone()
        with pytest.raises(CheckViolation):
            db.sql("INSERT INTO item (id, ok) VALUES (?, ?) RETURNING n", [key + 100, False])
        assert db.sql("SELECT lastval(), currval('item_n_seq')").fetchone() == (taken + 1, taken + 1)


@pytest.mark.slow
def test_routed_statements_keep_lastval_and_see_the_open_transaction(db: Any) -> None:
    db.sql("CREATE TABLE item (id bigint PRIMARY KEY, n bigserial) PARTITION BY HASH (id)")
    for key in range(40):
        (taken,) = db.sql("INSERT INTO item (id) VALUES (?) RETURNING n", [key]).fetchone()
        assert db.sql("SELECT lastval()").fetchone() == (taken,)
    for key in range(40):
        db.sql("SELECT n FROM item WHERE id = ?", [key])
    db.sql("BEGIN; UPDATE item SET n = 0")
    assert {db.sql("SELECT n FROM item WHERE id = ?", [key]).fetchone() for key in range(40)} == {(0,)}
    db.sql("ROLLBACK")


@pytest.mark.slow
def test_a_client_follows_the_leaders_of_groups(cluster: list[Nearby], db: Any, trips: list[object]) -> None:
    db.sql("CREATE TABLE item (id bigint PRIMARY KEY) PARTITION BY HASH (id)")
    until_routed(trips, lambda n: db.sql("SELECT * FROM item WHERE id = ?", [n]))
    for replica in list(cluster[2].host.member.node.replicas.values()):
        if replica.group >= 0 and replica.is_leading:
            replica.call(lambda raft, now: raft.transfer(0, now))
    ask(nodes_at(cluster[0].address), "transfer", None)
    until_routed(trips, lambda n: db.sql("INSERT INTO item VALUES (?)", [n]))


def test_a_commit_whose_group_changes_its_leader_takes_effect_once(
    db: Any, trips: list[object], monkeypatch: pytest.MonkeyPatch
) -> None:
    def lose(_leadership: Leadership, _index: int) -> Future[None]:
        monkeypatch.setattr(Leadership, "committed", committed)
        lost: Future[None] = Future()
        lost.fail(NoAnswer())
        return lost

    committed, add = Leadership.committed, "UPDATE item SET n = n + 1 WHERE id = ?"
    db.sql("CREATE TABLE item (id bigint PRIMARY KEY, n integer) PARTITION BY HASH (id)")
    db.sql("INSERT INTO item VALUES (1, 0)")
    until_routed(trips, lambda _: db.sql(add, [1]))
    db.sql("UPDATE item SET n = 0")
    for _ in range(3):
        monkeypatch.setattr(Leadership, "committed", lose)
        assert db.sql(add, [1]).row_count == 1
    assert db.sql("SELECT n FROM item").fetchall() == [(3,)]


# -------------------------------------------------------------------- joins, functions and whole transactions


@pytest.fixture(scope="module")
def tenants(cluster: list[Nearby]) -> list[tuple[int, int]]:
    """A tenant of each node that leads a group, with that node."""
    with phantomdb.connect(f"phantomdb://{cluster[0].address}") as db:
        db.sql(TABLES)
    lead_everywhere(cluster)
    return [(next(tenants_at(node)), number_of(node)) for node in cluster]


def until_at_their_nodes(tenants: list[tuple[int, int]], node_of: Callable[[int], object]) -> None:
    """A client asks for the route of a text when it comes again."""
    eventually(lambda: all(node_of(org) == node for org, node in 2 * tenants), 30)


@pytest.mark.slow
def test_a_join_and_a_call_run_at_their_tenants_node(db: Any, tenants: list[tuple[int, int]]) -> None:
    join = f"SELECT {HERE}, count(*) FROM remark r JOIN task t ON (t.org, t.id) = (r.org, r.task) WHERE r.org = :org"
    until_at_their_nodes(tenants, lambda org: db.sql(join, {"org": org}).fetchone()[0])
    db.sql(f"""CREATE FUNCTION forget(tenant integer) RETURNS integer LANGUAGE plpgsql AS $$
               BEGIN DELETE FROM task WHERE org = tenant; RETURN {HERE}; END $$""")
    until_at_their_nodes(tenants, lambda org: db.sql("SELECT forget(?)", [org]).fetchone()[0])


@pytest.mark.slow
def test_a_procedure_that_has_committed_does_not_run_again_for_lastval(
    db: RemoteDatabase, tenants: list[tuple[int, int]]
) -> None:
    def node_of(org: int) -> object:
        db.sql("SELECT nextval('task_n_seq')")
        with suppress(NotInThatState):
            db.sql("CALL count_up(?)", [org])
        (row,) = db.sql("DELETE FROM task RETURNING n").fetchall()
        return row[0]

    db.sql(f"""CREATE PROCEDURE count_up(tenant integer) LANGUAGE plpgsql AS $$ BEGIN
               INSERT INTO task SELECT tenant, count(*), {HERE} FROM task WHERE org = tenant;
               COMMIT; PERFORM lastval(); END $$""")
    until_at_their_nodes(tenants, node_of)


def test_executemany_runs_at_the_node_of_its_first_row(db: Any, tenants: list[tuple[int, int]]) -> None:
    ids, insert = itertools.count(), f"INSERT INTO task (org, id) VALUES (?, ?) RETURNING {HERE}"
    until_at_their_nodes(tenants, lambda org: db.executemany(insert, [(org, next(ids)) for _ in "ab"]).fetchone()[0])
    db.sql("DELETE FROM task")


def node_of_transaction(transaction: Any, org: int) -> int:
    transaction.sql("INSERT INTO task (org, id) SELECT ?, coalesce(max(id), 0) + 1 FROM task WHERE org = ?", [org, org])
    node: int = transaction.sql(f"SELECT {HERE}").fetchone()[0]
    return node


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_the_transactions_of_run_go_to_their_tenants_node(
    db: Any, tenants: list[tuple[int, int]], isolation: str
) -> None:
    done: list[int] = []

    def node_of(org: int) -> object:
        done.append(org)
        return db.run(lambda transaction: node_of_transaction(transaction, org), isolation=isolation)

    until_at_their_nodes(tenants, node_of)
    connection_count = len(db._pool.connections())
    until_at_their_nodes(tenants, node_of)
    assert len(db._pool.connections()) == connection_count
    with pytest.raises(ZeroDivisionError):
        db.run(lambda transaction: node_of_transaction(transaction, tenants[0][0]) / 0, isolation=isolation)
    assert db.sql("DELETE FROM task").row_count == len(done)


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_a_transaction_goes_to_its_tenants_node(db: Any, tenants: list[tuple[int, int]], isolation: str) -> None:
    def node_of(org: int) -> object:
        with db.transaction(isolation=isolation) as transaction:
            return node_of_transaction(transaction, org)

    until_at_their_nodes(tenants, node_of)
    for org, _ in tenants if isolation != "read committed" else ():
        with pytest.raises(RetryableConflict), db.transaction(isolation=isolation) as late:
            node_of(org)
            late.sql(
                "INSERT INTO task (org, id) SELECT ?, coalesce(max(id), 0) + 1 FROM task WHERE org = ?", [org, org]
            )
    db.sql("DELETE FROM task")


def test_the_transactions_of_asyncio_go_to_their_tenants_node(
    cluster: list[Nearby], db: Any, tenants: list[tuple[int, int]]
) -> None:
    async def node_of(org: int) -> int:
        async with client.transaction(isolation="read committed") as transaction:
            first = transaction.sql("INSERT INTO task (org, id) VALUES (?, 1)", [org])
            _, here = await asyncio.gather(first, transaction.sql(f"SELECT {HERE}"))
            await transaction.rollback()
            return here.fetchone()[0]

    with asyncio.Runner() as runner:
        client = runner.run(phantomdb.aio.connect(f"phantomdb://{cluster[2].address}").__aenter__())
        until_at_their_nodes(tenants, lambda org: runner.run(node_of(org)))
        runner.run(client.__aexit__(None, None, None))
    assert db.sql("SELECT count(*) FROM task").fetchone() == (0,)


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_a_transaction_keeps_the_snapshot_of_its_beginning(
    db: Any, tenants: list[tuple[int, int]], isolation: str
) -> None:
    for number, (org, _) in enumerate(3 * tenants):
        with db.transaction(isolation=isolation) as transaction:
            outside(db.sql, "INSERT INTO task (org, id) VALUES (?, ?)", [org, number])
            assert transaction.sql("SELECT id FROM task WHERE org = ? AND id = ?", [org, number]).fetchall() == []
    db.sql("DELETE FROM task")


def test_a_session_of_the_db_api_follows_its_transactions(
    cluster: list[Nearby], tenants: list[tuple[int, int]]
) -> None:
    def node_of(org: int) -> object:
        (taken,) = cursor.execute("INSERT INTO task (org, id) VALUES (?, 1) RETURNING n", [org]).fetchone()
        node, zone, level = cursor.execute(shown).fetchone()
        connection.rollback()
        cursor.execute("SELECT FROM task WHERE org = ?", [tenants[0][0]])
        assert (cursor.execute("SELECT lastval()").fetchone(), zone, level) == (
            (taken,),
            "Asia/Tokyo",
            "read committed",
        )
        connection.commit()
        return node

    shown = f"SELECT {HERE}, current_setting('TimeZone'), current_setting('transaction_isolation')"
    with closing(
        phantomdb.dbapi.connect(f"phantomdb://{cluster[1].address}", isolation="read committed")
    ) as connection:
        cursor = connection.cursor().execute("SET TimeZone = 'Asia/Tokyo'")
        connection.commit()
        until_at_their_nodes(tenants, node_of)
        assert cursor.execute("SELECT count(*) FROM task").fetchone() == (0,)


def test_the_last_values_of_sequences_are_known_at_every_node(db: Any, tenants: list[tuple[int, int]]) -> None:
    ids, current = itertools.count(), "SELECT currval('task_n_seq'), count(*) FROM task WHERE org = ?"

    def node_of(org: int) -> object:
        taken, node = db.sql(
            f"INSERT INTO task (org, id) VALUES (?, ?) RETURNING n, {HERE}", [org, next(ids)]
        ).fetchone()
        assert {db.sql(current, [other]).fetchone()[0] for other, _ in tenants} == {taken}
        return node

    until_at_their_nodes(tenants, node_of)
    db.sql("DELETE FROM task")


@pytest.mark.parametrize(
    ("leave", "found"),
    [
        ("set_config('app.left', 'yes', false)", "current_setting('app.left') = 'yes'"),
        ("pg_advisory_lock(39)", "pg_advisory_unlock(39)"),
    ],
)
def test_what_a_routed_statement_leaves_stays_with_its_session(
    db: Any, tenants: list[tuple[int, int]], leave: str, found: str
) -> None:
    text = f"SELECT {HERE}, CASE WHEN ? THEN {leave}::text END FROM (SELECT count(*) FROM task WHERE org = ?) AS rows"
    until_at_their_nodes(tenants, lambda org: db.sql(text, [False, org]).fetchone()[0])
    (taken,) = db.sql("SELECT nextval('task_n_seq')").fetchone()
    assert db.sql(text, [True, tenants[0][0]]).fetchone()[0] == tenants[0][1]
    assert db.sql(f"SELECT {found}, lastval()").fetchone() == (True, taken)


def test_a_session_moves_with_its_transactions(db: Any, tenants: list[tuple[int, int]]) -> None:
    text = f"SELECT {HERE}, current_setting('app.last'), count(*) FROM task WHERE org = ?"
    with db.session() as session:
        session.sql("SET app.last = 0")

        def node_of(org: int) -> Any:
            before = session.sql("SHOW app.last").scalar()
            with session.transaction() as txn:
                node, last, _ = txn.sql(text, [org]).fetchone()
                taken = session.sql(f"SET app.last = {org}; SELECT nextval('task_n_seq')").scalar()
            assert (last, session.sql(text, [org]).fetchone()[1]) == (before, str(org))
            assert session.sql("SELECT lastval()").scalar() == taken
            return node

        until_at_their_nodes(tenants, node_of)


@pytest.mark.slow
def test_a_tenant_that_only_a_policy_names_is_routed(db: Any, tenants: list[tuple[int, int]]) -> None:
    db.sql("""CREATE TABLE item (org int, id int, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
              CREATE ROLE member; GRANT ALL ON item TO member; ALTER TABLE item ENABLE ROW LEVEL SECURITY;
              CREATE POLICY own ON item USING (org = current_setting('app.org')::int)""")
    db.executemany("INSERT INTO item VALUES (?, 1)", [[org] for org, _ in tenants])
    with db.session(role="member") as session:

        def node_of(org: int) -> Any:
            session.sql(f"SET app.org = {org}")
            rows = {session.sql(f"SELECT org, {HERE} FROM item").fetchone()}
            with session.transaction() as txn:
                rows.add(txn.sql(f"SELECT org, {HERE} FROM item WHERE id = ?", [1]).fetchone())
            assert {tenant for tenant, _ in rows} == {org}
            return len(rows) == 1 and rows.pop()[1]

        until_at_their_nodes(tenants, node_of)


@pytest.mark.slow
def test_a_session_with_a_role_has_it_at_every_node(db: Any, tenants: list[tuple[int, int]]) -> None:
    db.sql("CREATE ROLE guest; GRANT SELECT ON task TO guest")
    db.sql("ALTER TABLE task ENABLE ROW LEVEL SECURITY")
    db.executemany("INSERT INTO task (org, id) VALUES (?, 1)", [[org] for org, _ in tenants])
    by_key = "SELECT id FROM task WHERE org = ? AND id = 1"
    with db.session(role="guest", claims={"sub": "ada"}) as guest:
        assert [guest.sql(by_key, [org]).fetchall() for org, _ in 3 * tenants] == 9 * [[]]
        who = "SELECT current_user, current_setting('request.jwt.claims'), count(*) FROM task WHERE org = ?"
        assert {guest.sql(who, [org]).fetchone() for org, _ in 3 * tenants} == {("guest", '{"sub": "ada"}', 0)}
        assert len(guest._pool.connections()) >= len(tenants)
    db.sql("ALTER TABLE task DISABLE ROW LEVEL SECURITY; DELETE FROM task")
