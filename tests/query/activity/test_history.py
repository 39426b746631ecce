"""pg_stat_statements and the log of statements."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from pathlib import Path

import pytest
from opentelemetry.sdk.trace.export import ConsoleSpanExporter

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.activity import history
from phantomdb.query.activity.texts import normalized
from phantomdb.server import keys
from tests.support.server.served import served

pytestmark = pytest.mark.slow


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "data") as opened:
        opened.sql("CREATE TABLE note (id integer PRIMARY KEY, body text); INSERT INTO note VALUES (1, 'a')")
        yield opened


@pytest.mark.parametrize(
    ("language", "text", "expected"),
    [
        ("sql", "SELECT t1.a, 'it''s', 1.5e-3, E'\\'x', ? -- why\n FROM t1;", "SELECT t1.a, $1, $2, $3, $4 FROM t1"),
        ("sql", "DO $a$ 'x' $$ $a$ /* y */ \"it's\"", 'DO $1 "it\'s"'),
        ("sql", "SELECT $$secret$$, 'cut off", "SELECT $1, $2"),
        ("sql", "INSERT INTO t VALUES (1, 'a'), (2, 'b')", "INSERT INTO t VALUES ($1, $2)"),
        ("sql", "SELECT a IN (1, 2, 3), '\ud800'", "SELECT a IN ($1), $2"),
        ("sql", "SELECT x'ff', a -1 WHERE a = -1 AND b IN (-2, 3)", "SELECT $1, a -$2 WHERE a = $3 AND b IN ($4)"),
        ("sql", "SELECT a.b  , .5,U&'x', date'x' /* y */ ,e'x' --z", "SELECT a.b , $1,$2, date$3 ,$4"),
        ("graphql", '{ a1(b: "x\\"y", c: 3, d: """z"z""", e: $e) # why\n}', "{ a1(b: $1, c: $2, d: $3, e: $e) }"),
    ],
)
def test_normalizing_replaces_literals_with_placeholders(language: str, text: str, expected: str) -> None:
    assert normalized(language, text) == expected


def test_pg_stat_statements_sums_runs_and_is_bounded(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    db.sql("CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()")
    text = "SELECT pg_sleep(0.01), 1 / {} FROM generate_series(1, {})"
    db.sql(text.format(1, 3))
    db.sql(text.format(2, 4))
    with pytest.raises(PhantomError):
        db.sql(text.format(0, 2))
    assert db.sql(
        "SELECT query, calls, errors, rows, total_exec_time >= 20, min_exec_time <= mean_exec_time "
        "FROM pg_stat_statements WHERE query LIKE '%pg_sleep%'"
    ).fetchall() == [("SELECT pg_sleep($1), $2 / $3 FROM generate_series($4, $5)", 2, 1, 7, True, True)]
    monkeypatch.setattr(history, "RECENT_MAX", 1)
    monkeypatch.setattr(history, "ENTRIES_MAX", 10)
    for number in range(30):
        db.sql(f"SELECT 1 AS a{number}")
    assert db.sql("SELECT count(*) FROM pg_stat_statements").scalar() == 10


def test_rows_of_streams_and_batches_are_counted(db: phantomdb.Database) -> None:
    sql = db.frontend("sql")
    sql.execute_many("INSERT INTO note (id) VALUES (?)", [[2], [3]])
    sql.run_with("SELECT body FROM note", (), lambda rows: rows.fetchmany(10))
    assert db.sql(
        "SELECT rows FROM pg_stat_statements WHERE query IN (?, ?) ORDER BY query",
        ["INSERT INTO note (id) VALUES ($1)", "SELECT body FROM note"],
    ).fetchall() == [(2,), (3,)]


def test_the_log_has_codes_and_no_values(
    db: phantomdb.Database, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = logging.getLogger(history.LOGGER)
    monkeypatch.setattr(log, "handlers", [caplog.handler])
    monkeypatch.setattr(log, "propagate", False)
    caplog.set_level(logging.INFO, history.LOGGER)
    figures = db.session().backend.all.history
    figures.slow_s = 1000
    db.sql("SELECT 'secret'")
    db.graphql('mutation { insertNote(rows: {id: 1, body: "secret"}) { id } }')
    db.graphql("{ secret")
    for text in ("SELECT 'secret'::integer", "SELECT it is secret here", 'SELECT 1 WHERE 2 = "secret"'):
        with pytest.raises(PhantomError):
            db.sql(text)
    db.sql("ALTER TABLE note ADD title text DEFAULT 'secret'; GRANT SELECT ON note TO PUBLIC")
    db.sql("DO $$ BEGIN EXECUTE 'REVOKE SELECT ON note FROM PUBLIC'; END $$")
    db["people"].insert_one({"name": "secret"})
    figures.slow_s = 0
    db.sql("SELECT pg_sleep(0)")
    facts = [vars(record)["facts"] for record in caplog.records]
    assert [
        (record.message, one["language"], one["status"]) for record, one in zip(caplog.records, facts, strict=True)
    ] == [
        ("statement failed", "graphql", "unique_violation"),
        ("statement failed", "graphql", "GRAPHQL_PARSE_FAILED"),
        ("statement failed", "sql", "invalid_text_representation"),
        ("statement failed", "sql", "syntax_error"),
        ("statement failed", "sql", "undefined_column"),
        ("definition changed", "sql", "ok"),
        ("rights changed", "sql", "ok"),
        ("rights changed", "sql", "ok"),
        ("definition changed", "documents", "ok"),
        ("slow statement", "sql", "ok"),
    ]
    assert "secret" not in str(facts)
    assert not db.sql("SELECT * FROM pg_stat_statements WHERE query LIKE '%' || 'secret' || '%'").fetchall()


def test_the_log_names_the_trace(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    log = logging.getLogger(history.LOGGER)
    monkeypatch.setattr(log, "handlers", [caplog.handler])
    monkeypatch.setattr(log, "propagate", False)
    caplog.set_level(logging.INFO, history.LOGGER)
    monkeypatch.setattr(ConsoleSpanExporter, "export", lambda *_: None)
    with served(traces="console") as client:
        for header in (f"00-{7:032x}-{9:016x}-01", "nonsense"):
            client.post("/sql", json={"sql": "SELECT 1 / 0"}, headers={"traceparent": header})
    assert [vars(record)["facts"].get("trace_id") for record in caplog.records if record.msg == "statement failed"] == [
        f"{7:032x}",
        None,
    ]


def test_changes_of_keys_are_logged(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = logging.getLogger("phantomdb.server")
    monkeypatch.setattr(log, "handlers", [caplog.handler])
    monkeypatch.setattr(log, "propagate", False)
    caplog.set_level(logging.INFO, log.name)
    keys.add(tmp_path, "old", "admin")
    ring = keys.KeyRing(tmp_path / keys.FILE_NAME)
    ring.all()
    keys.add(tmp_path, "newer", "reader")
    keys.remove(tmp_path, "old")
    ring.all()
    assert [(record.message, vars(record)["facts"]) for record in caplog.records] == [
        ("key removed", {"name": "old", "role": "admin"}),
        ("key added", {"name": "newer", "role": "reader"}),
    ]
