"""A write of MongoDB's protocol that names one tenant, whose documents another node leads."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import bson
import psycopg
import pymongo
import pytest
from pymongo.errors import DuplicateKeyError, ExecutionTimeout, OperationFailure, PyMongoError

import phantomdb
from phantomdb.protocol.servers import host_of
from phantomdb.query.roles import Role
from phantomdb.query.values import Kind
from phantomdb.server import keys
from tests.support.cluster.lock_clients import lead_root
from tests.support.cluster.servers import Nearby, eventually, spread
from tests.support.cluster.sharded_nodes import Cluster, split
from tests.support.cluster.tenants import sharded_nodes, tenants_at

pytestmark = pytest.mark.slow

ADD = {"$inc": {"n": 1}}
Client = pymongo.MongoClient[dict[str, Any]]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Nearby]]:
    with sharded_nodes(tmp_path_factory.mktemp("nodes")) as started:
        yield started


@pytest.fixture
def tenant(nodes: list[Nearby]) -> dict[str, int]:
    """One of the second node."""
    return {"tenant": next(tenants_at(nodes[1], Kind.ANY))}


def client_of(node: Nearby, key: str | None = None, **options: Any) -> Client:
    login = {} if key is None else {"username": "any", "password": key, "authMechanism": "PLAIN"}
    client: Client = pymongo.MongoClient(f"mongodb://{node.address}", directConnection=True, **login, **options)
    client.admin.command("ping")
    return client


@pytest.fixture
def client(nodes: list[Nearby], tenant: dict[str, int]) -> Iterator[Client]:
    """A client of the first node, which repeats no write."""
    with client_of(nodes[0], retryWrites=False) as client:
        client.main.event.drop()
        client.admin.command("shardCollection", "main.event", key={"tenant": "hashed"})
        client.main.event.insert_many([tenant | {"_id": n, "n": 0} for n in (1, 2)])
        yield client


def test_the_asked_node_reads_what_it_has_written(client: Client, tenant: Any) -> None:
    events = client.main.event
    concerns = [{"w": 1}, {"w": 0}, {"w": "majority", "j": True}] * 10
    for number, concern in enumerate(concerns, 1):
        events.with_options(write_concern=pymongo.WriteConcern(**concern)).update_one(tenant | {"_id": 1}, ADD)
        assert events.find_one({"_id": 1})["n"] == events.find_one(tenant | {"_id": 1})["n"] == number


def test_a_change_stream_begins_at_the_time_of_a_write(client: Client, tenant: Any) -> None:
    with client.start_session() as session:
        client.main.event.update_one(tenant | {"_id": 1}, ADD, session=session)
        client.main.event.update_one(tenant | {"_id": 2}, ADD)
        with client.main.event.watch(start_at_operation_time=session.operation_time) as changes:
            assert any(change["documentKey"]["_id"] == 2 for change in changes)


def test_errors_come_from_there(client: Client, tenant: Any) -> None:
    events = client.main.event
    with pytest.raises(DuplicateKeyError):
        events.insert_one(tenant | {"_id": 1})
    with pytest.raises(OperationFailure) as refused:
        events.with_options(write_concern=pymongo.WriteConcern(w=7)).delete_one(tenant)
    assert refused.value.code == 100
    assert events.count_documents({}) == 2


def test_a_write_ends_the_open_transaction_of_its_session(client: Client, tenant: Any) -> None:
    def send(number: int, **more: Any) -> Any:
        updates = [{"q": tenant | {"_id": 1}, "u": ADD}]
        command = {"update": "event", "updates": updates, "txnNumber": bson.Int64(number), **more}
        return client.main.command(command, session=session, check=False)

    with client.start_session() as session:
        assert send(1, autocommit=False, startTransaction=True)["n"] == 1
        assert [send(2)["n"], send(2)["n"]] == [1, 1]
        assert send(1, autocommit=False)["code"] == send(1)["code"] == 225
    assert client.main.event.find_one({"_id": 1})["n"] == 1


@pytest.mark.parametrize("how", ["maxTimeMS", "killSessions", "leaving"])
def test_a_write_that_waits_can_be_ended(nodes: list[Nearby], client: Client, tenant: Any, how: str) -> None:
    def waiting() -> list[Any]:
        return db.sql("SELECT node FROM pg_stat_activity WHERE query = 'event.update' AND state = 'active'").fetchall()

    with (
        ThreadPoolExecutor(1) as threads,
        phantomdb.connect(f"phantomdb://{nodes[0].address}") as db,
        psycopg.connect(f"postgresql://{nodes[0].address}/main") as holder,
    ):
        holder.execute("LOCK TABLE event")
        command = {"update": "event", "updates": [{"q": tenant, "u": ADD}]}
        if how == "maxTimeMS":
            with pytest.raises(ExecutionTimeout):
                client.main.command(command, maxTimeMS=50)
            with client_of(nodes[0]) as retrying, pytest.raises(ExecutionTimeout):
                retrying.main.event.find_one_and_update(tenant, ADD, maxTimeMS=50)
        elif how == "killSessions":
            with client_of(nodes[0]) as other, other.start_session() as session:
                call = threads.submit(other.main.command, command, txnNumber=bson.Int64(1), session=session)
                assert eventually(waiting) == [(1,)]
                client.admin.command("killSessions", [session.session_id])
                assert call.exception().code == 11601
        else:
            with socket.create_connection(host_of(nodes[0].address), 60) as line:
                for one in ({"ping": 1}, command):
                    body = b"\0" * 5 + bson.encode(one | {"$db": "main"})
                    line.sendall(b"".join(n.to_bytes(4, "little") for n in (16 + len(body), 1, 0, 2013)) + body)
                assert eventually(waiting) == [(1,)]
        eventually(lambda: not waiting())
    assert client.main.event.count_documents({"n": 0}) == 2


def test_a_write_has_the_role_of_its_key_and_meets_policies(tmp_path: Path) -> None:
    with sharded_nodes(tmp_path) as nodes:
        tenant = {"tenant": next(tenants_at(nodes[1], Kind.ANY))}
        with client_of(nodes[0]) as client, phantomdb.connect(f"phantomdb://{nodes[0].address}") as db:
            client.admin.command("shardCollection", "main.event", key={"tenant": "hashed"})
            client.main.event.insert_many([tenant | {"owner": owner} for owner in ("ann", "bob")])
            db.sql("""
                CREATE ROLE member; GRANT SELECT, INSERT, UPDATE ON event TO member;
                ALTER TABLE event ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON event USING (owner = 'ann')""")
        key, _ = keys.add(tmp_path / "1", "ann", "member"), keys.add(tmp_path / "1", "admin", Role.ADMIN)
        eventually(lambda: len(keys.read(tmp_path / "2" / keys.FILE_NAME)) == 2)
        with client_of(nodes[0], key) as client:
            events = client.main.event
            assert events.update_many(tenant, ADD).modified_count == 1
            with pytest.raises(OperationFailure, match="row-level security"):
                events.insert_one(tenant | {"owner": "bob"})
            with pytest.raises(OperationFailure, match="permission denied"):
                events.delete_one(tenant)
            keys.remove(tmp_path / "1", "ann")
            with pytest.raises(PyMongoError):
                events.update_many(tenant, ADD)


@pytest.mark.long
def test_retryable_writes_take_effect_once_while_groups_split_and_move_and_a_node_goes(tmp_path: Path) -> None:
    def add(first: int) -> int:
        """Returns how many writes it has made. It repeats each until it has an answer."""
        with client_of(cluster.nodes[1]) as client, client.start_session() as session:
            for number in count(1):
                if is_over.is_set():
                    break
                command = {"findAndModify": "event", "query": {"tenant": (first + number) % 20}, "update": ADD}
                send = partial(client.main.command, command, txnNumber=bson.Int64(number), session=session)
                while not is_answered(send):
                    pass
                answers.append(number)
        return number - 1

    def is_answered(send: Callable[[], object]) -> bool:
        try:
            send()
        except PyMongoError as error:
            assert error.has_error_label("RetryableWriteError") or "group" in str(error), error
            return False
        return True

    def go_on() -> None:
        before = len(answers)
        eventually(lambda: len(answers) > before + 60 or any(adder.done() for adder in adders))

    answers: list[int] = []
    with closing(Cluster(tmp_path, durability="none")) as cluster, ThreadPoolExecutor(4) as threads:
        spread(cluster.begin(3).any)
        lead_root(cluster, 1)
        cluster.lead_all_groups(2)
        with client_of(cluster.nodes[1]) as client:
            client.admin.command("shardCollection", "main.event", key={"tenant": "hashed"})
            client.main.event.insert_many([{"tenant": n, "n": 0} for n in range(20)])
            is_over = threading.Event()
            adders = [threads.submit(add, first) for first in range(4)]
            try:
                go_on()
                owners = cluster.groups(1).refresh().owners
                split(cluster, owners[0], owners.count(owners[0]) // 2)
                go_on()
                cluster.lead_all_groups(3)
                go_on()
                cluster.stop(3)
                cluster.lead_all_groups(2)
                go_on()
            finally:
                is_over.set()
            assert sum(adder.result() for adder in adders) == sum(one["n"] for one in client.main.event.find())
