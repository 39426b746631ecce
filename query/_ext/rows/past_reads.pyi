"""AS OF SYSTEM TIME in the row executor."""

from collections.abc import Callable
from typing import final

from phantomdb.core._ext.storage.transactions import TransactionCore

from .row_operators import Operator

@final
class PastRows(Operator):
    """The rows of `source` in the read-only transaction that `begin` returns. It is called once per run."""

    def __init__(self, source: Operator, begin: Callable[[], TransactionCore]) -> None: ...
