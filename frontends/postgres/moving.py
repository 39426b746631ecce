"""A session that goes on at another node (query/frontends/moving.py): which requests call for that, and what goes
along.

Prepared statements travel as their texts, and are prepared again where they are first used. Portals do not travel, and
neither do the statements of SQL's PREPARE: a session that has some stays where it is.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import TYPE_CHECKING

import msgspec

from phantomdb.core.errors import CorruptionError, PhantomError
from phantomdb.frontends.postgres._ext import read_bind
from phantomdb.frontends.postgres.formats import BINARY_FORMAT, value_reader
from phantomdb.frontends.postgres.messages import INT32, UINT16
from phantomdb.frontends.postgres.portals import Definition, Moved, definition_of
from phantomdb.frontends.sql.statements import Destination, NotLearned, PreparedStatement, Statements
from phantomdb.query.errors import StatementCancelled
from phantomdb.query.frontends.moving import INSIDE, MIDDLE, OUTSIDE, Loss
from phantomdb.query.sessions import moving
from phantomdb.query.sessions.moving import SettingsImage, TransactionImage

if TYPE_CHECKING:
    from phantomdb.frontends.postgres.backend import Backend
    from phantomdb.query._ext.wire import ValueReader
    from phantomdb.query.frontends.interfaces import Host
    from phantomdb.query.frontends.moving import Offer
    from phantomdb.query.values import Type

STATEMENTS_MAX = 4  # of the bytes at hand, among which a route is looked for: BEGIN and SET may come first
MESSAGE_BYTES_MAX = 1 << 16  # a longer one is not looked at
_QUERY, _PARSE, _BIND = b"QPB"
_OF_PORTALS = b"DE"
_HARMLESS = b"CDEHS"  # the messages that begin no statement
_HEAD_BYTES = 5
_READY = b"Z\0\0\0\5"  # ReadyForQuery, before its status


class Image(msgspec.Struct, omit_defaults=True):
    """What has changed in a session. `prepared`: None for a statement that is gone; "" names the unnamed one. `last`:
    the text of its last statement."""

    settings: SettingsImage | None = None
    defaults: dict[str, str] | None = None
    sequence_values: dict[int, int] | None = None
    prepared: dict[str, Definition | None] = {}
    transaction: TransactionImage | None = None
    last: str = ""


_encoded, _decoded = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(Image).decode
_UNCHANGED = Image()


class Counterpart:
    """The session as this node and one other have last agreed on it. `arrive` is called when the session is back.
    `has_pending` tells whether a message has arrived in part."""

    def __init__(
        self, backend: Backend, arrive: Callable[[Counterpart, Loss | None], None], has_pending: Callable[[], bool]
    ) -> None:
        self._has_pending = has_pending
        self._backend, self._sql, self._session, self._arrive = backend, backend.sql, backend.sql.session, arrive
        self._settings: SettingsImage | None = None
        self._sequence_values: dict[int, int] = {}
        self._prepared: dict[str, PreparedStatement] = {}
        self._unnamed: PreparedStatement | None = None
        self.transaction: TransactionImage | None = None  # that has yet to begin, here or there
        self.is_back = False  # it has come with an answer, and not with a request
        self._told_in: object = None  # the transaction of the last image of progress()

    def hand_over(self) -> bytes | None:
        return self._image("")

    def hand_back(self) -> bytes | None:
        session = self._session
        if (
            session.transaction_state.rows is not None
            or self._has_pending()
            or not (self._backend.is_idle and self._backend.can_move)
        ):
            return None
        return self._image(session.backend.last_text)

    def progress(self, answer: bytes, is_last: bool) -> tuple[int, bytes] | None:
        """The unnamed statement is left out, since most drivers replace it in each request."""
        backend, session, reached = self._backend, self._session, MIDDLE
        # A part ends with a request only if the next is there already. Otherwise a value may have these bytes.
        if backend.is_idle and answer[-6:-1] == _READY and (is_last or self._has_pending()):
            reached = OUTSIDE if answer.endswith(b"I") else INSIDE
        elif _READY in answer or backend.is_copying:
            return None
        if not moving.outlives_node(session):
            return None
        # The settings that a rollback would leave stay the same within a transaction.
        transaction = session.transaction_state.transaction
        is_same = transaction is not None and transaction is self._told_in
        if is_same and self._sql.prepared == self._prepared and session.sequence_values == self._sequence_values:
            return reached, b""
        if (prepared := self._prepared_changes(self._unnamed)) is None:
            return None
        image, self._told_in = self._with_changes(Image(prepared=prepared)), transaction
        return reached, b"" if image == _UNCHANGED else _encoded(image)

    def _image(self, last: str) -> bytes | None:
        if (prepared := self._prepared_changes(self._backend.fast.unnamed)) is None:
            return None
        self.transaction, self.is_back = moving.take_transaction(self._session), False
        self._backend.idle.since_s, self._told_in = math.inf, None
        return _encoded(self._with_changes(Image(prepared=prepared, transaction=self.transaction, last=last)))

    def _with_changes(self, image: Image) -> Image:
        session = self._session
        if (settings := moving.settings_of(session)) != self._settings:
            image.defaults = self._sql.defaults if self._settings is None else None
            image.settings = self._settings = settings
        if session.sequence_values != self._sequence_values:
            image.sequence_values = self._sequence_values = dict(session.sequence_values)
        return image

    def _prepared_changes(self, unnamed: PreparedStatement | None) -> dict[str, Definition | None] | None:
        """Returns and notes what the other node has to learn. Returns None if a statement cannot travel."""
        named, changes = self._sql.prepared, dict[str, Definition | None]()
        if named != self._prepared:
            changes = dict.fromkeys(self._prepared.keys() - named.keys())
            for name, statement in named.items():
                if (definition := definition_of(statement)) is None:
                    return None
                if definition != definition_of(self._prepared.get(name)):
                    changes[name] = definition
            self._prepared = dict(named)
        if unnamed is not self._unnamed:
            if (definition := definition_of(unnamed)) != definition_of(self._unnamed):
                changes[""] = definition
            self._unnamed = unnamed
        return changes

    def take_over(self, image: bytes | None, loss: Loss | None = None) -> None:
        if image is not None:
            self.learn(image)
        session, named, fast = self._session, self._sql.prepared, self._backend.fast
        if named != self._prepared:
            for name, statement in self._prepared.items():  # those that are here already keep their plans
                if definition_of(own := named.get(name)) == definition_of(statement) and own is not None:
                    self._prepared[name] = own
            named.clear()
            named.update(self._prepared)
        fast.unnamed = self._unnamed
        if session.sequence_values != self._sequence_values:
            session.sequence_values.clear()
            session.sequence_values.update(self._sequence_values)
        self._arrive(self, loss)

    def recover(self, loss: Loss) -> None:
        self.transaction, self._unnamed, self.is_back = None, None, True
        self.take_over(None, loss)

    def learn(self, data: bytes) -> None:
        try:
            image = _decoded(data)
        except msgspec.DecodeError as error:
            raise CorruptionError(f"the image of a session cannot be read: {error}") from None
        self._settings, self.transaction = image.settings or self._settings, image.transaction
        if image.defaults is not None:
            self._sql.defaults = image.defaults
        if image.sequence_values is not None:
            self._sequence_values = image.sequence_values
        for name, definition in image.prepared.items():
            if not name:
                self._unnamed = None if definition is None else Moved(self._sql, definition)
            elif definition is None:
                self._prepared.pop(name, None)
            else:
                self._prepared[name] = Moved(self._sql, definition)
        self.is_back = bool(image.last)
        if self.is_back:
            self._session.backend.note_elsewhere("sql", image.last)

    @property
    def has_other_settings(self) -> bool:
        """Whether finish() may change settings, for which it may have to read the catalog from the disk."""
        is_set_locally = self.transaction is not None and self.transaction.settings is not None
        return is_set_locally or moving.settings_of(self._session) != self._settings

    def finish(self) -> None:
        """Does the part of take_over() that needs the host."""
        if self._settings is not None and moving.settings_of(self._session) != self._settings:
            moving.take_settings(self._session, self._settings)
        if self.transaction is not None:
            moving.begin_again(self._session, self.transaction)


class _Request:
    """One statement among the client's bytes. `values` and `formats` are those of Bind."""

    __slots__ = ("_sql", "formats", "oids", "text", "values")

    def __init__(
        self,
        sql: Statements,
        text: str,
        oids: Sequence[int] = (),
        formats: bytes = b"",
        values: Sequence[bytes | None] = (),
    ) -> None:
        self._sql, self.text, self.oids, self.formats, self.values = sql, text, oids, formats, values

    def parameter(self, index: int | str) -> object:
        """Returns the value of a parameter; in the text format, its text."""
        if isinstance(index, str) or (raw := self.values[index]) is None:
            raise LookupError(index)
        if not any(self.formats[2 * index : 2 * index + 2] if len(self.formats) > 2 else self.formats):
            return raw.decode()
        if (type_ := self._sql.type_of(self.oids[index])) is None:  # the client has relied on Describe
            raise LookupError(index)
        return _binary_reader(type_, self.oids[index]).read([raw])[0]


@lru_cache(maxsize=64)
def _binary_reader(type_: Type, oid: int) -> ValueReader:
    return value_reader([type_], [oid], BINARY_FORMAT, "utf-8")


class Departures:
    """Offers the session to the node of a request's rows, before that request begins."""

    def __init__(self, host: Host, backend: Backend, other_node: Callable[[int], int]) -> None:
        self._host, self._backend, self._sql, self._session = host, backend, backend.sql, backend.sql.session
        self._other_node = other_node

    def stays(self, data: bytes) -> bool:
        """Returns True if offer() would make no offer, as far as that can be told without reading the messages: the
        session knows the request, and its rows are here. That is the usual case, and a fraction of the work."""
        if (request := self._backend.fast.request(data)) is None:
            return False
        if request.is_control:
            return True
        try:
            destination = self._sql.find_route(request.text, request.parameter)
        except NotLearned:
            return False
        if destination is None or self._other_node(destination.hash_slot):
            return False
        if (rows := self._session.transaction_state.rows) is not None:
            rows.stays_here = True
        return True

    def offer(self, data: bytes | bytearray, offer: Offer, *, may_wait: bool) -> bool:
        """Returns whether the offer was made and taken. Unless it `may_wait`, it raises NotLearned."""
        session = self._session
        rows = session.transaction_state.rows
        if (rows is not None and rows.stays_here) or not self._sql.is_sharded:
            return False
        if self._backend.can_move and moving.wants_to_move(session):
            requests, is_all = self._requests(data)
            for request in requests:
                if (destination := self._destination(request, may_wait)) is not None:
                    # Without its COMMIT, which the new node has not got yet, no statement has an effect.
                    is_harmless = destination.only_reads or (rows is not None and destination.is_single)
                    if offer(destination.hash_slot, is_harmless and is_all and len(requests) == 1):
                        return True
                    break
            else:
                return False
        if rows is not None:
            rows.stays_here = True
        return False

    def _destination(self, request: _Request, may_wait: bool) -> Destination | None:
        try:
            return self._sql.find_route(request.text, request.parameter)
        except NotLearned:
            if not may_wait:
                raise
        try:
            self._host.run("route", partial(self._sql.learn_route, request.text, request.oids), "control")
        except StatementCancelled:  # it was meant for the request itself
            self._host.interrupt()
        except PhantomError:  # the request meets it again
            return None
        with suppress(NotLearned):
            return self._sql.find_route(request.text, request.parameter)
        return None

    def _requests(self, data: bytes | bytearray) -> tuple[list[_Request], bool]:
        """Returns the first statements that these messages run, and whether they are all. It stops at anything that is
        malformed or incomplete, or that needs a portal of this node."""
        requests, parsed, at, size = list[_Request](), dict[bytes, tuple[str, Sequence[int]]](), 0, len(data)
        with suppress(ValueError):  # of a text that is no UTF-8, or a body that is too short
            while at + _HEAD_BYTES <= size and len(requests) < STATEMENTS_MAX:
                letter, end = data[at], at + 1 + INT32.unpack_from(data, at + 1)[0]
                if not at + _HEAD_BYTES <= end <= min(size, at + MESSAGE_BYTES_MAX):
                    break
                if letter == _BIND:
                    if (request := self._bound(bytes(data[at + _HEAD_BYTES : end]), parsed)) is None:
                        break
                    requests.append(request)
                elif letter == _QUERY:
                    requests.append(_Request(self._sql, data[at + _HEAD_BYTES : end - 1].decode()))
                elif letter == _PARSE:
                    name, text, rest = bytes(data[at + _HEAD_BYTES : end]).split(b"\0", 2)
                    oids = [int.from_bytes(rest[place : place + 4]) for place in range(UINT16.size, len(rest), 4)]
                    parsed[name] = text.decode(), oids
                elif letter not in _HARMLESS or (letter in _OF_PORTALS and not requests and self._backend.has_portals):
                    break
                at = end
        return requests, at == size

    def _bound(self, body: bytes, parsed: dict[bytes, tuple[str, Sequence[int]]]) -> _Request | None:
        if (fields := read_bind(body)) is None or (fields[0] and self._backend.has_portals):
            return None
        _, name, formats, values, _ = fields
        if (known := parsed.get(name)) is None:
            definition = definition_of(self._sql.prepared.get(name.decode()) if name else self._backend.fast.unnamed)
            if definition is None:
                return None
            known = definition.text, definition.oids
        return _Request(self._sql, *known, formats, values)
