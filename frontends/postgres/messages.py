"""The fields of messages. A message is a letter, its length with these four bytes, and a body."""

from __future__ import annotations

import struct

from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import QueryError, StatementCancelled, StatementTimeout
from phantomdb.query.sqlstates import sqlstate_of
from phantomdb.query.state.notices import Notice
from phantomdb.query.support.encodings import decoded

INT16, INT32, UINT16, UINT32 = (struct.Struct(layout) for layout in (">h", ">i", ">H", ">I"))
_STATES = {"unauthorized": "28P01"}
# These share a SQLSTATE, so clients tell them apart by PostgreSQL's words.
_TEXTS = {
    StatementCancelled.advice: "canceling statement due to user request",
    StatementTimeout.advice: "canceling statement due to statement timeout",
}


class ProtocolViolation(QueryError):
    code, sqlstate, advice = "protocol_violation", "08P01", "invalid message format"


class ResultTypeChanged(QueryError):
    """Drivers prepare the statement again when they see this error from this routine of PostgreSQL."""

    code, sqlstate, advice = "result_type_changed", "0A000", "cached plan must not change result type"
    routine = "RevalidateCachedQuery"


def message(letter: bytes, body: bytes = b"") -> bytes:
    return letter + INT32.pack(len(body) + 4) + body


PARSE_COMPLETE, BIND_COMPLETE, CLOSE_COMPLETE, NO_DATA, SUSPENDED, EMPTY_QUERY, COPY_DONE = (
    message(bytes((letter,))) for letter in b"123nsIc"
)


class Fields:
    """Reads the body of a message. Its methods raise ProtocolViolation, and text() CharacterNotInRepertoire."""

    def __init__(self, body: bytes, encoding: str = "utf-8") -> None:
        self._body, self._at, self._encoding = body, 0, encoding

    def take(self, size: int) -> bytes:
        if not 0 <= size <= len(self._body) - self._at:
            raise ProtocolViolation("insufficient data left in message")
        self._at += size
        return self._body[self._at - size : self._at]

    def number(self, layout: struct.Struct) -> int:
        number: int = layout.unpack(self.take(layout.size))[0]
        return number

    def text(self) -> str:
        end = self._body.find(0, self._at)
        if end < 0:
            raise ProtocolViolation("invalid string in message")
        return decoded(self.take(end + 1 - self._at)[:-1], self._encoding)

    def end(self) -> None:
        if self._at != len(self._body):
            raise ProtocolViolation


def error_response(
    error: Exception,
    severity: str,
    encoding: str,
    schema: str | None = None,
    datatype: str | None = None,
    where: str | None = None,
) -> bytes:
    """Returns an ErrorResponse. Its field for PostgreSQL's routine has our own code of the error."""
    if isinstance(error, PhantomError):
        state, text, code = _STATES.get(error.code) or sqlstate_of(error), str(error), error.code
    else:
        state, text, code = "XX000", f"{type(error).__name__}: {error}", PhantomError.code
    more = {
        letter: getattr(error, name, None)
        for letter, name in (
            ("D", "detail"),
            ("H", "hint"),
            ("P", "position"),
            ("t", "table"),
            ("c", "column"),
            ("n", "constraint"),
        )
    }
    return _report(
        b"E",
        {
            "S": severity,
            "V": severity,
            "C": state,
            "M": _TEXTS.get(text, text) if isinstance(error, StatementCancelled) else text,
            "s": schema,
            "d": datatype,
            "W": where,
            **more,
            "R": getattr(error, "routine", code),
        },
        encoding,
    )


def notice_response(notice: Notice, encoding: str) -> bytes:
    return _report(
        b"N",
        {
            "S": notice.severity,
            "V": notice.severity,
            "C": notice.sqlstate,
            "M": notice,
            "D": notice.detail,
            "H": notice.hint,
        },
        encoding,
    )


def _report(letter: bytes, fields: dict[str, object], encoding: str) -> bytes:
    texts = [f"{name}{value}" for name, value in fields.items() if value is not None]
    return message(letter, terminated(*texts, "").encode(encoding, "backslashreplace"))


def terminated(*texts: str) -> str:
    """Returns the texts, each with a zero at its end. A zero inside one is escaped, so that it ends no field."""
    return "".join([text.replace("\0", "\\0") + "\0" for text in texts])
