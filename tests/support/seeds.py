"""Gives the argument `seed` to each test with the marker `seeds(count, first=0, failed=[...])`.

An ordinary run takes `count` seeds from `first`, and those that have failed once. All but the first are slow. The
soak draws new seeds for a budget of time, so that no test has a long list of its own.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Generator, Sequence

import pytest

_spent_s: defaultdict[str, float] = defaultdict(float)  # by test function
_begun: set[tuple[str, int]] = set()  # test functions with their seeds


def seed_range(text: str) -> range:
    first, _, stop = text.partition(":")
    return range(int(first), int(stop or int(first) + 1))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seeds", type=seed_range, metavar="FIRST[:STOP]", help="these seeds in place of the fixed ones")
    parser.addoption(
        "--seed-seconds", type=float, metavar="N", help="begin no other seed of a test that has run so long"
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if marker := metafunc.definition.get_closest_marker("seeds"):
        metafunc.parametrize("seed", metafunc.config.getoption("--seeds") or _fixed(*marker.args, **marker.kwargs))


def _fixed(count: int, first: int = 0, failed: Sequence[int] = ()) -> list[object]:
    return [
        first,
        *(pytest.param(seed, marks=pytest.mark.slow) for seed in (*range(first + 1, first + count), *failed)),
    ]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    budget_s = item.config.getoption("--seed-seconds")
    if budget_s is None or not item.get_closest_marker("seeds"):
        return (yield)
    function, start = item.nodeid.partition("[")[0], time.monotonic()
    seed = item.callspec.params["seed"]
    if _spent_s[function] <= budget_s:
        _begun.add((function, seed))
    elif (function, seed) not in _begun:  # a seed runs with all the test's other arguments
        item.add_marker(pytest.mark.skip(reason="the budget of its seeds is spent"))
    try:
        return (yield)
    finally:
        _spent_s[function] += time.monotonic() - start
