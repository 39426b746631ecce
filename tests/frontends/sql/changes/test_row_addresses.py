"""ctid: a value that a query has given finds its row, and PostgreSQL's '(page,item)' is refused."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.errors import FeatureNotSupported


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql("CREATE TABLE t (a int, note text); INSERT INTO t VALUES (1, '(0,1)'), (2, 'b')")
        yield opened


@pytest.mark.slow
@pytest.mark.parametrize(
    "condition",
    [
        "ctid = '(0,1)'",
        "'(0, 1)' <> t.ctid",
        "ctid BETWEEN '(0,1)' AND '(9,0)'",
        "ctid IN ('(0,1)', '(0,2)')",
        "ctid = ANY ('{\"(0,1)\"}')",
        "ctid::text = '(0,1)'",
        "ctid IS NOT DISTINCT FROM '(0,1)'",
        "a IN (SELECT a FROM (SELECT a, ctid FROM t) s WHERE s.ctid > '(0,0)')",
    ],
)
@pytest.mark.parametrize("start", ["SELECT a FROM t", "UPDATE t SET a = 3", "DELETE FROM t"])
def test_an_address_is_refused(db: phantomdb.Database, start: str, condition: str) -> None:
    with pytest.raises(FeatureNotSupported, match="ctid"):
        db.sql(f"{start} WHERE {condition}").fetchall()


@pytest.mark.parametrize("address", ["(0,1)", b"(0,1)"])
def test_an_address_is_refused_as_a_parameter(db: phantomdb.Database, address: str | bytes) -> None:
    with pytest.raises(FeatureNotSupported, match="ctid"):
        db.sql("SELECT a FROM t WHERE ctid = $1", [address]).fetchall()


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_a_ctid_of_a_query_finds_its_row(db: phantomdb.Database, executor: str) -> None:
    db.sql(f"SET phantomdb.executor = '{executor}'")
    key, text = db.sql("SELECT ctid, ctid::text FROM t WHERE a = 1").fetchall()[0]
    assert db.sql("SELECT a FROM t WHERE ctid = $1", [key]).scalar() == 1
    assert db.sql("SELECT a FROM t WHERE ctid = ANY ($1)", [[key]]).scalar() == 1
    assert db.sql("SELECT a FROM t WHERE ctid IN ($1, $2)", [key, text]).scalar() == 1
    assert db.sql(f"SELECT a FROM t WHERE ctid = '{text}' AND note = '(0,1)'").scalar() == 1
    assert db.sql("SELECT a FROM t WHERE ctid = ANY (ARRAY(SELECT ctid FROM t WHERE a = 2))").scalar() == 2
