"""The calls of a DB-API cursor that come with every statement. phantomdb/dbapi/connection.py has the others."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Self, TypeVar

from phantomdb.query.result import Result
from phantomdb.query.values import Type

_T = TypeVar("_T", Result, int)
_V = TypeVar("_V")

def copied(value: _V) -> _V:
    """A deep copy of parameters or rows. Raises TypeError for what cannot be copied, and for a data frame."""

class KeptCalls:
    """The base of History (phantomdb/dbapi/repetition.py), which has `recovered(error, call)`."""

    # The arguments of run(), its result, and that result's rows. Parameters and rows are copies.
    calls: list[tuple[Callable[[str, Any], object], str, object, Any, object]] | None
    def run(self, execute: Callable[[str, Any], _T], operation: str, parameters: object) -> _T:
        """Runs a statement and keeps the call. `calls` becomes None if they are too many, or a result is large."""

class ResultCursor:
    """Its subclass has `_refuse()`, `_rows()` and `_raise(error)`."""

    connection: Any
    rowcount: int
    arraysize: int
    _result: Result | None
    _is_closed: bool
    def __init__(self, connection: Any) -> None: ...
    @property
    def description(self) -> list[tuple[str, Type, None, None, int | None, int | None, None]] | None:
        """(name, type, None, None, precision, scale, None) of each column; None for a statement without rows."""
    def execute(self, operation: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Self:
        """Runs a statement and returns the cursor. Raises the errors of PEP 249."""
    def fetchall(self) -> list[tuple[Any, ...]]:
        """The rows that are left."""
    def close(self) -> None:
        """Closing twice is fine."""
