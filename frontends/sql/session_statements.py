"""Repeats a statement that needs its session, without parsing, describing or binding it again.

Every query and change gets such a statement when it is bound, unless its plan depends on more than the catalog and the
types of its parameters. It runs whatever has no fast statement (core/query/fast), such as FOR UPDATE, changes in WITH
and calls with effects; and for a client of PostgreSQL's protocol, whatever a fast statement has given up.
"""

from __future__ import annotations

import datetime
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

from phantomdb.core._ext.values.field_path import FieldMismatch
from phantomdb.core.activity.history import TEXT_MAX
from phantomdb.core.errors import PhantomError
from phantomdb.core.errors.statements import CharacterNotInRepertoire, QueryError, StatementTooComplex
from phantomdb.core.plans.builder import type_of_value
from phantomdb.core.query.fast.statements import FastStatement
from phantomdb.core.query.sessions.session import StalePlan
from phantomdb.core.values.parameters import bound_value, own_values
from phantomdb.frontends.sql import fast_paths
from phantomdb.frontends.sql.parameters import PLAIN, are_among

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.values import Type
    from phantomdb.frontends.sql.plan_cache import BoundStatement
    from phantomdb.frontends.sql.syntax.parse import Statement

_CLASSES = {*PLAIN, datetime.timedelta, dict, list}  # any other may stand for a table, as a data frame does


class SessionStatement(FastStatement):
    """Unlike other fast statements, it may wait, and raises the errors of its run. `types`: those that its parameters
    must have; None: they are declared, and need no test."""

    __slots__ = ("_bound", "_statement", "_types")

    def __init__(
        self, statement: Statement, bound: BoundStatement, catalog: Catalog, types: Sequence[Type] | None
    ) -> None:
        super().__init__(catalog, bound.tag, True)
        self._statement, self._bound, self._types = statement, bound, None if types is None else list(types)

    def run(self, session: Any, parameters: Sequence[object]) -> Result | None:
        if session.transaction_state.is_failed or (values := self._fitting(parameters)) is None:
            return None
        text = session.frontend("sql").sent or self._statement.text
        result: Result | None = session.backend.run(session, "sql", text, self._execute, session, values)
        return result

    def brief_in(self, session: Session) -> FastStatement | None:
        """Does what brief() does, for a short statement that locks rows in this session."""
        bound = self._bound
        if bound.obstacle != "sql_row_locks":
            return None
        from phantomdb.core.query.fast import locking

        fast = locking.prepare(
            bound.statement,
            session.executor.prepared,
            self.catalog,
            bound.tag,
            bound.used,
            is_typed=self._types is None,
        )
        if fast is not None:
            fast.text = self._statement.text[:TEXT_MAX]
        return fast

    def _fitting(self, parameters: Sequence[object]) -> Sequence[object] | None:
        """Returns the parameters as Python's own types. Returns None if they need another plan, or the general path
        words their error."""
        if self._types is None:
            return parameters
        if not are_among(_CLASSES, set(map(type, parameters))):
            return None
        try:
            values = cast("Sequence[object]", own_values(parameters))
            return values if list(map(type_of_value, values)) == self._types else None
        except PhantomError:
            return None

    def _execute(self, session: Session, values: Sequence[object]) -> Result | None:
        bound = self._bound
        session.engine.shortcuts.missed(
            (bound.fast and fast_paths.why_given_up(session, bound.fast)) or bound.obstacle or "sql_gave_up"
        )
        try:
            return session.execute(
                bound.statement, list(map(bound_value, values)), bound.tag, bound.used, bound.version
            )
        except (StalePlan, FieldMismatch):
            return None
        except QueryError as error:
            self._statement.placed(error)
            raise
        except RecursionError:
            raise StatementTooComplex from None
        except UnicodeEncodeError as error:
            raise CharacterNotInRepertoire(f"half a surrogate pair is not a character: {error.reason}") from None
