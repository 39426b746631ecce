"""A plan with changes in WITH runs directly, and ends as it does in the session."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import InsufficientPrivilege, ReadOnlyTransaction
from phantomdb.query.support.shortcuts import SWITCH

SETUP = """
CREATE TABLE tag (id serial PRIMARY KEY, name text UNIQUE, uses int DEFAULT 0 CHECK (uses < 3));
CREATE TABLE link (id serial PRIMARY KEY, tag int REFERENCES tag ON DELETE CASCADE, note text);
CREATE TABLE late (tag int REFERENCES tag DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE archive (name text PRIMARY KEY)
"""
GET_OR_CREATE = """WITH made AS (INSERT INTO tag (name) VALUES ($1) ON CONFLICT DO NOTHING RETURNING id)
    SELECT id FROM made UNION ALL SELECT id FROM tag WHERE name = $1"""
LINKED = """WITH made AS (INSERT INTO tag (name) VALUES (?) RETURNING id)
    INSERT INTO link (tag, note) SELECT id + ?, current_user FROM made"""
COUNTED = "WITH used AS (UPDATE tag SET uses = uses + 1 WHERE name = ? RETURNING *) SELECT uses, 6 / ? FROM used"
MOVED = "WITH gone AS (DELETE FROM tag WHERE name = ? RETURNING name) INSERT INTO archive TABLE gone RETURNING *"
DEFERRED = "WITH unread AS (INSERT INTO late VALUES (?)) SELECT 1"
LONG = """WITH RECURSIVE made AS (INSERT INTO tag (name) VALUES (?) RETURNING id),
    up (n) AS (SELECT id FROM made UNION ALL SELECT n + 1 FROM up WHERE n < ?) SELECT count(*) FROM up"""
RUNS = [
    *[(GET_OR_CREATE, [name]) for name in ("a", "b", "a", "c", None)],
    *[(LINKED, given) for given in (["d", 0], ["e", 0], ["d", 0], ["f", 99], ["g", 0])],
    *[(COUNTED, given) for given in (["a", 1], ["a", 0], ["a", 2], ["a", 3], ["z", 1])],
    *[(MOVED, [name]) for name in ("b", "d", "z")],
    *[(DEFERRED, [number]) for number in (1, 1, 99, 1)],
    *[(LONG, given) for given in (["h", 0], ["i", 0], ["j", 2000], ["k", 0])],
]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        for name in "abc":
            database.sql(GET_OR_CREATE, [name])
        yield database


def slow_runs(db: phantomdb.Database) -> int:
    return sum(db.stats()["slow_paths"].values())


def outcomes(level: str | None) -> list[object]:
    found: list[object] = []
    with phantomdb.open(":memory:") as db:
        db.sql(SETUP)
        for text, given in RUNS:
            try:
                db.sql("SELECT 1" if level is None else f"BEGIN ISOLATION LEVEL {level}")
                result = db.sql(text, given)
                found.append((result.tag, result.row_count, result.names, result.fetchall()))
                found.append(db.sql("SELECT lastval()").fetchall())
                db.sql("COMMIT")
            except PhantomError as error:
                found.append(str(error))
                db.sql("ROLLBACK")
        return found + [db.sql(f"TABLE {table} ORDER BY 1").fetchall() for table in ("tag", "link", "late", "archive")]


@pytest.mark.slow
@pytest.mark.parametrize("level", [None, "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_results_errors_and_numbers_are_those_of_the_session(
    level: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    direct = outcomes(level)
    monkeypatch.setenv(SWITCH, "off")
    assert direct == outcomes(level)


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN", "BEGIN ISOLATION LEVEL READ COMMITTED"])
def test_get_or_create_needs_no_session(db: phantomdb.Database, begin: str) -> None:
    db.sql(begin)
    before = slow_runs(db)
    assert [db.sql(GET_OR_CREATE, [name]).fetchall() for name in "dbd"] == [[(4,)], [(2,)], [(4,)]]
    assert slow_runs(db) == before


def test_it_writes_nothing_in_a_read_only_transaction(db: phantomdb.Database) -> None:
    db.sql("BEGIN READ ONLY")
    with pytest.raises(ReadOnlyTransaction):
        db.sql(GET_OR_CREATE, ["d"])


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN ISOLATION LEVEL READ COMMITTED"])
def test_it_waits_for_a_lock_on_a_table_that_it_writes(db: phantomdb.Database, begin: str) -> None:
    for name in "xy":
        db.sql(MOVED, [name])
    with db.session() as other:
        other.sql("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT * FROM archive; LOCK archive IN SHARE MODE")
        db.sql(f"SET default_transaction_isolation = 'read committed'; SET lock_timeout = 1; {begin}")
        with pytest.raises(PhantomError, match="lock timeout"):
            db.sql(MOVED, ["a"])


def test_a_policy_refuses_its_row_in_every_run(db: phantomdb.Database) -> None:
    db.sql("""CREATE ROLE ann; GRANT ALL ON tag, tag_id_seq TO ann; ALTER TABLE tag ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON tag USING (name LIKE current_user || '%'); SET ROLE ann""")
    for number in range(3):
        assert len(db.sql(GET_OR_CREATE, [f"ann {number}"]).fetchall()) == 1
        with pytest.raises(InsufficientPrivilege):
            db.sql(GET_OR_CREATE, ["bob"])


@pytest.mark.slow
@pytest.mark.parametrize("level", ["serializable", "read committed"])
def test_sessions_that_race_to_create_a_row_all_get_the_same(db: phantomdb.Database, level: str) -> None:
    def ids(_number: int) -> list[object]:
        with db.session() as session:
            session.sql(f"SET default_transaction_isolation = '{level}'")
            return [session.sql(GET_OR_CREATE, [str(name)]).fetchall() for name in range(100)]

    with ThreadPoolExecutor(4) as pool:
        first, *others = pool.map(ids, range(4))
    assert others == [first] * 3 and [] not in first
