"""The rows of a result of more than one page, fetched as the program reads them.

A Result can be read again from its start (len, dicts, arrow), so pages that the program has passed are kept: in memory
if it asks for all rows anyway, and otherwise in a temporary file.
"""

from __future__ import annotations

import weakref
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import IO, TYPE_CHECKING, Any, NamedTuple, Self

from phantomdb.client.connection import LOSSES_MAX, Connection
from phantomdb.client.pages import Items, Rest
from phantomdb.client.sources import Only
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.values import packed, unpacked
from phantomdb.query.result import Row
from phantomdb.query.values import Type

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.arrow.results import ReceivedRows

KEPT_BYTES = 4 << 20  # of passed pages in memory; more go to the file
# Runs the query anew: its first page and its rest. None if it is too late for that.
Again = Callable[[Connection, int], Awaitable[tuple[Items, Rest | None] | None]]


class _Spilled(NamedTuple):
    start: int
    size: int
    is_arrow: bool


class RemoteRows:
    """The source of a Result."""

    def __init__(
        self, names: Sequence[str], types: Sequence[Type], first: Items, rest: Rest | None, again: Again | None
    ) -> None:
        self._names, self._types = names, types
        self._again = again  # until the program has seen a row
        self._file: IO[bytes] | None = None
        self._own_calls = 0
        self._begin(first, rest)

    def _begin(self, first: Items, rest: Rest | None) -> None:
        self._pages: list[Items | _Spilled] = [first]
        self._rest = rest
        if rest is not None:
            rest.fetch_all = weakref.WeakMethod(self._spill_all)

    def __del__(self) -> None:
        if self._file is not None:
            self._file.close()

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy has all pages."""
        return _whole, (self._names, self._types, list(self._all()))

    # ---------------------------------------------------------------- fetching

    def _waiting(self) -> Connection | None:
        return None if self._rest is None else self._rest.connection

    async def _fetch(self, connection: Connection, *, spills: bool) -> None:
        assert self._rest is not None
        self._own_calls += connection.transport is not None
        if (page := await self._rest.page(connection)) is not None:
            self._pages.append(page)
            if spills:
                self._pages[-1] = self._spilled(page)

    async def _spill_all(self, connection: Connection) -> None:
        while self._waiting() is not None:
            await self._fetch(connection, spills=True)

    async def fetch_all(self, connection: Connection) -> None:
        """If the server is lost before the program has seen a row, a query that only reads starts again."""
        for left in reversed(range(LOSSES_MAX)):
            try:
                while self._waiting() is not None:
                    await self._fetch(connection, spills=False)
                break
            except ConnectionLost:
                if not left or self._again is None or (begun := await self._again(connection, self._own_calls)) is None:
                    raise
                self._begin(*begun)

    def _spilled(self, page: Items) -> Items | _Spilled:
        """Where the page is kept. It stays in memory if there is no room for a file."""
        data = page if isinstance(page, bytes) else packed(page)
        import tempfile

        try:
            if self._file is None:
                self._file = tempfile.SpooledTemporaryFile(KEPT_BYTES)  # noqa: SIM115 - it lives as long as the result
            start = self._file.seek(0, 2)
            self._file.write(data)
            self._file.flush()
        except OSError:
            return page
        return _Spilled(start, len(data), isinstance(page, bytes))

    def _loaded(self, page: Items | _Spilled) -> Items:
        if not isinstance(page, _Spilled):
            return page
        assert self._file is not None
        self._file.seek(page.start)
        data = self._file.read(page.size)
        return data if page.is_arrow else unpacked(data)

    def page(self, index: int) -> Items | None:
        """Returns a page, which is fetched if need be; None after the last."""
        self._again = None
        while index >= len(self._pages) and (connection := self._waiting()) is not None:
            Only(connection).run(self._fetch, spills=True)
        return self._loaded(self._pages[index]) if index < len(self._pages) else None

    def _all(self) -> Iterator[Items]:
        if (connection := self._waiting()) is not None:
            Only(connection).run(self.fetch_all)
        return map(self._loaded, self._pages)

    # ---------------------------------------------------------------- for the Result

    def parts_of(self, page: Items, size: int) -> Iterator[list[Row]]:
        if isinstance(page, bytes):
            return received(self._names, self._types, [page]).parts(size)
        return (rows_of(self._names, self._types, page[start : start + size]) for start in range(0, len(page), size))

    def fetchall(self) -> list[Row]:
        rows: list[Row] = []
        for page in self._all():
            rows += rows_of(self._names, self._types, page)
        if not isinstance(self._pages[0], bytes):  # the Result keeps them: one copy is enough
            self._pages = [rows]
        return rows

    def parts(self, size: int, start: int = 0) -> Iterator[list[Row]]:
        return _Parts(self, size, start)

    def arrow(self) -> pa.Table:
        pages = self._all()
        if isinstance(self._pages[0], bytes):
            return received(self._names, self._types, list(pages)).arrow()
        from phantomdb.query.arrow.rows import table_of

        rows = [row for page in pages for row in rows_of(self._names, self._types, page)]
        return table_of(self._names, self._types, rows, is_for_users=True)


def _whole(names: Sequence[str], types: Sequence[Type], pages: list[Items]) -> RemoteRows:
    rows = RemoteRows(names, types, pages[0], None, None)
    rows._pages += pages[1:]
    return rows


class _Parts:
    """A generator would end after an error, as if the result were complete. This raises again."""

    def __init__(self, rows: RemoteRows, size: int, start: int) -> None:
        self._rows, self._size, self._skipped = rows, size, start
        self._index = 0
        self._parts: Iterator[list[Row]] = iter(())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> list[Row]:
        while True:
            for part in self._parts:
                skipped, self._skipped = self._skipped, max(0, self._skipped - len(part))
                if skipped < len(part):
                    return part[skipped:]
            if (page := self._rows.page(self._index)) is None:
                raise StopIteration
            self._parts, self._index = self._rows.parts_of(page, self._size), self._index + 1


def received(names: Sequence[str], types: Sequence[Type], streams: list[Any]) -> ReceivedRows:
    from phantomdb.query.arrow.results import ReceivedRows

    return ReceivedRows(names, types, streams)


def rows_of(names: Sequence[str], types: Sequence[Type], page: Items) -> list[Row]:
    if isinstance(page, bytes):
        return received(names, types, [page]).fetchall()
    items: Sequence[Any] = page
    return list(map(tuple, items))
