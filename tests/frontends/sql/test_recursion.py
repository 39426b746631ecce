"""Recursive queries that PostgreSQL refuses: one that ends has its answer, and any other gets its error."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.embedded.database import Database
from phantomdb.query.errors import FeatureNotSupported, InvalidRecursion
from phantomdb.query.plans import recursion

COUNT = "WITH RECURSIVE t (n) AS (SELECT 1 UNION ALL (%s)) SELECT count(*) FROM t"


@pytest.fixture(scope="module", params=[5, pytest.param(50_000, marks=pytest.mark.slow)])
def db(request: pytest.FixtureRequest) -> Iterator[Database]:
    with phantomdb.open(":memory:") as db, pytest.MonkeyPatch.context() as patch:
        patch.setattr(recursion, "ROUNDS_MAX", 10)
        db.sql(f"CREATE TABLE b AS SELECT generate_series(1, {request.param}) a")
        yield db


@pytest.mark.parametrize(
    "step",
    [
        "SELECT (SELECT n + 1 FROM t WHERE n < 5)",
        "SELECT n + 1 FROM t WHERE n IN (TABLE t)",
        "SELECT a FROM b WHERE a < 4 AND NOT EXISTS (SELECT FROM t WHERE n = a)",
        "SELECT a FROM b LEFT JOIN t ON n = a WHERE a < 4",
        "SELECT a FROM t RIGHT JOIN b ON n = a WHERE a < 4",
        "SELECT a FROM b WHERE a < 4 EXCEPT TABLE t",
    ],
)
def test_one_that_does_not_end_is_refused_without_a_timeout(db: Database, step: str) -> None:
    with pytest.raises(InvalidRecursion, match="has not ended"):
        db.sql(COUNT % step)


@pytest.mark.parametrize(
    "step",
    ["SELECT n + 1 FROM t WHERE (SELECT max(n) FROM t) < 5", "SELECT a FROM b WHERE a - 1 IN (TABLE t) AND a < 6"],
)
def test_one_that_ends_has_its_answer(db: Database, step: str) -> None:
    assert db.sql(COUNT % step).scalar() == 5
    with db.session() as session:
        assert session.sql(f"SET phantomdb.executor = vector; {COUNT % step}").scalar() == 5


def test_a_form_that_postgresql_takes_has_no_limit(db: Database) -> None:
    step = "SELECT n + 1 FROM t LEFT JOIN b ON a = n WHERE (SELECT n) < 30 EXCEPT SELECT 0"
    assert db.sql(COUNT % step).scalar() == 30


def test_search_needs_the_query_itself_and_not_another_of_its_name(db: Database) -> None:
    with pytest.raises(FeatureNotSupported):
        db.sql("""WITH RECURSIVE t (n) AS (SELECT 1 UNION (WITH t AS (TABLE t) TABLE t))
                  SEARCH DEPTH FIRST BY n SET path TABLE t""")
