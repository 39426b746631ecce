"""EXPLAIN of the statements that an App's functions send, for a request with @explain."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.embedded.context import Context, Parameters
from phantomdb.frontends.sql._ext import sql_text
from phantomdb.query.activity.places import calling_place
from phantomdb.query.errors import QueryError

if TYPE_CHECKING:
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session

Plans = dict[tuple[str, str], dict[str, object]]  # by line and text


class ExplainingContext(Context):
    """Adds the plan of each statement to `plans` before its first run, with that run's parameters and role."""

    def __init__(self, plans: Plans, session: Session) -> None:
        super().__init__(session)
        self._plans = plans

    def sql(self, text: str, parameters: Parameters = ()) -> Result:
        session, line = self._open(), calling_place()
        if (line, text) not in self._plans and len(sql_text.statements(text)) == 1:  # else the others would run twice
            before = session.explaining_depth, session.backend.program_depth
            session.explaining_depth, session.backend.program_depth = session.call_stack.depth, -1
            try:
                with suppress(QueryError):  # it has no plan, or its run will say what is wrong
                    plan = [row for (row,) in super().sql(f"EXPLAIN (FORMAT TEXT) {text}", parameters)]
                    self._plans[line, text] = {"line": line, "query": text, "plan": plan}
            finally:
                session.explaining_depth, session.backend.program_depth = before
        return super().sql(text, parameters)
