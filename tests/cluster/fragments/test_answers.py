"""Random queries have the same answers as fragments and on tables that are not sharded."""

from __future__ import annotations

import random
import re

import pytest

from phantomdb.core.storage.sharding.messages import Read
from phantomdb.query.executors.rows import executor
from tests.support.cluster.fragments import TenantQueries, Twins, twins_of
from tests.support.postgresql import answers, sample_tables
from tests.support.postgresql.random_statements import Queries

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("eager")]


@pytest.mark.heavy
@pytest.mark.seeds(1)
def test_joins_and_subqueries_by_the_tenant_and_beside_it(shop: Twins, seed: int) -> None:
    queries, in_groups = TenantQueries(random.Random(seed)), 0
    for _ in range(400 if seed else 60):
        text = queries.query()
        shop.clear()
        found, expected = (sorted(database.sql(text).fetchall(), key=repr) for database in (shop.sharded, shop.whole))
        assert found == expected, text
        assert not shop.declined, text
        in_groups += Read.FRAGMENT in shop.kinds
    assert in_groups > 40


def test_numerics_keep_their_digits_between_vector_executors(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(executor, "MOST_COST", 0.0)
    table = """CREATE TABLE t (id int PRIMARY KEY, n numeric) PARTITION BY HASH (id);
        INSERT INTO t SELECT i, round(i, i % 3) FROM generate_series(1, 90) i"""
    with twins_of(table) as twins:
        twins.clear()
        found = twins.sharded.sql("SELECT sum(n), max(n), avg(n) FROM t GROUP BY id % 3 ORDER BY 1").fetchall()
        assert Read.FRAGMENT in twins.kinds and not twins.declined
    assert [" ".join(map(str, row)) for row in found] == [
        "1335.0 88.0 44.5000000000000000",
        "1365.00 89.00 45.5000000000000000",
        "1395 90 46.5000000000000000",
    ]


@pytest.mark.parametrize("is_for_vector", [False, True])
def test_an_average_of_doubles_may_be_rounded_to_zero(is_for_vector: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    if is_for_vector:
        monkeypatch.setattr(executor, "MOST_COST", 0.0)
    with twins_of(
        """CREATE TABLE t (id int PRIMARY KEY, f float8) PARTITION BY HASH (id);
        INSERT INTO t SELECT i, (ARRAY[0, 1.5, NULL])[i % 3 + 1] FROM generate_series(1, 90) i;
        UPDATE t SET f = 5e-324 WHERE id = 3"""
    ) as twins:
        twins.clear()
        found = twins.sharded.sql("SELECT avg(f) FROM t GROUP BY id % 3 ORDER BY 1").fetchall()
        assert found == [(0,), (1.5,), (None,)] and Read.FRAGMENT in twins.kinds and not twins.declined


@pytest.mark.heavy
@pytest.mark.parametrize("is_for_vector", [False, True])
@pytest.mark.seeds(1)
def test_values_of_all_types_and_errors(seed: int, is_for_vector: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    if is_for_vector:
        monkeypatch.setattr(executor, "MOST_COST", 0.0)
    choose = random.Random(seed)
    definitions = [
        re.sub(r"^(CREATE TABLE \w+ \((\w+) .*)", r"\1 PARTITION BY HASH (\2)", text)
        for text in sample_tables.definitions(choose)
    ]
    queries, in_groups, count = Queries(choose), 0, 15 if is_for_vector else 60
    with twins_of(*definitions) as twins:
        sharded, whole = (database.session().frontend("sql") for database in (twins.sharded, twins.whole))
        for _ in range(count):
            query = queries.query()
            twins.clear()
            found, expected = answers.ours(sharded, query.sql), answers.ours(whole, query.sql)
            assert not answers.complaint(expected, found, query.is_ordered), query.sql
            in_groups += Read.FRAGMENT in twins.kinds and not twins.declined
    assert in_groups > count // 4
