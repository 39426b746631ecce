"""The calls of a function, from its arguments to its result."""

from collections.abc import Callable, Sequence
from types import ModuleType
from typing import Any

from phantomdb.core.query.fast.attempts import Attempt
from phantomdb.core.query.sessions.session import Session
from phantomdb.core.tables.rows import RowTransaction
from phantomdb.core.values import Type
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.routines.frame import Frame

class FunctionRuns:
    """Its subclass has _held(), _guard(), _run(), _complete() and _shaped()."""

    _frame_class: type[Frame]
    _body: Callable[[Frame], object]
    _result: Type
    _types: list[Type | None]  # with which a frame begins
    _declared: list[None]  # the values of a frame after the parameters
    _is_strict: bool
    _is_set: bool
    _is_scalar: bool  # its result is no row
    _takes_as_passed: bool  # the arguments are the values of the parameters
    _has_domains: bool  # in a parameter or the result
    def call(
        self, sql: BaseSqlSession, attempt: Attempt | None, arguments: Sequence[object], columns: Sequence[Type] | None
    ) -> Any:
        """Returns the value of the function; with `columns`, its rows."""

class CallAttempts:
    """Its subclass has FALLBACK_ERRORS, _function, _begin() and _give_up(). `context` is core/context.py."""

    _sql: BaseSqlSession
    _session: Session
    _rows: RowTransaction
    _entry: FunctionRuns
    _attempt: Attempt
    _outside: tuple[object, ...]  # the scope, the `policy_values` and the catalog that the attempt was made from
    _to_pass: int  # how many of the next calls are not tried
    def __init__(self, sql: BaseSqlSession, rows: RowTransaction, context: ModuleType) -> None: ...
    def call(self, arguments: Sequence[object], may_write: bool, columns: Sequence[Type] | None) -> object:
        """Returns the function's value or rows; or this object, if the session has to make the call."""
