"""A large change ends although others write its rows all the time: after a conflict they wait."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest

import phantomdb
from phantomdb.cluster.fragments import changes
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage import transactions
from phantomdb.core.storage.locks import holder
from phantomdb.query.execution.statements import Executor
from phantomdb.query.executors.rows import executor
from phantomdb.query.result import Result
from phantomdb.query.sessions import runner
from tests.support.cluster.fragments import Twins, twins_of

pytestmark = [pytest.mark.slow, pytest.mark.own_store("LocalGroups needs the files of the root")]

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
    left = (0, None, None) if "DELETE" in text else (ROWS, ROWS, rival.commits)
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


# ---------------------------------------------------------------- after BEGIN, at READ COMMITTED

MERGE = "MERGE INTO page USING page o ON (page.tenant, page.id) = (o.tenant, o.id) WHEN MATCHED THEN UPDATE SET n = 1"
UPSERT = "INSERT INTO page SELECT * FROM page ON CONFLICT (tenant, id) DO UPDATE SET n = page.n + 1"


@pytest.fixture(params=["sharded", "whole"])
def db(request: pytest.FixtureRequest, twins: Twins, monkeypatch: pytest.MonkeyPatch) -> phantomdb.Database:
    monkeypatch.setattr(runner, "LARGE_WRITES", ROWS)
    monkeypatch.setattr(holder, "RESERVED_AT_ONCE", ROWS // 3)
    twins.sql("CREATE INDEX ON page (n)")
    found: phantomdb.Database = getattr(twins, request.param)
    return found


def begun(db: phantomdb.Database) -> Callable[[str], Any]:
    """Runs statements in an open transaction of its own, which waits for nobody."""
    execute: Callable[[str], Any] = db.session().frontend("sql").execute
    execute("SET lock_timeout = 1")
    execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    return execute


def locked_ids(db: phantomdb.Database) -> set[int]:
    other = begun(db)
    free = {number for (number,) in other("SELECT id FROM page FOR SHARE SKIP LOCKED").fetchall()}
    other("ROLLBACK")
    return set(range(ROWS)) - free


def after_first_attempt(monkeypatch: pytest.MonkeyPatch, act: Callable[[], object]) -> None:
    change = Executor.change

    def changed(*given: Any, **named: Any) -> Result:
        monkeypatch.setattr(Executor, "change", change)
        result = change(*given, **named)
        act()
        return result

    monkeypatch.setattr(Executor, "change", changed)


@pytest.mark.parametrize("text", [UPDATE, "DELETE FROM page", MERGE, UPSERT])
def test_a_large_change_in_a_transaction_is_outrun_only_once(db: phantomdb.Database, text: str) -> None:
    require_end(db, f"BEGIN ISOLATION LEVEL READ COMMITTED; {text}; COMMIT", attempts=2)


def test_a_smaller_change_reserves_its_rows_once_it_has_written_much_in_vain(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "LARGE_WRITES", 3 * ROWS)
    db.sql("DROP INDEX page_n_idx")
    require_end(db, f"BEGIN ISOLATION LEVEL READ COMMITTED; {UPDATE}; COMMIT", attempts=4)


def test_it_keeps_only_the_rows_of_its_last_attempt(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    own = begun(db)
    own("SELECT FROM page WHERE id = 0 FOR NO KEY UPDATE")
    own("SAVEPOINT s")
    after_first_attempt(monkeypatch, lambda: db.sql("UPDATE page SET hits = 1 WHERE id BETWEEN 1 AND 9"))
    assert own(f"{UPDATE} WHERE hits = 0").row_count == ROWS - 9
    assert locked_ids(db) == {0, *range(10, ROWS)}
    own("ROLLBACK TO s")
    assert locked_ids(db) == {0}


def test_it_keeps_a_reserved_row_that_its_last_attempt_only_locks(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    own = begun(db)
    after_first_attempt(monkeypatch, lambda: db.sql("UPDATE page SET hits = 1 WHERE id < 9"))
    assert own(f"{UPSERT} WHERE page.hits = 0").row_count == ROWS - 9
    assert locked_ids(db) == set(range(ROWS))


def test_it_gives_its_rows_back_if_it_waits_too_long_for_one(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    own, other, reserve = begun(db), begun(db), holder.LockHolder._reserve

    def reserve_too_late(*given: Any) -> None:
        monkeypatch.setattr(holder.LockHolder, "_reserve", reserve)
        other("UPDATE page SET hits = 1 WHERE id = 207")
        reserve(*given)

    own("SAVEPOINT s")
    after_first_attempt(monkeypatch, lambda: db.sql("UPDATE page SET hits = 1 WHERE id = 1"))
    monkeypatch.setattr(holder.LockHolder, "_reserve", reserve_too_late)
    with pytest.raises(RetryableConflict) as raised:
        own(UPDATE)
    assert raised.value.sqlstate == "55P03"
    own("ROLLBACK TO s")
    assert locked_ids(db) == {207}
