"""One cluster for each way in which tables may lie, and clients that stay at their nodes."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from contextlib import ExitStack, closing

import pytest

import phantomdb
from phantomdb.client.database import RemoteDatabase
from phantomdb.server.cluster.member import Member
from tests.support.cluster.lock_clients import AT_THEIR_ROWS, Clients, NodeClient, lead_root
from tests.support.cluster.servers import spread
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.lock_schedules import SETUP

# way: the tables that are sharded, and the nodes of a test's clients. Node 1 leads the root.
WAYS = {
    "followers": ((), (2, 3, 1)),
    "spread": (("account", "entry", "note"), (2, 3, 1)),
    "leader first": ((), (1, 2, 3)),
    AT_THEIR_ROWS: (("account", "entry", "note"), (2,)),
    "spread children": (("entry",), (1, 2, 3)),
}
QUICK = "followers", "spread"


@pytest.fixture(
    scope="module", params=[pytest.param(way, marks=[pytest.mark.long] * (way not in QUICK)) for way in WAYS]
)
def way(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def cluster(way: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with (
        closing(Cluster(tmp_path_factory.mktemp("nodes"), durability="none")) as made,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setattr(Member, "keeps", lambda *_: True)
        made.begin(3)
        if WAYS[way][0]:
            spread(made.any)
        if way == AT_THEIR_ROWS:
            made.lead_all_groups(2)
        yield made


@pytest.fixture
def db(cluster: Cluster, way: str) -> Iterator[RemoteDatabase]:
    lead_root(cluster, 1)
    with cluster.connect(3) as made:
        made.sql("DROP SCHEMA IF EXISTS public, side CASCADE; DROP ROLE IF EXISTS guest, staff; CREATE SCHEMA public")
        made.sql(SETUP + "".join(f"ALTER TABLE {table} PARTITION BY HASH (id);" for table in WAYS[way][0]))
        yield made


@pytest.fixture
def client(db: phantomdb.Database, cluster: Cluster, way: str) -> Iterator[Clients]:
    nodes = itertools.cycle(WAYS[way][1])
    with ExitStack() as stack:
        yield lambda: stack.enter_context(closing(NodeClient(cluster, next(nodes))))


@pytest.fixture
def one(client: Clients) -> NodeClient:
    return client()


@pytest.fixture
def two(client: Clients) -> NodeClient:
    return client()
