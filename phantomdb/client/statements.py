"""SQL and GraphQL, as operations on a connection."""

from __future__ import annotations

import copy
import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache, partial
from typing import Any

from phantomdb.client import files, given_files
from phantomdb.client.connection import Connection, Statement
from phantomdb.client.pages import Items, Paged, Rest
from phantomdb.client.rows import RemoteRows, rows_of
from phantomdb.client.states import BEGUN, NONE
from phantomdb.client.texts import Effect, effects_of
from phantomdb.protocol.answers import Done, Rows, State
from phantomdb.protocol.errors import NotSendable
from phantomdb.protocol.types import type_of_wire
from phantomdb.protocol.values import packed, unpacked
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.plugins.responses import GraphqlResponse, watched
from phantomdb.query.result import Result, Row
from phantomdb.query.values import Type

Parameters = Sequence[object] | Mapping[str, object]
_ROUTED = (list, tuple, dict)  # parameters that are sent as they are
_ABOUT_ROWS = re.compile(r"\s*(SELECT|WITH|INSERT|UPDATE|DELETE|MERGE|TABLE|DO)\b", re.IGNORECASE)


async def sql(connection: Connection, text: str, parameters: Parameters) -> Result:
    if (routes := connection.routes) is None or not routes.are_used:
        return await _sql(connection, text, parameters)
    if isinstance(parameters, _ROUTED) and parameters:
        return await routes.run(_sql, connection, text, parameters, text, parameters)
    was_outside = connection.session.transaction is NONE
    if isinstance(parameters, _ROUTED) and _ABOUT_ROWS.match(text):
        return await routes.run(_sql, connection, text, parameters, text, parameters)
    result = await _sql(connection, text, parameters)
    if was_outside and result.tag == "BEGIN" and ";" not in text:
        connection.note_beginning("sql", text, ())
    return result


async def _sql(connection: Connection, text: str, parameters: Parameters) -> Result:
    statement = connection.statements.get(text)
    try:
        if statement is None:
            answer = await _first_run(connection, text, parameters)
        else:
            answer = Rows.of(await connection.call("run", statement.number, parameters))
    except NotSendable as error:
        raise FeatureNotSupported(str(error)) from None
    connection.notices = answer.notices
    has_settings = answer.settings is not None or answer.transaction_settings is not None
    if answer.state != connection.session.reported or has_settings or answer.taken_values:
        connection.learn(answer)
    if statement is None or answer.names is not None or answer.statement is not None:
        statement = _described(connection, text, answer)
    rows: Any = answer.rows
    if rows is None:
        return Result(tag=answer.tag, row_count=answer.row_count)
    if answer.rest is None:
        return Result(statement.names, statement.types, rows, None, answer.tag, answer.row_count).for_programs()
    again = None
    is_alone = connection.session.transaction is NONE and set(effects_of(text)) == {Effect.OTHER}
    if is_alone and not given_files.may_upload(text, parameters):  # a repeated call would come without the files
        again = partial(_again, text, copy.copy(parameters), statement, connection.number)
    source = RemoteRows(statement.names, statement.types, rows, _rest_of(connection, answer, answer.rest), again)
    if connection.driver.gives_coroutines:  # the methods of a Result cannot be awaited
        await source.fetch_all(connection)
    return Result(statement.names, statement.types, None, source, answer.tag, answer.row_count).for_programs()


async def _first_run(connection: Connection, text: str, parameters: Parameters) -> Rows:
    if (answer := await files.copy(connection, text, parameters)) is not None:
        return answer
    if (answer := await given_files.query(connection, text, parameters)) is not None:
        return answer
    return Rows.of(await connection.call("sql", text, parameters))


def _described(connection: Connection, text: str, answer: Rows) -> Statement:
    """The columns that an answer has sent, which are kept if the server knows the text by a number."""
    cached = connection.statements.get(text)
    number = answer.statement if cached is None or answer.statement is not None else cached.number
    statement = Statement(number or 0, tuple(answer.names or ()), _types_of(packed(answer.types)))
    if number is not None:
        connection.statements[text] = statement
    return statement


@lru_cache(maxsize=256)
def _types_of(columns: bytes) -> tuple[Type, ...]:
    """Texts that differ in their values each come with the same columns."""
    return tuple(map(type_of_wire, unpacked(columns) or ()))


def _rest_of(connection: Connection, answer: Rows, number: int) -> Rest:
    return Rest(connection, number, has_written=bool(answer.state & State.HAS_WRITTEN))


async def _again(
    text: str, parameters: Parameters, statement: Statement, number: int, connection: Connection, own_calls: int
) -> tuple[Items, Rest | None] | None:
    """Repeats the call `number`, unless others than those for its pages have followed. Under the same number a
    statement that has written is not run twice."""
    if not connection.is_open or connection.transport is not None or connection.number != number + own_calls:
        return None
    answer = Rows.of(await connection.call("sql", text, parameters, number=number))
    connection.learn(answer)
    if _described(connection, text, answer)[1:] != statement[1:]:
        return None
    return answer.rows or [], None if answer.rest is None else _rest_of(connection, answer, answer.rest)


async def rows(connection: Connection, text: str, parameters: Parameters = ()) -> Paged[Row]:
    """The rows of a statement, to be read once."""
    try:
        answer = await _first_run(connection, text, parameters)
    except NotSendable as error:
        raise FeatureNotSupported(str(error)) from None
    connection.learn(answer)
    statement = _described(connection, text, answer)
    return Paged(
        answer.rows or [],
        None if answer.rest is None else _rest_of(connection, answer, answer.rest),
        partial(rows_of, statement.names, statement.types),
    )


async def many(connection: Connection, text: str, parameters: Sequence[Parameters]) -> int:
    """Runs a change for each row of parameters, and returns the number of changed rows."""
    if connection.routes is not None and connection.routes.are_used and parameters:
        return (await executemany(connection, text, parameters)).row_count
    files.refuse_readers(text, parameters, "executemany", "run the statement for each row")
    count: int = Done.of(await files.call_in_bulk(connection, "many", text, parameters)).value
    return count


async def executemany(connection: Connection, text: str, rows: Iterable[Parameters]) -> Result:
    rows = list(rows)
    files.refuse_readers(text, rows, "executemany", "run the statement for each row")
    if (routes := connection.routes) is not None and routes.are_used and rows and isinstance(rows[0], _ROUTED):
        return await routes.run(_executemany, connection, text, rows[0], text, rows)
    return await _executemany(connection, text, rows)


async def _executemany(connection: Connection, text: str, rows: Sequence[Parameters]) -> Result:
    try:
        answer = Rows.of(await files.call_in_bulk(connection, "many", text, rows, True))
    except NotSendable as error:
        raise FeatureNotSupported(str(error)) from None
    return await whole_result(connection, answer)


async def whole_result(connection: Connection, answer: Rows) -> Result:
    """The result of a call that cannot be repeated for its later pages."""
    connection.learn(answer)
    if answer.rows is None:
        return Result(tag=answer.tag, row_count=answer.row_count)
    names, types = tuple(answer.names or ()), _types_of(packed(answer.types))
    rest = None if answer.rest is None else _rest_of(connection, answer, answer.rest)
    source = RemoteRows(names, types, answer.rows, rest, None)
    await source.fetch_all(connection)
    return Result(names, types, source.fetchall(), None, answer.tag, answer.row_count).for_programs()


async def graphql(
    connection: Connection, text: str, variables: Mapping[str, object] | None, operation_name: str | None
) -> GraphqlResponse:
    response = response_of(Done.of(await connection.call("graphql", text, variables, operation_name)).value)
    return watched(text, response, connection.unread) if connection.session.transaction is BEGUN else response


def response_of(json: bytes) -> GraphqlResponse:
    import msgspec

    from phantomdb.frontends.graphql.frontend import GraphqlResult

    response = msgspec.json.decode(json)
    return GraphqlResult(json, response.get("errors"), response.get("extensions"))
