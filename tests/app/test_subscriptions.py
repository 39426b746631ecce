"""Subscriptions to an App's queries: what makes them run again, and what does not."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator
from typing import Annotated, Any

import pytest
from graphql import GraphQLError

import phantomdb
from phantomdb import App, Context, Database, Row
from phantomdb.errors import GraphqlFailed, ReadOnlyTransaction
from phantomdb.query.execution import queries as query_executor
from phantomdb.query.feeds import hub
from phantomdb.query.live import reads
from tests.support.waiting import PATIENCE_S

SCHEMA = """
CREATE TABLE note (id integer PRIMARY KEY, owner text, body text); CREATE INDEX ON note (owner);
INSERT INTO note VALUES (1, 'ada', 'a'), (2, 'bob', 'b');
CREATE TABLE share (reader text, note integer, PRIMARY KEY (reader, note));
CREATE TABLE other (id integer PRIMARY KEY);
CREATE VIEW first_note AS SELECT body FROM note WHERE id = 1;
CREATE FUNCTION body_of(n integer) RETURNS text STABLE LANGUAGE sql AS 'SELECT body FROM note WHERE id = n';
CREATE FUNCTION looped() RETURNS text STABLE LANGUAGE plpgsql AS $$
    DECLARE r record; BEGIN FOR r IN SELECT body FROM note WHERE id = 1 LOOP RETURN r.body; END LOOP; END $$;
CREATE ROLE member; GRANT SELECT ON note, share TO member; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub'
    OR id IN (SELECT note FROM share WHERE reader = current_setting('request.jwt.claims')::jsonb ->> 'sub'))"""
Read = Callable[[Context], object]
app = App()
bodies: list[Read] = []  # the last one is that of `value`
runs: list[object] = []


@app.query(roles=["member"])
def value(context: Context) -> Any:
    runs.append(None)
    return bodies[-1](context)


@app.query(roles=["member"])
def note_named(context: Context, id: int) -> Annotated[Row, "note"] | None:  # noqa: A002
    runs.append(id)
    return {"id": id}


@app.query
def secret() -> int:
    return 7


@app.mutation(roles=["member"])
def put(context: Context, fails: bool) -> None:
    context.kv.put(b"put", b"v")
    if fails:
        raise GraphQLError("It fails.")


@app.field("note")
def readers(context: Context, id: int) -> int:  # noqa: A002
    return context.sql("SELECT count(*) FROM share WHERE note = ?", [id]).scalar()


@pytest.fixture
def db() -> Iterator[Database]:
    runs.clear()
    with phantomdb.open(":memory:", app=app) as opened:
        opened.sql(SCHEMA)
        yield opened


def subscribed(session: Any, read: Read) -> Any:
    bodies.append(read)
    return session.subscribe("subscription { value }")


def now(results: Any) -> Any:
    """The value after all commits so far; ... if it is unchanged."""
    result = results.next(0)
    return ... if result is None else result.raise_for_errors().data["value"]


def scalar(text: str, *parameters: object) -> Read:
    return lambda context: context.sql(text, parameters).scalar()


@pytest.mark.parametrize(
    "read",
    [
        scalar("SELECT body FROM note WHERE id = ?", 1),
        scalar("SELECT body FROM note WHERE id = 1"),
        scalar("SELECT body FROM note WHERE id = ANY(?)", [1, 9]),
        scalar("SELECT max(body) FROM note WHERE id < ?", 2),
        scalar("SELECT body FROM first_note"),
        scalar("SELECT body_of(1)"),
        scalar("SELECT looped()"),
        lambda context: context.graphql("{ noteById(id: 1) { body } }").data["noteById"]["body"],
        lambda context: context.graphql("{ noteNamed(id: 1) { body } }").data["noteNamed"]["body"],
    ],
)
def test_a_query_runs_again_for_the_rows_that_it_has_read_and_no_others(db: Database, read: Read) -> None:
    bodies.append(read)
    for _ in range(3):  # from now on its statements would take the fast paths
        assert db.graphql("{ value }").data == {"value": "a"}
    with subscribed(db, read) as results:
        assert now(results) == "a"
        for body in "xy":
            count = len(runs)
            db.sql("UPDATE note SET body = ? WHERE id = 2", [body])
            db.sql("INSERT INTO other VALUES (?)", [ord(body)])
            assert (now(results), len(runs)) == (..., count)
            db.sql("UPDATE note SET body = ? WHERE id = 1", [body])
            assert now(results) == body


def test_functions_in_the_threads_of_the_vector_executor_count(db: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(query_executor, "_needs_session", lambda _: False)  # as if the row executor could not run it
    db.sql("""INSERT INTO other VALUES (1);
        CREATE FUNCTION called(n integer) RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN RETURN body_of(n); END'""")

    def read(context: Context) -> object:
        context.sql("SET LOCAL phantomdb.executor = vector")
        return context.sql("SELECT max(called(id)) FROM other").scalar()

    with subscribed(db, read) as results:
        assert now(results) == "a"
        db.sql("UPDATE note SET body = 'z' WHERE id = 1")
        assert now(results) == "z"


@pytest.mark.parametrize(
    "read",
    [
        lambda context: (context["item"].find_one({"_id": 1}) or {}).get("n"),
        lambda context: next((one["n"] for one in context["item"].find({"kind": "cup"})), None),
        lambda context: next(iter(context["item"].distinct("n")), None),
        lambda context: next(context["item"].aggregate([{"$group": {"_id": 0, "n": {"$sum": "$n"}}}]), {}).get("n"),
    ],
)
def test_documents_count_also_before_their_collection_exists(db: Database, read: Read) -> None:
    with subscribed(db, read) as results:
        assert now(results) is None
        db["item"].insert_one({"_id": 1, "kind": "cup", "n": 1})
        assert now(results) == 1
        for number in (2, 3):
            db["item"].update_one({"_id": 1}, {"$set": {"n": number}})
            assert now(results) == number


@pytest.mark.parametrize(
    "read",
    [
        lambda context: len(context.kv.get(b"k") or b""),
        lambda context: len(context.kv.multi_get([b"j", b"k"])[1] or b""),
        lambda context: 2 * (b"k" in context.kv),
        lambda context: sum(len(value) for _, value in context.kv.scan(b"j", b"l")),
        lambda context: sum(len(value) for _, value in context.kv.range_scan(b"j", 5)),
    ],
)
def test_keys_count(db: Database, read: Read) -> None:
    with subscribed(db, read) as results:
        assert now(results) == 0
        db.kv.put(b"a", b"other")
        assert (now(results), len(runs)) == (..., 1)
        db.kv.put(b"k", b"..")
        assert now(results) == 2
        db.kv.delete_range(b"b", b"z")
        assert now(results) == 0
    assert db.queries.live.watcher_count == db.queries.live_keys.watcher_count == 0


def test_a_hub_that_is_behind_does_not_take_back_what_the_other_has_told(db: Database) -> None:
    with subscribed(db, scalar("SELECT count(*) FROM other")) as results:
        earlier = db.timestamp
        assert now(results) == 0
        db.sql("INSERT INTO other VALUES (1)")
        db.queries.live.catch_up()
        results._source._result._outdated(earlier)
        assert now(results) == 1


def test_only_a_mutation_of_a_writer_changes_keys_and_only_with_its_commit(db: Database) -> None:
    assert db.graphql("mutation { put(fails: true) }").errors and db.kv.get(b"put") is None
    with db.session(role="member") as member:
        assert (
            member.graphql("mutation { put(fails: false) }").errors[0]["extensions"]["code"] == "insufficient_privilege"
        )
    assert db.graphql("mutation { put(fails: false) }").data == {"put": True} and db.kv.get(b"put") == b"v"
    bodies.append(lambda context: context.kv.put(b"k", b"v"))
    assert db.graphql("{ value }").errors[0]["extensions"]["code"] == ReadOnlyTransaction.code
    assert db.kv.get(b"k") is None


@pytest.mark.parametrize(
    "read",
    [
        lambda context: [body for (body,) in context.sql("SELECT body FROM note ORDER BY id")],
        lambda context: [note["body"] for note in context["note"].find()],
    ],
)
def test_hidden_rows_send_no_message_even_if_each_run_gives_another_result(db: Database, read: Read) -> None:
    numbers = itertools.count()
    with (
        db.session(role="member", claims={"sub": "ada"}) as ada,
        subscribed(ada, lambda context: [next(numbers), read(context)]) as results,
    ):
        assert now(results) == [0, ["a"]]
        db.sql("UPDATE note SET body = 'c' WHERE id = 2; INSERT INTO share VALUES ('eve', 2)")
        assert now(results) is ...
        db.sql("INSERT INTO share VALUES ('ada', 2)")
        assert now(results) == [1, ["a", "c"]]
        db.sql("UPDATE note SET body = 'd' WHERE id = 2")
        assert now(results) == [2, ["a", "d"]]
        db.sql("REVOKE SELECT ON note FROM member")
        assert results.next(0).errors[0]["extensions"]["code"] == "insufficient_privilege"


def test_what_is_read_as_the_admin_counts_and_an_equal_result_is_not_sent(db: Database) -> None:
    def read(context: Context) -> object:
        with context.as_admin():
            return context.sql("SELECT count(*) FROM note").scalar()

    with db.session(role="member", claims={"sub": "ada"}) as ada, subscribed(ada, read) as results:
        assert now(results) == 2
        db.sql("UPDATE note SET body = 'c'")
        assert now(results) is ...
        db.sql("DELETE FROM note WHERE id = 2")
        assert now(results) == 1
        with pytest.raises(GraphqlFailed, match="secret"):
            ada.subscribe("subscription { secret }")


def test_equal_subscriptions_share_their_runs_and_others_do_not(db: Database) -> None:
    def begun(name: str, number: int) -> Any:
        with db.session(role="member", claims={"sub": name}) as session:
            return session.subscribe("subscription ($id: Int!) { noteNamed(id: $id) { body } }", {"id": number})

    everybody = [begun("ada", 1), begun("ada", 1), begun("ada", 2), begun("bob", 1)]
    assert [one.next(0).data["noteNamed"] for one in everybody] == [{"body": "a"}, {"body": "a"}, None, None]
    assert runs == [1, 2, 1]
    everybody.pop(0).close()
    db.sql("UPDATE note SET body = 'c' WHERE id = 1")
    assert [(result := one.next(0)) and result.data["noteNamed"] for one in everybody] == [{"body": "c"}, None, None]


def test_a_generated_field_may_select_a_function_with_a_context(db: Database) -> None:
    with db.subscribe("subscription { noteById(id: 1) { body readers } }") as results:
        assert results.next(0).data == {"noteById": {"body": "a", "readers": 0}}
        db.sql("INSERT INTO share VALUES ('bob', 1)")
        assert results.next(0).data == {"noteById": {"body": "a", "readers": 1}}
        db.sql("ALTER TABLE note DROP body CASCADE")
        assert "body" in results.next(0).errors[0]["message"]
        assert results.is_closed


def test_dependencies_follow_the_branch_that_was_taken(db: Database) -> None:
    def read(context: Context) -> object:
        if (chosen := context.sql("SELECT max(id) FROM other").scalar()) is None:
            raise GraphQLError("Nothing is chosen.")
        return context.sql("SELECT body FROM note WHERE id = ?", [chosen]).scalar()

    with subscribed(db, read) as results:
        assert results.next(0).errors[0]["message"] == "Nothing is chosen."
        for number, body in ((1, "a"), (2, "b")):
            db.sql("INSERT INTO other VALUES (?)", [number])
            assert now(results) == body
        db.sql("UPDATE note SET body = 'c' WHERE id = 1")
        assert (now(results), len(runs)) == (..., 3)


def test_a_commit_during_a_run_is_not_missed_and_new_reads_in_each_run_come_to_rest(db: Database) -> None:
    numbers = itertools.count(100)

    def read(context: Context) -> object:
        body = context.sql("SELECT body FROM note WHERE id = 1 AND id <> ?", [number := next(numbers)]).scalar()
        with db.session() as writer:
            writer.sql(
                "UPDATE note SET body = 'c' WHERE id = 1" if number == 100 else f"INSERT INTO other VALUES ({number})"
            )
        db.queries.live.catch_up()
        return body

    with subscribed(db, read) as results:
        assert [now(results) for _ in range(5)] == ["a", "c", ..., ..., ...]
        assert len(runs) == 2


def test_beyond_the_limit_of_reads_whole_tables_count(db: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reads, "MOST_READS", 3)
    text = "SELECT body FROM note WHERE id = ?"
    with subscribed(db, lambda context: [context.sql(text, [9 - n]).fetchall() for n in range(9)][-1][0][0]) as results:
        assert now(results) == "a"
        db.sql("UPDATE note SET body = 'c' WHERE id = 1")
        assert now(results) == "c"


def test_the_clock_of_sql_counts(db: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hub, "CLOCK_S", 0.01)
    with subscribed(db, scalar("SELECT now()::text")) as results:
        assert now(results) < results.next(PATIENCE_S).data["value"]


def test_what_cannot_be_watched_is_refused(db: Database) -> None:
    with subscribed(db, scalar("SELECT count(*) FROM pg_stat_activity")) as results:
        assert "cannot be subscribed to" in results.next(0).errors[0]["message"]


def test_a_run_that_takes_too_long_ends_the_subscription(db: Database) -> None:
    db.frontend("graphql").limits = phantomdb.Limits(timeout_s=0.01)
    with subscribed(db, lambda _: time.sleep(0.03)) as results:
        assert results.next(0).errors[0]["extensions"]["code"] == "statement_timeout"
        assert results.is_closed
