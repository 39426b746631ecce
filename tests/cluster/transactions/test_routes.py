"""Clients send a statement about one row to the node that leads the row's group."""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from bson import ObjectId

import phantomdb
import phantomdb.aio
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.requests import NoAnswer
from phantomdb.cluster.transactions.tasks import Future
from phantomdb.core.errors.statements import UniqueViolation
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread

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
            started.append(Nearby(folder / str(number), started[0].address if started else None))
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


def test_documents_by_id_need_no_other_node(db: Any, trips: list[object]) -> None:
    items = db.create_collection("item", shard_key={"_id": "hashed"})

    def work(n: int) -> None:
        key = (n, str(n), ObjectId())[n % 3]
        items.insert_one({"_id": key})
        assert items.update_one({"_id": key}, {"$set": {"n": n}}).modified_count == 1
        assert items.find_one({"_id": key}) == {"_id": key, "n": n}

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
