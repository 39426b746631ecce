"""The reads of a statement that changes or locks rows while its query is still running."""

from collections.abc import Callable
from typing import TypeVar, final

from phantomdb.core._ext.storage.transactions import TransactionCore

from .row_operators import Operator

_T = TypeVar("_T")

def is_deleted_since(core: TransactionCore, key: bytes, mark: int) -> bool:
    """Whether the transaction has deleted the key, one of the whole store, since `mark`. It may have put it again."""

@final
class EarlierWrites:
    """The writes of a transaction up to the last call of begin()."""

    def begin(self, core: TransactionCore) -> None: ...
    def is_written_since(self, core: TransactionCore, key: bytes) -> bool:
        """Whether the transaction has put or deleted the key, one of the whole store, since begin()."""

    def call_as_of(self, core: TransactionCore, mark: int, call: Callable[[], _T]) -> _T:
        """Calls `call` while the transaction does not see what it has written since `mark`, and cannot write."""

    def call_with_all(self, core: TransactionCore, call: Callable[[], _T]) -> _T:
        """Inside call_as_of(): calls `call` with all writes in sight."""

@final
class EarlierState:
    """A transaction's snapshot and writes as they are now. It keeps the versions of that snapshot until release()."""

    def __init__(self, core: TransactionCore) -> None: ...
    def call(self, function: Callable[[], _T]) -> _T:
        """Calls `function` while the transaction reads as it did then, and cannot write."""
    def release(self) -> None: ...

@final
class EarlierRows(Operator):
    """The rows of a scan without what has been written since `earlier` began."""

    def __init__(self, source: Operator, earlier: EarlierWrites) -> None: ...

@final
class UntrackedRows(Operator):
    """The rows of `source`, whose reads the commit does not validate."""

    def __init__(self, source: Operator) -> None: ...
