"""A session's side of the protocol: simple and extended queries.

    simple      Query -> for each statement: RowDescription, DataRow..., CommandComplete -> ReadyForQuery
    extended    Parse, Bind, Describe, Execute, Close in any number, then Sync -> ReadyForQuery

The statements of one Query, or up to one Sync, are a transaction. After an error the rest of the Query is dropped, and
so are all messages up to the Sync.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from typing import IO, TYPE_CHECKING, cast

from phantomdb.core.errors import DatabaseClosed, FeedLost, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.term import LOST
from phantomdb.frontends.postgres import copying
from phantomdb.frontends.postgres._ext import STEPS_MAX, BackendFields, FastQueries, Known, read_bind
from phantomdb.frontends.postgres.bookkeeping import Bookkeeping
from phantomdb.frontends.postgres.formats import BINARY_FORMAT, TEXT_FORMAT, RowFormat, oid_of_constant
from phantomdb.frontends.postgres.idling import IdleTimer
from phantomdb.frontends.postgres.messages import (
    BIND_COMPLETE,
    CLOSE_COMPLETE,
    COPY_DONE,
    EMPTY_QUERY,
    INT32,
    PARSE_COMPLETE,
    SUSPENDED,
    UINT16,
    UINT32,
    Fields,
    ProtocolViolation,
)
from phantomdb.frontends.postgres.portals import (
    ANY_NAME,
    Moved,
    Portal,
    Prepared,
    TextFormats,
    adopted,
    encoded_as,
    parse_key,
    require_types,
)
from phantomdb.frontends.postgres.reports import Reports
from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.frontends.sql.statements import Statement, Statements
from phantomdb.query.errors import (
    DuplicateCursor,
    DuplicateStatement,
    FeatureNotSupported,
    NotInThatState,
    QueryError,
    SessionTerminated,
    StatementCancelled,
    SyntaxFailure,
    UndefinedCursor,
    UndefinedStatement,
)
from phantomdb.query.memory.portions import portion, unconverted
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS
from phantomdb.query.sessions.moving import can_move
from phantomdb.query.state.partial_commits import note_partial_commit

if TYPE_CHECKING:
    from phantomdb.frontends.postgres.output import Output
    from phantomdb.query.frontends.interfaces import Host
    from phantomdb.query.result import Result, Row
    from phantomdb.query.sessions.session import Session

PORTION_ROWS = 500  # converted at a time
PARSED_MAX, PARSED_BYTES_MAX = 256, 20_000  # unnamed statements that a session keeps, and of each
_QUERY, _FUNCTION_CALL, _SYNC, _FLUSH, _COPY_DATA, _COPY_DONE, _COPY_FAIL = b"QFSHdcf"
_FATAL = (DatabaseClosed, FeedLost, NotLeader, SessionTerminated)
# These programs do not run a transaction again after a conflict.
_DEFAULTS = {"default_transaction_isolation": "read committed"}
_ENDINGS = ("COMMIT", "END", "ROLLBACK", "ABORT")
_BATCHED = {"SET", "RESET", "CLOSE", "LISTEN", "UNLISTEN", "INSERT", "UPDATE", "DELETE", "COMMIT"}
_COUNTED = {"SELECT", "UPDATE", "DELETE", "MERGE", "COPY", "FETCH", "MOVE"}


def _results_in(out: bytearray, start: int) -> bytes:
    """Returns RowDescription, DataRow, CommandComplete and EmptyQueryResponse among the messages from `start` on."""
    results = bytearray()
    while start < len(out):
        end = start + 1 + INT32.unpack_from(out, start + 1)[0]
        if out[start] in b"TDCI":
            results += out[start:end]
        start = end
    return bytes(results)


class Backend(BackendFields):
    """`chosen`: the settings that the client has asked for. Raises their errors."""

    def __init__(self, host: Host, output: Output, session: Session, chosen: dict[str, str]) -> None:
        self._host, self._output, self._session = host, output, session
        self.sql = self._sql = Statements(session)
        self._sql.start_with(_DEFAULTS, chosen)
        self._reports = Reports(self._sql, output)
        self._portals: dict[str, Portal] = {}
        self._text_formats = TextFormats(self._sql)
        self.idle = IdleTimer(self._sql, host.wake)
        self._known = KnownStatements(self._sql, host, self.idle.restart)
        commit_after = partial(host.commit_after, done=self.idle.restart)
        self.fast = FastQueries(
            self._sql, self._known, self._portals, Prepared, commit_after, self._send_part, self._report_settings,
            AT_ONCE_ERRORS,
        )  # fmt: skip
        self.fast.bookkeeping = Bookkeeping(self._sql, self.fast, self._portals)
        self._text, self._script = "", deque[Statement]()  # of the Query that runs, and what is left of it
        self._level_after_commit = ""  # of the Query's last transaction, once it has committed an earlier one
        self._incoming: copying.Incoming | None = None
        self._is_simple = self._is_skipping = self._is_last = False
        self._is_idle = False  # the last message has been ReadyForQuery
        self._handlers: dict[int, Callable[[bytes], None]] = dict(
            zip(
                b"QPBDECSF",
                (
                    self._query,
                    self._parse,
                    self._bind,
                    self._describe,
                    self._execute,
                    self._close,
                    self._sync,
                    self._function_call,
                ),
                strict=True,
            )
        )
        self._followed: dict[str, str] | None = None  # the settings that the client knows
        self._reports.settings()

    def handle(self, letter: int, body: bytes, *, is_last: bool) -> None:
        """Handles one message. `is_last`: it is an Execute, and Sync comes next. Raises only errors that must end the
        connection."""
        try:
            if self._incoming is not None:
                self._copy_message(self._incoming, letter, body)
            elif letter in self._handlers and (letter == _SYNC or not self._is_skipping):
                self._is_simple, self._is_last, self._is_idle = letter in (_QUERY, _FUNCTION_CALL), is_last, False
                self._level_after_commit = ""
                self._handlers[letter](body)
        except Exception as error:  # noqa: BLE001 - the host has logged it, if it is a fault of ours
            if self._level_after_commit and isinstance(error, PhantomError):
                note_partial_commit(error, self._level_after_commit)
            self._fail(error)
            if self._is_simple or letter == _SYNC:
                self.ready()
            else:
                self._is_skipping = True

    def _report_settings(self) -> bytes:
        self._follow_settings()
        self.fast.is_ready = self._output.encoding == "utf-8"
        return self._output.take()

    def _fail(self, error: Exception) -> None:
        """Reports the error of a message, or raises it if the connection must end."""
        if isinstance(error, _FATAL) or getattr(error, "code", "") == "unauthorized":
            raise error
        if self._session.transaction_state.is_lost and isinstance(error, UndefinedCursor | UndefinedStatement):
            error = RetryableConflict(LOST)  # it has gone with the transaction
        self._drop_copy()
        self._script.clear()
        self._reports.notices()
        schema, datatype = self._sql.subject_of(error)
        where = self._sql.context_of(error)
        self._sql.fail()
        self._output.encoding = self._sql.encoding  # the rollback may have undone a SET
        self._output.error(error, schema=schema, datatype=datatype, where=where)

    def close(self) -> None:
        self.idle.close()
        self._drop_copy()

    # ---------------------------------------------------------------- for moving.py

    @property
    def is_idle(self) -> bool:
        return self._is_idle

    @property
    def is_copying(self) -> bool:
        return self._incoming is not None

    @property
    def has_portals(self) -> bool:
        return not all(portal.is_finished for portal in self._portals.values())

    @property
    def can_move(self) -> bool:
        """Whether the session can go on at another node before its next statement, which ends the unnamed portal."""
        return (
            can_move(self._session)
            and not (self._is_skipping or self._incoming or self._sql.is_implicit or self._sql.has_seed)
            and self._output.encoding == "utf-8"
            and not any(self._portals)
        )

    def resume(self) -> None:
        """Called when the session has come from another node, which has told the client of all changed settings."""
        self._follow_settings()
        self._output.data.clear()
        self._session.notices.clear()
        self._portals.clear()
        self._known.follow_scope()
        self._is_idle = True
        self.idle.restart()
        self.rest()

    def refuse_request(self, error: PhantomError, *, is_whole: bool) -> None:
        """Answers messages that are not handled. Unless they are a whole request, the rest of it is skipped."""
        self._output.error(error)
        self._is_idle, self._is_skipping = False, True
        if is_whole:
            self.ready()

    # ---------------------------------------------------------------- simple queries

    def _query(self, body: bytes) -> None:
        fields = Fields(body, self._output.encoding)
        self._text = self._session.backend.sent = fields.text()
        fields.end()
        self.fast.unnamed = None
        self._portals.pop("", None)
        statements = self._sql.split(self._text)
        start = len(self._output.data)
        if not statements:
            self._output.put(EMPTY_QUERY)
        self._script.extend(statements)
        self._continue(is_whole=len(statements) == 1)
        if (
            len(statements) != 1
            and self._sql.encoding == "utf-8"
            and (shortcut := self._sql.reset_shortcut(statements))
        ):
            self._known.add(self._text, Known(shortcut, "", None, _results_in(self._output.data, start), False))

    def _continue(self, *, is_whole: bool = False) -> None:
        """Runs what is left of the Query, until a COPY needs its data."""
        while self._script and self._incoming is None:
            self._request(self._script[0], partial(self._run_next, is_whole))
        if self._incoming is None:
            self._commit()
            self.ready()

    def _run_next(self, is_whole: bool) -> None:
        """Runs the next statement of the Query. Changes and settings after it pass the admission with it, as the steps
        of a batch do."""
        script = self._script
        for _ in range(STEPS_MAX):
            statement = script.popleft()
            self._is_last = not script
            self._run_simple(statement, is_whole)
            if not script or script[0].word not in _BATCHED or self._incoming or self._has_waiting_portals:
                return

    def _run_simple(self, statement: Statement, is_whole: bool) -> None:
        if self._begin_copy(statement):
            return
        sql = self._sql
        self._known.follow_scope()
        result = (
            sql.run_text(self._text, statement)
            if is_whole
            else sql.run_part(self._text, statement, is_last=self._is_last)
        )
        if self._level_after_commit or result.tag == "COMMIT":
            self._level_after_commit = self._session.isolation
        row_format = self._text_formats.of(statement, result, self._output.encoding)
        self._reports.notices()
        if has_rows := row_format.columns is not None:
            self._output.put(row_format.head)
        self._complete(statement, result, self._send_result(row_format, result) if has_rows else result.row_count)
        if is_whole and sql.encoding == "utf-8":
            self._known.learn(
                self._text, (), result.tag, statement, partial(encoded_as, statement, row_format, result.tag)
            )

    def _function_call(self, _body: bytes) -> None:
        raise FeatureNotSupported("calls of functions by their id, which large objects use; call it by SELECT")

    # ---------------------------------------------------------------- extended queries

    def _parse(self, body: bytes) -> None:
        fields = Fields(body, self._output.encoding)
        name, text = fields.text(), fields.text()
        declared = [fields.number(UINT32) for _ in range(fields.number(UINT16))]
        fields.end()
        if name and name in self._sql.prepared:
            raise DuplicateStatement(f'prepared statement "{name}" already exists')
        if not name:
            self.fast.unnamed = None
        key, self._session.backend.sent = parse_key(body), text
        prepared = self._host.run("prepare", partial(self._current, key, text, declared))
        if name:
            self._sql.prepared[name] = prepared.named()
        else:
            self.fast.unnamed = prepared
        self._output.put(PARSE_COMPLETE)

    def _current(self, key: bytes, text: str, declared: Sequence[int]) -> Prepared:
        """Returns _prepared(), as it is after the definitions that its run would wait for."""
        prepared = self._prepared(key, text, declared)
        return self._prepared(key, text, declared) if prepared.awaits_definitions(self._sql) else prepared

    def _prepared(self, key: bytes, text: str, declared: Sequence[int]) -> Prepared:
        """Returns the statement of a Parse. It is cached under `key`, since many drivers send it again for each
        run. A new unnamed statement shares the plan of those that differ from it only in constants; one that comes
        again gets its own."""
        kept = self.fast.parsed.get(key)
        if kept is not None and not kept.constants and kept.is_as_new(self._sql):
            return kept
        prepared = self._generalized(text, declared) if kept is None and not key.startswith(ANY_NAME) else None
        return self._kept(key, prepared or self._new(text, declared))

    def _generalized(self, text: str, declared: Sequence[int]) -> Prepared | None:
        with suppress(QueryError, ValueError):  # the client's own text gives the error its place
            general = self._sql.generalized(text)
            if general is None or len(declared) > general.parameter_count:
                return None
            oids = [*declared, *[0] * (general.parameter_count - len(declared))]
            oids += [oid_of_constant(general.constants[at], is_text=at in general.texts) for at in general.free]
            key = b"%r%b" % (oids, general.text.encode())  # no body of Parse is without a zero
            shared = self.fast.parsed.pop(key, None)
            if shared is None or not shared.is_as_new(self._sql):
                shared = self._new(general.text, oids)
            return self._kept(key, shared).with_constants(self._sql, text, general, declared)
        return None

    def _new(self, text: str, declared: Sequence[int]) -> Prepared:
        statements = self._sql.split(text, is_kept=True)
        if len(statements) > 1:
            raise SyntaxFailure("cannot insert multiple commands into a prepared statement")
        return Prepared(self._sql, statements[0] if statements else Statement(""), declared, text)

    def _kept(self, key: bytes, prepared: Prepared) -> Prepared:
        parsed = self.fast.parsed
        if len(key) <= PARSED_BYTES_MAX:
            if len(parsed) == PARSED_MAX:
                del parsed[next(iter(parsed))]
            parsed[key] = prepared
        return prepared

    def _statement(self, name: str) -> Prepared:
        prepared = self._sql.prepared.get(name) if name else self.fast.unnamed
        if prepared is None:
            raise UndefinedStatement(
                f'prepared statement "{name}" does not exist' if name else "unnamed prepared statement does not exist"
            )
        if not isinstance(prepared, Prepared):
            prepared = adopted(self._sql, prepared)
            if name:
                prepared.is_named = True
                self._sql.prepared[name] = prepared
            else:
                self.fast.unnamed = prepared
        return prepared

    def _bind(self, body: bytes) -> None:
        if (fields := read_bind(body)) is None:
            raise ProtocolViolation
        portal_name, name, formats, raw, result_formats = fields
        names = Fields(portal_name + b"\0" + name + b"\0", self._output.encoding)
        self._open(names.text(), names.text(), raw, (formats, result_formats))
        self._output.put(BIND_COMPLETE)

    def _open(self, portal_name: str, name: str, raw: list[bytes | None], formats: tuple[bytes, bytes]) -> None:
        sql, encoding = self._sql, self._output.encoding
        if portal_name and (self._portal(portal_name) or sql.cursor(portal_name)):
            raise DuplicateCursor(f'cursor "{portal_name}" already exists')
        self._portals.pop(portal_name, None)
        if type(sql.prepared.get(name) if name else self.fast.unnamed) is Moved:  # this node may lack its tables yet
            self._host.run("prepare", partial(self._statement, name))
        prepared = self._statement(name)
        description, reader = prepared.described(sql), prepared.reader(formats[0], len(raw), encoding)
        with self._converting(prepared.needs_context):
            values = reader.read(raw) + prepared.constants
        row_format = prepared.row_format(sql, formats[1], encoding)
        if (deeper := prepared.for_values(sql, values)) is not None:
            description, row_format = (
                deeper,
                RowFormat(sql.session, deeper.columns, formats[1], encoding, styles=sql.session.scope.styles),
            )
        portal = Portal(prepared, description, values, row_format, formats)
        portal.awaits_cursor = bool(portal_name) and not prepared.is_empty and sql.is_query(description.statement)
        self._portals[portal_name] = portal

    def _portal(self, name: str) -> Portal | None:
        """Returns the portal of that name, or None if there is none or SQL has closed its cursor. One that has failed
        lasts until ROLLBACK TO, which frees its name."""
        portal = self._portals.get(name)
        if portal is not None and portal.has_failed and not self._session.transaction_state.is_failed:
            del self._portals[name]
            return None
        return portal if portal is None or portal.cursor is None or portal.cursor is self._sql.cursor(name) else None

    def _declared(self, name: str) -> RowFormat:
        """Returns the format of a cursor that DECLARE has made. May raise UndefinedCursor."""
        if (cursor := self._sql.cursor(name)) is None:
            raise UndefinedCursor(f'portal "{name}" does not exist')
        formats = BINARY_FORMAT if cursor.is_binary else TEXT_FORMAT
        return RowFormat(
            self._sql.session, cursor.columns, formats, self._output.encoding, styles=self._sql.session.scope.styles
        )

    def _target(self, body: bytes) -> tuple[bool, str]:
        """Returns (whether it is a portal, its name) of Describe and Close."""
        fields = Fields(body, self._output.encoding)
        kind, name = fields.take(1), fields.text()
        fields.end()
        if kind not in b"PS":
            raise ProtocolViolation(f"invalid message subtype {kind[0]}")
        return kind == b"P", name

    def _describe(self, body: bytes) -> None:
        is_portal, name = self._target(body)
        if is_portal:
            portal = self._portal(name)
            self._output.put((self._declared(name) if portal is None else portal.row_format).head)
            return

        def describe() -> bytes:
            prepared = self._statement(name)
            prepared.described(self._sql)
            return prepared.shown(self._sql, self._output.encoding)

        self._output.put(self._host.run("describe", describe, "control"))

    def _close(self, body: bytes) -> None:
        self.fast.close(*self._target(body))
        self._output.put(CLOSE_COMPLETE)

    def _execute(self, body: bytes) -> None:
        fields = Fields(body, self._output.encoding)
        name, limit = fields.text(), max(fields.number(INT32), 0)
        fields.end()
        if (portal := self._portal(name)) is not None:
            self._session.backend.sent = portal.prepared.sent
        try:
            self._execute_portal(name, portal, limit)
        except PhantomError:
            if portal is not None and portal.result is None and portal.cursor is None:
                portal.has_failed = True
            raise

    def _execute_portal(self, name: str, portal: Portal | None, limit: int) -> None:
        if portal is None or portal.cursor is not None or portal.awaits_cursor:
            self._host.run(
                "query", partial(self._fetch, name, portal.row_format if portal else self._declared(name), limit)
            )
        elif portal.prepared.is_empty:
            self._output.put(EMPTY_QUERY)
        else:
            self._request(portal.description.statement, partial(self._run_portal, portal, limit))

    def _open_cursors(self) -> None:
        """Runs the queries of named portals. That waits for their first Execute, or for another statement: they must
        not see its changes, and it may be a FETCH of them."""
        for name, portal in self._portals.items():
            if portal.awaits_cursor:
                portal.awaits_cursor = False
                self._known.follow_scope()
                portal.cursor = self._sql.open_cursor(name, portal.description, portal.values)
                portal.learn(self._sql, self._known, "SELECT")

    def _fetch(self, name: str, row_format: RowFormat, limit: int) -> None:
        if self._session.transaction_state.is_failed:
            self._session.transaction_state.refuse()
        self._open_cursors()
        cursor = self._sql.cursor(name)
        assert cursor is not None
        require_types(row_format, cursor.columns[1])
        count = self._send(row_format, lambda size: cursor.fetch(cursor.move("FETCH_FORWARD", size)), limit)
        if limit and count == limit:
            self._output.put(SUSPENDED)
        else:
            self._output.texts(b"C", f"SELECT {count}")

    def _run_portal(self, portal: Portal, limit: int) -> None:
        statement, row_format, result = portal.description.statement, portal.row_format, portal.result
        if result is None:
            if self._begin_copy(statement):
                return
            self._known.follow_scope()
            result = portal.result = self._sql.run(portal.description, portal.values, is_last=self._is_last)
            self._reports.notices()
            portal.learn(self._sql, self._known, result.tag)
        elif self._session.transaction_state.is_failed:
            self._session.transaction_state.refuse()
        elif row_format.columns is None:
            raise NotInThatState("the portal has run already")
        if row_format.columns is None:
            self._complete(statement, result, result.row_count)
            return
        require_types(row_format, result.types)
        count = self._send_result(row_format, result, limit)
        if limit and count == limit:
            self._output.put(SUSPENDED)
        else:
            self._complete(statement, result, count)

    def _sync(self, _body: bytes) -> None:
        self._commit()
        self.ready()

    # ---------------------------------------------------------------- what both have

    def _request(self, statement: Statement, work: Callable[[], None]) -> None:
        if self._has_waiting_portals:
            if statement.word in _ENDINGS:  # ROLLBACK TO as well: they are younger than any savepoint
                for name in [name for name, portal in self._portals.items() if portal.awaits_cursor]:
                    del self._portals[name]
            elif not self._session.transaction_state.is_failed:
                self._host.run("query", self._open_cursors)
        if statement.word == "COPY":
            self._host.run("copy", work, "transfer")
        else:
            self._host.run("query", work)

    def _commit(self) -> None:
        if self._sql.is_implicit:
            self._host.run("commit", self._sql.commit)

    def _converting(self, needs_context: bool) -> AbstractContextManager[None]:
        return self._sql.context() if needs_context else nullcontext()

    def _send_result(self, row_format: RowFormat, result: Result, limit: int = 0) -> int:
        if limit or (parts := unconverted(result, PORTION_ROWS)) is None:
            return self._send(row_format, result.fetchmany, limit)
        count = 0
        with self._converting(row_format.needs_context):
            for columns in parts:
                self._output.send_if_large()
                row_format.writer.write(self._output.data, columns)
                count += len(columns)
        return count

    def _send(self, row_format: RowFormat, fetch: Callable[[int], list[Row]], limit: int = 0) -> int:
        """Sends up to `limit` rows, or all, and returns their number."""
        count, output = 0, self._output
        with self._converting(row_format.needs_context):
            while size := min(PORTION_ROWS, limit - count) if limit else PORTION_ROWS:
                rows, has_more = portion(fetch, size)
                row_format.writer.write(output.data, rows)
                count += len(rows)
                if not has_more:
                    break
                output.send_if_large()
        return count

    def _complete(self, statement: Statement, result: Result, count: int) -> None:
        """Sends CommandComplete. That of a Query's last statement says that the Query is committed."""
        if self._is_simple and self._is_last:
            self._sql.commit()
            self._reports.notices()
        tag = result.tag
        if tag in ("COMMIT", "ROLLBACK") and not self._session.in_transaction:
            self._portals.clear()
        self._output.encoding = self._sql.encoding
        if tag == "INSERT":
            tag = f"INSERT 0 {count}"
        elif tag in _COUNTED:
            tag = f"{tag} {max(count, 0)}"
        elif statement.word == "START":
            tag = "START TRANSACTION"
        self._output.texts(b"C", tag)

    # ---------------------------------------------------------------- COPY

    def _begin_copy(self, statement: Statement) -> bool:
        """Begins COPY FROM STDIN, or runs COPY TO STDOUT. Returns False for any other statement."""
        stream = self._sql.copy_stream(statement)
        if stream is None:
            return False
        if stream.is_read:
            self._incoming = copying.Incoming(statement, self._sql.temporary_folder, self._host.file_bytes_max)
            self._output.put(copying.response(stream))
            return True
        self._output.put(copying.response(stream))
        result = self._sql.copy(statement, cast(IO[bytes], copying.Outgoing(self._output)), is_last=self._is_last)
        self._output.put(COPY_DONE)
        self._reports.notices()
        self._complete(statement, result, result.row_count)
        return True

    def _copy_message(self, incoming: copying.Incoming, letter: int, body: bytes) -> None:
        if letter == _COPY_DATA:
            incoming.add(body)
        elif letter == _COPY_DONE:
            self._host.run("copy", partial(self._load, incoming), "transfer")
            self._drop_copy()
            if self._is_simple:
                self._continue()
        elif letter == _COPY_FAIL:
            raise StatementCancelled(f"COPY from stdin failed: {Fields(body, self._output.encoding).text()}")
        elif letter not in (_SYNC, _FLUSH):  # libpq sends these without knowing that it is a COPY
            raise ProtocolViolation(f"unexpected message type 0x{letter:02X} during COPY from stdin")

    def _load(self, incoming: copying.Incoming) -> None:
        incoming.file.seek(0)
        result = self._sql.copy(incoming.statement, incoming.file, is_last=self._is_last)
        self._reports.notices()
        self._complete(incoming.statement, result, result.row_count)

    def _drop_copy(self) -> None:
        if self._incoming is not None:
            with suppress(OSError, PhantomError):  # a full disk refuses the buffer's rest
                self._incoming.file.close()
            self._incoming = None
