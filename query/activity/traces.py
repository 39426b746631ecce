"""A span of OpenTelemetry for each statement, with the attributes that its conventions have for databases."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from opentelemetry import propagate, trace

from phantomdb.core.version import __version__
from phantomdb.query.activity.history import UNREADABLE, shown_text
from phantomdb.query.activity.texts import normalized

if TYPE_CHECKING:
    from opentelemetry.context import Context

    from phantomdb.query.activity.history import Origin, Statement, Watched

_FIRST_WORD = re.compile(r"[\w.-]+")


class Spans:
    """Makes a span of each statement. If `provider` is None, the program's global one is used."""

    def __init__(self, provider: trace.TracerProvider | None) -> None:
        self._tracer = trace.get_tracer("phantomdb", __version__, provider)

    def __call__(self, statement: Statement, session: Watched, backend: Origin) -> None:
        """Called in the statement's thread when it has ended, so a span that is open there becomes the parent."""
        parent = propagate.extract({"traceparent": backend.trace_parent}) if backend.trace_parent else None
        self._add(statement, parent, session, backend)

    def _add(self, statement: Statement, parent: Context | None, session: Watched, backend: Origin) -> None:
        span = self._tracer.start_span(statement.language, parent, start_time=int(statement.started_s * 1e9))
        if span.is_recording():
            span.set_attributes(
                {
                    "db.system.name": "phantomdb",
                    "db.namespace": session.name,
                    "phantomdb.language": statement.language,
                    "phantomdb.protocol": backend.protocol,
                    "phantomdb.role": str(session.identity.role),
                    "phantomdb.pid": backend.number,
                }
            )
            if statement.error not in UNREADABLE:
                text = normalized(statement.language, shown_text(statement))
                span.set_attribute("db.query.text", text)
                if word := _FIRST_WORD.match(text):
                    span.update_name(word[0].upper() if statement.language == "sql" else word[0])
            if statement.error:
                span.set_attribute("error.type", statement.error)
                span.set_status(trace.StatusCode.ERROR)
            if statement.place:
                file, _, line = statement.place.rpartition(":")
                span.set_attributes({"code.file.path": file, "code.line.number": int(line)})
            for inner in statement.inner or ():
                self._add(inner, trace.set_span_in_context(span), session, backend)
        span.end(int((statement.started_s + statement.duration_s) * 1e9))
