"""Queries that reach rows through other rows: whom a commit wakes, and how `a OR id IN (...)` is read."""

from __future__ import annotations

import random
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.live.queries import LiveResult
from phantomdb.query.planning import links

pytestmark = pytest.mark.variants("sharded")

SETUP = """
CREATE TABLE person (id integer PRIMARY KEY, name text);
CREATE TABLE note (id integer PRIMARY KEY, owner integer, editor bigint, title text);
CREATE TABLE share (reader integer, note integer, UNIQUE (reader, note));
CREATE INDEX ON note (owner);
INSERT INTO person SELECT n, 'p' FROM generate_series(0, 4) n;
INSERT INTO note VALUES (0, 0, NULL, 'own'), (1, 1, NULL, 'shared'), (2, 2, NULL, 'other');
INSERT INTO share VALUES (0, 1), (3, 2), (0, NULL)"""
SHARED = [
    "owner = 0 OR id IN (SELECT note FROM share WHERE reader = 0)",
    "owner = 0 OR EXISTS (SELECT FROM share WHERE note = n.id AND reader = 0)",
]
NARROWED = [
    *(
        f"SELECT n.id, title, name FROM (SELECT * FROM note n WHERE {test}) n LEFT JOIN person p ON p.id = owner"
        for test in SHARED
    ),
    "SELECT title, (SELECT name FROM person WHERE id = owner) FROM share, note WHERE id = note AND reader = 0",
]
OTHERS = [
    "SELECT id, title FROM note WHERE owner = 0 OR editor = 0 OR owner = 1 AND title = '1'",
    "SELECT id FROM note WHERE owner = 0 OR id NOT IN (SELECT note FROM share WHERE reader = 1)",
    "SELECT id FROM note n WHERE owner = 0 OR NOT EXISTS (SELECT FROM share WHERE note = n.id AND reader = 0)",
    "SELECT id FROM note n WHERE EXISTS (SELECT count(*) FROM share WHERE note = n.id AND reader = 0)",
    "SELECT id, title FROM note WHERE id IN (SELECT max(note) FROM share WHERE reader = 0)",
    "SELECT id, title FROM note WHERE id IN (SELECT note FROM share WHERE reader = 1 UNION SELECT 2)",
    "SELECT id, title, note FROM note LEFT JOIN share ON note = id AND reader = 0",
    "SELECT id, title, note FROM note FULL JOIN (SELECT * FROM share WHERE reader = 0) s ON note = id",
    "SELECT n.id, name FROM note n JOIN person p ON p.id = editor OR p.id = owner WHERE n.id = 1 OR p.id = 2",
    "SELECT n.id, name FROM note n JOIN person p ON p.id = editor WHERE owner = 1",
    "SELECT a.id, b.title FROM note a JOIN note b ON b.id = a.editor WHERE a.owner = 0",
]
CHANGES = [
    "UPDATE note SET title = '{b}' WHERE id = {a}",
    "UPDATE note SET owner = {b}, editor = {c} WHERE id = {a}",
    "INSERT INTO note VALUES ({a}, {b}, {c}) ON CONFLICT DO NOTHING",
    "DELETE FROM note WHERE id = {a}",
    "INSERT INTO share VALUES ({b}, {a}) ON CONFLICT DO NOTHING",
    "DELETE FROM share WHERE note = {a}",
    "UPDATE person SET name = '{a}' WHERE id = {b}",
]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


@pytest.mark.slow
@pytest.mark.parametrize("most_rows", [1, links.MOST_ROWS])
def test_live_rows_equal_a_fresh_query(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, most_rows: int) -> None:
    monkeypatch.setattr(links, "MOST_ROWS", most_rows)
    links._query.cache_clear()
    choose, live = random.Random(most_rows), {text: db.live(text) for text in NARROWED + OTHERS}
    for _ in range(120):
        for text, subscription in live.items():
            subscription.next(0)
            assert sorted(subscription._rows.values(), key=repr) == sorted(db.sql(text).fetchall(), key=repr), text
        db.sql(choose.choice(CHANGES).format(a=choose.randrange(4), b=choose.randrange(3), c=choose.randrange(3)))
    links._query.cache_clear()


def test_a_commit_between_reading_and_watching_a_link_is_seen(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    live, register = db.live(NARROWED[2]), LiveResult._register
    live.next(0)

    def late(result: LiveResult) -> None:
        monkeypatch.undo()
        db.sql("UPDATE note SET owner = 4 WHERE id = 2")  # not yet watched, and it leads to another person
        db.queries.live.catch_up()
        register(result)

    monkeypatch.setattr(LiveResult, "_register", late)
    for change in ("INSERT INTO share VALUES (0, 2)", "UPDATE person SET name = 'new' WHERE id = 4"):
        db.sql(change)
        live.next(0)
    assert ("other", "new") in live._rows.values()


@pytest.mark.parametrize("text", NARROWED)
def test_unrelated_changes_rerun_no_query(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    live = db.live(text)
    live.next(0)
    live.next(0)
    monkeypatch.setattr(LiveResult, "_run", lambda _: pytest.fail("it ran"))
    db.sql(
        "UPDATE note SET title = '' WHERE id = 2; UPDATE person SET name = '' WHERE id = 2; "
        "INSERT INTO note VALUES (3, 3); INSERT INTO share VALUES (3, 1)"
    )
    assert live.next(0) is None


def test_no_table_is_scanned_for_a_link(db: phantomdb.Database) -> None:
    text = "SELECT name FROM note n JOIN person p ON p.id = n.id WHERE {} = 0"
    assert [db.live(text.format(column))._result._dependencies.has_links for column in ("owner", "editor")] == [
        True,
        False,
    ]


@pytest.mark.parametrize("test", SHARED)
def test_shared_rows_are_read_by_their_keys(db: phantomdb.Database, test: str) -> None:
    db.sql("INSERT INTO note SELECT n, n FROM generate_series(10, 5000) n; ANALYZE")
    text = f"SELECT id FROM note n WHERE {test}"
    assert "Either" in str(db.sql(f"EXPLAIN {text}").fetchall())
    for share, ids in (("(0, 0)", [0, 1]), ("(0, 77), (0, 9)", [0, 1, 77])):
        db.sql(f"INSERT INTO share VALUES {share}")
        assert sorted(number for (number,) in db.sql(text)) == ids
