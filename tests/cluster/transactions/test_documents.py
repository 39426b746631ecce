"""Documents of one tenant, from a node that does not lead their group: the trips that they take, and their receipts."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from typing import Any

import httpx
import pymongo
import pytest

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.server.document_slots import hash_slot_in
from phantomdb.server.node import receipts
from phantomdb.server.relay import Relay
from tests.support.cluster.lock_clients import lead_root
from tests.support.cluster.servers import eventually, spread
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.cluster.tenants import http_of
from tests.support.server.mongo_sessions import Session

pytestmark = pytest.mark.slow

PRIMARY, FOLLOWER, GROUPS = 1, 2, 3  # the root's leader, a node that leads nothing, and the leader of all groups
TENANT = {"tenant": 3}
ADD = {"$inc": {"n": 1}}
Trips = Callable[[Callable[[], object]], list[str]]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("nodes"), durability="none")) as nodes:
        spread(nodes.begin(3).any)
        lead_root(nodes, PRIMARY)
        nodes.lead_all_groups(GROUPS)
        yield nodes


@pytest.fixture(scope="module")
def http(cluster: Cluster) -> Iterator[httpx.Client]:
    with ExitStack() as stack:
        clients = {number: stack.enter_context(http_of(node)) for number, node in cluster.nodes.items()}
        locations = cluster.nodes[FOLLOWER].host.member.identity.locations
        eventually(lambda: all(one.http != "http://none" for one in locations.values()))
        yield clients[FOLLOWER]


def client_of(cluster: Cluster, **options: bool) -> pymongo.MongoClient:
    return pymongo.MongoClient(f"mongodb://{cluster.nodes[PRIMARY].address}", directConnection=True, **options)


@pytest.fixture
def events(cluster: Cluster) -> Iterator[Any]:
    lead_root(cluster, PRIMARY)
    with client_of(cluster) as client:
        client.main.event.drop()
        client.admin.command("shardCollection", "main.event", key={"tenant": "hashed"})
        client.main.event.insert_many([{"_id": n, "tenant": n % 10, "n": 0} for n in range(300)])
        yield client.main.event


@pytest.fixture
def trips(events: Any, monkeypatch: pytest.MonkeyPatch) -> Trips:
    """Gives the steps for which a call waits, other than timestamp grants. Requests that are sent together are one
    step."""
    steps: list[str] = []
    read, prepare, send, pass_on = Coordinator.read, Coordinator._prepare, Requests.ask, Relay._ask

    def reading(self: Coordinator, requests: Any) -> Any:
        steps.extend(["read"] * (self._node != GROUPS))
        return read(self, requests)

    def sending(self: Requests, node: int, method: Any, request: Any) -> Any:
        if method.name in ("settle", "lock", "commit") and (node != self.node or request.group == ROOT):
            steps.append(method.name + " in the root" * (request.group == ROOT))
        return send(self, node, method, request)

    monkeypatch.setattr(Coordinator, "read", reading)
    monkeypatch.setattr(Coordinator, "_prepare", lambda *given: (steps.append("prepare"), prepare(*given))[1])
    monkeypatch.setattr(Requests, "ask", sending)
    monkeypatch.setattr(Relay, "_ask", lambda *given: (steps.append("pass on"), pass_on(*given))[1])

    def of(call: Callable[[], object]) -> list[str]:
        """The fewest of some runs: the first makes plans and notes, and the nodes have work of their own."""
        runs = []
        for _ in range(4):
            events.update_one({"tenant": 0}, ADD)  # at a new snapshot nothing is cached
            steps.clear()
            call()
            runs.append(list(steps))
        return min(runs, key=len)

    return of


def ids_in_another_group(cluster: Cluster) -> Iterator[int]:
    owners = cluster.groups(PRIMARY).refresh().owners
    own = owners[hash_slot_in(TENANT, ["tenant"])]
    return (n for n in itertools.count(1000) if owners[hash_slot_in({"_id": n}, ["_id"])] != own)


def test_a_read_of_mongodb_takes_one_trip(events: Any, trips: Trips) -> None:
    sums = [{"$match": TENANT}, {"$group": {"_id": None, "sum": {"$sum": "$n"}}}]
    assert trips(lambda: list(events.find(TENANT))) == ["read"]
    assert trips(lambda: events.find_one(TENANT | {"_id": 13})) == ["read"]
    assert trips(lambda: list(events.find(TENANT).sort("n").limit(3))) == ["read"]
    assert trips(lambda: events.count_documents(TENANT)) == ["read"]
    assert trips(lambda: list(events.aggregate(sums))) == ["read"]


@pytest.mark.parametrize("is_retryable", [False, True])
def test_a_write_of_mongodb_reads_once_and_spares_the_root(cluster: Cluster, trips: Trips, is_retryable: bool) -> None:
    new = ids_in_another_group(cluster)
    with client_of(cluster, retryWrites=is_retryable) as client:
        events = client.main.event
        assert trips(lambda: events.update_one(TENANT | {"_id": 13}, ADD)) == ["read", "commit"]
        assert trips(lambda: events.insert_one(TENANT | {"_id": next(new)})) == ["read", "prepare", "commit"]


@pytest.mark.parametrize(
    ("key", "document"), [("_id", {"_id": "a"}), ("shop.name", {"_id": 1, "shop": {"name": "a"}})], ids=str
)
def test_a_receipt_lies_with_its_document_under_any_shard_key(
    events: Any, trips: Trips, key: str, document: dict[str, Any]
) -> None:
    other = events.database.other
    events.database.client.admin.command("shardCollection", "main.other", key={key: "hashed"})
    other.insert_one(document)
    assert trips(lambda: other.update_one({key: {"$eq": "a"}}, ADD)) == ["read", "commit"]
    other.drop()


def test_http_reads_in_one_trip_and_passes_writes_on(cluster: Cluster, http: httpx.Client, trips: Trips) -> None:
    def call(method: str, **arguments: object) -> Any:
        return http.post(f"/collections/event/{method}", json=arguments).raise_for_status().json()

    new, old = itertools.tee(ids_in_another_group(cluster))
    assert trips(lambda: call("find", filter=TENANT, sort={"n": 1}, limit=3)) == ["read"]
    assert trips(lambda: call("count_documents", filter=TENANT)) == ["read"]
    assert trips(lambda: call("aggregate", pipeline=[{"$match": TENANT}, {"$count": "n"}])) == ["read"]
    assert trips(lambda: call("update_one", filter=TENANT | {"_id": 13}, update=ADD)) == ["pass on"]
    assert trips(lambda: call("find_one_and_update", filter=TENANT | {"_id": 13}, update=ADD)) == ["pass on"]
    assert trips(lambda: call("insert_one", document=TENANT | {"_id": next(new)})) == ["pass on", "prepare"]
    assert trips(lambda: call("delete_one", filter=TENANT | {"_id": next(old)})) == ["pass on", "prepare"]
    assert call("find_one", filter={"_id": 13})["document"]["n"] == 8


def test_the_trips_of_graphql(cluster: Cluster, http: httpx.Client, trips: Trips) -> None:
    def run(text: str) -> None:
        assert "errors" not in (answer := http.post("/graphql", json={"query": text}).json()), answer

    with cluster.connect() as db:
        db.sql("CREATE TABLE task (org int, id int, n int, PRIMARY KEY (org, id)) PARTITION BY HASH (org)")
        db.sql("INSERT INTO task SELECT n % 10, n, 0 FROM generate_series(0, 99) n")
    new, old = itertools.tee(itertools.count(1000))
    rows, row = "where: {org: {eq: 3}}", "where: {org: {eq: 3}, id: {eq: %d}}"
    assert trips(lambda: run(f"{{ task({row % 13}) {{ n }} }}")) == ["read"]
    assert trips(lambda: run(f"{{ task({rows}, orderBy: {{n: ASC}}, limit: 3) {{ id }} }}")) == ["read"]
    assert trips(lambda: run("{ event(where: {tenant: {eq: 3}}, limit: 3) { n } }")) == ["read"]
    assert trips(lambda: run(f"{{ taskAggregate({rows}) {{ count sum {{ n }} }} }}")) == ["read"]
    for mutation in (
        lambda: f"insertTask(rows: {{org: 3, id: {next(new)}}})",
        lambda: f"updateTask({row % 13}, inc: {{n: 1}})",
        lambda: f"deleteTask({row % next(old)})",
    ):
        assert trips(lambda field=mutation: run(f"mutation {{ {field()} {{ id }} }}")) == ["pass on"]
    assert trips(lambda: run("mutation { updateEvent(where: {tenant: {eq: 3}}, inc: {n: 1}) { n } }")) == ["pass on"]


class TestReceipts:
    """Each copy of a command goes to another node than the one before, which has no memory of the session."""

    @pytest.fixture
    def send(self, cluster: Cluster, events: Any) -> Callable[..., Any]:
        session, nodes = Session(0), itertools.cycle(cluster.nodes.values())

        def send(command: dict[str, Any], number: int) -> dict[str, Any]:
            session.port = int(next(nodes).address.rpartition(":")[2])
            return session.send(command, number)

        assert send(update({"tenant": 9}), 1)["n"] == 1  # this one makes the note
        return send

    def test_a_copy_gets_the_first_answer(self, events: Any, send: Callable[..., Any]) -> None:
        commands = [
            update(TENANT),
            update({"n": 0}),  # it names no tenant, and each copy would find another document
            {"insert": "event", "documents": [TENANT | {"_id": 1000}]},  # a copy fails
            {"insert": "event", "documents": [TENANT, {"tenant": 4}]},  # each copy gets other ids
            {"delete": "event", "deletes": [{"q": TENANT | {"_id": 13}, "limit": 1}]},  # a copy finds nothing
            {"findAndModify": "event", "query": TENANT, "update": {"$set": {"tenant": 5}}},
        ]
        for number, command in enumerate(commands, 2):
            first, after = send(command, number), list(events.find().sort("_id"))
            assert first["ok"] and "writeErrors" not in first
            assert [send(command, number) for _ in range(3)] == [first] * 3
            assert list(events.find().sort("_id")) == after

    def test_a_late_copy_is_refused(self, events: Any, send: Callable[..., Any]) -> None:
        send(update(TENANT), 3)
        assert [send(update(TENANT), 2).get("code") for _ in range(3)] == [225] * 3
        assert events.find_one({"_id": 3})["n"] == 1

    @pytest.mark.parametrize(
        "command", [{"shardCollection": "main.event", "key": {"_id": 1}}, {"unshardCollection": "main.event"}]
    )
    def test_a_copy_finds_its_receipt_after_the_shard_key_has_changed(
        self, events: Any, send: Callable[..., Any], command: dict[str, Any]
    ) -> None:
        for number in (2, 3):
            first = send(update(TENANT | {"_id": 3}), number)
            events.database.client.admin.command(command)
            assert send(update(TENANT | {"_id": 3}), number) == first
        assert events.find_one({"_id": 3})["n"] == 2

    @pytest.mark.parametrize("renewed_s", [-1, 3600])
    def test_copies_at_the_same_time_take_effect_once(
        self, cluster: Cluster, events: Any, monkeypatch: pytest.MonkeyPatch, renewed_s: int
    ) -> None:
        monkeypatch.setattr(receipts, "NOTE_RENEWED_S", renewed_s)
        copies = [Session(int(node.address.rpartition(":")[2])) for node in cluster.nodes.values()]
        insert = {"insert": "event", "documents": [{"tenant": 30}]}  # so that only the receipts conflict
        for copy in copies:
            copy.lsid = copies[0].lsid
        with ThreadPoolExecutor(len(copies)) as threads:
            for number in range(10):
                answers = list(threads.map(lambda copy, number=number: copy.send(insert, number), copies))
                assert {"n": 1, "ok": 1.0} in answers
                assert events.count_documents({"tenant": 30}) == number + 1


def update(filter_: dict[str, Any]) -> dict[str, Any]:
    return {"update": "event", "updates": [{"q": filter_, "u": ADD}]}


@pytest.mark.parametrize(("value", "hash_slot"), [(3, 7), (3.0, 7), ("acme", 17), ({"$in": [3]}, None), ([3], None)])
def test_stored_receipts_stay_where_this_release_has_put_them(value: object, hash_slot: int | None) -> None:
    assert hash_slot_in({"tenant": value}, ["tenant"]) == hash_slot
