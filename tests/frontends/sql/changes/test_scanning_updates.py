"""An UPDATE may write rows while its scan goes on, and nobody can tell."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.embedded.sessions import ProgramSession
from phantomdb.query.errors import CheckViolation, DivisionByZero, NotNullViolation

pytestmark = [pytest.mark.slow, pytest.mark.variants("sharded")]


@pytest.fixture(params=[40, 6000], ids=["fast", "general"])
def count(request: pytest.FixtureRequest) -> int:
    return int(request.param)


@pytest.fixture(params=[None, "serializable", "read committed"])
def session(request: pytest.FixtureRequest, count: int) -> Iterator[ProgramSession]:
    """Its table has the rows (i, i, 0); in a transaction, the odd ones are that one's own."""
    with phantomdb.open(":memory:") as db, db.session() as made:
        made.sql(
            "CREATE TABLE t (id integer PRIMARY KEY, n integer, runs integer CHECK (runs < 9));CREATE INDEX ON t (n)"
        )
        made.sql(f"INSERT INTO t SELECT i, i, 0 FROM generate_series(0, {count - 1}, 2) AS g(i)")
        if request.param:
            made.begin(request.param)
        made.sql(f"INSERT INTO t SELECT i, i, 0 FROM generate_series(1, {count - 1}, 2) AS g(i)")
        yield made


@pytest.mark.heavy
@pytest.mark.parametrize(
    "change", ["id = id + 1", "id = id + 100000", "n = n + 1 WHERE n >= 0", "n = n + 7 WHERE n < 100000 OR id = 3"]
)
def test_a_row_that_moves_ahead_of_the_scan_changes_once(session: ProgramSession, count: int, change: str) -> None:
    for runs in (1, 2):
        assert session.sql(f"UPDATE t SET runs = runs + 1, {change}").row_count == count
        assert session.sql("SELECT count(*), min(runs), max(runs) FROM t").fetchall() == [(count, runs, runs)]


@pytest.mark.parametrize("condition", ["n IN (1, 2, 3)", "n = 1 OR n = 2 OR id = 3"])
def test_later_lookups_do_not_meet_changed_rows(session: ProgramSession, condition: str) -> None:
    changed = session.sql(f"UPDATE t SET n = n + 1, runs = runs + 1 WHERE {condition} RETURNING id, n, runs")
    assert sorted(changed) == [(1, 2, 1), (2, 3, 1), (3, 4, 1)]


@pytest.mark.parametrize("value", ["before(id)", "(SELECT n FROM t AS other WHERE other.id = t.id - 1)"])
def test_values_come_from_the_rows_as_they_were(session: ProgramSession, value: str) -> None:
    session.sql(
        "CREATE FUNCTION before(at integer) RETURNS integer STABLE LANGUAGE plpgsql "
        "AS $$ BEGIN RETURN (SELECT n FROM t WHERE id = at - 1); END $$"
    )
    session.sql(f"UPDATE t SET n = {value} WHERE id BETWEEN 1 AND 30")
    assert session.sql("SELECT n FROM t WHERE id BETWEEN 1 AND 30 ORDER BY id").fetchall() == [(n,) for n in range(30)]


@pytest.mark.parametrize(("value", "error"), [("1 + 0 / (30 - id)", DivisionByZero), ("1 + id / 4", CheckViolation)])
def test_an_error_halfway_leaves_no_change(session: ProgramSession, value: str, error: type[Exception]) -> None:
    is_inside = session.in_transaction
    if is_inside:
        session.savepoint("before")
    with pytest.raises(error):
        session.sql(f"UPDATE t SET runs = {value}")
    if is_inside:
        session.rollback_to("before")
    assert session.sql("SELECT max(runs) FROM t").scalar() == 0


def test_an_error_shows_the_key_of_a_row_whose_record_alone_changes() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE u (id text PRIMARY KEY, n integer NOT NULL); INSERT INTO u VALUES ('a', 1), ('b', 2)")
        with pytest.raises(NotNullViolation) as caught:
            db.sql("UPDATE u SET n = nullif(n, 2)")
        assert caught.value.detail == "Failing row contains (b, null)."
