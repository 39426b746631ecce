"""now(): what most defaults and triggers compute for each row."""

from collections.abc import Callable

from phantomdb.query._ext.values import RowExpression

class TransactionTime(RowExpression):
    """The start of the transaction. `context` gives the statement's context; if it gives None, `function` is called."""

    def __init__(self, context: Callable[[], object], function: Callable[[], object]) -> None: ...
