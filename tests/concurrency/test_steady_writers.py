"""A change outside a transaction ends although others write its rows all the time: after a conflict they wait."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.query.execution import Executor
from phantomdb.core.query.fragments import changes
from phantomdb.core.query.result import Result
from phantomdb.core.query.rows import executor
from phantomdb.core.query.sessions import runner
from phantomdb.core.storage import transactions
from tests.support.query.fragments import Twins, twins_of

pytestmark = pytest.mark.slow

ROWS, TENANTS = 400, 20
TABLE = f"""
    CREATE TABLE page (tenant int, id int, n int, hits int, PRIMARY KEY (tenant, id)) PARTITION BY HASH (tenant);
    INSERT INTO page SELECT n % {TENANTS}, n, 0, 0 FROM generate_series(0, {ROWS - 1}) n; ANALYZE"""
UPDATE = "UPDATE page SET n = n + 1"


class Rival:
    """Changes a row of each tenant whenever a change of all rows has computed them, unless it would have to wait."""

    def __init__(self, db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
        self.attempts = self.commits = self.delegated = 0
        self._sql, change, delegate = db.session().frontend("sql"), Executor.change, changes.delegate
        self._sql.execute("SET lock_timeout = 1")

        def changed(*given: Any, **named: Any) -> Result:
            before, result = self.delegated, change(*given, **named)
            if result.row_count == ROWS and self.delegated == before:
                self._write()
            return result

        def delegated(*given: Any) -> bytes:
            self.delegated += 1
            self._write()
            return delegate(*given)

        monkeypatch.setattr(Executor, "change", changed)
        monkeypatch.setattr(changes, "delegate", delegated)

    def _write(self) -> None:
        self.attempts += 1
        assert self.attempts < 10, "it starves"
        for number in range(TENANTS):
            with suppress(RetryableConflict):
                self._sql.execute(f"UPDATE page SET hits = hits + 1 WHERE tenant = {number} AND id = {number}")
                self.commits += 1


@pytest.fixture
def twins(monkeypatch: pytest.MonkeyPatch) -> Iterator[Twins]:
    monkeypatch.setattr(changes, "LEAST_ROWS", 100)
    monkeypatch.setattr(executor, "MOST_COST", 10.0)  # of a direct run
    monkeypatch.setattr(transactions, "STARVING_S", runner.RETRY_TIMEOUT_S * 100)
    with twins_of(TABLE) as made:
        yield made


def require_end(db: phantomdb.Database, text: str, *, attempts: int, is_delegated: bool = False) -> None:
    """The last but one attempt takes the locks, and only then is the rival kept out."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        rival = Rival(db, monkeypatch)
        db.sql(text)
    assert (rival.attempts, rival.commits, rival.delegated) == (attempts, (attempts - 1) * TENANTS, is_delegated)
    left = (0, None, None) if text.startswith("DELETE") else (ROWS, ROWS, rival.commits)
    assert db.sql("SELECT count(*), sum(n), sum(hits) FROM page").fetchall() == [left]


@pytest.mark.parametrize("level", ["read committed", "repeatable read", "serializable"])
@pytest.mark.parametrize("text", [UPDATE, f"{UPDATE} RETURNING id", "DELETE FROM page"])
def test_a_large_change_keeps_writers_out_after_its_first_conflict(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, level: str, text: str
) -> None:
    monkeypatch.setattr(runner, "LARGE_WRITES", ROWS)
    twins.sql(f"SET default_transaction_isolation = '{level}'")
    require_end(twins.sharded, text, attempts=3, is_delegated="RETURNING" not in text)
    require_end(twins.whole, text, attempts=3)


def test_a_large_text_keeps_writers_out_after_its_first_conflict(twins: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runner, "LARGE_WRITES", ROWS)
    for db in (twins.sharded, twins.whole):
        require_end(db, f"{UPDATE}; SELECT 1", attempts=3)


@pytest.mark.parametrize(("text", "attempts"), [(f"{UPDATE} RETURNING id", 3), (f"{UPDATE}; SELECT 1", 4)])
def test_a_smaller_change_keeps_writers_out_once_it_starves(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, text: str, attempts: int
) -> None:
    monkeypatch.setattr(transactions, "STARVING_S", 0.0)
    for db in (twins.sharded, twins.whole):
        require_end(db, text, attempts=attempts)
