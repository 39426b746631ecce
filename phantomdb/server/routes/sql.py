"""POST /sql: statements in, rows out, as a JSON document with pages, or as a stream.

a query --> rows, computed as they are asked for --> pages (pages.py), JSON
                                                '--> pieces of JSON lines, CSV, Arrow or Excel (streams.py)
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal
from functools import partial
from operator import getitem
from typing import TYPE_CHECKING, Any, TypeVar

import msgspec
from starlette.responses import Response

from phantomdb.core._ext.codec import classes_of
from phantomdb.query.errors import InvalidTransactionState
from phantomdb.query.values import Type
from phantomdb.query.values.casts import writer
from phantomdb.query.values.json_outputs import encode, json_converter
from phantomdb.query.values.outputs import Converter, row_converter
from phantomdb.server.requests.execution import Execution
from phantomdb.server.requests.transactions import OpenTransaction
from phantomdb.server.routes.databases import TARGET
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.operations import JSON, Call, HttpOperation
from phantomdb.server.routes.pages import Pages
from phantomdb.server.routes.streams import FILE_FORMATS, Pieces, streamed, wanted, write_rows

if TYPE_CHECKING:
    from phantomdb.query.result import RowStream
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")
LONG_AMOUNTS_FROM = 1e7  # a smaller number with more than 15 digits has more than 8 decimals


class Statement(msgspec.Struct, forbid_unknown_fields=True):
    """`parameters`: for ?, $1 or :name. `limit`: the most rows on a page. `json_text`: pages give json and jsonb as
    their texts, which tell JSON's null from SQL's and keep the order of keys."""

    sql: str
    parameters: list[Any] | dict[str, Any] = []
    limit: int | None = None
    json_text: bool = False

    def __post_init__(self) -> None:
        given = self.parameters
        for key, value in enumerate(given) if isinstance(given, list) else given.items():
            if (type(value) is float or type(value) is list) and _needs_numeric(value):
                given[key] = _as_numeric(value)  # type: ignore[index]


def _needs_numeric(value: object) -> bool:
    """SQL's cast of a double to numeric keeps 15 digits, as in PostgreSQL, so a longer number is bound as numeric. An
    array has one type, and that of small doubles, such as an embedding, stays as it is."""
    if not isinstance(value, list):
        return isinstance(value, Decimal) or (isinstance(value, float) and float(f"{value:.15g}") != value)
    classes = classes_of(value)
    if classes == {float} and min(value) > -LONG_AMOUNTS_FROM and max(value) < LONG_AMOUNTS_FROM:
        return False
    return not classes.isdisjoint((float, Decimal, list)) and any(
        _needs_numeric(item) for item in value if type(item) is not float or abs(item) >= LONG_AMOUNTS_FROM
    )


def _as_numeric(value: object) -> object:
    if isinstance(value, list):
        return list(map(_as_numeric, value))
    return Decimal(repr(value)) if isinstance(value, float) else value


class Column(msgspec.Struct):
    """`type`: as SQL spells it."""

    name: str
    type: str


class Rows(msgspec.Struct):
    """The result of the last statement in the text. `row_count`: the rows that were changed, or that are in this
    answer. `next`: the URL of the next page, or null. `truncated`: always false."""

    columns: list[Column]
    rows: list[list[Any]]
    row_count: int
    tag: str
    time_ms: float
    notices: list[str]
    next: str | None
    truncated: bool


async def post(call: Call[Statement]) -> Response:
    if (offer := call.request.scope["state"].get("offer")) is not None:
        await _offer(call, offer)
    media_type = wanted(call.request.headers.get("accept", ""), FILE_FORMATS)
    if media_type is not None:
        return await _stream(call, media_type)
    return await Pages(call, call.body.limit, _paged(call.body), hash(call.body.sql)).answer(call.request)


async def _offer(call: Call[Statement], offer: Callable[[int, bool], None]) -> None:
    """Tells the relay of a sharded cluster the hash slot of the request. `offer` raises if another node answers."""
    from phantomdb.frontends.sql.routes import Destination, NotLearned, TextRoutes

    service, text, parameters = call.service, call.body.sql, call.body.parameters
    routes = service.database.queries.shared(TextRoutes)
    caller = service.caller(call.request)
    names, parameter = (TARGET.get().database, caller.role), partial(getitem, parameters)
    has_policies, of_policies = isinstance(caller.role, str), (*names, "policies")

    def find() -> Destination | None:
        if (found := routes.find(names, text, parameter)) is not None or not has_policies:
            return found
        execution = Execution(service, caller)
        return execution.in_loop(partial(routes.find, of_policies, text, parameter))

    def learn(session: Session) -> None:
        routes.learn(names, session.frontend("sql"), text, lambda _: parameters)
        if has_policies:
            routes.learn(of_policies, session.frontend("sql"), text, lambda _: parameters, by_policies=True)

    try:
        destination = find()
    except NotLearned:
        await service.run(call.request, learn)
        destination = None
        with suppress(NotLearned):
            destination = find()
    if destination is not None and not destination.is_one_read:  # that costs less than a request of HTTP
        offer(destination.hash_slot, destination.only_reads)


def _run(session: Session, body: Statement, use: Callable[[RowStream], T]) -> T:
    """Run the statements, and return `use` of the last one's result."""

    def checked(rows: RowStream) -> T:
        if session.in_transaction and not isinstance(session.commits, OpenTransaction):
            raise InvalidTransactionState(
                "a transaction that this text began was left open, and has been rolled back; one that is to last"
                " longer than a request begins with POST /transactions"
            )
        return use(rows)

    result: T = session.frontend("sql").run_with(body.sql, body.parameters, checked)
    return result


def _converter(type_: Type, body: Statement) -> Converter | None:
    return writer(type_) if body.json_text and type_.is_json else json_converter(type_)


def _paged(body: Statement) -> Callable[[Session, Pages, Callable[[bytes], None]], bytes]:
    def work(session: Session, pages: Pages, give: Callable[[bytes], None]) -> bytes:
        started = time.perf_counter()

        def use(rows: RowStream) -> bytes:
            nonlocal started
            notices = session.frontend("sql").notices
            columns = [Column(name, str(type_)) for name, type_ in zip(rows.names, rows.types, strict=True)]
            convert = row_converter([_converter(type_, body) for type_ in rows.types])
            has_rows = getattr(rows, "has_rows", True)
            number, ahead = 1, rows.fetchmany(1) if has_rows else []
            while True:
                texts, count, ahead = pages.fill(
                    rows.fetchmany, ahead, lambda some: encode(some if convert is None else convert.rows(some))
                )
                page = encode(
                    {
                        "columns": columns,
                        "rows": texts,
                        "row_count": count if has_rows else max(0, getattr(rows, "row_count", 0)),
                        "tag": getattr(rows, "tag", "") or "SELECT",
                        "time_ms": round((time.perf_counter() - started) * 1000, 3),
                        "notices": list(map(str, notices)),
                        **pages.after(number, bool(ahead)),
                    }
                )
                if not ahead:
                    return page
                give(page)
                started, number = time.perf_counter(), number + 1

        return _run(session, body, use)

    return work


async def _stream(call: Call[Statement], media_type: str) -> Response:
    def write(session: Session, file: Pieces) -> None:
        _run(session, call.body, lambda rows: write_rows(rows, file, media_type))

    return await streamed(call, media_type, write)


OPERATIONS = (
    HttpOperation(
        "POST",
        "/sql",
        post,
        "Run SQL; each statement is a transaction, unless the text begins one",
        Traits("any", "changes", reads_nearest=True),
        body=Statement,
        answer=Rows,
        answer_types=(JSON, *FILE_FORMATS),
    ),
)
