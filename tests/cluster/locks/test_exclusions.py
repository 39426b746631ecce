"""Exclusion constraints hold at the nodes of a cluster, on sharded tables too, and under a new leader."""

from __future__ import annotations

import pytest

from phantomdb.client.database import RemoteDatabase
from phantomdb.core.errors import RetryableConflict
from phantomdb.query.errors import ExclusionViolation
from tests.support.cluster.lock_clients import Clients, lead_root
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.exclusion_schedules import SCHEDULES, TABLE, book

pytestmark = pytest.mark.long
globals().update(SCHEDULES)


@pytest.fixture(autouse=True)
def booking(db: RemoteDatabase, way: str) -> None:
    db.sql(TABLE + " PARTITION BY HASH (id)" * way.startswith("spread"))


def test_a_new_leader_refuses_to_book_a_room_twice(
    cluster: Cluster, client: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("phantomdb.cluster.transactions.draining.PATIENCE_S", 0.0)
    early = client()
    early(book(1, 10, 11), "BEGIN ISOLATION LEVEL SERIALIZABLE", book(2, 20, 21))
    lead_root(cluster, 3)
    late = client()
    with pytest.raises(ExclusionViolation):
        late(book(3, 10, 12))
    late(book(4, 20, 22))
    with pytest.raises(RetryableConflict):
        early("COMMIT")
    assert late("SELECT id FROM booking ORDER BY id") == [(1,), (4,)]
