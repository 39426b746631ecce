"""The base of Result (query/result): what each statement needs to make one, and to hand out its rows."""

from collections.abc import Iterator, Sequence
from typing import Any, Protocol, TypeAlias

import pyarrow as pa

from phantomdb.query.result import Result
from phantomdb.query.values import Type

_Row: TypeAlias = tuple[Any, ...]

class _ArrowSource(Protocol):
    """Rows that are Arrow already (query/executors/vector/executor.py)."""

    def fetchall(self) -> list[_Row]: ...
    def parts(self, size: int, start: int = 0) -> Iterator[list[_Row]]: ...
    def arrow(self) -> pa.Table: ...

class TextRuns:
    """The base of KnownTexts, by which a cursor calls it."""

class ResultFields:
    """Its subclass has `_all()`."""

    names: tuple[str, ...]
    types: tuple[Type, ...]
    tag: str
    row_count: int
    _rows: list[_Row] | None
    _source: _ArrowSource | None
    _at: int  # rows fetched
    _parts: Iterator[list[_Row]] | None  # batches of a source, converted on demand
    _part: Sequence[_Row]  # the latest of them
    _part_at: int  # its rows that were fetched
    def __init__(
        self,
        names: tuple[str, ...] = (),
        types: tuple[Type, ...] = (),
        _rows: list[_Row] | None = None,
        _source: _ArrowSource | None = None,
        tag: str = "",
        row_count: int = -1,
        _at: int = 0,
    ) -> None: ...
    def fetchall(self) -> list[_Row]:
        """The rows not yet fetched."""
    def for_programs(self) -> Result:
        """The result with the Python classes of its data types: query/result/converted.py."""
