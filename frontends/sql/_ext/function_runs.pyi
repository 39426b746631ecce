"""The calls of a function, from its arguments to its result."""

from collections.abc import Callable, Sequence
from typing import Any

from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.routines.frame import Frame
from phantomdb.query.catalog.objects import Function
from phantomdb.query.values import Type

class FunctionRuns:
    """Its subclass has PLACED, _held(), _guard(), _run_on_terms(), _place(), _complete() and _shaped()."""

    _frame_class: type[Frame]
    _result: Type
    _body: Callable[[Frame], object]
    _stored: Function | None  # None: it is not in the catalog
    _types: list[Type | None]  # with which a frame begins
    _declared: list[None]  # the values of a frame after the parameters
    _is_strict: bool
    _is_set: bool
    _is_scalar: bool  # its result is no row
    _takes_as_passed: bool  # the arguments are the values of the parameters
    _has_domains: bool  # in a parameter or the result
    _has_own_terms: bool  # it has settings, or may run with other rights than its caller's
    def call(self, sql: BaseSqlSession, arguments: Sequence[object], columns: Sequence[Type] | None) -> Any:
        """Returns the value of the function; with `columns`, its rows."""
    def run(self, frame: Frame, author: str) -> None:
        """Runs the body with the function's rights and settings. `author`: the role that has chosen to run it, if its
        owner has not."""
