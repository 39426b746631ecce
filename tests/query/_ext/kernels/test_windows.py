"""The kernel of windows gives the rows of the plain definition, in the same order."""

from __future__ import annotations

from functools import partial
from random import Random

import pytest

import phantomdb
from phantomdb.query._ext import rows as kernels
from phantomdb.query.executors.rows import windows
from tests.support.oracles import windows as oracle
from tests.support.oracles.outcomes import assert_same, outcome

pytestmark = pytest.mark.seeds(3)

CALLS = """count(*); sum(k); avg(v); min(v); array_agg(id); sum(k) FILTER (WHERE id % 3 > 0); string_agg(g, id::text);
    first_value(id); last_value(k); nth_value(id, 2); row_number(); rank(); cume_dist(); lag(v, k); jsonb_agg(k)"""
ORDERS = ["k", "k DESC", "v NULLS FIRST", "v DESC NULLS LAST", "id"]
BOUNDS = ["UNBOUNDED PRECEDING", "{} PRECEDING", "CURRENT ROW", "{} FOLLOWING", "UNBOUNDED FOLLOWING"]


def window(chance: Random) -> str:
    partition = chance.choice(["", "PARTITION BY g"])
    if chance.random() < 0.15:
        return partition
    start = chance.randint(0, 3)
    bounds = [BOUNDS[at].format(chance.choice([0, 1, 2, 3, 50])) for at in (start, chance.randint(max(start, 1), 4))]
    exclude = chance.choice(["", "", "", "EXCLUDE CURRENT ROW", "EXCLUDE GROUP", "EXCLUDE TIES"])
    frame = f"{chance.choice(['ROWS', 'RANGE', 'GROUPS'])} BETWEEN {' AND '.join(bounds)} {exclude}"
    return f"{partition} ORDER BY {chance.choice(ORDERS)} {frame * (chance.random() < 0.8)}"


@pytest.mark.slow
def test_random_windows(seed, monkeypatch):
    chance = Random(seed)
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TABLE t (id integer PRIMARY KEY, g text, k integer, v numeric);
            INSERT INTO t SELECT i, nullif('g' || i % 3, 'g0'), nullif(i * 31 % 7, 3), nullif(i * 17 % 11, 5) / 4.0
            FROM generate_series(1, 24) i""")
        for number in range(60):
            frames = [window(chance), window(chance)]
            calls = ", ".join(f"{call} OVER ({chance.choice(frames)})" for call in chance.sample(CALLS.split(";"), 3))
            query, results = f"SELECT id, {calls} FROM t {chance.choice(['', '', 'LIMIT 3'])}", []
            for name, compute in ("kernel", kernels.windowed), ("oracle", oracle.windowed):
                monkeypatch.setattr(windows, "windowed", compute)
                named = query.replace("id,", f"id AS {name}_{number},", 1)  # so that it is planned anew
                results.append(outcome(lambda text: db.sql(text).fetchall(), named))
            assert results[0] == results[1], query
            assert results[0].startswith("[(")


def test_functions_of_a_partition(seed):
    chance = Random(seed)
    for _ in range(100):
        size, width = chance.randint(0, 8), chance.randint(1, 3)
        rows = [(at, chance.choice([None, -2, 0, 1, 9]), "default")[:width] for at in range(size)]
        groups = [0] * size
        for at in range(1, size):
            groups[at] = groups[at - 1] + chance.randint(0, 1)
        frames = [range(chance.randint(0, size), chance.randint(0, size)) for _ in rows]
        for kernel, plain in [
            (kernels.rank, oracle.rank),
            (kernels.dense_rank, oracle.dense_rank),
            (partial(kernels.shifted, -1), oracle.shifted(-1)),
            (partial(kernels.shifted, 1), oracle.shifted(1)),
            (partial(kernels.edge_value, False), oracle.first_value),
            (partial(kernels.edge_value, True), oracle.last_value),
        ]:
            assert_same(
                lambda *given, f=kernel: list(f(*given)), lambda *given, f=plain: list(f(*given)), rows, groups, frames
            )
