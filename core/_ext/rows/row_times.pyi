"""now(), and its conversion to a timestamp without a zone: what most defaults and triggers compute for each row."""

from collections.abc import Callable
from typing import Any

from phantomdb.core._ext.rows.row_expressions import RowExpression

class TransactionTime(RowExpression):
    """The start of the transaction. `context` gives the statement's context; if it gives None, `function` is called."""

    def __init__(self, context: Callable[[], object], function: Callable[[], object]) -> None: ...

class LocalTime(RowExpression):
    """What clocks in the session's zone show at a moment. `function` is the cast, for any zone but UTC."""

    def __init__(
        self, context: Callable[[], object], function: Callable[[Any], object], moment: RowExpression
    ) -> None: ...
