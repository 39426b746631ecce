"""An aggregate over a frame that moves gives what a subquery gives for the same rows, and takes each row about once."""

import itertools
import math
import random
from decimal import Decimal

import pytest

import phantomdb
from phantomdb.query._ext.values import NumericAverage, NumericVariance
from phantomdb.query.executors.rows import window_calls
from phantomdb.query.functions import aggregates

NUMBERS = ("sum", "avg", "min", "max", "count")
SPECIAL = ["NaN", "Infinity", "-Infinity"]


@pytest.fixture
def db():
    with phantomdb.open(":memory:") as database:
        database.sql("SET phantomdb.executor = row")
        yield database


@pytest.mark.slow
@pytest.mark.parametrize(
    ("type_", "values", "names"),
    [
        ("integer", ["1", "-7", "2147483647"], (*NUMBERS, "var_pop")),
        ("numeric", ["1", "1.0", "-2.50", "0.000", "1e3", "1e-25"] * 3 + SPECIAL, (*NUMBERS, "stddev")),
        ("float8", ["0.1", "1e100", "-1e100", "1e-30", "3"] * 3 + SPECIAL, NUMBERS),
        ("real", ["0.1", "1e30", "3"] * 3 + SPECIAL, NUMBERS),
        ("interval", ["1 mon", "30 days", "-1 s"], NUMBERS),
        ("boolean", ["true", "false"], ("bool_and", "bool_or")),
    ],
)
def test_rows_that_have_left_leave_no_trace(db, type_, values, names):
    chosen = random.Random(1).choices([*values, None, None], k=200)
    db.sql(f"CREATE TABLE t (n bigint PRIMARY KEY, v {type_})")
    db.sql(f"INSERT INTO t SELECT n, v::{type_} FROM unnest(?::text[]) WITH ORDINALITY u (v, n)", [chosen])
    for name, width, kept in itertools.product(names, (1, 4), ("true", "n % 3 > 0")):
        call = f"{name}(v) FILTER (WHERE {kept})"
        moved = db.sql(f"SELECT {call} OVER (ORDER BY n ROWS {width} PRECEDING)::text FROM t ORDER BY n")
        each = db.sql(f"SELECT (SELECT {call}::text FROM t WHERE n BETWEEN o.n - {width} AND o.n) FROM t o ORDER BY n")
        assert moved.fetchall() == each.fetchall(), call


@pytest.mark.parametrize(
    ("state", "call"),
    [
        (aggregates.DoubleSum, "sum(n::float8)"),
        (aggregates.MovingExtreme, "min(n)"),
        (aggregates.MovingExtreme, "max(n * 0)"),
    ],
)
def test_each_row_is_added_once(db, monkeypatch, state, call):
    added, add = [], state.add
    monkeypatch.setattr(state, "add", lambda *arguments: added.append(add(*arguments)))
    db.sql(f"SELECT {call} OVER (ORDER BY n ROWS 100 PRECEDING) FROM generate_series(1, 500) n").fetchall()
    assert len(added) == 500


@pytest.mark.parametrize("make", [NumericAverage, lambda: NumericVariance(True, None)])
def test_an_exact_sum_gives_up_its_rows_while_a_later_one_has_as_many_digits(make):
    state, values = make(), [Decimal(n) / 4 for n in range(1, 501)]
    for at, value in enumerate(values):
        state.add(value)
        assert at < 100 or state.remove(values[at - 100])


@pytest.mark.parametrize(
    ("call", "expected"),
    [
        ("bit_xor(n)", [1, 3, 0]),
        ("count(*)", [1, 2, 3]),
        ("string_agg(repeat('x', n - 1), ',')", ["", ",x", ",x,xx"]),
        ("array_agg(n)", [[1], [1, 2], [1, 2, 3]]),
    ],
)
def test_a_growing_frame_goes_on_from_the_row_before(db, monkeypatch, call, expected):
    made, maker = [], window_calls.state_maker

    def counting(*arguments, **options):
        return lambda: made.append(call) or maker(*arguments, **options)()

    monkeypatch.setattr(window_calls, "state_maker", counting)
    assert [value for (value,) in db.sql(f"SELECT {call} OVER (ORDER BY n) FROM generate_series(1, 3) n")] == expected
    assert len(made) == 1


def test_a_running_sum_of_floats_does_not_begin_again_at_each_row(db, monkeypatch):
    lengths, fsum = [], math.fsum
    monkeypatch.setattr(math, "fsum", lambda terms: lengths.append(len(terms)) or fsum(terms))
    sums = db.sql("SELECT sum(0.1::float8) OVER (ORDER BY n) FROM generate_series(1, 500) n").fetchall()
    assert sums[-1] == (50.0,)
    assert max(lengths) < 10


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("span", ["1 day", "24 hours", "1 month"])
def test_days_of_a_frame_are_those_of_the_time_zone(db, executor, span):
    db.sql(
        """CREATE TABLE t AS SELECT day + n * interval '40 min' AS at FROM generate_series(0, 90) n,
            unnest('{2024-02-29, 2024-03-30, 2024-09-26, 2024-10-26}'::timestamptz[]) day;
        INSERT INTO t VALUES (NULL)"""
    )
    db.sql(f"SET phantomdb.executor = {executor}")
    back, ahead = f"o.at - interval '{span}' AND o.at", f"o.at AND o.at + interval '{span}'"
    frames = {
        f"ASC RANGE '{span}' PRECEDING": back,
        f"DESC RANGE '{span}' PRECEDING": ahead,
        f"ASC RANGE BETWEEN CURRENT ROW AND '{span}' FOLLOWING": ahead,
        f"DESC RANGE BETWEEN CURRENT ROW AND '{span}' FOLLOWING": back,
    }
    for zone, (frame, bounds) in itertools.product(["UTC", "Europe/Berlin"], frames.items()):
        db.sql(f"SET timezone = '{zone}'")
        moved = db.sql(f"SELECT count(at) OVER (ORDER BY at {frame}) FROM t ORDER BY at")
        each = db.sql(f"SELECT (SELECT count(*) FROM t WHERE at BETWEEN {bounds}) FROM t o ORDER BY at")
        assert moved.fetchall() == each.fetchall(), (zone, frame)
