"""A copy that a change feed keeps stays true when memberships and rules change, or the feed says that it cannot."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from random import Random
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import FeedLost
from phantomdb.query.enforcement import changes, visible_rows
from phantomdb.query.feeds.hub import ChangeStream
from tests.support.server.served import shared_database
from tests.support.tables.notes import SUB, ids, user

pytestmark = pytest.mark.variants("workers")

TASKS = f"""
    CREATE ROLE member REPLICATION; CREATE ROLE staff;
    CREATE TABLE membership (org integer, person text, PRIMARY KEY (org, person));
    CREATE TABLE task (id integer PRIMARY KEY, org integer, secret text);
    INSERT INTO task VALUES (1, 1), (2, 2); INSERT INTO membership VALUES (1, 'ada');
    CREATE VIEW mine AS SELECT org FROM membership WHERE person = {SUB};
    CREATE FUNCTION my_orgs() RETURNS SETOF integer STABLE LANGUAGE sql AS 'SELECT org FROM mine';
    CREATE FUNCTION is_in(n integer) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql
        AS 'BEGIN RETURN n IN (SELECT my_orgs()); END';
    CREATE FUNCTION is_in_dynamic(n integer) RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
        DECLARE found boolean; BEGIN EXECUTE 'SELECT $1 IN (TABLE mi' || 'ne)' INTO found USING n; RETURN found; END $$;
    GRANT SELECT (id, org) ON task TO member; GRANT SELECT ON membership, mine TO member;
    ALTER TABLE task ENABLE ROW LEVEL SECURITY;"""
POLICIES = (
    f"org IN (SELECT org FROM membership WHERE person = {SUB})",
    f"EXISTS (SELECT FROM membership m WHERE m.org = task.org AND person = {SUB})",
    f"NOT EXISTS (SELECT FROM membership m WHERE m.org = task.org + 1 AND person <> {SUB}) AND is_in(org)",
    "org IN (TABLE mine)",
    "org IN (SELECT my_orgs())",
    "is_in(org)",
    "is_in_dynamic(org)",
)
JOIN, LEAVE = "INSERT INTO membership VALUES (2, 'ada')", "DELETE FROM membership WHERE org = 1"
ALL = "SELECT id FROM task ORDER BY id"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(f"{TASKS} CREATE POLICY ours ON task USING ({POLICIES[0]})")
        yield database


def follow(feed: Any, copy: dict[int, int]) -> None:
    """Applies what the feed has, which must fit the copy."""
    for batch in iter(lambda: feed.next(0), None):
        for change in batch.changes:
            if change.table.name != "task":
                continue
            assert (change.old is not None) == (change.key[0] in copy)
            if change.new is None:
                del copy[change.key[0]]
            else:
                assert "secret" not in change.values(change.new)
                copy[change.key[0]] = change.new[1]


def fresh(session: Any) -> dict[int, int]:
    return dict(session.sql("SELECT id, org FROM task").fetchall())


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(len(POLICIES)))
def test_a_copy_is_what_a_fresh_query_gives(db: Any, seed: int) -> None:
    db.sql(f"ALTER POLICY ours ON task USING ({POLICIES[seed]})")
    random, ada = Random(seed), user(db)
    feeds = [(ada.changes(tables), fresh(ada)) for tables in (["task"], None)]
    start, first = db.timestamp, fresh(ada)

    def statement() -> str:
        key, org, name = random.randint(1, 8), random.randint(1, 3), random.choice(["ada", "ada", "bob"])
        return random.choice(
            [
                f"INSERT INTO task VALUES ({key}, {org}, 's') ON CONFLICT (id) DO UPDATE SET org = {org}",
                f"INSERT INTO task VALUES ({key + 1}, {org}) ON CONFLICT DO NOTHING",
                f"DELETE FROM task WHERE id = {key}",
                f"INSERT INTO membership VALUES ({org}, '{name}') ON CONFLICT DO NOTHING",
                f"DELETE FROM membership WHERE org = {org} AND person = '{name}'",
                random.choice(["TRUNCATE membership", f"COMMENT ON TABLE membership IS '{key}'"]),
            ]
        )

    for _ in range(25):
        for _ in range(random.randint(1, 3)):
            db.sql(";".join(statement() for _ in range(random.randint(1, 3))))
        for feed, copy in feeds:
            follow(feed, copy)
            assert copy == fresh(ada)
    follow(ada.changes(["task"], start), first)
    assert first == fresh(ada), "resumed from the start"


def kinds_of_graphql(session: Any) -> Callable[[], list[str]]:
    feed = session.frontend("graphql").begin('subscription { _changes(tables: ["task"]) { changes { kind } } }')
    return lambda: [change["kind"].lower().removesuffix("ed") for change in feed.next(60).data["_changes"]["changes"]]


def kinds_of_documents(session: Any) -> Callable[[], list[str]]:
    events = session.collection("task").watch()
    return lambda: [events.next()["operationType"].removesuffix("e")]


@pytest.mark.parametrize("way", [kinds_of_graphql, kinds_of_documents])
def test_each_language_tells_of_a_new_membership(db: Any, way: Callable[[Any], Callable[[], list[str]]]) -> None:
    kinds = way(user(db))
    db.sql(JOIN)
    db.sql(LEAVE)
    assert [kinds(), kinds()] == [["insert"], ["delet"]]


def test_a_client_is_told_of_memberships_and_of_new_rules() -> None:
    with (
        shared_database(f"{TASKS} CREATE POLICY ours ON task USING (is_in(org))") as address,
        phantomdb.connect(address) as db,
        user(db) as ada,
        ada.changes(["task"]) as feed,
    ):
        db.sql(f"{JOIN}; {LEAVE}")
        assert [(change.key, change.new is None) for change in feed.next(60).changes] == [((1,), True), ((2,), False)]
        db.sql("ALTER POLICY ours ON task USING (true)")
        with pytest.raises(FeedLost, match="read the table again"):
            feed.next(60)


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        "GRANT staff TO member",
        "ALTER POLICY ours ON task USING (org = 2)",
        "ALTER TABLE task DISABLE ROW LEVEL SECURITY",
        "ALTER ROLE member BYPASSRLS",
        "ALTER TABLE membership ENABLE ROW LEVEL SECURITY",
        "CREATE OR REPLACE FUNCTION is_in(n integer) RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN false; END'",
        "CREATE OR REPLACE VIEW mine AS SELECT org + 1 AS org FROM membership",
    ],
)
def test_a_feed_ends_when_new_rules_show_other_rows(db: Any, change: str) -> None:
    db.sql(
        f"ALTER POLICY ours ON task USING ({POLICIES[0]} AND is_in(org)); CREATE POLICY a ON task TO staff USING (true)"
    )
    ada, start = user(db), db.timestamp
    feed = ada.changes(["task"])
    db.sql(change)
    assert ids(ada, ALL) != [1]
    for reading in (lambda: feed.next(0), lambda: ada.changes(["task"], start)):
        with pytest.raises(FeedLost, match='rows of "task"'):
            reading()


def test_a_feed_goes_on_under_new_rules_that_show_the_same_rows(db: Any) -> None:
    db.sql("ALTER POLICY ours ON task USING (org = 1)")
    ada = user(db)
    feed, copy = ada.changes(["task"]), fresh(ada)
    db.sql("ALTER POLICY ours ON task USING (is_in(org))")
    follow(feed, copy)
    db.sql(JOIN)
    follow(feed, copy)
    assert copy == {1: 1, 2: 2}


@pytest.mark.parametrize(("module", "limit"), [(changes, "REVEALED_ROWS_MAX"), (visible_rows, "COMPARED_ROWS_MAX")])
def test_only_a_users_own_membership_costs_a_comparison_and_too_large_a_one_ends_the_feed(
    db: Any, monkeypatch: pytest.MonkeyPatch, module: object, limit: str
) -> None:
    monkeypatch.setattr(module, limit, 0)
    feed = user(db).changes(["task"])
    db.sql("INSERT INTO membership VALUES (2, 'bob'); INSERT INTO task VALUES (3, 1); CREATE TABLE other (a int)")
    assert len(feed.next(0).changes) == 1
    db.sql(JOIN)
    with pytest.raises(FeedLost, match="read the table again"):
        feed.next(0)


def test_a_commit_that_shows_and_changes_a_row_tells_nothing_of_its_hidden_past(db: Any) -> None:
    feed = user(db).changes(["task"])
    db.sql("INSERT INTO membership VALUES (2, 'ada'), (3, 'ada'); UPDATE task SET org = 3 WHERE id = 2")
    assert [(change.old, change.new[1]) for change in feed.next(0).changes] == [(None, 3)]


def test_a_feed_that_is_closed_while_it_takes_a_batch_gives_no_hidden_row(
    db: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    feed, take = user(db).changes(["task"]), ChangeStream._take_stored

    def closing(stream: ChangeStream) -> object:
        batch = take(stream)
        stream.close()
        return batch

    monkeypatch.setattr(ChangeStream, "_take_stored", closing)
    db.sql("INSERT INTO task VALUES (3, 2)")
    assert feed.next(0) is None
