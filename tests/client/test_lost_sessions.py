"""What a session had when its connection was lost is either there again, or the program is told."""

from __future__ import annotations

import asyncio
import io
from contextlib import closing, suppress
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import registry

import phantomdb
import phantomdb.aio
from phantomdb import dbapi
from phantomdb.client import connection, files
from phantomdb.client.dialing import Dialer
from phantomdb.client.errors import AnswerLost, CommitUnknown, ConnectionLost, TransactionLost
from phantomdb.query.loading.formats import FileFormat
from phantomdb.server.node import calls
from tests.support.server.relays import Relay, Served

registry.register("phantomdb", "phantomdb.sqlalchemy", "PhantomDialect")  # the entry point needs an installation

ADD = "CREATE FUNCTION add() RETURNS integer LANGUAGE sql AS 'INSERT INTO item VALUES (1, 0) RETURNING id'"


@pytest.mark.parametrize(
    ("in_url", "level"), [("serializable", "READ COMMITTED"), ("read%20committed", "SERIALIZABLE")]
)
def test_an_engine_keeps_its_isolation_level(relay: Relay, in_url: str, level: str) -> None:
    engine = sa.create_engine(f"{relay.url}/main?isolation={in_url}", isolation_level=level)
    for _ in range(2):
        with engine.begin() as link:
            assert link.exec_driver_sql("SHOW transaction_isolation").scalar() == level.lower()
        relay.cut()
    engine.dispose()


def test_no_transaction_runs_under_a_lost_lock(served: Served, relay: Relay) -> None:
    def write(txn):
        txn.sql("INSERT INTO item VALUES (1, 0)")
        relay.cut()

    with phantomdb.connect(relay.url) as db:
        db.sql("SELECT pg_advisory_lock(1)")
        with pytest.raises(ConnectionLost, match="locks"):
            db.run(write)
        db.run(lambda txn: txn.sql("INSERT INTO item VALUES (2, 0)"))
    assert served.ids() == [2]


def test_no_awaited_transaction_runs_under_a_lost_lock(served: Served, relay: Relay) -> None:
    async def work() -> None:
        async with phantomdb.aio.connect(relay.url) as db:
            await db.sql("SELECT pg_advisory_lock(1)")
            await db.run(lambda txn: txn.sql("INSERT INTO item VALUES (1, 0)"))
            relay.cut()
            with pytest.raises(ConnectionLost, match="locks"):
                await db.run(lambda txn: txn.sql("INSERT INTO item VALUES (2, 0)"))

    asyncio.run(work())
    assert served.ids() == [1]


@pytest.mark.parametrize(
    ("text", "is_told"),
    [
        ("SELECT pg_advisory_lock(1)", True),
        ("PREPARE one AS SELECT 1", True),
        ("SELECT pg_advisory_xact_lock(1)", False),
        ("CREATE TEMP TABLE t (n integer)", False),
        ("SET TIME ZONE 'Asia/Tokyo'", False),
    ],
)
def test_losing_what_outlives_a_rollback_is_reported(relay: Relay, text: str, is_told: bool) -> None:
    with phantomdb.connect(relay.url) as db:
        db.sql(f"BEGIN; {text}")
        relay.cut()
        db.sql("ROLLBACK")
        if is_told:
            with pytest.raises(ConnectionLost, match="locks"):
                db.transaction()
        assert db.sql("SELECT 1").scalar() == 1


@pytest.mark.parametrize(
    ("text", "is_told"),
    [
        ("SELECT pg_advisory_lock(1)", True),
        ("CREATE TEMP TABLE item (n integer)", True),
        ("DECLARE c CURSOR WITH HOLD FOR SELECT 1", True),
        ("SET TIME ZONE 'Asia/Tokyo'", True),
        ("SELECT pg_advisory_xact_lock(1)", False),
        ("SET LOCAL TIME ZONE 'Asia/Tokyo'", False),
    ],
)
def test_losing_what_outlives_a_commit_is_reported(served: Served, relay: Relay, text: str, is_told: bool) -> None:
    with closing(dbapi.connect(relay.url)) as link:
        link.execute("INSERT INTO item VALUES (1, 0)")
        link.execute(text)
        relay.loses_answer = True
        link.commit()
        if is_told:
            with pytest.raises(dbapi.OperationalError, match="locks"):
                link.execute("DELETE FROM item")
        assert link.execute("SELECT 1").fetchone() == (1,)
    assert served.ids() == [1]


def test_a_repeated_answer_claims_no_lock(served: Served, relay: Relay) -> None:
    with phantomdb.connect(relay.url) as db:
        db.sql(ADD)
        relay.loses_answer = True
        with pytest.raises(AnswerLost, match="locks"):
            db.sql("SELECT pg_try_advisory_lock(1), add()")
    assert served.ids() == [1]


def test_a_repeated_answer_has_its_settings(served: Served, relay: Relay) -> None:
    with phantomdb.connect(relay.url) as db:
        db.sql(f"{ADD}; SET TIME ZONE 'Asia/Tokyo'")
        relay.loses_answer = True
        assert db.sql("SELECT set_config('app.user', 'ann', false), add()").fetchone() == ("ann", 1)
        for _ in range(2):
            assert db.sql("SELECT current_setting('app.user'), current_setting('timezone')").fetchone() == (
                "ann",
                "Asia/Tokyo",
            )
            relay.cut()
    assert served.ids() == [1]


@pytest.mark.parametrize("text", ["COMMIT AND CHAIN", "END WORK AND CHAIN", "COMMIT; BEGIN", "ROLLBACK AND CHAIN"])
def test_the_next_transaction_of_a_chain_is_lost_too(served: Served, relay: Relay, text: str) -> None:
    commits = not text.startswith("ROLLBACK")
    with phantomdb.connect(relay.url) as db:
        db.sql("BEGIN; INSERT INTO item VALUES (1, 0)")
        relay.loses_answer = True
        with pytest.raises(AnswerLost if commits else TransactionLost):
            db.sql(text)
        with pytest.raises(TransactionLost):
            db.sql("INSERT INTO item VALUES (2, 0)")
        db.sql("ROLLBACK AND NO CHAIN")
        db.sql("INSERT INTO item VALUES (3, 0)")
    assert served.ids() == [1] * commits + [3]


def test_a_query_that_has_written_is_not_said_to_have_had_no_effect(served: Served, relay: Relay) -> None:
    with phantomdb.connect(relay.url) as db:
        db.sql(f"{ADD}; SELECT pg_advisory_lock(1)")
        relay.loses_answer = True
        with pytest.raises(AnswerLost):
            db.sql("SELECT add()")
    assert served.ids() == [1]


def test_a_writing_query_is_commit_unknown_when_the_server_stays_away(
    served: Served, relay: Relay, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(_self: object, **_: bool) -> None:
        raise ConnectionLost

    with phantomdb.connect(relay.url) as db:
        db.sql(f"{ADD}; CREATE VIEW adding AS SELECT add()")
        monkeypatch.setattr(connection, "RETRY_TIMEOUT_S", 0.0)
        monkeypatch.setattr(connection.Connection, "open", refuse)
        relay.loses_answer = True
        with pytest.raises(CommitUnknown) as caught:
            db.sql("TABLE adding")
        monkeypatch.undo()
        assert db.outcome(caught.value.id)


@pytest.mark.parametrize(("value", "error"), [("add()", AnswerLost), ("1", ConnectionLost)])
def test_lost_pages_tell_whether_their_query_has_written(
    relay: Relay, monkeypatch: pytest.MonkeyPatch, value: str, error: type[Exception]
) -> None:
    monkeypatch.setattr(calls, "PAGE_ROWS", 2)
    with phantomdb.connect(relay.url) as db:
        db.sql(ADD)
        result = db.sql(f"SELECT {value} UNION ALL VALUES (2), (3), (4), (5)")
        assert result.fetchone() == (1,)
        relay.cut()
        with pytest.raises(error):
            result.fetchall()


@pytest.mark.parametrize("way", ["export", "file", "path"])
def test_a_query_that_writes_rows_and_a_file_runs_once(served: Served, relay: Relay, way: str, tmp_path: Any) -> None:
    with phantomdb.connect(relay.url) as db:
        db.sql(ADD)
        relay.loses_answer = True
        with pytest.raises(AnswerLost):
            if way == "export":
                db._source.run(files.export, "SELECT add()", io.BytesIO(), FileFormat())
            elif way == "file":
                db.sql("COPY (SELECT add()) TO ?", [io.BytesIO()])
            else:
                db.sql(f"COPY (SELECT add()) TO '{tmp_path}/out'")
    assert served.ids() == [1]


@pytest.mark.parametrize("is_one_text", [False, True])
def test_a_text_that_has_committed_is_not_replayed(served: Served, is_one_text: bool) -> None:
    served.database.sql("""INSERT INTO item VALUES (1, 0); CREATE SEQUENCE tries;
        CREATE FUNCTION lock_once() RETURNS void LANGUAGE plpgsql AS $$ BEGIN
        IF nextval('tries') = 1 THEN PERFORM FROM held FOR UPDATE; END IF; END $$;
        CREATE TABLE held AS SELECT 1 AS id""")
    texts = ["UPDATE item SET n = n + 1; COMMIT; BEGIN; SET LOCAL lock_timeout = 1", "SELECT lock_once()"]
    with closing(dbapi.connect(served.url)) as link, served.database.transaction() as holder:
        link._repeat_conflicts()
        holder.sql("SELECT * FROM held FOR UPDATE")
        with pytest.raises(dbapi.OperationalError):
            for text in ["; ".join(texts)] if is_one_text else texts:
                link.execute(text)
    assert served.database.sql("SELECT n FROM item").scalar() == 1


def test_an_earlier_transaction_is_not_replayed(served: Served) -> None:
    served.database.sql("INSERT INTO item VALUES (1, 0); CREATE SEQUENCE tries")
    fails_once = "DO $$ BEGIN IF nextval('tries') = 1 THEN PERFORM FROM item FOR UPDATE; END IF; END $$"
    engine = sa.create_engine(f"{served.url}/main")
    with engine.connect() as link:
        link.exec_driver_sql("UPDATE item SET n = n + 1")
        link.commit()
        with served.database.transaction() as holder, suppress(sa.exc.OperationalError):
            holder.sql("SELECT * FROM item FOR UPDATE")
            link.exec_driver_sql(f"BEGIN; SET LOCAL lock_timeout = 1; {fails_once}")
        link.commit()
    engine.dispose()
    assert served.database.sql("SELECT n FROM item").scalar() == 1


@pytest.mark.parametrize("is_awaited", [False, True])
def test_a_new_session_waits_for_a_server_that_is_away(
    served: Served, relay: Relay, is_awaited: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    dial, refusals = Dialer.dial, [ConnectionLost(), ConnectionLost()]

    async def refused_twice(*arguments: Any) -> Any:
        if refusals:
            raise refusals.pop()
        return await dial(*arguments)

    async def work() -> None:
        async with phantomdb.aio.connect(relay.url) as db:
            await db.sql("BEGIN")  # so the transaction needs another connection
            monkeypatch.setattr(Dialer, "dial", refused_twice)
            await db.run(lambda txn: txn.sql("INSERT INTO item VALUES (1, 0)"))

    if is_awaited:
        asyncio.run(work())
    else:
        with phantomdb.connect(relay.url) as db:
            db.sql("BEGIN")
            monkeypatch.setattr(Dialer, "dial", refused_twice)
            db.run(lambda txn: txn.sql("INSERT INTO item VALUES (1, 0)"))
    assert served.ids() == [1] and not refusals


def test_a_graphql_query_starts_over_and_its_changes_say_that_they_cannot(relay: Relay) -> None:
    with (
        phantomdb.connect(relay.url) as db,
        db.subscribe("subscription { item { id } }") as query,
        db.subscribe("subscription { _changes { token } }") as changes,
    ):
        assert next(query).data == {"item": []}
        relay.cut()
        db.sql("INSERT INTO item VALUES (1, 0)")
        assert next(query).data == {"item": [{"id": 1}]}
        with pytest.raises(phantomdb.errors.FeedLost, match="`since`"):
            next(changes)
