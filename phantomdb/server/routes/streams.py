"""Answers that are files: rows are sent in pieces as they are computed, as fast as the client reads.

    write(session, file)  in a thread --> pieces --> the client

Memory holds one piece, however large the result. An error before the first piece is a normal error answer; a later one
cuts the connection, so that half a result is never taken for the whole.
"""

from __future__ import annotations

import io
import logging
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import ExitStack
from functools import partial
from typing import IO, TYPE_CHECKING, Any, cast

from starlette.responses import Response, StreamingResponse

from phantomdb.core.errors import PhantomError
from phantomdb.files.export import write as transfer
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.memory.portions import portions
from phantomdb.query.values.json_outputs import json_lines
from phantomdb.server.failures import NotAcceptable, code_of
from phantomdb.server.requests.flows import left
from phantomdb.server.routes.operations import Call

if TYPE_CHECKING:
    from phantomdb.query.result import RowStream
    from phantomdb.query.sessions.session import Session

log = logging.getLogger("phantomdb.server")
BATCH_ROWS = 1000  # written at a time
PIECE_BYTES = 256 << 10
LINES, CSV, ARROW, EXCEL = (
    "application/x-ndjson",
    "text/csv",
    "application/vnd.apache.arrow.stream",
    "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
)
FOR_PEOPLE = "text/csv;for=spreadsheets"  # so that they read accents, and take no text for a formula
# By media type; the first match counts. COPY's writers do all but JSON lines.
FILE_FORMATS = {
    LINES: None,
    ARROW: FileFormat("arrow stream"),
    EXCEL: FileFormat("excel"),
    FOR_PEOPLE: FileFormat("csv", ",", "", has_header=True, encoding="utf-8-sig", is_for_people=True),
    CSV: FileFormat("csv", ",", "", has_header=True),
}


def wanted(accept: str, offered: Collection[str]) -> str | None:
    """The file format that an Accept header asks for; None: JSON pages. Raises NotAcceptable if this route does not
    offer that format."""
    accept = accept.replace(" ", "")
    accepted = next((media_type for media_type in FILE_FORMATS if media_type in accept), None)
    if accepted is not None and accepted not in offered and "*/*" not in accept and "application/json" not in accept:
        raise NotAcceptable(f"the answer can be application/json, {', '.join(offered)}")
    return accepted if accepted in offered else None


class Pieces(io.RawIOBase):
    """A file that passes its content on in pieces."""

    def __init__(self, give: Callable[[bytes], None]) -> None:
        self._give, self._pending = give, bytearray()

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        self._pending += data
        if len(self._pending) >= PIECE_BYTES:
            self._give(self.rest())
        return len(data)

    def keep_waiting(self) -> None:
        """Send an empty piece, to tell the client that the first bytes are still being computed."""
        self._give(b"")

    def rest(self) -> bytes:
        """Take the buffered bytes."""
        pending, self._pending = bytes(self._pending), bytearray()
        return pending


def write_rows(rows: RowStream, file: Pieces, media_type: str) -> None:
    if (file_format := FILE_FORMATS[media_type]) is None:
        for batch in portions(rows.fetchmany, BATCH_ROWS):
            file.write(json_lines(rows.names, rows.types, batch))
    elif rows.names:
        transfer(rows, cast("IO[bytes]", file), file_format)


async def streamed(call: Call[Any], media_type: str, write: Callable[[Session, Pieces], None]) -> Response:
    """Answers with what `write(session, file)` writes, piece by piece."""

    def work(session: Session, give: Callable[[bytes], None]) -> bytes:
        file = Pieces(give)
        write(session, file)
        return file.rest()

    service, caller = call.service, call.service.caller(call.request)
    with ExitStack() as stack:
        stack.callback(service.hold(caller, "streams", service.options.user_threads))
        stack.callback(service.streams.take(caller.is_reader).release)
        flow = service.flow(call.request, work)
        flow.on_end = stack.pop_all().close
    first = await flow.next(partial(left, call.request))

    async def pieces() -> AsyncIterator[bytes]:
        try:
            yield first
            while not flow.is_ended:
                yield await flow.next()  # Starlette ends this when the client leaves
            flow.check()
        except PhantomError as error:
            log.warning("a stream was cut", extra={"facts": {"code": code_of(error)}})
            raise
        finally:
            flow.close()

    return StreamingResponse(pieces(), media_type=media_type)
