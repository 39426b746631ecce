"""SQL over HTTP that names one tenant is passed on to the leader of that tenant's rows."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from types import SimpleNamespace
from typing import Any, cast

import httpx
import pytest
from starlette.requests import ClientDisconnect

from phantomdb.core.errors import GroupUnavailable, NotLeader
from phantomdb.frontends.sql.routines import transactions
from phantomdb.query.planning.routes import hash_slot_function
from phantomdb.query.values import Kind
from phantomdb.server import relay
from phantomdb.server.cluster.member import Member
from phantomdb.server.delivery import Delivery
from phantomdb.server.parts import DECLARATIONS
from phantomdb.server.requests.transactions import TransactionBusy, Transactions
from phantomdb.server.service import Service
from phantomdb.server.users.tickets import Ticket
from tests.support.cluster.servers import Nearby, eventually, status
from tests.support.cluster.tenants import HERE, TABLES, http_of, number_of, sharded_nodes, tenants_at
from tests.support.server.grid import Rows

WHERE = f"SELECT {HERE} FROM (SELECT count(*) FROM task WHERE org = :org) AS rows"
INSERT = f"INSERT INTO task (org, id) VALUES (?, ?) RETURNING {HERE}"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[list[Nearby], httpx.Client]]:
    """The nodes, and a client of the first."""
    with ExitStack() as stack:
        nodes = stack.enter_context(sharded_nodes(tmp_path_factory.mktemp("nodes")))
        client, *_ = [stack.enter_context(http_of(node)) for node in nodes]
        member = nodes[0].host.member
        assert member is not None
        eventually(lambda: all(one.http != "http://none" for one in member.identity.locations.values()))
        post(client, TABLES)
        yield nodes, client


def post(client: httpx.Client, text: str, parameters: Any = (), **more: Any) -> Any:
    return client.post("/sql", json={"sql": text, "parameters": parameters, **more}).json()


def test_sql_runs_at_the_leader_of_its_rows(cluster: tuple[list[Nearby], httpx.Client]) -> None:
    nodes, client = cluster
    for node in nodes:
        org, there = next(tenants_at(node)), [[number_of(node)]]
        assert post(client, WHERE, {"org": org})["rows"] == there
        assert post(client, INSERT, [org, 1])["rows"] == there
        assert post(client, f"DELETE FROM task WHERE org = {org}; SELECT {HERE}")["rows"] == there
        assert post(client, INSERT, [org, None])["error"]["code"] == "not_null_violation"


def test_any_node_edits_the_rows_of_any_group(cluster: tuple[list[Nearby], httpx.Client]) -> None:
    nodes, client = cluster
    post(client, "CREATE COLLECTION note; INSERT INTO note (_id, n) VALUES (1, 0)")
    for number, (asked, holder) in enumerate(zip(nodes, [*nodes[1:], nodes[0]], strict=True)):
        org = next(tenants_at(holder))
        member = asked.host.member
        with httpx.Client(base_url=member.identity.locations[member.replica].http, timeout=30, verify=False) as own:
            tasks, notes = Rows(own, "task"), Rows(own, "note")
            assert not tasks.send("insert", cells={"org": str(org), "id": "71"})["conflict"]
            (row,) = tasks.read(filter="id = 71")["rows"]
            (moved,) = tasks.update(row, "id", "71", "72")["now"]["rows"]
            assert tasks.delete(row)["conflict"] and not tasks.delete(moved)["conflict"]
            (note,) = notes.read()["rows"]
            assert not notes.update(note, "n", str(number), str(number + 1))["conflict"]
            assert notes.update(note, "n", str(number), "0")["conflict"]
    assert post(client, "SELECT count(*) FROM task WHERE id IN (71, 72)")["rows"] == [[0]]


def test_a_tenant_that_only_a_policy_names_is_routed(
    cluster: tuple[list[Nearby], httpx.Client], monkeypatch: pytest.MonkeyPatch
) -> None:
    def as_member(org: object, text: str, parameters: object = ()) -> Any:
        headers = {"PhantomDB-Role": "member", "PhantomDB-Claims": json.dumps({"org": org})}
        return client.post("/sql", json={"sql": text, "parameters": parameters}, headers=headers).json()

    nodes, client = cluster
    post(
        client,
        """CREATE TABLE memo (org int PRIMARY KEY, n int) PARTITION BY HASH (org);
           CREATE ROLE member; GRANT ALL ON memo TO member; ALTER TABLE memo ENABLE ROW LEVEL SECURITY;
           CREATE POLICY own ON memo USING (org = (current_setting('request.jwt.claims')::jsonb ->> 'org')::int)""",
    )
    told, offer, update = list[int](), relay._offer, "UPDATE memo SET n = ? RETURNING org"
    monkeypatch.setattr(relay, "_offer", lambda *given: (told.append(given[1]), offer(*given)))
    for org in map(next, map(tenants_at, nodes)):
        for text in ("INSERT INTO memo VALUES (?) RETURNING org", update):
            told.clear()
            assert as_member(org, text, [org])["rows"] == [[org]]
            assert told == [hash_slot_function([int(Kind.INT)])([org])]
    assert as_member("no number", update, [1])["error"]["code"] == "invalid_text_representation"


def test_a_body_that_is_cut_short_is_not_passed_on_as_whole() -> None:
    messages = iter([{"type": "http.request", "body": b"1\n", "more_body": True}, {"type": "http.disconnect"}])

    async def receive() -> Any:
        return next(messages)

    with pytest.raises(ClientDisconnect):
        asyncio.run(relay._Body(receive).begin())


@pytest.mark.parametrize("has_left", [False, True])
def test_a_request_ends_with_its_client_or_its_node(monkeypatch: pytest.MonkeyPatch, has_left: bool) -> None:
    monkeypatch.setattr(relay, "SILENT_S", 60 if has_left else 0.01)
    body: Any = SimpleNamespace(left=partial(asyncio.sleep, 0 if has_left else 3600))
    with pytest.raises(ClientDisconnect) if has_left else ExitStack():
        asyncio.run(asyncio.wait_for(relay._unless_gone(asyncio.sleep(3600), body, lambda: has_left), 60))


def test_a_user_keeps_no_ticket_at_the_first_node(
    cluster: tuple[list[Nearby], httpx.Client], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def admit(service, request):
        events.append("open")
        ticket = Ticket(service.allowances.of("ada"), partial(events.append, "close"), 1 << 30)
        request.scope["state"]["ticket"] = ticket
        return service.caller(request)

    (nodes, client), events = cluster, list[str]()
    monkeypatch.setattr(Service, "admit", admit)
    post(client, WHERE, {"org": next(tenants_at(nodes[1]))})
    assert events[:3] == ["open", "close", "open"]


def test_the_pages_of_its_result_come_from_there(cluster: tuple[list[Nearby], httpx.Client]) -> None:
    nodes, client = cluster
    org = next(tenants_at(nodes[1]))
    post(client, "INSERT INTO task (org, id) SELECT ?, generate_series(11, 13)", [org])
    first = post(client, f"SELECT id, {HERE} FROM task WHERE org = ? AND id > 10 ORDER BY id", [org], limit=2)
    rows = first["rows"] + client.get(first["next"]).json()["rows"]
    assert rows == [[number, number_of(nodes[1])] for number in (11, 12, 13)]


def test_a_node_that_refuses_leaves_the_statement_to_the_first(
    cluster: tuple[list[Nearby], httpx.Client], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def as_an_older_node(self: relay.Relay, attempt: Any, *rest: Any) -> None:
        attempt.mark = "unknown"
        await ask(self, attempt, *rest)

    (nodes, client), ask = cluster, relay.Relay._ask
    monkeypatch.setattr(relay.Relay, "_ask", as_an_older_node)
    assert post(client, INSERT, [next(tenants_at(nodes[2])), 2])["rows"] == [[number_of(nodes[0])]]


def test_only_a_read_runs_again_when_its_answer_is_lost(
    cluster: tuple[list[Nearby], httpx.Client], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def lose(_self: relay.Relay, attempt: Any, *_rest: Any) -> None:
        attempt.delivery = Delivery.UNKNOWN

    nodes, client = cluster
    org = next(tenants_at(nodes[2]))
    monkeypatch.setattr(relay.Relay, "_ask", lose)
    assert post(client, WHERE, {"org": org})["rows"] == [[number_of(nodes[0])]]
    assert post(client, INSERT, [org, 3])["error"]["code"] == "commit_unknown"


@pytest.mark.slow
@pytest.mark.parametrize("then", ["is not reached", "is busy", "is busy once"])
def test_a_commit_that_is_sent_again_is_never_said_to_have_done_nothing(
    cluster: tuple[list[Nearby], httpx.Client], monkeypatch: pytest.MonkeyPatch, then: str
) -> None:
    async def lose_first(self: relay.Relay, attempt: Any, *rest: Any) -> None:
        attempts.append(attempt)
        if len(attempts) == 1:
            attempt.delivery = Delivery.UNKNOWN
        elif then != "is not reached":
            await ask(self, attempt, *rest)

    def take_later(transactions, token, caller):
        if then == "is busy" or len(attempts) == 2:
            raise TransactionBusy
        return take(transactions, token, caller)

    (nodes, client), ask, take, attempts = cluster, relay.Relay._ask, Transactions.take, list[object]()
    follower = nodes[0].host.member.identity.locations[status(nodes[0])["leader"] % 3 + 1].http
    token = client.post("/transactions", json={}).json()["transaction"]
    monkeypatch.setattr(relay.Relay, "_ask", lose_first)
    monkeypatch.setattr(Transactions, "take", take_later)
    monkeypatch.setattr(relay, "SEARCH_S", 60 if then == "is busy once" else 0.05)
    answer = client.post(f"{follower}/transactions/{token}/commit")
    assert '"committed"' in answer.text if then == "is busy once" else "commit_unknown" in answer.text


@pytest.mark.parametrize(("org", "error"), [(-1, NotLeader), (-2, GroupUnavailable)])
def test_a_block_that_has_committed_does_not_run_again_before_its_node_hears_of_the_election(
    cluster: tuple[list[Nearby], httpx.Client], monkeypatch: pytest.MonkeyPatch, org: int, error: type[Exception]
) -> None:
    def fail_once(_frame: object) -> None:
        monkeypatch.undo()
        raise error

    _, client = cluster
    monkeypatch.setattr(transactions, "_follow", fail_once)
    answer = post(client, f"DO $$ BEGIN INSERT INTO task VALUES ({org}, nextval('task_n_seq')); COMMIT; END $$")
    assert post(client, "SELECT count(*) FROM task WHERE org = ?", [org])["rows"] == [[1]]
    assert answer["error"]["code"] == "commit_unknown"


@pytest.mark.parametrize(
    ("is_sharded", "headers", "is_repeated"),
    [
        (False, [], True),
        (True, [], False),
        (True, [(b"phantom-transaction", b"token")], True),
        (True, [(b"idempotency-key", b"k")], True),
    ],
)
def test_the_log_of_the_root_does_not_prove_that_groups_have_committed_nothing(
    is_sharded: bool, headers: list[tuple[bytes, bytes]], is_repeated: bool
) -> None:
    member = cast("Member", SimpleNamespace(is_sharded=is_sharded, has_ended_at=lambda *_: True))
    scope = {"method": "POST", "path": "/import", "headers": headers}
    scope["state"] = {"headers": {name.decode(): value.decode() for name, value in headers}}
    scope["state"]["traits"] = DECLARATIONS.of(scope)
    assert asyncio.run(relay._is_idempotent(member, relay._Attempt("", 1, 1), scope)) == is_repeated


def test_the_links_are_closed_before_the_server_hears_of_its_end() -> None:
    events: list[str] = []

    async def note(event: str) -> None:
        events.append(event)

    async def application(_scope: Any, _receive: Any, send: Any) -> None:
        for step in ("startup", "shutdown"):
            await send({"type": f"lifespan.{step}.complete"})

    stopping: Any = relay.Relay(application, cast("Any", None))
    stopping._upstreams = SimpleNamespace(close=partial(events.append, "closed"))
    asyncio.run(stopping({"type": "lifespan"}, None, lambda message: note(message["type"])))
    assert events == ["lifespan.startup.complete", "closed", "lifespan.shutdown.complete"]
