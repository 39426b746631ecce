"""The schedules of one server's tests give the same results at the nodes of a cluster, sharded or not."""

from __future__ import annotations

import pytest

from phantomdb.core.errors import RetryableConflict
from tests.support.cluster.lock_clients import NodeClient
from tests.support.lock_schedules import SCHEDULES

pytestmark = pytest.mark.long
globals().update(SCHEDULES)


def test_a_client_may_learn_at_a_statement_that_it_cannot_commit(one: NodeClient, two: NodeClient, way: str) -> None:
    """Replaces the schedule of that name. A statement asks no other node whether its reads still hold, so only the
    root's leader is sure to know, and only of the root's tables. Elsewhere the commit finds out."""
    one.report_conflicts_early()
    one("BEGIN ISOLATION LEVEL SERIALIZABLE", "TABLE account")
    two("UPDATE account SET balance = 0")
    one("TABLE note")
    with pytest.raises(RetryableConflict):
        one("INSERT INTO note VALUES (1)", *["COMMIT"] * (one.node != 1 or way == "spread"))
