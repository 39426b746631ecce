"""A connection is cut before or after the commit of a write, in every protocol and every kind of deployment: the write
happens once, or the error says that its outcome is unknown.

    client --> relay --> the node that is asked --> relay --> the leader, or the worker that has the transaction
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from functools import lru_cache, partial
from itertools import count
from pathlib import Path
from typing import NamedTuple

import bson
import httpx
import psycopg
import pyarrow as pa
import pymongo
import pytest
from pyarrow import flight

import phantomdb
from phantomdb.core.errors import GroupUnavailable
from phantomdb.core.storage.file_names import ATTACHED
from phantomdb.frontends.flight import messages
from phantomdb.query.plugins import frontend
from phantomdb.query.values import Kind
from phantomdb.server import ServerOptions
from phantomdb.server.admission.admission import Admission
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.remote_sessions.links import Links
from phantomdb.server.rpc import RpcServer
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread, status
from tests.support.cluster.tenants import http_of, lead_everywhere, tenants_at
from tests.support.server.relays import Relay, Trap
from tests.support.server.served import serving
from tests.support.server.workers import with_workers
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow

# A second run of any write below would succeed, and be counted. log() is also the name of a function that only reads.
TABLES = """
CREATE TABLE entry (tenant int, id uuid DEFAULT gen_random_uuid(), mark text, PRIMARY KEY (tenant, id))
    PARTITION BY HASH (tenant);
CREATE FUNCTION log(tenant int, mark text, unused int) RETURNS text LANGUAGE plpgsql AS
    $$ BEGIN INSERT INTO entry (tenant, mark) VALUES (log.tenant, log.mark); RETURN 'written'; END $$"""
INSERT, SELECT = "INSERT INTO entry (tenant, mark) VALUES ({}, {})", "SELECT log({}, {}, 0)"
LINKS = "client", "inner"


class Deployment:
    """The relays in front of the node that clients ask, and all others. Another node leads the tenants, if there is
    one. `url` leads past the relays."""

    url: str
    node: Relay
    http: Relay
    flight: Relay
    row_tenant = document_tenant = 1

    def __init__(self, stack: ExitStack, folder: Path, kind: str) -> None:
        self._stack, self.relays = stack, list[Relay]()
        (self._start_server if kind in ("server", "workers") else self._start_nodes)(folder, kind)
        self.db = stack.enter_context(phantomdb.connect(self.url))
        self.db.sql(TABLES)
        with pymongo.MongoClient(self.url.replace("phantomdb", "mongodb"), directConnection=True) as client:
            client.admin.command("shardCollection", "main.counter", key={"tenant": "hashed"})
            client.main.counter.insert_one({"tenant": self.document_tenant})

    def _relay(self, port: int | str) -> Relay:
        self.relays.append(self._stack.enter_context(closing(Relay(port))))
        return self.relays[-1]

    def _start_server(self, folder: Path, kind: str) -> None:
        if kind == "workers":
            served = self._stack.enter_context(with_workers(folder, 2, "--flight-port", "0"))
            process, http, self.url = served.process, served.url, served.node_url
            until(lambda: served.metric("phantomdb_workers ") == 2)
            for path in (folder / ATTACHED).glob("*/http"):
                self._relay(str(path))
        else:
            process, http = self._stack.enter_context(serving(folder, "--node-port", "0", "--flight-port", "0"))
            self.url = process.stdout.readline().split()[-1]
        urls = self.url, http, process.stdout.readline()
        self.node, self.http, self.flight = (self._relay(_port(url)) for url in urls)

    def _start_nodes(self, folder: Path, kind: str) -> None:
        nodes, fronts = list[Nearby](), list[tuple[Relay, Relay]]()
        for number in (1, 2, 3):
            nodes.append(Nearby(folder / str(number), nodes[0].address if nodes else None, durability="none"))
            self._stack.callback(nodes[-1].close)
        eventually(lambda: are_equal(nodes[0], 3))
        if kind == "shards":
            spread(nodes[0])
            lead_everywhere(nodes)
        identities = [node.host.member.identity for node in nodes]
        for node, identity in zip(nodes, identities, strict=True):  # nodes find each other at their relays
            http = self._stack.enter_context(http_of(node))
            fronts.append((self._relay(_port(node.address)), self._relay(http.base_url.port)))
            peer = identity.locations[identity.replica].peer
            identity.move(peer, fronts[-1][0].address, f"http://{fronts[-1][1].address}")
        eventually(lambda: all(identity.locations == identities[0].locations for identity in identities))
        leader = status(nodes[0])["leader"] - 1
        host, (self.node, self.http) = nodes[leader - 1].host, fronts[leader - 1]
        admission = self._stack.enter_context(closing(Admission.of_folder(folder, ServerOptions())))
        port = self._stack.enter_context(closing(RpcServer(frontend("flight"), "127.0.0.1", 0)))
        self._stack.enter_context(port.serving(host.database, admission, b"a secret of the tests", host))
        self.flight, self.url = self._relay(port.port), f"phantomdb://{nodes[leader].address}"
        if kind == "shards":
            self.row_tenant, self.document_tenant = (next(tenants_at(nodes[leader], k)) for k in (Kind.INT, Kind.ANY))

    def set_trap(self, trap: Trap) -> None:
        for relay in self.relays:
            relay.trap = trap

    def writes_of(self, mark: str) -> int:
        rows: int = self.db.sql("SELECT count(*) FROM entry WHERE mark = ?", [mark]).scalar()
        return rows + self.db.collection("counter").find_one({}).get(mark, 0)


def _port(url: str) -> int:
    return int(url.rpartition(":")[2])


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Deployment]]:
    """Gives the deployment of a kind, and keeps it until another is asked for."""

    @lru_cache(maxsize=1)
    def deploy(kind: str) -> Deployment:
        stack.close()
        return Deployment(stack, tmp_path_factory.mktemp("d"), kind)

    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        patch.setattr(Links, "avoid", lambda *_: None)  # the next case needs the same way
        yield deploy


# -------------------------------------------------------------------- clients, each of which gives a function to write

Write = Callable[[str], object]  # takes the mark


@contextmanager
def own_sql(text: str, at: Deployment) -> Iterator[Write]:
    with phantomdb.connect(at.node.url) as db:
        yield lambda mark: db.sql(text.format("?", "?"), [at.row_tenant, mark])


@contextmanager
def own_documents(at: Deployment) -> Iterator[Write]:
    with phantomdb.connect(at.node.url) as db:
        yield lambda mark: db.collection("counter").update_one({"tenant": at.document_tenant}, {"$inc": {mark: 1}})


@contextmanager
def postgres(text: str, at: Deployment) -> Iterator[Write]:
    with psycopg.connect(f"postgresql://{at.node.address}/main", autocommit=True, prepare_threshold=None) as link:
        yield lambda mark: link.execute(text.format(at.row_tenant, f"'{mark}'"))


@contextmanager
def postgres_transaction(at: Deployment) -> Iterator[Write]:
    def write(mark: str) -> None:  # only the COMMIT has the mark in one piece
        link.execute("BEGIN; " + INSERT.format(at.row_tenant, f"'{mark[0]}' || '{mark[1:]}'"))
        link.execute(f"COMMIT -- {mark}")

    with psycopg.connect(f"postgresql://{at.node.address}/main", autocommit=True) as link:
        yield write


@contextmanager
def mongodb(at: Deployment, *, retries: bool) -> Iterator[Write]:
    def write(mark: str) -> None:
        command = {"update": "counter", "updates": [{"q": {"tenant": at.document_tenant}, "u": {"$inc": {mark: 1}}}]}
        if retries:  # as PyMongo does by itself, but only at a primary
            command["txnNumber"] = bson.Int64(next(numbers))
            with suppress(pymongo.errors.AutoReconnect):
                client.main.command(command, session=session)
                return
        assert client.main.command(command, session=session)["nModified"] == 1

    numbers = count(1)
    with (
        pymongo.MongoClient(f"mongodb://{at.node.address}", directConnection=True) as client,
        client.start_session() as session,
    ):
        yield write


def http_client(at: Deployment) -> httpx.Client:
    def require_success(answer: httpx.Response) -> None:
        if b'"error' in answer.read() or answer.is_error:
            raise httpx.HTTPStatusError(answer.text, request=answer.request, response=answer)

    hooks = {"response": [require_success]}
    return httpx.Client(base_url=f"http://{at.http.address}", timeout=PATIENCE_S, verify=False, event_hooks=hooks)


@contextmanager
def http_sql(text: str, at: Deployment) -> Iterator[Write]:
    with http_client(at) as client:
        yield lambda mark: client.post("/sql", json={"sql": text.format("?", "?"), "parameters": [at.row_tenant, mark]})


@contextmanager
def http_transaction(at: Deployment) -> Iterator[Write]:
    def write(mark: str) -> None:
        with http_client(at) as client, http_client(at) as other:  # workers get connections in turn
            token = client.post("/transactions", json={}).json()["transaction"]
            text = INSERT.format(at.row_tenant, f"'{mark[0]}' || '{mark[1:]}'")
            client.post("/sql", json={"sql": text}, headers={"Phantom-Transaction": token})
            other.post(f"/transactions/{token}/commit", headers={"Mark": mark})

    yield write


@contextmanager
def http_documents(at: Deployment) -> Iterator[Write]:
    with http_client(at) as client:
        path, tenant = "/collections/counter/update_one", {"tenant": at.document_tenant}
        yield lambda mark: client.post(path, json={"filter": tenant, "update": {"$inc": {mark: 1}}})


@contextmanager
def http_graphql(at: Deployment) -> Iterator[Write]:
    text = "mutation ($tenant: Int!, $mark: String) { insertEntry(rows: {tenant: $tenant, mark: $mark}) { id } }"
    with http_client(at) as client:
        tenant = {"tenant": at.row_tenant}
        yield lambda mark: client.post("/graphql", json={"query": text, "variables": tenant | {"mark": mark}})


@contextmanager
def arrow_flight(text: str, at: Deployment) -> Iterator[Write]:
    def write(mark: str) -> None:
        name = "CommandStatementQuery" if text is SELECT else "CommandStatementUpdate"
        command = messages.pack(name, query=text.format(at.row_tenant, f"'{mark}'"))
        if text is SELECT:
            for endpoint in client.get_flight_info(flight.FlightDescriptor.for_command(command)).endpoints:
                client.do_get(endpoint.ticket).read_all()
        else:
            writer, answers = client.do_put(flight.FlightDescriptor.for_command(command), pa.schema([]))
            with writer:
                writer.done_writing()
                answers.read()

    with flight.connect(f"grpc://{at.flight.address}") as client:
        yield write


class Client(NamedTuple):
    """`forwarded_on`: where the asked node sends the write on. `resends`: the links on which a receipt lets it be sent
    again, so that the program gets no error. A worker does not: it loses a link only with the transaction."""

    connect: Callable[[Deployment], AbstractContextManager[Write]]
    forwarded_on: tuple[str, ...] = ()
    resends: tuple[str, ...] = ()


CLIENTS = {
    "connect insert": Client(partial(own_sql, INSERT), resends=("client",)),
    "connect select": Client(partial(own_sql, SELECT), resends=("client",)),
    "connect documents": Client(own_documents, resends=("client",)),
    "postgres insert": Client(partial(postgres, INSERT), ("shards",)),
    "postgres select": Client(partial(postgres, SELECT), ("shards",)),
    "postgres transaction": Client(postgres_transaction, ("shards",)),
    "mongodb": Client(partial(mongodb, retries=False)),
    "mongodb retryable": Client(partial(mongodb, retries=True), resends=("client",)),
    "http insert": Client(partial(http_sql, INSERT), ("shards",)),
    "http select": Client(partial(http_sql, SELECT), ("shards",)),
    "http transaction": Client(http_transaction, ("workers", "cluster", "shards"), ("inner",)),
    "http documents": Client(http_documents, ("shards",)),
    "graphql": Client(http_graphql, ("shards",)),
    "flight insert": Client(partial(arrow_flight, INSERT)),
    "flight select": Client(partial(arrow_flight, SELECT)),
}


def says_unknown(error: BaseException, link: str) -> bool:
    """A driver reports the loss of its own connection, which promises nothing. Else the server must use its code."""
    if link == "client":
        lost = httpx.TransportError, pymongo.errors.AutoReconnect, flight.FlightUnavailableError
        return isinstance(error, lost) or (isinstance(error, psycopg.OperationalError) and error.sqlstate is None)
    return isinstance(error, psycopg.errors.TransactionResolutionUnknown) or '"code":"commit_unknown"' in str(error)


@pytest.mark.parametrize("moment", ["before", "during", "after"])
@pytest.mark.parametrize(
    ("kind", "name", "link"),
    [
        (kind, name, link)
        for kind in ("server", "workers", "cluster", "shards")
        for name, client in CLIENTS.items()
        for link in LINKS
        if link == "client" or kind in client.forwarded_on
    ],
)
def test_a_write_happens_once_or_its_error_says_unknown(
    deployed: Callable[[str], Deployment], kind: str, name: str, link: str, moment: str
) -> None:
    """A request that is cut off "before" reaches the server late, after any repetition of it. "During" is as soon as
    it has been passed on."""

    def takes_its_way() -> bool:
        passed: list[object] = []
        at.set_trap(Trap(lambda data: _is_write(data, "earlier") and bool(passed.append(data)), holds=False))
        write("earlier")
        return len(passed) > LINKS.index(link)

    at, client, mark, links = deployed(kind), CLIENTS[name], f"m{secrets.token_hex(8)}", iter(LINKS)
    trap = Trap(lambda data: _is_write(data, mark) and next(links) == link, holds=moment == "before")
    with ThreadPoolExecutor(1) as thread, client.connect(at) as write, ExitStack() as stack:
        for _ in range(3):  # until its route and its fast path are known
            until(takes_its_way)
        at.set_trap(trap)
        stack.callback(trap.release)
        writing = thread.submit(write, mark)
        until(lambda: trap.client or writing.done())
        assert trap.client is not None, f"the write has not passed this link: {writing.exception()!r}"
        if moment == "after":
            until(lambda: at.writes_of(mark))
        trap.cut()
        if (error := writing.exception(PATIENCE_S)) is None:
            assert at.writes_of(mark) == 1
        elif (link in client.resends and (kind, link) != ("workers", "inner")) or not says_unknown(error, link):
            raise error
    assert at.writes_of(mark) <= 1


def test_a_resent_write_waits_for_the_group_that_has_its_receipt(
    deployed: Callable[[str], Deployment], monkeypatch: pytest.MonkeyPatch
) -> None:
    def take_later(calls: Calls, fence: bytes | None) -> None:
        if fence is not None and failures:
            raise failures.pop()
        take(calls, fence)

    at, take, failures = deployed("shards"), Calls._take_receipts, [GroupUnavailable(), GroupUnavailable()]
    monkeypatch.setattr(Calls, "_take_receipts", take_later)
    at.set_trap(trap := Trap(partial(_is_write, mark="waiting"), holds=False))
    with ThreadPoolExecutor(1) as thread, own_sql(INSERT, at) as write:
        writing = thread.submit(write, "waiting")
        until(lambda: at.writes_of("waiting"))
        trap.cut()
        writing.result(PATIENCE_S)
    assert not failures and at.writes_of("waiting") == 1


def _is_write(data: bytes, mark: str) -> bool:
    return mark.encode() in data and b"\xa5route" not in data  # connect() asks for a route with the same parameters
