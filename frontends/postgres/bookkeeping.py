"""Answers, without a thread, the requests by which drivers keep their statements, and which run nothing.

    [Close ...] [Parse [Describe]] Sync        Go's lib/pq, PHP's PDO and Rust's drivers send these around each run
    Query "DEALLOCATE name"

A Parse must be of a text that the connection has prepared before.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from phantomdb.frontends.postgres.messages import CLOSE_COMPLETE, PARSE_COMPLETE, message
from phantomdb.frontends.postgres.portals import parse_key
from phantomdb.query._ext.prepared import RunCounter

if TYPE_CHECKING:
    from phantomdb.frontends.postgres._ext import FastQueries
    from phantomdb.frontends.postgres.portals import Portal
    from phantomdb.frontends.sql.statements import Statements

_REQUEST = re.compile(rb"C*(PD?)?S")  # by the letters of its messages
_CLOSED = re.compile(rb"S([!-~]+)\0")
_DEALLOCATE = re.compile(rb"DEALLOCATE ([a-z_]+[0-9][a-z0-9_]*)\0")  # with its digit the name is no keyword
_DEALLOCATED = message(b"C", b"DEALLOCATE\0")
NAME_BYTES_MAX = 63  # SQL cuts a longer one


class Bookkeeping:
    """Belongs to one connection, which must be idle and use UTF-8."""

    def __init__(self, sql: Statements, fast: FastQueries, portals: dict[str, Portal]) -> None:
        self._sql, self._fast, self._portals = sql, fast, portals
        self._deallocations = RunCounter("sql", "DEALLOCATE $1", is_sampled=False)

    def answer(self, letters: bytes, bodies: list[bytes]) -> bytes | None:
        """Returns the answer to the messages, but for ReadyForQuery. After None, or one of AT_ONCE_ERRORS, nothing has
        happened."""
        if not self._sql.session.engine.shortcuts.are_on or self._sql.is_sharded:
            return None
        if letters == b"Q":
            return self._deallocate(bodies[0])
        if not _REQUEST.fullmatch(letters):
            return None
        count = letters.count(b"C")
        closed = [match[1].decode() for body in bodies[:count] if (match := _CLOSED.fullmatch(body))]
        if len(closed) < count:
            return None
        answer = self._parse(closed, *bodies[count:-1]) if b"P" in letters else b""
        if answer is None:
            return None
        for name in closed:
            self._sql.prepared.pop(name, None)
        return CLOSE_COMPLETE * count + answer

    def _parse(self, closed: list[str], body: bytes, describe: bytes | None = None) -> bytes | None:
        sql, written = self._sql, body.partition(b"\0")[0]
        prepared = self._fast.parsed.get(parse_key(body))
        if prepared is None or not written.isascii() or describe not in (None, b"S%b\0" % written):
            return None
        if (name := written.decode()) in sql.prepared or name in closed or not prepared.needs_no_parsing(sql):
            return None
        answer: bytes = PARSE_COMPLETE if describe is None else PARSE_COMPLETE + prepared.shown(sql, "utf-8")
        if name:
            sql.prepared[name] = prepared.named()
        else:
            self._fast.unnamed = prepared
        return answer

    def _deallocate(self, body: bytes) -> bytes | None:
        match = _DEALLOCATE.fullmatch(body)
        if match is None or len(match[1]) > NAME_BYTES_MAX or self._sql.prepared.pop(match[1].decode(), None) is None:
            return None
        self._fast.unnamed = None
        self._portals.pop("", None)
        self._deallocations.note(self._sql.session, 0, 0)
        return _DEALLOCATED
