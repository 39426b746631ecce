"""Spans of OpenTelemetry."""

from __future__ import annotations

from pathlib import Path

import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import ConsoleSpanExporter, SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import phantomdb
from phantomdb.core.errors import InvalidArgument
from tests.support.server.served import served

pytestmark = pytest.mark.slow

SETUP = "CREATE TABLE note (id integer PRIMARY KEY); INSERT INTO note VALUES (1)"


def test_statements_are_spans_within_the_programs(tmp_path: Path) -> None:
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    with phantomdb.open(tmp_path) as db:
        db.sql(SETUP)
        db.trace(provider)
        with provider.get_tracer("shop").start_as_current_span("order"):
            db.sql("select pg_sleep(0.01), 'secret'")
            db.graphql("mutation { insertNote(rows: {id: 1}) { id } }")
            db["note"].distinct("id")
    *spans, order = exporter.get_finished_spans()
    assert [(span.name, span.attributes.get("error.type"), span.status.is_ok) for span in spans] == [
        ("SELECT", None, True),
        ("mutation", "unique_violation", False),
        ("note.distinct", None, True),
    ]
    assert spans[0].attributes["db.query.text"] == "select pg_sleep($1), $2"
    assert spans[0].end_time - spans[0].start_time >= 9_000_000
    assert {span.parent.span_id for span in spans} == {order.context.span_id}


def test_fast_statements_are_spans(tmp_path: Path) -> None:
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    with phantomdb.open(tmp_path) as db:
        db.sql(SETUP)
        db.trace(provider)
        for _ in range(5):
            db.sql("SELECT id FROM note WHERE id = ?", [1])
    assert [span.attributes["db.query.text"] for span in exporter.get_finished_spans()] == [
        "SELECT id FROM note WHERE id = $1"
    ] * 5


def test_a_server_continues_the_trace_of_a_request(monkeypatch: pytest.MonkeyPatch) -> None:
    exporter = InMemorySpanExporter()
    monkeypatch.setattr(ConsoleSpanExporter, "export", lambda _, spans: exporter.export(spans))
    with served(SETUP, traces="console") as client:
        client.sql("SELECT 1", headers={"traceparent": f"00-{7:032x}-{9:016x}-01"})
        client.sql("SELECT 2", headers={"traceparent": "nonsense"})
    first, second = exporter.get_finished_spans()
    assert (first.context.trace_id, first.parent.span_id, second.parent) == (7, 9, None)
    with pytest.raises(InvalidArgument, match="no exporter 'pigeon'"), served(traces="pigeon"):
        pass
