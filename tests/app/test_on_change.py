"""The handlers of on_change(): each change at least once, in order, in one place, or in the table of failures."""

from __future__ import annotations

import hmac
import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb import Change, Context, errors
from phantomdb.app import stored_changes
from phantomdb.app.jobs import worker
from tests.support.pages import blocks
from tests.support.paths import ROOT
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow
SCHEMA = "CREATE TABLE item (id int PRIMARY KEY, name text); CREATE TABLE seen (n serial PRIMARY KEY, name text)"
FAILURES_0_4_0 = """CREATE SCHEMA on_change;
    CREATE TABLE on_change.failure (consumer text NOT NULL, failed_at timestamptz NOT NULL DEFAULT now(),
        attempts integer NOT NULL, error text NOT NULL, change json NOT NULL);
    ALTER TABLE on_change.failure ENABLE ROW LEVEL SECURITY"""
PARKED = (
    "970193a26964a57072696365a46461797391920220939202209104980500c0c0c0c2c0a9696e743472616e67659107c09307"
    "d601322e3530a55b312c3329"
)


def copying(**options: Any) -> tuple[phantomdb.App, list[Change]]:
    """An App that notes each name in `seen`, and fails after that for as many calls as the name has `!`."""
    app, calls = phantomdb.App(), []

    @app.on_change("item", **{"pause_s": 0, **options})
    def copy_name(context: Context, change: Change) -> None:
        calls.append(change)
        name = change.new["name"] if change.new else "gone"
        context.sql("INSERT INTO seen (name) VALUES (?)", [name])
        if calls.count(change) <= name.count("!"):
            raise ValueError(f"not now\0, {name}")

    return app, calls


def seen(db: Any, count: int) -> list[str]:
    until(lambda: db.sql("SELECT count(*) FROM seen").scalar() >= count)
    return [name for (name,) in db.sql("SELECT name FROM seen ORDER BY n")]


def test_a_handler_gets_each_change_in_order_also_those_from_while_it_was_away(tmp_path: Path) -> None:
    app, calls = copying()
    with phantomdb.open(tmp_path / "db", app=app, retention_s=0) as db:
        db.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a'), (2, 'b')")
        assert seen(db, 2) == ["a", "b"]
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("UPDATE item SET name = 'c' WHERE id = 1")
        db.sql("DELETE FROM item WHERE id = 1")
        db.compact()
    with phantomdb.open(tmp_path / "db", app=app) as db:
        assert seen(db, 4) == ["a", "b", "c", "gone"]
    assert calls[2] == Change(calls[2].timestamp, "item", (1,), {"id": 1, "name": "a"}, {"id": 1, "name": "c"})
    phantomdb.open(tmp_path / "db", app=app, read_only=True).close()


@pytest.mark.parametrize("text", ["INSERT INTO seen (name) VALUES ('undone'), (1 / 0)", "COMMIT", "ROLLBACK"])
def test_a_handler_goes_on_after_the_error_of_a_statement(text: str) -> None:
    app = phantomdb.App()

    @app.on_change("item", retries=0)
    def catch(context: Context, change: Change) -> None:
        context.sql("INSERT INTO seen (name) VALUES ('before')")
        with pytest.raises(phantomdb.PhantomError):
            context.sql(text)
        context.sql("INSERT INTO seen (name) VALUES ('after')")

    with phantomdb.open(":memory:", app=app) as db:
        db.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a')")
        app.wait_until_idle(db, PATIENCE_S)
        assert db.sql("SELECT name FROM seen ORDER BY n").fetchall() == [("before",), ("after",)]


def test_a_handler_waits_for_its_database_and_follows_a_table_that_is_replaced() -> None:
    app, _ = copying(database="shop")
    with phantomdb.open(":memory:", app=app) as db:
        db.sql("CREATE DATABASE shop")
        db.compact()
        with db.session("shop") as shop:
            shop.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a')")
            assert seen(shop, 1) == ["a"]
            shop.sql("DROP TABLE item; CREATE TABLE item (id int PRIMARY KEY, name text)")
            shop.sql("INSERT INTO item VALUES (1, 'b')")
            assert seen(shop, 3) == ["a", "gone", "b"]


def test_a_failing_handler_is_retried_and_then_its_change_is_recorded() -> None:
    app, calls = copying(retries=2)
    with phantomdb.open(":memory:", app=app) as db:
        db.sql(SCHEMA)
        for key, name in enumerate(["a!!", "b!!!", "c"]):
            db.sql("INSERT INTO item VALUES (?, ?)", [key, name])
        app.wait_until_idle(db, PATIENCE_S)
        assert sorted(seen(db, 2)) == ["a!!", "c"]
        assert sorted(change.key for change in calls) == [(0,)] * 3 + [(1,)] * 3 + [(2,)]
        ((consumer, attempts, error, change),) = db.sql(
            "SELECT consumer, attempts, error, change FROM on_change.failure"
        )
        assert (consumer, attempts, change["new"]) == ("copy_name", 3, {"id": 1, "name": "b!!!"})
        assert error.endswith("ValueError: not now, b!!!\n")
        with db.session(role="writer") as writer:
            assert not writer.sql("SELECT * FROM on_change.failure").fetchall()
        db.sql("UPDATE job.queue SET failed_at = NULL")
        assert seen(db, 3)[-1] == "b!!!" and calls[-1].json == next(one.json for one in calls if one.key == (1,))


def test_a_bad_change_holds_up_only_its_row_also_after_a_restart(tmp_path: Path) -> None:
    app, _ = copying(pause_s=3600)
    with phantomdb.open(tmp_path, app=app) as db:
        db.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a!'), (2, 'b')")
        db.sql("UPDATE item SET name = 'c!' WHERE id = 1")
        db.sql("UPDATE item SET name = 'd' WHERE id = 2")
        assert seen(db, 2) == ["b", "d"]
    with phantomdb.open(tmp_path, app=app) as db:
        db.sql("UPDATE item SET name = 'e' || id")
        assert seen(db, 3) == ["b", "d", "e2"]
        db.sql("TRUNCATE item")
        db.sql("INSERT INTO item VALUES (3, 'f')")
        app.wait_until_idle(db, PATIENCE_S, skip=timedelta())
        assert seen(db, 8) == ["b", "d", "e2", "a!", "c!", "e1", "gone", "f"]


def test_a_truncation_that_fails_holds_up_all_later_changes_also_after_a_restart(tmp_path: Path) -> None:
    app, keys = phantomdb.App(), []

    @app.on_change("item", pause_s=3600)
    def handle(_context: Context, change: Change) -> None:
        keys.append(change.key)
        assert len(keys) > 1

    with phantomdb.open(tmp_path, app=app) as db:
        db.sql(SCHEMA)
        db.sql("TRUNCATE item")
        db.sql("INSERT INTO item VALUES (1, 'a')")
        until(lambda: db.sql("SELECT count(*) FROM job.queue").scalar())
    with phantomdb.open(tmp_path, app=app) as db:
        app.wait_until_idle(db, PATIENCE_S, skip=timedelta())
    assert keys == [None, None, (1,)]


def test_a_change_that_was_parked_in_format_1_is_read() -> None:
    key, old, new = stored_changes.unpacked_values(bytes.fromhex(PARKED))
    assert (key, old, new) == ((7,), None, {"id": 7, "price": Decimal("2.50"), "days": phantomdb.Range(1, 3)})


@pytest.mark.parametrize("dependent", ["", "CREATE VIEW mine AS TABLE on_change.failure"])
def test_the_failures_of_0_4_0_are_taken_over(tmp_path: Path, dependent: str) -> None:
    insert = "INSERT INTO on_change.failure (consumer, attempts, error, change) VALUES (?, 9, 'no', ?)"
    change = {"timestamp": "5", "table": "item", "key": [1], "old": None, "new": {"id": 1, "name": "a"}}
    with phantomdb.open(tmp_path) as db:
        db.sql(f"{SCHEMA}; {FAILURES_0_4_0}; {dependent}")
        db.sql(insert, ["removed", change])
        before = db.sql("TABLE on_change.failure").fetchall()
    app, calls = copying(retries=0)
    with phantomdb.open(tmp_path, app=app) as db:
        assert db.sql("TABLE on_change.failure").fetchall() == before
        assert bool(db.sql("SELECT to_regclass('on_change.old_failure')").scalar()) == bool(dependent)
        assert db.sql("DELETE FROM on_change.failure WHERE consumer = 'removed'").row_count == 1
        db.sql(insert, ["copy_name", change])  # as a leader of 0.4.0 does during an upgrade
        assert db.sql("UPDATE job.queue SET failed_at = NULL WHERE failed_at IS NOT NULL").row_count == 1
        app.wait_until_idle(db, PATIENCE_S)
        assert "only the JSON" in db.sql("SELECT error FROM on_change.failure").scalar() and not calls


def test_an_error_of_the_database_that_passes_uses_up_no_retry() -> None:
    app, failures = phantomdb.App(), [errors.DiskFull()]

    @app.on_change("item", retries=0, pause_s=0)
    def handle(context: Context, _change: Change) -> None:
        if failures:
            raise failures.pop()
        context.sql("INSERT INTO seen (name) VALUES ('at last')")

    with phantomdb.open(":memory:", app=app) as db:
        db.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a')")
        assert seen(db, 1) == ["at last"]


def test_a_lost_connection_to_another_server_is_a_failure_and_its_change_is_recorded_whole() -> None:
    app = phantomdb.App()

    @app.on_change("shop.item", retries=0)
    def handle(_context: Context, _change: Change) -> None:
        raise errors.ConnectionLost

    with phantomdb.open(":memory:", app=app) as db:
        db.sql("""CREATE SCHEMA shop; CREATE TABLE shop.item (a jsonb, b float8, c interval, d uuid, e int4range);
            INSERT INTO shop.item VALUES ('null', 'NaN', '1 day', NULL, '[1,3)')""")
        change = until(lambda: db.sql("SELECT change FROM on_change.failure").scalar())
    assert change["table"] == "shop.item"
    assert change["new"] == {"a": None, "b": "NaN", "c": "1 day", "d": None, "e": "[1,3)"}


def test_one_of_two_users_of_a_database_delivers_and_the_other_takes_over(tmp_path: Path) -> None:
    app, calls = copying()
    with phantomdb.open(tmp_path / "db", app=app) as first:
        first.sql(f"{SCHEMA}; INSERT INTO item VALUES (0, '0')")
        seen(first, 1)
        second = phantomdb.open(tmp_path / "db", app=app)
        first.sql("INSERT INTO item SELECT n, n FROM generate_series(1, 50) n")
        seen(first, 51)
    with second:
        second.sql("INSERT INTO item VALUES (51, '51')")
        assert seen(second, 52) == list(map(str, range(52))) and len(calls) == 52


def test_registration_refuses_what_it_cannot_honour() -> None:
    app, _ = copying()

    async def awaited(context: Context, change: Change) -> None: ...
    def plain(context: Context, change: Change) -> None: ...

    for error, register in [
        (errors.InvalidArgument, lambda: app.on_change()),
        (errors.InvalidArgument, lambda: app.on_change(plain)),
        (errors.InvalidArgument, lambda: app.on_change("item", retries=-1)(plain)),
        (errors.InvalidArgument, lambda: app.on_change("item", pause_s="1")(plain)),
        (errors.InvalidArgument, lambda: app.on_change("item", database="")(plain)),
        (errors.InvalidDefinition, lambda: app.on_change("item")(awaited)),
        (errors.InvalidDefinition, lambda: app.on_change("item")(lambda change: None)),
        (errors.InvalidDefinition, lambda: app.on_change("item", name="copy_name")(plain)),
    ]:
        with pytest.raises(error):
            register()


def test_the_webhook_of_the_manual_posts_again_after_a_refusal() -> None:
    posts: list[tuple[bytes, str]] = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            posts.append((self.rfile.read(int(self.headers["Content-Length"])), self.headers["X-Signature"]))
            self.send_response_only(503 if len(posts) == 1 else 204)
            self.end_headers()

    page = (ROOT / "docs/guides/consumers.md").read_text("utf-8")
    (program,) = [text for _, text in blocks(page) if "urlopen" in text]
    module: dict[str, Any] = {}
    exec(program.replace("retries=8", "pause_s=0"), module)
    with HTTPServer(("127.0.0.1", 0), Receiver) as receiver, phantomdb.open(":memory:", app=module["app"]) as db:
        module["URL"] = f"http://127.0.0.1:{receiver.server_port}"
        threading.Thread(target=lambda: [receiver.handle_request() for _ in range(2)], daemon=True).start()
        db.sql("CREATE TABLE purchase (id int PRIMARY KEY, amount numeric); INSERT INTO purchase VALUES (1, 2.50)")
        until(lambda: len(posts) == 2)
    body, signature = posts[1]
    assert posts[0] == posts[1] and signature == hmac.new(module["SECRET"], body, "sha256").hexdigest()
    assert json.loads(body, parse_float=str)["new"] == {"id": 1, "amount": "2.50"}


async def coroutine(context: Context, change: Change) -> None: ...


def generator(context: Context, change: Change) -> Any:
    yield


async def async_generator(context: Context, change: Change) -> Any:
    yield


class Awaitable:
    def __init__(self, context: Context, change: Change) -> None: ...

    def __await__(self) -> Any:
        yield


@pytest.mark.parametrize("lazy", [coroutine, generator, async_generator, Awaitable])
def test_a_handler_that_has_not_run_acknowledges_nothing(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, lazy: Any
) -> None:
    broken = phantomdb.App()
    broken.on_change("item", name="copy_name", retries=0)(lambda context, change: lazy(context, change))
    with phantomdb.open(tmp_path, app=broken) as db:
        db.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a')")
        until(lambda: "must be a plain function" in caplog.text)
    with phantomdb.open(tmp_path, app=copying()[0]) as db:
        assert seen(db, 1) == ["a"]


def test_a_handler_that_returns_a_future_fails_with_it() -> None:
    app = phantomdb.App()
    with ThreadPoolExecutor(1) as pool:
        app.on_change("item", name="later", retries=0)(lambda context, change: pool.submit(int, "no number"))
        with phantomdb.open(":memory:", app=app) as db:
            db.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a')")
            assert "no number" in until(lambda: db.sql("SELECT max(error) FROM on_change.failure").scalar())


def test_a_handler_says_that_its_table_is_missing_or_a_partition(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(worker, "MIGRATION_S", 0)
    with phantomdb.open(":memory:", app=copying()[0]) as db:
        until(lambda: '"item" does not exist' in caplog.text)
        db.sql("CREATE TABLE whole (id int) PARTITION BY LIST (id); CREATE TABLE item PARTITION OF whole DEFAULT")
        until(lambda: 'follow "whole"' in caplog.text)


def test_the_settings_of_a_handler_end_with_its_call() -> None:
    app = phantomdb.App()

    @app.on_change("item")
    def as_clerk(context: Context, change: Change) -> None:
        context.sql(
            "INSERT INTO seen (name) VALUES (current_user || coalesce(current_setting('app.tenant', true), ''))"
        )
        context.sql("SET app.tenant = 'a'; SET ROLE clerk")

    with phantomdb.open(":memory:", app=app) as db:
        db.sql(f"CREATE ROLE clerk; {SCHEMA}; INSERT INTO item VALUES (1, 'a'), (2, 'b')")
        assert seen(db, 2) == [db.sql("SELECT current_user").scalar()] * 2


def test_a_new_release_may_change_the_tables_of_a_handler(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql(f"{SCHEMA}; CREATE TABLE other (LIKE item)")
    for count, table in enumerate(["item", "other", "item"], 1):
        app = phantomdb.App()
        app.on_change(table, name="copy")(lambda c, change: c.sql("INSERT INTO seen (name) VALUES (?)", [change.table]))
        with phantomdb.open(tmp_path / "db", app=app) as db:
            db.sql(f"INSERT INTO {table} VALUES (?)", [count])
            assert seen(db, count)[-1] == table
    assert "the handler copy no longer follows other" in caplog.text


DROP = "SELECT pg_drop_consumer('copy_name')"
BEGINS_ANEW = "the handler copy_name begins anew and misses earlier changes: its consumer has been dropped"


@pytest.mark.parametrize("level", ["serializable", "repeatable read", "read committed"])
def test_the_consumer_of_a_running_handler_cannot_be_dropped(level: str) -> None:
    app, _ = copying()
    with phantomdb.open(":memory:", app=app) as db:
        db.sql(f"{SCHEMA}; INSERT INTO item VALUES (1, 'a'); SET default_transaction_isolation = '{level}'")
        assert seen(db, 1) == ["a"]
        with pytest.raises(errors.ObjectInUse, match="running handler"):
            db.sql(DROP)
        db.sql("CREATE DATABASE other")
        with db.session("other") as other:
            other.sql(f"SELECT pg_create_consumer('copy_name'); {DROP}")
        db.sql("INSERT INTO item VALUES (2, 'b')")
        assert seen(db, 2) == ["a", "b"]


def test_a_handler_logs_that_its_consumer_was_dropped_while_it_was_away(tmp_path: Path, caplog: Any) -> None:
    app, _ = copying()
    for _ in range(2):
        with phantomdb.open(tmp_path / "db", app=app) as db:
            db.sql(SCHEMA.replace("TABLE", "TABLE IF NOT EXISTS"))
            app.wait_until_idle(db)
    assert BEGINS_ANEW not in caplog.messages
    with phantomdb.open(tmp_path / "db") as db:
        db.sql(DROP)
    with phantomdb.open(tmp_path / "db", app=app) as db:
        db.sql("INSERT INTO item VALUES (1, 'a')")
        assert seen(db, 1) == ["a"]
    assert caplog.messages.count(BEGINS_ANEW) == 1


def test_a_lost_consumer_can_be_dropped_under_its_handler(tmp_path: Path, caplog: Any) -> None:
    app, _ = copying()
    with phantomdb.open(tmp_path / "db", app=app) as db:
        db.sql(f"{SCHEMA}; CREATE TABLE churn (data bytea); INSERT INTO churn VALUES ('')")
    options: dict[str, Any] = {"retention_s": 0, "consumer_lag_bytes": 1000, "durability": "none"}
    with phantomdb.open(tmp_path / "db", **options) as db:
        for _ in range(20):
            db.sql("UPDATE churn SET data = ?", [os.urandom(20_000)])
        until(lambda: db.compact() or db.stats()["consumers_lost"] == 1)
    with phantomdb.open(tmp_path / "db", app=app) as db:
        until(lambda: "cannot go on" in caplog.text)
        db.sql(DROP)
        until(lambda: BEGINS_ANEW in caplog.messages)
        db.sql("INSERT INTO item VALUES (1, 'a')")
        assert seen(db, 1) == ["a"]
