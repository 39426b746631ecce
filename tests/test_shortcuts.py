"""The counters of slower ways, the line of EXPLAIN, and the switch that turns all fast paths off."""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, get_args

import httpx
import pytest

import phantomdb
from phantomdb.core.errors import InvalidArgument
from phantomdb.query.support.shortcuts import SWITCH, Reason
from phantomdb.server import application
from tests.support.server.relays import Served

BY_KEY = "SELECT name FROM ware WHERE id = ?"


@pytest.fixture(autouse=True)
def switched_on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH, raising=False)


def filled(db: Any) -> Any:
    db.sql("CREATE TABLE ware (id int PRIMARY KEY, name text); INSERT INTO ware VALUES (1, 'cup'), (2, 'pot')")
    db.collection("note").insert_one({"_id": 1, "text": "a"})
    return db


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        yield filled(db)


def missed(db: Any, call: Callable[[], object]) -> dict[str, int]:
    """What a call counts once it is known."""
    for _ in range(3):
        call()
    before = Counter(db.stats()["slow_paths"])
    call()
    return dict(Counter(db.stats()["slow_paths"]) - before)


def fast_calls(db: Any) -> list[Callable[[], object]]:
    notes = db.collection("note")

    def transaction() -> object:
        with db.transaction() as txn:
            return txn.sql(BY_KEY, [2]).fetchall()

    return [
        lambda: db.sql(BY_KEY, [1]).fetchall(),
        lambda: notes.find_one({"_id": 1}),
        transaction,
        lambda: db.sql("UPDATE ware SET name = name || ? WHERE id = ?", ["s", 1]).row_count,
    ]


@pytest.mark.parametrize(
    ("text", "parameters", "shown"),
    [
        (BY_KEY, [1], "query"),
        ("SELECT max(name) FROM ware WHERE id > ?", [0], "query"),
        ("UPDATE ware SET name = ? WHERE id = ?", ["mug", 1], "change"),
        ("SELECT name FROM ware WHERE id = :id", {"id": 1}, "query"),
        ("SELECT max(name) FROM ware WHERE id > $2 AND id < $1", [9, 0], "query"),
        (BY_KEY + " FOR UPDATE", [1], "none (sql_context)"),
        ("SELECT random(), name FROM ware", [], "none (sql_context)"),
        ("WITH gone AS (DELETE FROM ware WHERE id = 9 RETURNING id) SELECT * FROM gone", [], "change"),
        ("SELECT * FROM note", [], "none (sql_indirect)"),
    ],
)
def test_explain_and_counters_agree_on_the_path(db: phantomdb.Database, text: str, parameters: Any, shown: str) -> None:
    assert (f"Fast Path: {shown}",) in db.sql(f"EXPLAIN {text}", parameters).fetchall()
    assert missed(db, lambda: db.sql(text, parameters)) == dict.fromkeys(re.findall(r"\((.*)\)", shown), 1)


def test_named_parameters_are_found_by_their_names_in_every_run(db: phantomdb.Database) -> None:
    text = "SELECT :b || name, :a + 1 FROM ware WHERE id = :a"
    (first,), (second,) = db.sql("SELECT name FROM ware ORDER BY id").fetchall()
    for _ in range(3):
        assert db.sql(text, {"a": 1, "b": "x"}).fetchall() == [("x" + first, 2)]
        assert db.sql(text, {"b": "y", "unused": 0, "a": 2}).fetchall() == [("y" + second, 3)]
        assert db.sql(text, {"a": 1, "b": None}).fetchall() == [(None, 2)]
        for wrong in ({"a": 1}, ["x", 1], {}):
            with pytest.raises(phantomdb.PhantomError, match="no value was given"):
                db.sql(text, wrong)


def test_reordered_parameters_are_counted_in_every_run(db: phantomdb.Database) -> None:
    for _ in range(3):
        assert db.sql("SELECT $2 - $1", [1, 5]).fetchall() == [(4,)]
        for wrong in ([1], [1, 5, 9], {0: 1, 1: 5}):
            with pytest.raises(phantomdb.PhantomError, match="parameter"):
                db.sql("SELECT $2 - $1", wrong)


@pytest.mark.slow
def test_a_change_of_many_rows_is_shown_and_counted(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO ware SELECT i, 'cup' FROM generate_series(3, 6000) AS g(i)")
    text = "UPDATE ware SET name = name"
    assert ("Fast Path: none (sql_many_rows)",) in db.sql(f"EXPLAIN {text}").fetchall()
    assert missed(db, lambda: db.sql(text)) == {"sql_many_rows": 1}


def test_a_change_that_needs_the_session_is_shown_and_counted(db: phantomdb.Database) -> None:
    text = "UPDATE ware SET name = pg_try_advisory_xact_lock(1)::text WHERE id = 1"
    assert ("Fast Path: none (sql_context)",) in db.sql(f"EXPLAIN {text}").fetchall()
    assert missed(db, lambda: db.sql(text)) == {"sql_context": 1}


def test_a_first_run_and_a_fast_statement_that_gives_up_are_counted(db: phantomdb.Database) -> None:
    def refused() -> None:
        with pytest.raises(phantomdb.PhantomError, match="duplicate"):
            db.sql("INSERT INTO ware VALUES (?, ?)", [1, "again"])

    before = db.stats()["slow_paths"]["sql_first_run"]
    assert missed(db, refused) == {"sql_gave_up": 1}
    assert db.stats()["slow_paths"]["sql_first_run"] == before + 1


def test_the_first_call_of_a_collection_object_takes_the_fast_path(db: phantomdb.Database) -> None:
    def calls(owner: Any) -> None:
        owner["note"].insert_one({"_id": 9})
        assert owner["note"].update_one({"_id": 9}, {"$set": {"text": "b"}}).modified_count == 1
        assert owner["note"].find_one({"_id": 9}) == {"_id": 9, "text": "b"}
        assert owner["note"].delete_one({"_id": 9}).deleted_count == 1

    assert missed(db, lambda: calls(db)) == {}
    with db.transaction() as txn:
        assert missed(db, lambda: calls(txn)) == {}


def test_a_new_collection_object_finds_the_collection_of_its_own_session(db: phantomdb.Database) -> None:
    db.sql("CREATE SCHEMA other; CREATE COLLECTION other.note; INSERT INTO other.note (_id, text) VALUES (1, 'other')")
    public = db["note"].find_one({"_id": 1})
    with db.session() as moved:
        moved.sql("SET search_path = other")
        for _ in range(2):
            assert moved["note"].find_one({"_id": 1}) == {"_id": 1, "text": "other"}
            assert db["note"].find_one({"_id": 1}) == public
    with db.transaction() as txn:
        txn.sql("DROP TABLE note")
        assert txn["note"].find_one({"_id": 1}) is None
    assert db["note"].find_one({"_id": 1}) is None


def test_documents_and_graphql_count_their_slower_ways(db: phantomdb.Database) -> None:
    notes, wares = db.collection("note"), db.collection("ware")
    assert missed(db, lambda: notes.find_one({"text": "a"})) == {"document_filter": 1}
    assert missed(db, lambda: wares.update_one({"id": 1}, {"$set": {"name": "mug"}})) == {"document_table": 1}
    assert missed(db, lambda: db.graphql("{ ware { name } }").data["ware"]) == {}
    assert missed(db, lambda: db.graphql("{ a: ware { name } b: ware { id } }").data["b"]) == {}
    with db.transaction() as txn:
        assert missed(db, lambda: txn.graphql("{ ware { name } }").data["ware"]) == {"sql_context": 1}


def test_fast_calls_count_nothing_and_a_server_counts_what_needs_a_thread() -> None:
    with closing(Served()) as served, phantomdb.connect(f"phantomdb://127.0.0.1:{served.port}") as db:
        for call in fast_calls(filled(db)):
            assert missed(db, call) == {}
        assert missed(db, lambda: db.sql("SELECT max(name) FROM ware")) == {}
        assert missed(db, lambda: db.sql("SELECT max(name) OVER (ROWS 1 PRECEDING) FROM ware")) == {
            "server_statement": 1
        }


@pytest.mark.slow
@pytest.mark.parametrize("way", [phantomdb.open, phantomdb.connect])
def test_the_switch_turns_every_fast_path_off_and_changes_no_result(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, way: Callable[[Path], Any]
) -> None:
    results = {}
    for value in ("on", "off"):
        monkeypatch.setenv(SWITCH, value)
        with way(tmp_path / value) as db:
            calls = [*fast_calls(filled(db)), lambda db=db: db.graphql("{ ware { name } }").json]
            results[value] = [call() for call in calls * 4]
            assert db.stats()["shortcuts"] is (value == "on")
            if value == "off":
                counts = [missed(db, call) for call in calls]
                least = 1 if way is phantomdb.open else 2  # the server counts, too
                assert all(count.keys() == {"switched_off"} and count["switched_off"] >= least for count in counts[:-1])
                assert counts[-1] == {"switched_off": 1}
                assert ("Fast Path: none (switched_off)",) in db.sql(f"EXPLAIN {BY_KEY}", [1]).fetchall()
    assert results["on"] == results["off"]


def test_an_unknown_value_of_the_switch_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(SWITCH, "few")
    with pytest.raises(InvalidArgument, match="on or off"):
        phantomdb.open(tmp_path)


def test_the_manual_explains_every_reason() -> None:
    page = (Path(__file__).parent.parent / "docs" / "internals" / "queries.md").read_text(encoding="utf-8")
    assert [reason for reason in get_args(Reason) if f"`{reason}`" not in page] == []


def test_metrics_have_the_counters(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        filled(db).sql(BY_KEY + " FOR UPDATE", [1])
        text = asyncio.run(metrics_of(application(db)))
    assert 'phantomdb_slow_paths_total{reason="sql_context"} 1.0' in text


async def metrics_of(app: Any) -> str:
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost") as client:
        return (await client.get("/metrics")).text
