"""Prepared statements and portals.

    Parse --> Prepared --Bind, with values and formats--> Portal --Execute, once or in parts--> rows

Named statements are those of PREPARE, too. A named portal of a query is a cursor, as DECLARE makes it.
"""

from __future__ import annotations

import copy
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property, partial
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.frontends.postgres._ext import Known
from phantomdb.frontends.postgres.formats import (
    BINARY_FORMAT,
    TEXT_FORMAT,
    RowFormat,
    binary_flags,
    depends_on_settings,
    value_reader,
)
from phantomdb.frontends.postgres.messages import UINT16, UINT32, ProtocolViolation, ResultTypeChanged, message
from phantomdb.frontends.sql._ext import Shape
from phantomdb.frontends.sql.known_statements import SCOPES_MAX
from phantomdb.frontends.sql.statements import (
    Columns,
    Cursor,
    Description,
    GeneralText,
    PreparedStatement,
    Shortcut,
    Statement,
    Statements,
)
from phantomdb.frontends.sql.system.types import TYPES
from phantomdb.query.basic_types.containers import shown_oid
from phantomdb.query.errors import CursorNotScrollable, QueryError
from phantomdb.query.result import Result
from phantomdb.query.values import TEXT, Kind, Type
from phantomdb.query.wire.fields import type_for

if TYPE_CHECKING:
    from phantomdb.frontends.sql.known_statements import KnownStatements
    from phantomdb.query._ext.wire import ValueReader

ANY_NAME = b"*"  # stands for the name of a statement in parse_key()
FORMATS_MAX = 16  # kept for a statement
PLANS_MAX = 256  # whose formats a session keeps for simple queries


class Definition(Struct, frozen=True, array_like=True):
    """A statement of Parse as the client knows it. `shown`: the names and the ids of the types of its columns."""

    text: str
    oids: tuple[int, ...]
    shown: tuple[tuple[str, ...], tuple[int, ...]] | None
    created_s: float


def parse_key(body: bytes) -> bytes:
    """Returns the body of a Parse, with ANY_NAME in place of a name."""
    name, zero, rest = body.partition(b"\0")
    return ANY_NAME + zero + rest if name else body


class Prepared(PreparedStatement):
    """`declared`: the ids of its parameters' types, 0 for any that the statement shall tell. A `statement` without text
    is the empty query. `text` is that of its Parse, if it has had one. Raises the errors of binding it."""

    def __init__(self, sql: Statements, statement: Statement, declared: Sequence[int], text: str | None = None) -> None:
        self.is_empty, self._text = not statement.text, text
        named = {oid: sql.type_of(oid) for oid in dict.fromkeys(declared)}  # a long INSERT repeats a few
        types = [named[oid] for oid in declared]
        statement, found = (statement, ()) if self.is_empty else sql.prepare(statement, types)
        super().__init__(statement, found)
        self.oids = [
            declared[index] if index < len(types) and types[index] is not None else shown_oid(type_)
            for index, type_ in enumerate(self.types)
        ]
        self._all_oids = self.oids
        self.needs_context = depends_on_settings(self.types)
        self._made_in = sql.session.catalog.version, sql.scope
        self._users_types = [index for index, type_ in enumerate(self.types) if shown_oid(type_) not in TYPES]
        self._types_version = self._made_in[0]  # of the catalog that has told those
        self._has_arrays = any(type_.kind is Kind.ARRAY for type_ in self.types)
        self._description = Description(statement, (), None) if self.is_empty else sql.describe(statement, self.types)
        self._readers: dict[tuple[bytes, int, str], ValueReader] = {}
        self._constant_reader: ValueReader | None = None
        self._formats: dict[tuple[bytes, str], RowFormat] = {}
        self.known: dict[bytes, Known] = {}  # by the scope and the formats of Bind
        self.constants: list[object] = []  # the values of the last parameters, which the client has not got
        self.general: GeneralText | None = None  # what has them as parameters
        self.declared = declared
        self.is_named = False

    @property
    def sent(self) -> str:
        """Its text as the client has written it."""
        return self.statement.text if self._text is None else self._text

    @cached_property
    def definition(self) -> Definition | None:
        """What prepares it again at another node; None if PREPARE has made it."""
        shown = _shown(self._description.columns)
        return None if self._text is None else Definition(self._text, tuple(self.oids), shown, self.created_s)

    def with_constants(self, sql: Statements, text: str, general: GeneralText, declared: Sequence[int]) -> Prepared:
        """Returns the statement of a client in whose `text` the last parameters are constants. Raises the errors of
        converting them."""
        count, written = general.parameter_count, copy.copy(self)
        if self._constant_reader is None:
            self._constant_reader = value_reader(
                self.types[count:], self.oids[count:], TEXT_FORMAT, "utf-8", keeps_types=True
            )
        with sql.context():
            written.constants = self._constant_reader.read([str(value).encode() for value in general.values])
        written.oids, written.known, written._text = self.oids[:count], {}, text
        written.general, written.declared, written._all_oids = general, declared, self.oids
        return written

    def named(self) -> Prepared:
        """Returns the statement for a Parse with a name. Those of one text share what is `known`, since some drivers
        take a new name for each run."""
        named = object.__new__(Prepared)
        vars(named).update(vars(self), is_named=True, created_s=time.time())
        return named

    def shown(self, sql: Statements, encoding: str) -> bytes:
        """Returns the answer to Describe, as described() has last described it."""
        parameters = message(b"t", UINT16.pack(len(self.oids)) + b"".join(map(UINT32.pack, self.oids)))
        return parameters + self.row_format(sql, TEXT_FORMAT, encoding).head

    def needs_no_parsing(self, sql: Statements) -> bool:
        """Does what is_as_new() does, but returns False where that would have to bind the statement or wait."""
        bound, session = self._description.bound, sql.session
        if bound is None or bound.fields or bound.frames or self.constants or session.engine.store.term.locks.strong:
            return False
        return self._made_in == (bound.version, sql.scope) and bound.version == session.catalog.version

    def awaits_definitions(self, sql: Statements) -> bool:
        """Waits as PostgreSQL's Parse does. Returns whether it has to be parsed again."""
        return sql.await_definitions(self._description) and self._made_in[0] != sql.session.catalog.version

    def stand_for(self, definition: Definition) -> None:
        """Makes it the statement that another node has prepared. Raises ResultTypeChanged if the client has been told
        other columns there."""
        if self._description.bound is not None and _shown(self._description.columns) != definition.shown:
            raise ResultTypeChanged
        self.created_s, self.definition = definition.created_s, definition

    def described(self, sql: Statements) -> Description:
        """Returns the statement as it would run now. Raises ResultTypeChanged if the client has been told other
        columns."""
        before = self._description
        if self.is_empty:
            return before
        session, bound = sql.session, before.bound
        if (
            bound is not None
            and not (bound.fields or bound.frames or session.transaction_state.is_failed)
            and (bound.version, before.scope) == (session.catalog.version, session.scope)
        ):
            return before
        if self._users_types:
            self._follow_types(sql)
        now = sql.describe(self.statement, self.types)
        if now.bound is not before.bound or (now.bound is None and (now.columns or before.columns)):
            if now.bound is None or bound is None or now.bound.statement is not bound.statement:
                if now.bound is not None and _shown(now.columns) != _shown(before.columns):
                    raise ResultTypeChanged
                self._formats = {}  # not those of the statement that it is a copy of
            self._description = now
        return self._description

    def _follow_types(self, sql: Statements) -> None:
        """Gives the parameters their types as they are defined now: an enum may have got a label."""
        if (version := sql.session.catalog.version) == self._types_version:
            return
        types = list(self.types)
        for index in self._users_types:
            with suppress(QueryError):  # the type is gone, which describing reports if it matters
                types[index] = sql.type_of(shown_oid(types[index])) or types[index]
        self.types, self._types_version, self._readers = tuple(types), version, {}

    def is_as_new(self, sql: Statements) -> bool:
        """Returns whether parsing its text again would give the same."""
        try:
            return self._made_in == (sql.session.catalog.version, sql.scope) and bool(self.described(sql))
        except ResultTypeChanged:  # a collection has other fields now
            return False

    def for_values(self, sql: Statements, values: Sequence[object]) -> Description | None:
        """Returns another description, if an array among the values has other dimensions than its type."""
        if not self._has_arrays:
            return None
        types = tuple(map(type_for, values, self.types))
        return None if types == self.types else sql.describe(self.statement, types)

    def reader(self, formats: bytes, count: int, encoding: str) -> ValueReader:
        if count != len(self.oids):
            raise ProtocolViolation(
                f"bind message supplies {count} parameters, but the prepared statement requires {len(self.oids)}"
            )
        if (reader := self._readers.get(key := (formats, count, encoding))) is None:
            if len(self._readers) == FORMATS_MAX:
                self._readers.clear()
            reader = self._readers[key] = value_reader(self.types[:count], self.oids, formats, encoding)
        return reader

    def flat_reader(self, formats: bytes) -> ValueReader:
        """Returns a reader for UTF-8 that refuses arrays for which for_values() has another description. It
        takes the texts of the `constants` after the client's values."""
        flags = binary_flags(formats, len(self.oids), "parameter") + [False] * len(self.constants)
        return value_reader(self.types, self._all_oids, b"".join(map(UINT16.pack, flags)), "utf-8", keeps_types=True)

    def row_format(self, sql: Statements, formats: bytes, encoding: str) -> RowFormat:
        """Returns the format of the rows, as described() has last described them."""
        styles = sql.session.scope.styles
        if (row_format := self._formats.get((formats, encoding))) is None or row_format.styles != styles:
            if len(self._formats) == FORMATS_MAX:
                self._formats.clear()
            columns = self._description.columns
            row_format = self._formats[formats, encoding] = RowFormat(
                sql.session,
                columns,
                formats,
                encoding,
                None if columns is None else sql.origins(columns[0]),
                styles=styles,
            )
        return row_format


class Moved(PreparedStatement):
    """A statement that is prepared when the client uses it: another node has had its Parse, or it ran by shape."""

    def __init__(self, sql: Statements, definition: Definition) -> None:
        self._sql, self.definition, self.created_s = sql, definition, definition.created_s

    @cached_property
    def statement(self) -> Statement:  # type: ignore[override]
        return next(iter(self._sql.split(self.definition.text)), None) or Statement("")

    @cached_property
    def types(self) -> tuple[Type, ...]:  # type: ignore[override]
        return tuple(self._sql.type_of(oid) or TEXT for oid in self.definition.oids)


def definition_of(prepared: PreparedStatement | None) -> Definition | None:
    return prepared.definition if isinstance(prepared, Prepared | Moved) else None


def adopted(sql: Statements, prepared: PreparedStatement) -> Prepared:
    """Returns a statement that PREPARE or another node has made as one of the protocol."""
    if isinstance(prepared, Moved):
        own = Prepared(sql, prepared.statement, prepared.definition.oids)
        own.stand_for(prepared.definition)
        return own
    return Prepared(sql, prepared.statement, [shown_oid(type_) for type_ in prepared.types])


def _shown(columns: Columns | None) -> tuple[tuple[str, ...], tuple[int, ...]] | None:
    return columns and (columns[0], tuple(map(shown_oid, columns[1])))


def require_types(row_format: RowFormat, types: Sequence[Type]) -> None:
    """Raises ResultTypeChanged if the client has been told other types than the rows have."""
    if (
        row_format.columns is not None
        and row_format.columns[1] != types
        and row_format.oids != tuple(map(shown_oid, types))
    ):
        raise ResultTypeChanged


def encoded_as(statement: Statement, row_format: RowFormat, tag: str, shortcut: Shortcut) -> Known:
    """Returns the shortcut of a statement with the messages of its answer."""
    writer = None if row_format.columns is None else row_format.writer
    tag = "START TRANSACTION" if statement.word == "START" else tag
    return Known(shortcut, tag, writer, row_format.head, row_format.needs_context)


def _unprepared(sql: Statements, like: Definition, text: str) -> Moved:
    return Moved(sql, Definition(text, like.oids, like.shown, like.created_s))


class Portal:
    """A statement with its values. `result` is set when it has run."""

    def __init__(
        self,
        prepared: Prepared,
        description: Description,
        values: list[object],
        row_format: RowFormat,
        formats: tuple[bytes, bytes],
    ) -> None:
        self.prepared, self.description, self.values, self.row_format, self.formats = (
            prepared,
            description,
            values,
            row_format,
            formats,
        )
        self.result: Result | None = None
        self.awaits_cursor = False  # it is a named query that has not run yet
        self.cursor: Cursor | None = None
        self.is_finished = self.has_failed = False

    def with_rows(self, result: Result | None) -> Portal:
        """Returns the portal of another run, which has these rows left."""
        portal = Portal(self.prepared, self.description, [], self.row_format, self.formats)
        portal.result = result
        return portal

    def finished(self, tag: str) -> Portal:
        """Returns the portal of any run that has no rows left."""
        names, types = self.row_format.columns or ((), ())
        portal = self.with_rows(Result(names, types, [], tag=tag))
        portal.is_finished = True
        return portal

    def as_cursor(self) -> Portal:
        """Returns the named portal of a query that has given all its rows."""
        portal = self.with_rows(None)
        portal.cursor = FinishedCursor(self.description)
        return portal

    def learn(self, sql: Statements, cache: KnownStatements, tag: str) -> None:
        """Called when it has run, with follow_scope() before that run. A Bind with its formats then needs no portal."""
        prepared, description, (formats, result_formats) = self.prepared, self.description, self.formats
        key = formats + cache.scope_key + result_formats
        is_learned = (known := prepared.known.get(key)) is not None and known.source is description
        if is_learned or description.parameters is not prepared.types or sql.encoding != "utf-8":
            return
        if (shortcut := cache.shortcut(description, tag, keeps_types=prepared.is_named)) is None:
            return
        known = encoded_as(description.statement, self.row_format, tag, shortcut)
        known.source, known.text, known.finished = description, prepared.sent, self.finished(tag)
        known.reader, known.reader_needs_context = prepared.flat_reader(formats), prepared.needs_context
        if (general := prepared.general) is None:
            if len(prepared.known) == FORMATS_MAX + SCOPES_MAX:
                prepared.known.clear()
            prepared.known[key] = known
        elif prepared.definition is not None:
            known.shape = Shape(general.constants, general.free, general.serves)
            known.unnamed_of = partial(_unprepared, sql, prepared.definition)
            declared = UINT16.pack(len(prepared.declared)) + b"".join(map(UINT32.pack, prepared.declared))
            cache.add(general.text, known, (general.shape, declared, key))


class FinishedCursor(Cursor):
    """What SQL sees of a named portal whose first Execute has taken all rows. It needs no file for them."""

    count = 0
    is_in_loop = False
    opened_as = None

    def __init__(self, description: Description) -> None:
        self.names, self.types = description.columns or ((), ())
        self.text, self.table, self.is_binary, self.position = description.statement.text, 0, False, 1
        self._created_s = time.time()

    def listed(self) -> dict[str, object]:
        flags = dict.fromkeys(("is_holdable", "is_binary", "is_scrollable"), False)
        return {"statement": self.text, **flags, "creation_time": datetime.fromtimestamp(self._created_s, UTC)}

    def outlives(self, is_committed: bool) -> bool:
        return False

    def move(self, direction: str, how_many: int, *, is_fetch: bool = True) -> range:
        if direction == "FETCH_ABSOLUTE" or (how_many > 0 if direction == "FETCH_BACKWARD" else how_many < 0):
            raise CursorNotScrollable("cursor can only scan forward; declare it with SCROLL")
        return range(0)


class TextFormats:
    """The formats of a session's simple queries. The results of one plan share their `names`, and so one format."""

    def __init__(self, sql: Statements) -> None:
        self._sql = sql
        self._no_rows = RowFormat(sql.session, None, TEXT_FORMAT, "utf-8")
        self._cached: dict[tuple[int, str], RowFormat] = {}  # each keeps its names alive

    def of(self, statement: Statement, result: Result, encoding: str) -> RowFormat:
        sql, columns, key = self._sql, (result.names, result.types), (id(result.names), encoding)
        if not (result.has_rows or (result.tag == "SELECT" and sql.is_query(statement))):
            return self._no_rows
        if result.tag == "FETCH" and sql.fetches_binary(statement):
            return RowFormat(sql.session, columns, BINARY_FORMAT, encoding)
        styles = sql.session.scope.styles
        if (
            (row_format := self._cached.get(key)) is None
            or row_format.columns != columns
            or row_format.styles != styles
        ):
            if len(self._cached) == PLANS_MAX:
                self._cached.clear()
            row_format = self._cached[key] = RowFormat(
                sql.session, columns, TEXT_FORMAT, encoding, sql.origins(result.names), styles=styles
            )
        return row_format
