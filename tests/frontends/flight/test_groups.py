"""The partitions of a query of sharded tables are the groups."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.cluster.fragments import answering, asking, group
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.frontends.flight import messages
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.cluster.fragments import Twins
from tests.support.server.protocols import Flight, Server, code_of

pytestmark = pytest.mark.slow


@pytest.fixture
def watched(server: Server) -> Iterator[Twins]:
    groups = LocalGroups(server.db.store, 4)
    shard_tables(server.db.queries.tables)
    server.db.sql(
        """CREATE TABLE sale (id int PRIMARY KEY, n numeric) PARTITION BY HASH (id);
           INSERT INTO sale SELECT n, round(n / 8.0, n % 3) FROM generate_series(1, 9000) n"""
    )
    yield Twins(server.db, server.db, groups)
    groups.close()


@pytest.mark.heavy
@pytest.mark.parametrize(
    "text",
    [
        "SELECT * FROM sale",
        "SELECT id, n::text FROM sale WHERE id % 3 = 0",
        "SELECT id, max(balance) FROM sale LEFT JOIN account USING (id) GROUP BY id",
    ],
)
def test_each_partition_is_streamed_from_one_group(
    server: Server, watched: Twins, text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client, expected = server.client(Flight, "reader"), sorted(server.db.sql(text))
    monkeypatch.setattr(group, "PIECE_BYTES", 3000)
    monkeypatch.setattr(asking, "MOST_BYTES", 3000)  # nothing is gathered
    tickets, rows = client.tickets(text), []
    server.db.sql("DELETE FROM sale WHERE id < 50")
    for ticket, number in zip(tickets, watched.groups.stores, strict=True):
        watched.clear()
        rows += client.rows(ticket)
        assert {one for one, kind in watched.asked if kind is Read.FRAGMENT} == {number}
    assert sorted(rows) == expected


@pytest.mark.heavy
@pytest.mark.parametrize(("asked", "count"), [(1, 1), (3, 3), (4, 4), (9, 8)])
def test_a_number_of_partitions_joins_groups_or_divides_them_by_keys(
    server: Server, watched: Twins, asked: int, count: int
) -> None:
    client = server.client(Flight, "reader")
    client.headers[messages.PARTITIONS] = str(asked)
    tickets = client.tickets("SELECT id FROM sale")
    assert len(tickets) == count
    assert sorted(client.rows(*tickets)) == [(number,) for number in range(1, 9001)]


def test_other_queries_have_one_partition_and_errors_say_what_to_do(
    server: Server, watched: Twins, monkeypatch: pytest.MonkeyPatch
) -> None:
    client = server.client(Flight, "reader")
    for text in ("SELECT * FROM sale WHERE id = 1", "SELECT count(*) FROM sale", "SELECT id FROM sale ORDER BY n"):
        assert len(client.tickets(text)) == 1
    (ticket,) = client.tickets(f"SELECT id FROM sale AS OF SYSTEM TIME {server.db.timestamp} WHERE id % 4000 = 0")
    assert sorted(client.rows(ticket)) == [(4000,), (8000,)]
    tickets = client.tickets("SELECT 1 / (id - 5) FROM sale")
    assert code_of(lambda: client.rows(*tickets)) == "division_by_zero"
    monkeypatch.setattr(answering, "MOST_RUNS", 0)
    assert code_of(lambda: client.rows(*tickets)) == "group_unavailable"
