"""What remains of a statement: its share in pg_stat_statements, perhaps a line of the log, perhaps a span."""

from __future__ import annotations

import sys
import threading
from collections import Counter
from typing import TYPE_CHECKING, Protocol

from phantomdb.core.errors import ForkedProcess
from phantomdb.core.support.traffic import unclaimed
from phantomdb.query._ext.state import TEXT_MAX, HistoryFields, Statement, StatementStatistics

if TYPE_CHECKING:
    from phantomdb.core.storage.locks.advisory import AdvisoryHolder
    from phantomdb.query.activity.messages import TrafficTotals
    from phantomdb.query.roles import AnyRole
    from phantomdb.query.state.identity import Identity
    from phantomdb.query.state.settings import Settings
    from phantomdb.query.state.transaction_state import TransactionState
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.temporary import TemporaryObjects

__all__ = ["TEXT_MAX", "History", "Statement"]
ENTRIES_MAX = 5000  # of pg_stat_statements; then the tenth that took the least time goes
RECENT_MAX = 100  # texts that are counted as they came, so that few need to be normalized
FAST_MAX = 5000  # the same of fast statements, which normalizing would slow down far more
INNER_MAX = 1000  # statements that wait for the span of the one around them; further ones get spans beside it
SLOW_S = 1.0
# After these errors any word of the text may be a value, so none is kept.
UNREADABLE, UNREAD = frozenset({"syntax_error", "GRAPHQL_PARSE_FAILED"}), "(a text that could not be read)"
LOGGER = "phantomdb.statements"
Source = tuple[str, "AnyRole", bool, str, bool, str]  # user, role, is_user, database, is_inner, language
Key = tuple[Source, str]  # and the text


class Watched(Protocol):
    """What monitoring needs of a session."""

    name: str
    settings: Settings
    identity: Identity
    transaction_state: TransactionState
    within: Cancellation | None
    advisory_holder: AdvisoryHolder
    temporary: TemporaryObjects

    @property
    def in_transaction(self) -> bool: ...
    def database_id(self) -> int: ...
    def abandon(self) -> None: ...
    def note_functions(self) -> None: ...


class Origin(Protocol):
    """What the history needs of a session's Backend."""

    number: int
    protocol: str
    address: str
    trace_parent: str
    is_user: bool
    subject: str
    statement: Statement | None
    program_depth: int


class History(HistoryFields):
    """The statistics of one database's past statements. Any thread may call any method. A statement that takes `slow_s`
    or longer is logged."""

    def __init__(self) -> None:
        self.slow_s = SLOW_S
        self._mutex = threading.RLock()  # a finalizer may close a session, which runs a statement
        self._failures: Counter[tuple[str, str]] = Counter()
        self._recent: dict[Key, StatementStatistics] = {}
        self._fast_count = 0
        self._normalized: dict[Key, StatementStatistics] = {}
        self._recent_traffic: dict[Key, TrafficTotals] = {}
        self._traffic: dict[Key, TrafficTotals] = {}  # by the keys of `_normalized`

    def note(self, statement: Statement, session: Watched, backend: Origin) -> None:
        if statement.error == ForkedProcess.code:  # a thread of the parent may have held the mutex
            return
        key = (
            self.source(session, backend, statement.language),
            shown_text(statement) if statement.error else statement.text,
        )
        duration_s, outer = statement.duration_s, backend.statement
        with self._mutex:
            if (statistics := self._recent.get(key)) is None:
                if len(self._recent) >= RECENT_MAX:
                    self._normalize()
                statistics = self._recent[key] = StatementStatistics()
            if unclaimed and outer is None and threading.get_ident() in unclaimed:
                self._note_traffic(key, statement.clock_s)
            if statement.error:
                statistics.errors += 1
                self._failures[statement.language, statement.error] += 1
            elif statement.is_repeated:  # its first attempt was counted as the call
                statistics.total_s += duration_s
                statistics.squares += duration_s * duration_s
                statistics.max_s = max(statistics.max_s, duration_s)
            else:
                statistics.note(duration_s, statement.rows)
        is_notable = statement.error or statement.changes_definitions or duration_s >= self.slow_s
        if (outer is not None or backend.program_depth >= 0) and (is_notable or self.trace is not None):
            from phantomdb.query.activity.places import calling_place

            statement.place = calling_place()
        if self.trace is not None:
            if outer is not None and len(inner := outer.inner or []) < INNER_MAX:
                inner.append(statement)
                outer.inner = inner
            else:
                self.trace(statement, session, backend)
                statement.inner = None
        # Nobody listens to a module that nobody has imported.
        if is_notable and "logging" in sys.modules:
            _log(statement, session, backend)

    def _note_traffic(self, key: Key, began_s: float) -> None:
        from phantomdb.core.support.traffic import claim
        from phantomdb.query.activity.messages import TrafficTotals

        traffic = claim()
        if traffic.last_s < began_s:  # of work between two statements, such as a commit
            return
        groups = traffic.groups.bit_count()
        run = TrafficTotals(1, int(groups > 1), groups, traffic.trips, traffic.size)
        self._recent_traffic.setdefault(key, TrafficTotals()).add(run)

    def make_room(self) -> None:
        """Limits the number of texts of fast statements. Compiled code calls it before it adds one to `_fast`."""
        with self._mutex:
            self._fast_count += 1
            if self._fast_count > FAST_MAX:
                self._collect_fast()
                self._normalize()

    def entries(self) -> dict[Key, StatementStatistics]:
        with self._mutex:
            self._collect_fast()
            self._normalize()
            return dict(self._normalized)

    def traffic(self) -> dict[Key, TrafficTotals]:
        """Returns the totals of the statements that have asked groups, as of the last call of entries()."""
        with self._mutex:
            return dict(self._traffic)

    def failures(self) -> dict[tuple[str, str], int]:
        """Returns the numbers of failed statements since the start, by language and error code."""
        with self._mutex:
            return dict(self._failures)

    def reset(self) -> None:
        with self._mutex:
            self._collect_fast()
            self._recent, self._normalized, self._recent_traffic, self._traffic = {}, {}, {}, {}

    def _collect_fast(self) -> None:
        self._fast_count = 0
        for source, by_text in list(self._fast.items()):
            for text in list(by_text):
                statistics = by_text.pop(text)
                self._recent.setdefault((source, text[:TEXT_MAX]), StatementStatistics()).add(statistics)

    def _normalize(self) -> None:
        from phantomdb.query.activity.texts import normalized

        recent, self._recent, totals = self._recent, {}, self._normalized
        for (source, text), statistics in recent.items():
            key = source, normalized(source[-1], text)
            totals.setdefault(key, StatementStatistics()).add(statistics)
            if (traffic := self._recent_traffic.pop((source, text), None)) is not None:
                if key in self._traffic:
                    traffic.add(self._traffic[key])
                self._traffic[key] = traffic
        if len(totals) > ENTRIES_MAX:
            dropped = max(len(totals) - ENTRIES_MAX, ENTRIES_MAX // 10)
            for key in sorted(totals, key=lambda key: totals[key].total_s)[:dropped]:
                del totals[key]
                self._traffic.pop(key, None)


def shown_text(statement: Statement) -> str:
    """Its text, without the values that texts.normalized() cannot tell from names after this error."""
    if statement.error in UNREADABLE:
        return UNREAD
    if statement.error == "undefined_column" and statement.language == "sql":
        from phantomdb.query.activity import texts

        return texts.without_quoted_names(statement.text)
    return statement.text


def _log(statement: Statement, session: Watched, backend: Origin) -> None:
    import logging

    log = logging.getLogger(LOGGER)
    if not log.isEnabledFor(logging.INFO):
        return
    from phantomdb.query.activity import texts

    text = texts.normalized(statement.language, shown_text(statement))
    facts: dict[str, object] = {
        "status": statement.error or "ok",
        "time_ms": round(statement.duration_s * 1000, 3),
        "pid": backend.number,
        "protocol": backend.protocol,
        "client": backend.address or None,
        "caller": session.identity.login[0],
        "role": str(session.identity.role),
        "database": session.name,
        "language": statement.language,
        "query_id": str(texts.query_id(text)),
    }
    if backend.subject:
        facts["user"] = backend.subject
    if statement.error not in UNREADABLE:
        facts["query"] = text
    if statement.place:
        facts["line"] = statement.place
    if trace_id := texts.trace_id(backend.trace_parent):
        facts["trace_id"] = trace_id
    if statement.error:
        event = "statement failed"
    elif statement.changes_definitions:
        parts = (text, *(texts.normalized("sql", inner) for inner in statement.inner_definitions or ()))
        event = "rights changed" if any(map(texts.changes_rights, parts)) else "definition changed"
        facts["in_transaction"] = session.in_transaction
    else:
        event = "slow statement"
    log.info(event, extra={"facts": facts})
