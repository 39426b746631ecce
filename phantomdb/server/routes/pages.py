"""Results that are read page by page: each answer has the URL of the next page, which a Flow computes.

    POST /sql --> {"rows", "next": "/pages/TOKEN/2"}        GET /pages/TOKEN/2 --> {"rows", "next": "/pages/TOKEN/3"}

Memory holds one page, however large the result. The statement stays open while there are more pages, so all come from
one snapshot. The latest page can be fetched again in case it was lost. In a client's transaction an open statement
would block the other requests, so there all pages are computed at once, and wait in a temporary file.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import tempfile
import weakref
from collections.abc import Callable, Hashable
from functools import partial
from typing import IO, TYPE_CHECKING, Any

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from phantomdb.core.errors import LimitExceeded
from phantomdb.query.memory.portions import STEP_ROWS, portion
from phantomdb.query.memory_account import Room
from phantomdb.server.admission.quotas import readers_part
from phantomdb.server.failures import NotFound
from phantomdb.server.requests.flows import left
from phantomdb.server.requests.leases import Lease
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.operations import JSON, Call, HttpOperation

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

FIRST_BATCH = 8  # items encoded at first; later as many as their size allows
BATCH, BATCH_BYTES = 1000, 256 << 10
PAGES_IN_BUDGET = 16  # a page is copied several times, and its items are larger than their text


def page_bytes_max(call: Call[Any]) -> int:
    """A page ends with the item that brings it to this size."""
    for_all, memory_bytes = (
        call.service.options.page_bytes_max,
        call.service.memory_bytes(call.service.caller(call.request)),
    )
    return for_all if memory_bytes is None else min(for_all, memory_bytes // PAGES_IN_BUDGET)


class Pages:
    """The pages of one result. `work(session, pages, give)` passes each page to `give`, except the last, which it
    returns. `kind`: as for Service.run."""

    def __init__(
        self,
        call: Call[Any],
        limit: int | None,
        work: Callable[[Session, Pages, Callable[[bytes], None]], bytes],
        kind: Hashable,
    ) -> None:
        self._service, self._caller = call.service, call.service.caller(call.request)
        options = call.service.options
        self._bytes_max = page_bytes_max(call)
        self._limit = min(max(limit or options.page_rows_max, 1), options.page_rows_max)
        member = None if call.service.host is None else call.service.host.member
        node = "" if member is None else f"{member.replica}."  # see relay.py
        self._token = node + call.service.token_prefix + secrets.token_urlsafe(16)
        self._address = f"{call.request.scope.get('root_path', '')}/pages/{self._token}"
        self._flow = call.service.flow(call.request, partial(self._compute, work), kind)
        self._file: IO[bytes] | None = None
        self._ends = [0]  # of the pages in that file
        self._number, self._text = 0, b""

    async def answer(self, request: Request, number: int = 1) -> Response:
        """Raises NotFound unless it is the next page or the latest one."""
        if number != self._number or not self._text:
            is_stored = self._flow.is_ended and number < len(self._ends)
            is_next = number == self._number + 1 and (self._text or number == 1)
            if not is_next or (self._flow.is_ended and not is_stored):
                raise NotFound("this page has been read; pages must be read in order")
            self._number, self._text = number, b""
            try:
                self._text = await (
                    asyncio.to_thread(self._stored, number) if is_stored else self._flow.next(partial(left, request))
                )
            except BaseException:
                self._service.results.end(self._token)
                self._flow.close()
                raise
            if number == 1 and (not self._flow.is_ended or self._file is not None):
                self._make_room()
                self._service.results.add(
                    Lease(self._token, self._caller, self, self._service.options.page_lease_s, self._close)
                )
        return Response(self._text, media_type=JSON)

    def _make_room(self) -> None:
        """Closes the result that was read least recently, if there are too many. A reader never closes a writer's,
        and a user who has several closes one of these."""
        others, limit = self._service.results.idle(), self._service.options.results_max
        is_full = len(others) >= limit
        if self._caller.is_reader:
            others = [other for other in others if other.caller.is_reader]
            is_full = is_full or len(others) >= readers_part(limit)
        if (user := self._caller.user) is not None:
            own = [other for other in others if other.caller.user and other.caller.user.subject == user.subject]
            if len(own) >= self._service.options.user_threads:
                is_full, others = True, own
        if is_full and others:
            self._service.results.end(others[0].name)

    def _close(self) -> None:
        self._flow.close()
        if self._file is not None:
            self._file.close()

    # ---- in the thread

    def _compute(
        self,
        work: Callable[[Session, Pages, Callable[[bytes], None]], bytes],
        session: Session,
        give: Callable[[bytes], None],
    ) -> bytes:
        """Returns the last page, or in a transaction the first."""
        if self.is_alone:
            return work(session, self, give)
        last = work(session, self, partial(self._store, session))
        if self._file is None:
            return last
        self._store(session, last)
        return self._stored(1)

    def _store(self, session: Session, page: bytes) -> None:
        if session.within is not None:
            session.within.check()
        try:
            if self._file is None:
                folder = session.engine.store.options.temporary_folder
                self._file = tempfile.TemporaryFile(dir=folder)  # noqa: SIM115  it outlasts the request
                weakref.finalize(self, self._file.close)  # if the work fails
            self._file.write(page)
            self._file.flush()
        except OSError as error:
            session.fail()  # the statement may have changed rows
            raise LimitExceeded(f"there is no room for the pages of this result: {error}") from None
        self._ends.append(self._ends[-1] + len(page))

    def _stored(self, number: int) -> bytes:
        assert self._file is not None
        start, end = self._ends[number - 1 : number + 1]
        return os.pread(self._file.fileno(), end - start, start)

    @property
    def is_alone(self) -> bool:
        """Whether the request is outside a client's transaction."""
        return self._flow.execution.lease is None

    def after(self, number: int, has_more: bool) -> dict[str, object]:
        """The fields of a page that refer to the next one."""
        return {"next": f"{self._address}/{number + 1}" if has_more else None, "truncated": False}

    def fill(
        self, fetch: Callable[[int], list[Any]], ahead: list[Any], encode: Callable[[list[Any]], bytes]
    ) -> tuple[msgspec.Raw, int, list[Any]]:
        """Fills a page. Returns a JSON array, its length, and the item after it. `fetch` returns as many items as it is
        asked for, or fewer at the end. `ahead` holds the item that was already fetched, if any. `encode` turns items
        into an array."""
        texts, count, size, batch = [], 0, 0, FIRST_BATCH
        self._room = Room("result", self._bytes_max - 1)  # it lasts as long as the page
        while ahead and count < self._limit and self._room.takes(size):
            wanted = min(batch, self._limit - count) - 1
            items = ahead + (fetch(wanted) if wanted <= STEP_ROWS else portion(fetch, wanted)[0])
            texts.append(encode(items)[1:-1])
            count += len(items)
            size += len(texts[-1])
            batch = max(1, min(BATCH, 4 * count, min(self._bytes_max - size, BATCH_BYTES) * count // max(size, 1)))
            ahead = fetch(1)
        return msgspec.Raw(b"[" + b",".join(texts) + b"]"), count, ahead


class PagePath(msgspec.Struct):
    token: str
    page: int


async def get(call: Call[None]) -> Response:
    with call.service.results.use(call.path.token, call.service.caller(call.request)) as found:
        if not isinstance(found, Pages):
            raise NotFound("this result is no longer there; ask for it again")
        return await found.answer(call.request, call.path.page)


OPERATIONS = (
    HttpOperation(
        "GET",
        "/pages/{token}/{page}",
        get,
        "The next page of a result: what `next` says",
        Traits("holder", "none", reads_nearest=True, admits_users=True),
        path_types=PagePath,
        answer=dict,
    ),
)
