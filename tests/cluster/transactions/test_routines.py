"""Routines that take locks, with the holder and the waiter at different nodes."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from tests.support.cluster.servers import Nearby
from tests.support.cluster.tenants import sharded_nodes
from tests.support.waiting import lock_waiters, until

BOOKINGS = """
DROP TABLE IF EXISTS show, booking;
CREATE TABLE show (id int PRIMARY KEY); INSERT INTO show VALUES (1);
CREATE TABLE booking (id int PRIMARY KEY);
CREATE OR REPLACE FUNCTION booked() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN
    PERFORM FROM show; {lock}; RETURN (SELECT count(*) FROM booking); END $$
"""


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Nearby]]:
    with sharded_nodes(tmp_path_factory.mktemp("nodes")) as started:
        yield started


def connect(node: Nearby) -> psycopg.Connection[tuple[int]]:
    link = psycopg.connect(f"postgresql://{node.address}/main", autocommit=True)
    link.execute("SET default_transaction_isolation = 'read committed'")
    return link


@pytest.mark.slow
@pytest.mark.parametrize("is_in_block", [False, True])
@pytest.mark.parametrize("lock", ["PERFORM FROM show FOR UPDATE", "PERFORM pg_advisory_xact_lock(1)"])
@pytest.mark.parametrize(("holder", "waiter"), [(0, 1), (1, 2), (2, 0)])
def test_a_function_sees_what_the_previous_holder_of_its_lock_has_committed(
    nodes: list[Nearby], holder: int, waiter: int, lock: str, is_in_block: bool
) -> None:
    with ThreadPoolExecutor(1) as pool, connect(nodes[waiter]) as second, connect(nodes[holder]) as first:
        first.execute(BOOKINGS.format(lock=lock))
        first.execute("BEGIN; SELECT booked(); INSERT INTO booking VALUES (1)")
        if is_in_block:
            second.execute("BEGIN")
        later = pool.submit(second.execute, "SELECT booked()")
        until(lambda: lock_waiters(nodes[0].host.database.store.term.locks))
        first.execute("COMMIT")
        assert later.result().fetchall() == [(1,)]
