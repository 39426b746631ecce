"""POST /sql/inspect: static analysis of a text, for editors. The parser says where a statement ends, and the plan
whether it only reads, since words tell neither: `SELECT pay(10)` writes, and a routine's body has semicolons."""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING, Annotated

import msgspec
from starlette.responses import Response

from phantomdb.query.errors import QueryError
from phantomdb.query.plans import facts, plan
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.operations import Call, HttpOperation, json_response

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax.parse import Statement
    from phantomdb.query.sessions.session import Session


class Text(msgspec.Struct, forbid_unknown_fields=True):
    """`cursor`: a number of characters; with it, only the statement there counts."""

    sql: str
    cursor: Annotated[int, msgspec.Meta(ge=0)] | None = None


class Inspection(msgspec.Struct):
    """`start`, `stop`: the characters that the `count` statements span, from 0. `only_reads`: there is one, and it
    neither changes, locks nor signals anything."""

    start: int = 0
    stop: int = 0
    count: int = 0
    only_reads: bool = False


def _inspect(session: Session, text: Text) -> Inspection:
    from phantomdb.frontends.sql.syntax.parse import split

    statements = split(text.sql)
    if text.cursor is not None:
        statements = _at_cursor(statements, text.sql, text.cursor)
    if not statements:
        return Inspection()
    first, last = statements[0], statements[-1]
    return Inspection(
        first.start, last.start + len(last.text), len(statements), first is last and only_reads(session, first)
    )


def _at_cursor(statements: list[Statement], text: str, cursor: int) -> list[Statement]:
    """The rest of a line and blank lines go with the statement before them, and comments with the next, if any."""
    if not statements:
        return []
    index = max(bisect_right(statements, cursor, key=lambda one: one.start) - 1, 0)
    found, line_start = statements[index], text.rfind("\n", 0, cursor) + 1
    if line_start > found.start + len(found.text) and text[line_start:].partition("\n")[0].strip():
        return statements[index + 1 : index + 2]
    return [found]


def only_reads(session: Session, statement: Statement) -> bool:
    try:
        if statement.word in ("INSERT", "UPDATE", "DELETE"):  # it may be long, and need never be parsed
            return False
        if statement.kind != "SelectStmt" or statement.is_select_into:
            return statement.kind == "VariableShowStmt"
        bound = session.frontend("sql").bind(statement)
    except (QueryError, RecursionError):  # running it gives the error
        return False
    query = bound.statement
    if not isinstance(query, plan.Query) or not facts.only_reads(query) or bound.effects(session.catalog).may_write:
        return False
    return not facts.runs_text(query.plan)


async def post(call: Call[Text]) -> Response:
    return json_response(await call.service.run(call.request, lambda session: _inspect(session, call.body)))


OPERATIONS = (
    HttpOperation(
        "POST",
        "/sql/inspect",
        post,
        "Where a statement begins and ends, and whether it only reads; nothing is run",
        Traits("any", "none", reads_nearest=True),
        body=Text,
        answer=Inspection,
    ),
)
