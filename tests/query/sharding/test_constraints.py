"""A statement takes its intents in one group after the other. Whatever another transaction does between two of these
steps, foreign and unique keys hold."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from itertools import count
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.transactions import ISOLATIONS, Isolation
from phantomdb.query.errors import IntegrityViolation
from tests.simulator.local_groups import LocalGroups

SPREAD = "PARTITION BY HASH (id)"
TABLES = """
    CREATE TABLE parent (id int PRIMARY KEY, name text UNIQUE) {};
    CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent {action},
                        name text REFERENCES parent (name) {action}, serial int UNIQUE) {};
    CREATE INDEX ON child (parent)"""
BROKEN = """
    SELECT 'orphan', id FROM child
    WHERE parent NOT IN (SELECT id FROM parent UNION SELECT 0) OR name NOT IN (SELECT name FROM parent UNION SELECT '')
    UNION ALL SELECT 'twice', min(id) FROM child WHERE serial IS NOT NULL GROUP BY serial HAVING count(*) > 1"""
# Of each pair, either statement breaks a constraint if it is blind to the other. Child -{n} has no parent yet.
PAIRS = [
    ("DELETE FROM parent WHERE id = {n}", "INSERT INTO child (id, parent) VALUES ({n} + 1000, {n})"),
    ("DELETE FROM parent WHERE id = {n}", "UPDATE child SET parent = {n} WHERE id = -{n}"),
    ("UPDATE parent SET id = -id WHERE id = {n}", "INSERT INTO child (id, parent) VALUES ({n} + 1000, {n})"),
    ("UPDATE parent SET name = 'new{n}' WHERE id = {n}", "INSERT INTO child (id, name) VALUES ({n}, 'p{n}')"),
    ("UPDATE child SET serial = {n} WHERE id = -{n}", "INSERT INTO child (id, serial) VALUES ({n}, {n})"),
]
ACTIONS = [
    "",
    pytest.param("ON DELETE CASCADE ON UPDATE CASCADE", marks=pytest.mark.long),
    pytest.param("DEFERRABLE INITIALLY DEFERRED", marks=pytest.mark.long),
]


def attempt(step: Callable[..., object], *arguments: object) -> None:
    with suppress(RetryableConflict, IntegrityViolation):
        step(*arguments)


def interleave(
    db: phantomdb.Database, groups: LocalGroups, texts: list[str], isolation: Isolation, step: int, runs_early: bool
) -> bool:
    """The second text runs at "read committed", and before its intents in the `step`th group the first is run or
    committed. Returns whether it had so many steps. One thread has both, so each wait ends by its time limit."""
    first, second = db.transaction(isolation=isolation), db.transaction(isolation="read committed")
    steps, ask, has_come = count(), groups._ask, False

    def between(kind: str, *arguments: Any) -> Any:
        nonlocal has_come
        if kind == "settle" and next(steps) == step:
            has_come = True
            attempt(first.commit) if runs_early else attempt(first.sql, texts[0])
        return ask(kind, *arguments)

    for transaction in (first, second):
        transaction.sql("SET LOCAL lock_timeout = '1ms'")
    if runs_early:
        first.sql(texts[0])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(groups, "_ask", between)
        attempt(second.sql, texts[1])
    for transaction in (second, first):
        if transaction.is_open:
            attempt(transaction.commit)
    return has_come


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("action", ACTIONS)
@pytest.mark.parametrize("places", [("", SPREAD), (SPREAD, ""), (SPREAD, SPREAD)], ids=["child", "parent", "both"])
@pytest.mark.parametrize(
    "isolation", [pytest.param(level, marks=[pytest.mark.long] * (level != "read committed")) for level in ISOLATIONS]
)
def test_keys_hold_whatever_happens_between_two_groups(
    db: phantomdb.Database, groups: LocalGroups, isolation: Isolation, places: tuple[str, str], action: str
) -> None:
    db.sql(TABLES.format(*places, action=action))
    numbers = count(1)
    for texts in [*PAIRS, *(pair[::-1] for pair in PAIRS)]:
        for runs_early in (True, False):
            for step in count():
                n = next(numbers)
                db.sql(f"INSERT INTO parent VALUES ({n}, 'p{n}'); INSERT INTO child VALUES (-{n})")
                has_come = interleave(db, groups, [text.format(n=n) for text in texts], isolation, step, runs_early)
                assert db.sql(BROKEN).fetchall() == [], (texts, step, runs_early)
                if not has_come:
                    break
    assert next(numbers) > 4 * len(PAIRS) + 10, "statements have several steps"
