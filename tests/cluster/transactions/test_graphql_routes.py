"""A mutation that names one tenant is passed on to the leader of that tenant's rows."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import httpx
import pytest

from phantomdb.query.planning.routes import hash_slot_function
from phantomdb.query.values import Kind
from phantomdb.server import relay
from tests.support.cluster.servers import Nearby, eventually
from tests.support.cluster.tenants import TABLES, http_of, sharded_nodes, tenants_at

pytestmark = pytest.mark.slow

MORE = """
CREATE TABLE ticket (id bigserial PRIMARY KEY, shop text, note text) PARTITION BY HASH (shop);
CREATE FUNCTION clear(tenant integer) RETURNS void LANGUAGE plpgsql AS
    $$ BEGIN UPDATE task SET note = NULL WHERE org = tenant; END $$"""
UPSERT = "mutation ($rows: [TaskSet!]!) { upsertTask(rows: $rows) { id } }"
Cluster = tuple[list[Nearby], httpx.Client]
Offers = Callable[..., list[int]]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The nodes, and a client of the first."""
    with ExitStack() as stack:
        nodes = stack.enter_context(sharded_nodes(tmp_path_factory.mktemp("nodes")))
        client, *_ = [stack.enter_context(http_of(node)) for node in nodes]
        member = nodes[0].host.member
        assert member is not None
        eventually(lambda: all(one.http != "http://none" for one in member.identity.locations.values()))
        client.post("/sql", json={"sql": f"{TABLES};{MORE}"}).raise_for_status()
        yield nodes, client


def post(cluster: Cluster, text: str, **variables: object) -> Any:
    return cluster[1].post("/graphql", json={"query": text, "variables": variables}).json()


@pytest.fixture
def offers(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Offers:
    """Gives the hash slots that the relay is told in the second run of a text."""
    told, offer = list[int](), relay._offer
    monkeypatch.setattr(relay, "_offer", lambda *given: (told.append(given[1]), offer(*given)))

    def of(text: str, **variables: object) -> list[int]:
        for _ in range(2):
            told.clear()
            assert list(answer := post(cluster, text, **variables)) == ["data"], answer
        return told

    return of


def hash_slot(kind: Kind, value: object) -> int:
    return hash_slot_function([int(kind)])([value])


@pytest.mark.parametrize(
    "field",
    [
        "insertTask(rows: [{org: $org, id: 9}, {org: 0, id: 9}]) { id } deleteTask(where: {id: {eq: 9}}) { id }",
        "upsertTask(rows: {org: $org, id: 0}) { id }",
        "updateTask(where: {org: {eq: $org}}, inc: {n: 1}) { id }",
        "deleteTask(where: {and: [{id: {lt: 0}}, {org: {eq: $org}}]}) { id }",
        "updateTaskByOrgAndId(org: $org, id: 1, inc: {n: 1}) { id }",
        "deletePlanById(id: 2) { id } deleteTaskByOrgAndId(org: $org, id: 1) { id }",
        "clear(tenant: $org)",
    ],
)
def test_a_mutation_names_its_tenant(cluster: Cluster, offers: Offers, field: str) -> None:
    for org in map(next, map(tenants_at, cluster[0])):
        assert offers(f"mutation ($org: Int!) {{ {field} }}", org=org) == [hash_slot(Kind.INT, org)]
        assert offers(f"mutation {{ {field.replace('$org', str(org))} }}") == [hash_slot(Kind.INT, org)]


def test_a_tenant_that_only_a_policy_names_is_routed(cluster: Cluster, offers: Offers) -> None:
    nodes, client = cluster
    claim = "(current_setting('request.jwt.claims')::jsonb ->> 'org')::int"
    text = f"""CREATE TABLE memo (org int DEFAULT {claim}, id int, n int, PRIMARY KEY (org, id))
                   PARTITION BY HASH (org);
               CREATE ROLE member; GRANT ALL ON memo TO member; ALTER TABLE memo ENABLE ROW LEVEL SECURITY;
               CREATE POLICY own ON memo USING (org = {claim})"""
    client.post("/sql", json={"sql": text}).raise_for_status()
    headers = client.headers.copy()
    try:
        for org in map(next, map(tenants_at, nodes)):
            client.headers.update({"PhantomDB-Role": "member", "PhantomDB-Claims": f'{{"org": {org}}}'})
            for field in (
                "updateMemo(where: {id: {eq: 1}}, inc: {n: 1}) { id }",
                "insertMemo(rows: {id: 1}) { id } deleteMemo(where: {id: {eq: 1}}) { id }",
            ):
                assert offers(f"mutation {{ {field} }}") == [hash_slot(Kind.INT, org)]
    finally:
        client.headers = headers


def test_a_key_without_the_tenant_names_its_entry(offers: Offers) -> None:
    assert offers('mutation { insertTicket(rows: {shop: "a"}) { id } }') == [hash_slot(Kind.TEXT, "a")]
    assert offers("mutation { deleteTicketById(id: 7) { id } }") == [hash_slot(Kind.INT, 7)]


@pytest.mark.parametrize(
    "text",
    [
        "query mutation { task(where: {org: {eq: 1}}) { id } }",
        "mutation { deleteTask(where: {org: {lt: 0}}) { id } }",
        "mutation { deleteTask(where: {or: [{org: {eq: -1}}, {org: {eq: -2}}]}) { id } }",
        "mutation { insertTask(rows: []) { id } }",
        "mutation { deletePlanById(id: 2) { id } }",
    ],
)
def test_other_operations_stay(offers: Offers, text: str) -> None:
    assert offers(text) == []


def test_the_loop_checks_no_large_variables(offers: Offers) -> None:
    rows = [{"org": -5, "id": number} for number in range(100)]
    assert offers(UPSERT, rows=rows[:10]) == [hash_slot(Kind.INT, -5)]
    assert offers(UPSERT, rows=rows) == []


def test_errors_are_those_of_any_node(cluster: Cluster) -> None:
    text, org = (
        "mutation ($org: Int!) { insertTask(rows: {org: $org, id: -1}) { id } }",
        next(tenants_at(cluster[0][1])),
    )
    assert post(cluster, text, org=org) == {"data": {"insertTask": [{"id": -1}]}}
    assert post(cluster, text, org=org)["errors"][0]["extensions"]["code"] == "unique_violation"
    assert "$org" in post(cluster, text, org="a")["errors"][0]["message"]


def test_a_route_follows_the_definition(cluster: Cluster, offers: Offers) -> None:
    text = "mutation { insertPair(rows: {a: 1, b: 2}) { a } }"
    for column, value in (("a", 1), ("b", 2)):
        table = f"DROP TABLE IF EXISTS pair; CREATE TABLE pair (a int, b int) PARTITION BY HASH ({column})"
        cluster[1].post("/sql", json={"sql": table}).raise_for_status()
        assert offers(text) == [hash_slot(Kind.INT, value)]
