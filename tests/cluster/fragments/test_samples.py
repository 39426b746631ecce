"""The groups take the planner's sample of a sharded table, and the statement's node does when they cannot."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

import pytest
from msgspec import msgpack

import phantomdb
from phantomdb.cluster.fragments import answering, samples
from phantomdb.cluster.fragments.messages import Sample
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.errors import GroupUnavailable, InvalidArgument
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.sharding.router import HashSlotsMoved
from phantomdb.query.catalog import codec
from phantomdb.query.catalog.objects import Table
from phantomdb.query.planning.sampling import SAMPLED_ROWS
from phantomdb.query.planning.statistics import sample_of
from phantomdb.query.plans.plan import ROW_KEY, ROW_RECORD
from tests.support.cluster.fragments import Twins, twins_of

TABLES = """
    CREATE TABLE even (id int PRIMARY KEY, kind int) PARTITION BY HASH (id);
    CREATE TABLE medium (id int PRIMARY KEY, kind int) PARTITION BY HASH (id);
    CREATE TABLE skewed (org int, id int, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
    CREATE TABLE one_tenant (org int, id int, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
    CREATE TABLE tenants (org int, id int, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
    CREATE TABLE empty (id int PRIMARY KEY) PARTITION BY HASH (id);
    CREATE TYPE mood AS ENUM ('sad', 'glad');
    CREATE TYPE pair AS (a int, b text);
    CREATE TABLE typed (id text PRIMARY KEY, gone int, share numeric, at timestamptz, tags text[], body jsonb, m mood,
                        p pair) PARTITION BY HASH (id);
    INSERT INTO even SELECT n, n % 2 FROM generate_series(1, 30000) n;
    INSERT INTO medium SELECT n, n % 2 FROM generate_series(1, 6000) n;
    INSERT INTO skewed SELECT CASE WHEN n % 10 = 0 THEN n ELSE 1 END, n FROM generate_series(1, 15000) n;
    INSERT INTO tenants SELECT n % 1000, n FROM generate_series(1, 40000) n;
    INSERT INTO one_tenant SELECT 1, n FROM generate_series(1, 1000) n;
    INSERT INTO typed SELECT 'k' || n, n, round(n / 7.0, n % 3), CASE WHEN n > 5 THEN timestamptz 'infinity' END,
        ARRAY['t' || n], jsonb_build_object('n', n), 'glad', ROW(n, 'b')::pair FROM generate_series(1, 50) n;
    ALTER TABLE typed DROP gone, ADD later int DEFAULT 7"""


@pytest.fixture(scope="module")
def twins() -> Iterator[Twins]:
    with twins_of(TABLES) as made:
        yield made


def table_of(database: phantomdb.Database, name: str) -> Table:
    objects = database.queries.tables.catalogs.as_of(0).objects.values()
    return next(one for one in objects if isinstance(one, Table) and one.name == name)


def sampled(
    database: phantomdb.Database, name: str, core: TransactionCore | None = None
) -> tuple[float, list[tuple[Any, ...]]]:
    table = table_of(database, name)
    return sample_of(database.queries.tables, table, [*(one.id for one in table.columns), ROW_KEY, ROW_RECORD], core)


def refuse(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, error: Exception, groups: Sequence[int], *kinds: Read
) -> None:
    read = twins.groups.read

    def refusing(requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        if any(group in groups and request[0] in kinds for group, request in requests):
            raise error
        return read(requests)

    monkeypatch.setattr(twins.groups, "read", refusing)


def test_one_group_stands_for_a_large_table_that_is_hashed_by_its_key(twins: Twins) -> None:
    twins.clear()
    row_count, rows = sampled(twins.sharded, "even")
    assert (twins.kinds, twins.asked.total()) == ({Read.FRAGMENT}, 1) and twins.answered_bytes < 40_000
    assert row_count == pytest.approx(30_000, rel=0.05) and len(rows) == pytest.approx(SAMPLED_ROWS, rel=0.1)
    assert rows[0][0] < 1000 and rows[-1][0] > 28_000
    assert sum(row[1] for row in rows) == pytest.approx(len(rows) / 2, rel=0.15)
    assert sampled(twins.sharded, "even") == (row_count, rows)


def test_a_smaller_table_is_counted_exactly_by_one_request_to_each_group(twins: Twins) -> None:
    twins.clear()
    row_count, rows = sampled(twins.sharded, "medium")
    assert twins.asked == {(group, Read.FRAGMENT): 1 for group in twins.groups.stores}
    assert row_count == 6000 and len(rows) == pytest.approx(SAMPLED_ROWS, abs=4)


def test_no_group_stands_for_the_tenants_of_others(twins: Twins) -> None:
    twins.clear()
    assert sampled(twins.sharded, "tenants")[0] == pytest.approx(40_000, rel=0.2)
    assert twins.asked == {(group, Read.FRAGMENT): 1 for group in twins.groups.stores}


def test_a_group_with_a_large_tenant_gives_as_much_more_of_the_sample(twins: Twins) -> None:
    twins.clear()
    row_count, rows = sampled(twins.sharded, "skewed")
    assert sorted(twins.asked.values()) == [1, 1, 1, 2]
    assert row_count == 15_000 and Counter(row[0] for row in rows)[1] == pytest.approx(900, abs=30)


@pytest.mark.parametrize("name", ["one_tenant", "typed", "empty"])
def test_a_small_table_comes_whole_and_in_order_as_on_one_server(twins: Twins, name: str) -> None:
    twins.clear()
    assert repr(sampled(twins.sharded, name)) == repr(sampled(twins.whole, name))
    assert twins.kinds == {Read.FRAGMENT}


def test_the_estimates_of_a_transaction_count_its_own_rows() -> None:
    with twins_of("CREATE TABLE t (id int PRIMARY KEY) PARTITION BY HASH (id)") as own:
        with own.sharded.transaction() as transaction:
            transaction.sql("INSERT INTO t SELECT generate_series(1, 3000)")
            own.asked.clear()
            transaction.sql("SELECT count(*) FROM t WHERE id % 2 = 0")
            assert own.sharded.queries.statistics.of(table_of(own.sharded, "t")).row_count == 3000
            assert own.kinds == {Read.FRAGMENT}


@pytest.mark.parametrize("cause", ["split", "large answer", "wide rows"])
def test_the_statements_node_reads_the_rows_if_the_groups_cannot_sample(
    twins: Twins, cause: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    match cause:
        case "split":
            refuse(twins, monkeypatch, HashSlotsMoved(), list(twins.groups.stores), Read.FRAGMENT)
        case "large answer":
            monkeypatch.setattr(samples, "MOST_BYTES", 1000)
        case "wide rows":
            monkeypatch.setattr(samples, "MOST_COUNTED_BYTES", 1000)
    twins.clear()
    assert sampled(twins.sharded, "even") == sampled(twins.whole, "even")
    assert Read.PAGE in twins.kinds


def test_a_group_that_is_down_is_waited_for_once_and_only_if_it_is_needed(
    twins: Twins, monkeypatch: pytest.MonkeyPatch
) -> None:
    twins.clear()
    expected = sampled(twins.sharded, "even")
    others = list(twins.groups.stores.keys() - twins.asked_groups)
    refuse(twins, monkeypatch, GroupUnavailable("no leader"), others, Read.FRAGMENT)
    assert sampled(twins.sharded, "even") == expected
    with pytest.raises(GroupUnavailable):
        sampled(twins.sharded, "skewed")


def test_a_group_declines_a_sample_that_it_cannot_understand(twins: Twins) -> None:
    participant, snapshot = twins.groups.participants[0], twins.groups.routing.present()
    definition = codec.encode(table_of(twins.sharded, "even"))
    for request in (Sample(b"junk", [], b"", 1, 1), Sample(definition, [99], b"", 1, 1)):
        assert samples.answer_sample(participant.engine, snapshot, request) == b""
    with pytest.raises(InvalidArgument):
        twins.sharded.queries.shared(answering.FragmentRuns, twins.sharded.queries).answer(
            participant, snapshot, msgpack.encode([3, "table"])
        )
