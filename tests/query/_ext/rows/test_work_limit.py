"""The limit on what functions may cost in a server's loop."""

import itertools
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from phantomdb.core._ext import support as work_limit
from phantomdb.core._ext.support import GiveUp, limited
from phantomdb.query._ext.values import ColumnValue, FunctionValue, computed_rows

LENGTH = FunctionValue(len, [ColumnValue(0)], True)
LONG = "x" * 200_000


@pytest.mark.parametrize("value", [LONG, LONG.encode(), list(LONG), [["x" * 1000] * 20] * 10], ids=type)
def test_a_long_value_is_refused_only_under_the_limit(value):
    with pytest.raises(GiveUp):
        limited(LENGTH, [value])
    assert limited(LENGTH, [value[:2]]) == 2
    assert LENGTH([value]) == len(value)


def test_the_limit_outlasts_an_inner_one():
    with pytest.raises(GiveUp):
        limited(lambda: limited(LENGTH, ["x"]) + LENGTH([LONG]))


def test_other_threads_have_no_limit():
    with ThreadPoolExecutor() as pool:
        assert limited(lambda: pool.submit(LENGTH, [LONG]).result()) == len(LONG)


def test_only_processor_time_counts_and_each_run_starts_anew(monkeypatch):
    rows, slow = [(0.005,)] * 6, (FunctionValue(time.sleep, [ColumnValue(0)], True),)
    monkeypatch.setattr(work_limit, "thread_time_ns", itertools.count(step=5_000_000).__next__)
    with pytest.raises(GiveUp):
        limited(computed_rows, rows, slow)
    monkeypatch.setattr(work_limit, "thread_time_ns", lambda: 10**12)
    assert limited(computed_rows, rows, slow) == [(None,)] * 6
