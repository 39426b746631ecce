"""The checker of histories is shown what each level forbids, and what it allows."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.isolation_checker import Contents, Transaction, Workload, problems
from tests.support.cluster.servers import Server

LEVELS = ("serializable", "snapshot", "read committed")


def one(number: int, level: str = "serializable", began: float = 0, ended: float = 9, **facts: object) -> Transaction:
    return Transaction(number, level, began, ended, **facts)


def appends(number: int, key: int, *values: int, **facts: object) -> Transaction:
    """It appends the last of the values, and has seen the others."""
    return one(number, reads=[(key, [*values])], appends=[(key, values[-1])], **facts)


def verdict(history: list[Transaction], lists: dict[int, list[int]], claims: tuple[tuple[int, int], ...] = ()) -> str:
    found = problems(history, Contents(lists, [*claims]))
    return found[0].partition(":")[0] if found else "right"


@pytest.mark.parametrize("level", LEVELS)
def test_histories_that_no_level_allows_are_reported(level: str) -> None:
    first = appends(1, 0, 1, level=level, ended=1)
    assert verdict([first, appends(2, 0, 1, 2, level=level)], {0: [1, 2]}) == "right"
    assert verdict([first, appends(2, 0, 2, level=level)], {0: [2]}) == "acknowledged and lost"
    assert verdict([first, appends(2, 0, 2, level=level)], {0: [1, 2]}) == "lost update"
    assert verdict([first], {0: [1, 1]}) == "twice"
    assert verdict([first], {0: [1, 7]}) == "from nowhere"
    assert verdict([first, one(2, level, reads=[(0, [])])], {0: [1]}) == "right", "they ran at the same time"
    assert verdict([first, one(2, level, began=2, reads=[(0, [])])], {0: [1]}) == "a cycle", "a stale read"
    assert verdict([appends(1, 0, 1), one(2, level, reads=[(0, [1]), (0, [])])], {0: [1]}) == "a cycle", "it goes back"
    aborted = appends(1, 0, 1, level=level, outcome="aborted")
    assert verdict([aborted], {0: [1]}) == "aborted and kept"
    assert verdict([aborted, one(2, level, reads=[(0, [1])])], {0: []}) == "read what was never committed"
    half_done = [one(1, appends=[(0, 1), (0, 2)]), one(2, level, reads=[(0, [1])])]
    assert verdict(half_done, {0: [1, 2]}) == "a cycle"


def test_an_unknown_outcome_is_all_or_nothing() -> None:
    history = [one(1, ended=1, appends=[(0, 1), (1, 2)], outcome="unknown"), one(2, began=2, reads=[(0, [])])]
    assert [verdict(history, lists) for lists in ({}, {0: [1], 1: [2]}, {0: [1]})] == ["right", "right", "kept in part"]


def test_a_name_claimed_twice_or_lost_is_reported() -> None:
    history = [one(1, claims=[5]), one(2, claims=[5])]
    assert verdict(history, {}, ((5, 1), (5, 2))) == "twice"
    assert verdict(history, {}, ((5, 2),)) == "acknowledged and lost"


@pytest.mark.parametrize(("level", "expected"), [*zip(LEVELS, ["a cycle", "right", "right"], strict=True)])
def test_write_skew_is_a_cycle_only_at_serializable(level: str, expected: str) -> None:
    history = [
        one(1, level, reads=[(1, []), (0, [1])], appends=[(0, 1)]),
        one(2, level, reads=[(0, []), (1, [2])], appends=[(1, 2)]),
    ]
    assert verdict(history, {0: [1], 1: [2]}) == expected


@pytest.mark.parametrize(("level", "expected"), [*zip(LEVELS, ["a cycle", "a cycle", "right"], strict=True)])
def test_read_skew_is_a_cycle_above_read_committed(level: str, expected: str) -> None:
    history = [one(1, appends=[(0, 1), (1, 2)]), one(2, level, reads=[(0, []), (1, [2])])]
    assert verdict(history, {0: [1], 1: [2]}) == expected


@pytest.mark.long
def test_a_read_committed_history_fails_the_serializable_check(tmp_path: Path) -> None:
    """What clients saw at READ COMMITTED does not pass for SERIALIZABLE."""
    server = Server(tmp_path / "data")
    try:
        workload = Workload(server.url, file := tmp_path / "history", ["read committed"])
        workload.goes_on(500)
        workload.check()
    finally:
        server.kill()
    file.write_text(file.read_text().replace("read committed", "serializable"))
    with pytest.raises(AssertionError, match="a cycle"):
        workload.check()
