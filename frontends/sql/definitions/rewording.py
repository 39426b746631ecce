"""How a binder has a definition start again with another text. routines/operators/spelling.py says why."""

from __future__ import annotations

from contextvars import ContextVar

from phantomdb.core.query.sessions.session import StalePlan
from phantomdb.frontends.sql.syntax.parse import Statement

# The running definition, if the catalog keeps parts of its text.
stored_statement: ContextVar[Statement | None] = ContextVar("stored_statement", default=None)


class Reworded(StalePlan):
    """The definition must run with `new` in the place of the statement `old`."""

    def __init__(self, old: Statement, new: Statement) -> None:
        self.old, self.new = old, new
