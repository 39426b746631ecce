"""The work for each call of a Python function from SQL."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, final

from phantomdb.query._ext.values import RowExpression
from phantomdb.query.context import StatementContext
from phantomdb.query.execution.session_state import SessionState

def note_functions(session: SessionState) -> None:
    """Updates the session's scope after a change of the Python functions. Any thread may call this."""

@final
class Invoker:
    """Calls `function` for the statement of `context`. `takes_null` and `converters` have an item for each argument.
    `convert` checks a result, unless that is None or of the class `plain`. `translate` gives the exception to raise for
    one of the function."""

    def __init__(
        self,
        context: StatementContext,
        function: Callable[..., object],
        takes_null: Iterable[bool],
        converters: Iterable[Callable[[Any], object] | None],
        plain: type | None,
        convert: Callable[[Any], object] | None,
        translate: Callable[[Exception], Exception],
    ) -> None: ...
    @property
    def count(self) -> int:
        """Of the calls so far, including those that a NULL has skipped."""

    def __call__(self, *arguments: object) -> Any: ...
    def of_lists(self, columns: Sequence[Sequence[object]]) -> list[object]: ...

@final
class RunCall(RowExpression):
    """`make_invoker()` gives the Invoker for the running statement. It lasts in `kept` until the run ends."""

    def __init__(
        self, make_invoker: Callable[[], Invoker], arguments: Iterable[RowExpression], kept: dict[object, Invoker]
    ) -> None: ...
