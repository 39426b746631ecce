"""The routes of /rows. Edits are optimistic: each names its row by key, and says what it has seen of it.

One transaction reads the row, compares and writes. An edit of a cell compares only that cell, so two people
can work on one row; whatever replaces or deletes the row compares all of it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from starlette.responses import Response

from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.errors import InsufficientPrivilege, UndefinedTable
from phantomdb.query.loading.names import Name, as_collection, find
from phantomdb.query.sessions.implicit import run_until_committed
from phantomdb.query.values.json_outputs import encode
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.document_files import MEDIA_TYPES
from phantomdb.server.routes.operations import JSON, Call, HttpOperation
from phantomdb.server.routes.pages import page_bytes_max
from phantomdb.server.routes.rows.collections import CollectionRows
from phantomdb.server.routes.rows.messages import (
    Delete,
    Frequencies,
    Frequent,
    Grid,
    GridRow,
    Insert,
    Outcome,
    Read,
    Replace,
    Source,
    Update,
)
from phantomdb.server.routes.rows.tables import TableRows
from phantomdb.server.routes.streams import Pieces, streamed, wanted

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

B = TypeVar("B", bound=Source)
Rows = TableRows | CollectionRows
_NO_ROW = Grid([], [])


@contextmanager
def _rows(session: Session, source: Source) -> Iterator[Rows]:
    name = Name(source.schema, source.table)
    spelling, relation = find(session, name) or (None, None)
    if spelling != name or not isinstance(relation, Table | View):
        raise UndefinedTable(f"there is no table, view or collection {name}")
    if isinstance(relation, Table) and relation.is_flexible:
        with as_collection(session, name):
            yield CollectionRows(session, relation)
    else:
        yield TableRows(session, name, relation)


@contextmanager
def _reading(session: Session, source: Source) -> Iterator[Rows]:
    """A filter may come from a link, and so must not write. After an error, the end of the session rolls back."""
    session.begin(read_only=True)
    with _rows(session, source) as rows:
        yield rows
    session.commit()


async def _answer(call: Call[B], work: Callable[[Session], object]) -> Response:
    answer = await call.service.run(call.request, lambda session: encode(work(session)), kind=type(call.body))
    return Response(answer, media_type=JSON)


def _page(limit: int, bytes_max: int, rows: Iterator[GridRow]) -> tuple[list[GridRow], bool]:
    page: list[GridRow] = []
    size = 0
    for row in rows:
        if len(page) == limit or size >= bytes_max:
            return page, True
        page.append(row)
        size += sum(len(cell) for cell in (*row.cells, row.document) if cell)
    return page, False


async def read(call: Call[Read]) -> Response:
    if (media_type := wanted(call.request.headers.get("accept", ""), MEDIA_TYPES)) is not None:

        def write(session: Session, file: Pieces) -> None:
            with _reading(session, call.body) as rows:
                rows.write(call.body, file, media_type)

        return await streamed(call, media_type, write)
    page = partial(_page, min(call.body.limit, call.service.options.page_rows_max), page_bytes_max(call))

    def work(session: Session) -> Grid:
        with _reading(session, call.body) as rows:
            return rows.read(call.body, page)

    return await _answer(call, work)


async def frequent(call: Call[Frequent]) -> Response:
    call.body.limit = min(call.body.limit, call.service.options.page_rows_max)

    def work(session: Session) -> Frequencies:
        with _reading(session, call.body) as rows:
            return Frequencies(rows.frequent(call.body))

    return await _answer(call, work)


# -------------------------------------------------------------------- edits


def _edit(apply: Callable[[Rows, B], Outcome]) -> Callable[[Call[B]], Awaitable[Response]]:
    def attempt(session: Session, body: B) -> Outcome:
        with _rows(session, body) as rows:
            return apply(rows, body)

    async def handle(call: Call[B]) -> Response:
        return await _answer(
            call, lambda session: run_until_committed(session, partial(attempt, session, call.body), apply)
        )

    return handle


def _done(has_effect: bool, now: Grid = _NO_ROW) -> Outcome:
    if not has_effect:
        raise InsufficientPrivilege("nothing was changed: a policy or a trigger does not allow it for this row")
    return Outcome(False, now)


def _insert(rows: Rows, insert: Insert) -> Outcome:
    return _done(rows.insert(insert))


def _update(rows: Rows, update: Update) -> Outcome:
    now = rows.row(update.key)
    if not now.rows or not rows.has(now, update.column, update.before):
        return Outcome(True, now)
    now = rows.update(update.key, update.column, update.cell)
    return _done(bool(now.rows), now)


def _conflict(rows: Rows, seen: Delete) -> Outcome | None:
    now = rows.row(seen.key)
    return None if now.rows and now.rows[0].version == seen.version else Outcome(True, now)


def _replace(rows: Rows, replace: Replace) -> Outcome:
    if (conflict := _conflict(rows, replace)) is not None:
        return conflict
    now = rows.replace(replace.key, replace.document)
    return _done(bool(now.rows), now)


def _delete(rows: Rows, delete: Delete) -> Outcome:
    return _conflict(rows, delete) or _done(rows.delete(delete.key))


_READS, _CHANGES = Traits("any", "none"), Traits("any", "changes")  # the first are read-only transactions
OPERATIONS = (
    HttpOperation(
        "POST",
        "/rows/read",
        read,
        "A page of a table, a view or a collection as texts, or all of it as a file",
        _READS,
        body=Read,
        answer=Grid,
        answer_types=(JSON, *MEDIA_TYPES),
    ),
    HttpOperation(
        "POST",
        "/rows/frequent",
        frequent,
        "The most frequent cells of a column",
        _READS,
        body=Frequent,
        answer=Frequencies,
    ),
    HttpOperation(
        "POST", "/rows/insert", _edit(_insert), "Add a row or a document", _CHANGES, body=Insert, answer=Outcome
    ),
    HttpOperation(
        "POST", "/rows/update", _edit(_update), "Change a cell, if unchanged", _CHANGES, body=Update, answer=Outcome
    ),
    HttpOperation(
        "POST",
        "/rows/replace",
        _edit(_replace),
        "Replace a document, if unchanged",
        _CHANGES,
        body=Replace,
        answer=Outcome,
    ),
    HttpOperation(
        "POST", "/rows/delete", _edit(_delete), "Delete a row, if unchanged", _CHANGES, body=Delete, answer=Outcome
    ),
)
