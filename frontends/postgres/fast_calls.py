"""Statements that have run before in this session, and need none of the work of Parse, Bind and Describe again.

The server's loop answers some of them itself, since a thread would cost several times as much as they do: reads and
changes of a few rows, SET, BEGIN, COMMIT and ROLLBACK. This module learns them; _ext/fast_queries.pyx runs them.

A text may mean something else with another role or search path, so each such scope has its own statements.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.postgres._ext import FastQueries, Known, lift_savepoint
from phantomdb.frontends.postgres.bookkeeping import Bookkeeping
from phantomdb.frontends.postgres.messages import EMPTY_QUERY, INT32, UINT16, UINT32
from phantomdb.frontends.postgres.portals import FORMATS_MAX, Definition, FinishedCursor, Moved, Portal, Prepared
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql._ext import Shape
from phantomdb.frontends.sql.statements import PreparedStatement, Shortcut, Statement, Statements
from phantomdb.query._ext.prepared import RunCounter
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS
from phantomdb.query.result import Result
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.frontends.postgres.formats import RowFormat
    from phantomdb.frontends.sql.statements import Description
    from phantomdb.query.frontends.interfaces import Host
    from phantomdb.query.sessions.session import Session

TEXTS_MAX, TEXT_CHARACTERS_MAX = 1000, 4096
SCOPES_MAX = 16  # whose statements a session keeps
_NO_ROWS = Result()
_OF_RESULTS = b"TDC"  # RowDescription, DataRow, CommandComplete
_Run = Callable[["Session", Sequence[object]], Result | None]


def _nothing(_session: Session, _values: Sequence[object]) -> Result:
    return _NO_ROWS


def _unprepared(sql: Statements, like: Definition, text: str) -> Moved:
    return Moved(sql, Definition(text, like.oids, like.shown, like.created_s))


class _Learned(NamedTuple):
    """The fields of FastQueries for one scope."""

    scope_key: bytes
    parsed: dict[bytes, Prepared]
    texts: dict[str, Known]
    shapes: dict[str | tuple[str, bytes, bytes], Known]


class FastCalls(FastQueries):
    """Also has the unnamed statement, and those that it has been before (`parsed`, by the body of Parse).
    `answered` is called when an answer that has waited for its commit is sent. `report_settings` is called when
    settings may have changed without a thread, and returns the messages for the client."""

    unnamed: PreparedStatement | None
    parsed: dict[bytes, Prepared]

    def __init__(
        self,
        host: Host,
        sql: Statements,
        portals: dict[str, Portal],
        answered: Callable[[], None],
        send_part: Callable[[bytearray], None],
        report_settings: Callable[[], bytes],
    ) -> None:
        super().__init__(
            sql,
            portals,
            Prepared,
            sql_text.lift,
            sql.converter(),
            partial(host.commit_after, done=answered),
            send_part,
            AT_ONCE_ERRORS,
        )
        self._host, self._sql, self._answered, self._report_settings = host, sql, answered, report_settings
        self._portals, self._bookkeeping = portals, Bookkeeping(sql, self, portals)
        self._scope: object = None
        self._by_scope: Bounded[object, _Learned] = Bounded(SCOPES_MAX)
        self._scope_numbers = count()
        self.follow_scope()

    def follow_scope(self) -> None:
        """Takes up the statements of the session's present scope. A statement is learned for the scope in which it
        has begun; if it ends in another, only one that means the same in all."""
        if self._scope != (scope := self._sql.scope):
            learned = self._by_scope.get(scope) or _Learned(b",%d," % next(self._scope_numbers), {}, {}, {})
            self._scope = scope
            self.scope_key, self.parsed, self.texts, self.shapes = self._by_scope.put(scope, learned)

    def follow_settings(self) -> bytes:
        self.follow_scope()
        return self._report_settings()

    def answer_bookkeeping(self, letters: bytes, bodies: list[bytes]) -> bytes | None:
        is_on = self._sql.session.engine.shortcuts.are_on and not self._sql.is_sharded
        return self._bookkeeping.answer(letters, bodies) if is_on else None

    def may_run_batch(self) -> bool:
        """Whether several statements may run at once. The host has allowed the request for the session as it is now,
        and in a cluster a later statement may need more."""
        store = self._sql.session.engine.store
        return not store.is_sharded and (store.replica is None or not store.term.is_remote)

    def begin_implicit(self) -> bool:
        try:
            self._host.begin(self._sql.begin)
        except AT_ONCE_ERRORS:
            return False
        return True

    def commit_implicit(self) -> bool:
        try:
            result = self._end(partial(self._host.commit, self._answered), self._sql.session, ())
        except AT_ONCE_ERRORS:
            return False
        self._sql.is_implicit = result is None
        return result is not None

    def close(self, is_portal: bool, name: str) -> None:
        if is_portal:
            self._portals.pop(name, None)
            self._sql.session.cursors.pop(name, None)
        elif name:
            self._sql.prepared.pop(name, None)
        else:
            self.unnamed = None

    def keep_finished(self, name: str, finished: Portal) -> None:
        """Keeps the named portal of a query that has given all its rows."""
        portal = self._portals[name] = finished.with_rows(None)
        portal.cursor = self._sql.session.cursors[name] = FinishedCursor(finished.description)

    def learn(self, portal: Portal, tag: str) -> None:
        """Called when a portal has run, with follow_scope() before that run."""
        prepared, (formats, result_formats) = portal.prepared, portal.formats
        key, description = formats + self.scope_key + result_formats, portal.description
        is_learned = (known := prepared.known.get(key)) is not None and known.source is description
        if is_learned or description.parameters is not prepared.types or self._sql.encoding != "utf-8":
            return
        shortcut = self._control(description.statement, tag) or self._setting(description.statement, description)
        if shortcut is None and self._scope == self._sql.scope and description.scope in (None, self._sql.session.scope):
            shortcut = self._sql.shortcut(description, keeps_types=prepared.is_named)
        if shortcut is None:
            return
        known = self._known(description.statement, shortcut, portal.row_format, tag)
        known.source, known.reader = description, prepared.flat_reader(formats)
        known.text = prepared.sent
        known.reader_needs_context = prepared.needs_context
        known.finished = portal.finished(tag)
        if (general := prepared.general) is None:
            if len(prepared.known) == FORMATS_MAX + SCOPES_MAX:
                prepared.known.clear()
            prepared.known[key] = known
        elif len(general.text) <= TEXT_CHARACTERS_MAX and prepared.definition is not None:
            self._make_room()
            known.shape = Shape(general.constants, general.free, general.serves)
            known.unnamed_of = partial(_unprepared, self._sql, prepared.definition)
            declared = UINT16.pack(len(prepared.declared)) + b"".join(map(UINT32.pack, prepared.declared))
            self.shapes[general.shape, declared, key] = known

    def learn_text(self, text: str, statement: Statement, row_format: RowFormat, tag: str) -> None:
        """Called when a Query of one statement has run, with follow_scope() before that run."""
        if len(text) > TEXT_CHARACTERS_MAX or self._sql.encoding != "utf-8":
            return
        lifted = (savepoint := lift_savepoint(text)) or sql_text.lift(text)
        if savepoint:
            shortcut = self._sql.savepoint_shortcut(None, tag)
        else:
            shortcut = self._control(statement, tag) or self._setting(statement, None, lifted[1] if lifted else ())
        general = None
        if shortcut is None and self._scope == self._sql.scope:
            shortcut, general = self._sql.text_shortcut(text)
        if shortcut is None:
            return
        self._make_room()
        known = self._known(statement, shortcut, row_format, tag)
        if not shortcut.places:
            self.texts[text] = known
        elif lifted is not None:
            known.shape = Shape(lifted[1], shortcut.places, general.serves if general else None)
            self.shapes[lifted[0]] = known
            self.texts.pop(text, None)  # it has given up, and would hide its shape

    def learn_empty(self, text: str) -> None:
        """Called for a Query without a statement, by which pools test a connection."""
        self._learn_answer(text, Shortcut(_nothing, _nothing, False, ()), EMPTY_QUERY)

    def learn_reset(self, text: str, statements: Sequence[Statement], out: bytearray, start: int) -> None:
        """Called when a Query of several statements has run, whose answer begins at `start` in `out`."""
        if (shortcut := self._sql.reset_shortcut(statements)) is None:
            return
        answer = bytearray()
        while start < len(out):
            end = start + 1 + INT32.unpack_from(out, start + 1)[0]
            if out[start] in _OF_RESULTS:
                answer += out[start:end]
            start = end
        self._learn_answer(text, shortcut, bytes(answer))

    def _learn_answer(self, text: str, shortcut: Shortcut, answer: bytes) -> None:
        if len(text) <= TEXT_CHARACTERS_MAX and self._sql.encoding == "utf-8":
            self._make_room()
            self.texts[text] = Known(*shortcut, None, answer, b"", False)

    def _make_room(self) -> None:
        if len(self.texts) + len(self.shapes) >= TEXTS_MAX:
            self.texts.clear()
            self.shapes.clear()

    def _known(self, statement: Statement, shortcut: Shortcut, row_format: RowFormat, tag: str) -> Known:
        return Known(
            *shortcut,
            None if row_format.columns is None else row_format.writer,
            row_format.head,
            b"INSERT 0" if tag == "INSERT" else b"START TRANSACTION" if statement.word == "START" else tag.encode(),
            row_format.needs_context,
        )

    def _setting(
        self, statement: Statement, description: Description | None, constants: Sequence[object] = ()
    ) -> Shortcut | None:
        shortcut = self._sql.setting_shortcut(statement, description, constants)
        return shortcut and shortcut._replace(run_at_once=partial(self._set, shortcut.run))

    def _set(self, run: _Run, session: Session, values: Sequence[object]) -> Result | None:
        self.has_new_settings = True
        return run(session, values)

    def _control(self, statement: Statement, tag: str) -> Shortcut | None:
        """Returns the shortcut of a statement that controls the transaction. It goes through the host, which counts the
        transactions of the server's loop."""
        shortcut = self._sql.control_shortcut(statement, tag)
        if shortcut is None or tag in ("SAVEPOINT", "RELEASE"):
            return shortcut
        if tag == "BEGIN":
            run = partial(self._begin, self._sql.beginning(statement))
        else:
            end = self._host.rollback if tag == "ROLLBACK" else partial(self._host.commit, self._answered)
            run = partial(self._end, end)
        counter = RunCounter("sql", statement.text, is_sampled=False)
        counter.is_part = True
        return shortcut._replace(run_at_once=partial(counter.counting, run))

    def _begin(self, start: Callable[[], None] | None, session: Session, _values: Sequence[object]) -> Result | None:
        if session.in_transaction:
            return None
        self._host.begin(start)
        return _NO_ROWS

    def _end(self, end: Callable[[], bool], session: Session, _values: Sequence[object]) -> Result | None:
        if session.settings.after_rollback is None:
            return _NO_ROWS if end() else None
        if self._sql.is_sharded or not end():  # a group may refuse the commit, whose answer is then dropped
            return None
        session.settings.end_transaction(True)  # the commit may still wait for the disk, but its answer is made now
        self.has_new_settings = True
        return _NO_ROWS
