"""A snapshot is a moment: it has no transaction that commits later, however early that has begun."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

import psycopg
import pymongo
import pytest

from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions.messages import TimestampGrant
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from tests.support.cluster.lock_clients import lead_root
from tests.support.cluster.servers import spread
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.cluster.tenants import http_of

pytestmark = pytest.mark.slow

LEADER, HOME, OTHER = NODES = 1, 2, 3  # the root's leader, the leader of all groups, and a node that leads nothing
LEVELS = "read committed", "repeatable read", "serializable"
IN_ONE_GROUP, IN_ALL_GROUPS = "UPDATE tally SET n = n + 1 WHERE id = 1", "UPDATE tally SET n = n + 1"
TOTAL = "SELECT sum(n) FROM tally"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("nodes"), durability="none", retention_s=600)) as nodes:
        spread(nodes.begin(3).any)
        lead_root(nodes, LEADER)
        nodes.lead_all_groups(HOME)
        with nodes.connect() as db:
            db.sql("CREATE TABLE tally (id int PRIMARY KEY, n int) PARTITION BY HASH (id)")
            db.sql("INSERT INTO tally SELECT generate_series(1, 20), 0")
            db.sql("CREATE COLLECTION event PARTITION BY HASH (_id)")
        yield nodes


def connect(cluster: Cluster, node: int) -> psycopg.Connection:
    return psycopg.connect(f"postgresql://{cluster.nodes[node].address}/main", autocommit=True, prepare_threshold=0)


@contextmanager
def unseen(cluster: Cluster, query: str = TOTAL) -> Iterator[None]:
    """The block commits a change of the query's result, which no kind of snapshot from before it may have. They read
    only afterwards, since a read makes a group stamp above its snapshot."""
    with (
        connect(cluster, OTHER) as repeatable,
        connect(cluster, LEADER) as serializable,
        connect(cluster, OTHER) as link,
        cluster.connect(OTHER) as db,
        db.transaction() as transaction,
    ):
        repeatable.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1", prepare=False)
        serializable.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1", prepare=False)
        timestamp = transaction.snapshot_timestamp
        yield
        repeatable.execute(f"DECLARE report CURSOR FOR {query}")
        seen = [one.execute(query).fetchone()[0] for one in (repeatable, serializable)]
        seen += [repeatable.execute("FETCH report").fetchone()[0], transaction.sql(query).scalar()]
        seen += link.execute(f"{query} AS OF SYSTEM TIME {timestamp}").fetchone()
        assert len({*seen}) == 1 and link.execute(query).fetchone()[0] not in seen


@pytest.mark.heavy
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("node", NODES)
def test_a_snapshot_lacks_a_later_commit_by_postgresqls_protocol(cluster: Cluster, node: int, level: str) -> None:
    with connect(cluster, node) as link:
        for change in (IN_ONE_GROUP, IN_ONE_GROUP, IN_ONE_GROUP, IN_ALL_GROUPS):  # known texts take the fast path
            link.execute(f"BEGIN ISOLATION LEVEL {level}")
            link.execute(change)
            with unseen(cluster):
                link.execute("COMMIT")


@pytest.mark.parametrize("level", ["read committed", "snapshot", "serializable"])
def test_a_snapshot_lacks_a_later_commit_of_connect(cluster: Cluster, level: str) -> None:
    for node, change in itertools.product((LEADER, HOME), (IN_ONE_GROUP, IN_ALL_GROUPS)):
        with cluster.connect(node) as db:
            transaction = db.transaction(isolation=level)
            transaction.sql(change)
            with unseen(cluster):
                transaction.commit()


def test_a_snapshot_lacks_a_later_commit_by_http(cluster: Cluster) -> None:
    with http_of(cluster.nodes[LEADER]) as http:
        token = http.post("/transactions").json()["transaction"]
        http.post("/sql", json={"sql": IN_ONE_GROUP}, headers={"Phantom-Transaction": token}).raise_for_status()
        with unseen(cluster):
            http.post(f"/transactions/{token}/commit").raise_for_status()


def test_a_snapshot_lacks_a_later_commit_by_mongodbs_protocol(cluster: Cluster) -> None:
    url = f"mongodb://{cluster.nodes[LEADER].address}"
    with pymongo.MongoClient(url, directConnection=True) as client, client.start_session() as session:
        session.start_transaction()
        client.main.event.insert_one({}, session=session)
        with unseen(cluster, "SELECT count(*) FROM event"):
            session.commit_transaction()


def test_a_snapshot_lacks_a_copy_whose_rows_come_later(cluster: Cluster) -> None:
    with connect(cluster, HOME) as link, ExitStack() as copying:
        copy = copying.enter_context(link.cursor().copy("COPY tally FROM STDIN"))
        with unseen(cluster):
            copy.write_row([100, 1])
            copying.close()


@pytest.mark.parametrize("level", LEVELS)
def test_a_commit_fails_if_its_node_loses_its_locks_while_it_waits_for_its_grant(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, level: str
) -> None:
    member = cluster.nodes[HOME].host.member
    grants = member.transactions.agent.grants

    def take(needs_range: bool = False) -> Future[TimestampGrant]:
        if needs_range:
            member.term.end()
        return TimestampGrants.take(grants, needs_range)

    with closing(connect(cluster, HOME)) as link, connect(cluster, OTHER) as other:
        before = other.execute(TOTAL).fetchone()
        link.execute(f"BEGIN ISOLATION LEVEL {level}")
        link.execute(IN_ONE_GROUP)
        with monkeypatch.context() as patch, pytest.raises(psycopg.OperationalError):
            patch.setattr(grants, "take", take)
            link.execute("COMMIT")
        assert other.execute(TOTAL).fetchone() == before
