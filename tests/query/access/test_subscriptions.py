"""Live queries and change feeds under grants and policies."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest

from phantomdb.query.errors import InsufficientPrivilege
from tests.support.tables.notes import SHARING, SUB, error_of, user

pytestmark = pytest.mark.variants("workers")

WAIT_S = 60
QUERIES = (
    "SELECT id, title FROM note ORDER BY id",
    "SELECT count(*) FROM note WHERE upper(owner) <> 'X'",
    "SELECT n.id, s.reader FROM note n JOIN share s ON s.note = n.id ORDER BY 1, 2",
)
BY_FUNCTION = f"""
    CREATE FUNCTION is_shared(integer) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS
        $$ SELECT EXISTS (SELECT FROM share WHERE note = $1 AND reader = {SUB}) $$;
    CREATE POLICY shared ON note FOR SELECT USING (is_shared(id))"""


def applied(rows: list[Any], update: Any) -> list[Any]:
    if update is None:
        return rows
    rows = list(rows if update.rows is None else update.rows)
    for step in update.steps:
        if step.was is not None:
            del rows[step.was]
        if step.row is not None:
            rows.insert(step.place, step.row)
    return rows


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "sharing"), [(1, SHARING), (2, BY_FUNCTION)])
def test_each_subscriber_holds_what_a_fresh_query_gives(db: Any, seed: int, sharing: str) -> None:
    db.sql(f"{sharing}; CREATE ROLE staff; CREATE POLICY staff ON note TO staff USING (id % 2 = 0)")
    random, names = Random(seed), ("ada", "bob", "cy")
    subscribers = [
        (session, text, session.live(text))
        for name in (*names, "ada")
        for session in [user(db, name)]
        for text in QUERIES
    ]
    held: list[list[Any]] = [[] for _ in subscribers]
    for step in range(60):
        number, name = random.randint(1, 6), random.choice(names)
        db.sql(
            random.choice(
                [
                    f"INSERT INTO note VALUES ({number}, '{name}') ON CONFLICT (id) DO UPDATE SET owner = '{name}'",
                    f"UPDATE note SET title = 't{step}' WHERE id = {number}",
                    f"DELETE FROM note WHERE id = {number}",
                    f"INSERT INTO share SELECT id, '{name}' FROM note WHERE id <= {number} ON CONFLICT DO NOTHING",
                    f"DELETE FROM share WHERE reader = '{name}'",
                    "GRANT staff TO member",
                    "REVOKE staff FROM member",
                    f"ALTER POLICY own ON note USING (owner {random.choice(['=', '=', '<>'])} {SUB})",
                    f"ALTER TABLE note {random.choice(['ENABLE', 'ENABLE', 'DISABLE'])} ROW LEVEL SECURITY",
                ]
            )
        )
        for index, (session, text, live) in enumerate(subscribers):
            held[index] = applied(held[index], live.next(0))
            assert held[index] == session.sql(text).fetchall(), (step, text)
    db.sql("REVOKE SELECT ON note FROM member")
    for _, _, live in subscribers:
        with pytest.raises(InsufficientPrivilege):
            live.next(0)


def test_live_queries_follow_their_role_when_row_security_is_enabled(db: Any) -> None:
    db.sql("ALTER TABLE note DISABLE ROW LEVEL SECURITY")
    whole, read = db.live(QUERIES[0]), db.session(role="reader").live(QUERIES[0])
    db.sql("SET ROLE member")
    limited = db.live(QUERIES[0])
    assert [live.next(0).size for live in (whole, read, limited)] == [3, 3, 3]
    db.sql("RESET ROLE; ALTER TABLE note ENABLE ROW LEVEL SECURITY")
    assert (whole.next(0), read.next(0).size, limited.next(0).size) == (None, 0, 0)


@pytest.mark.parametrize("condition", ["until > now()", "is_early(until)"])
@pytest.mark.one_worker("sets the clock of one process")
def test_a_live_query_drops_rows_when_a_time_based_policy_expires(db: Any, condition: str) -> None:
    from datetime import UTC, datetime, timedelta

    db.sql(
        "ALTER TABLE note ADD until timestamptz DEFAULT now() + interval '1 hour';"
        "CREATE FUNCTION is_early(timestamptz) RETURNS boolean STABLE LANGUAGE plpgsql AS "
        f"'BEGIN RETURN $1 > now(); END'; CREATE POLICY soon ON note AS RESTRICTIVE USING ({condition})"
    )
    with user(db).live(QUERIES[0]) as live:
        assert live.next(0).size == 2
        db.queries.tables.clock = lambda: datetime.now(UTC) + timedelta(hours=2)
        assert live.next(WAIT_S).size == 0


def seen(feed: Any) -> list[Any]:
    return [
        [(change.key, change.values(change.old), change.values(change.new)) for change in batch.changes]
        for batch in iter(lambda: feed.next(0), None)
    ]


def test_a_feed_has_what_enters_and_leaves_sight(db: Any) -> None:
    with user(db).changes(["note"]) as feed:
        db.sql("UPDATE note SET title = 'new' WHERE id = 2; UPDATE note SET secret = 'other' WHERE id = 1")
        db.sql("UPDATE note SET owner = 'ada' WHERE id = 2")
        db.sql("UPDATE note SET owner = 'bob', title = 'later' WHERE id = 2")
        db.sql("DELETE FROM note WHERE id IN (2, 3)")
        assert seen(feed) == [
            [((2,), None, {"id": 2, "owner": "ada", "title": "new"})],
            [((2,), {"id": 2}, None)],
            [((3,), {"id": 3, "owner": "ada", "title": "3"}, None)],
        ]
        db.sql("REVOKE SELECT ON note FROM member")
        assert error_of(feed.next, WAIT_S).sqlstate == "42501"
    assert error_of(user(db).changes, ["note"]).sqlstate == "42501"


@pytest.mark.parametrize("sharing", [SHARING, BY_FUNCTION])
def test_a_feed_judges_rows_as_of_their_commit(db: Any, sharing: str) -> None:
    db.sql(f"{sharing}; CREATE TABLE closed (a int)")
    with user(db).changes() as feed:
        db.sql("UPDATE note SET title = 'before' WHERE id = 2; INSERT INTO closed VALUES (1)")
        db.sql("INSERT INTO share VALUES (2, 'ada')")
        db.sql("UPDATE note SET title = 'during' WHERE id = 2")
        db.sql("DELETE FROM note WHERE id = 2")
        batches = seen(feed)
    assert [[(old or {}).get("title") for _, old, _ in batch] for batch in batches] == [
        [None, None],  # the share, and the note that it shows
        ["before"],
        ["during", None],
    ]


def test_change_events_show_only_permitted_documents(db: Any) -> None:
    db["post"].insert_one({"_id": 1, "owner": "ada"})
    db.sql(
        f"GRANT SELECT ON post TO member; ALTER TABLE post ENABLE ROW LEVEL SECURITY;"
        f"CREATE POLICY own ON post USING (owner = {SUB})"
    )
    with user(db).documents.watch(max_await_time_ms=0, full_document_before_change="whenAvailable") as events:
        db["post"].insert_one({"_id": 2, "owner": "bob"})
        db["post"].update_one({"_id": 1}, {"$set": {"owner": "bob"}})
        db["note"].insert_one({"_id": 9, "owner": "ada", "secret": "s9"})
        assert [
            (event["operationType"], event.get("fullDocumentBeforeChange"), event.get("fullDocument"))
            for event in iter(events.try_next, None)
        ] == [("delete", {"_id": 1}, None), ("insert", None, {"_id": 9, "id": 9, "owner": "ada", "title": None})]
