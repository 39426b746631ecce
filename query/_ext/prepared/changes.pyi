"""From the parameters of a direct change (query/prepared/changes.py) to the source rows of the row writer."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeAlias

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.rows.writing import RowChange
from phantomdb.query._ext.values import ParameterTypes, RowExpression
from phantomdb.query.execution.plan_cache import PreparedQuery
from phantomdb.query.tables.rows import RowTransaction

from .statements import Change

_Row: TypeAlias = tuple[Any, ...]
_Shape: TypeAlias = Callable[[Iterable[_Row], _Row], Iterable[_Row]]

class ValuesChange(Change):
    """Writes the rows of VALUES. `is_raw`: the writer tests the parameters, not `fits`."""

    def __init__(
        self, change: RowChange, fits: ParameterTypes, cells: Iterable[Iterable[RowExpression]], is_raw: bool
    ) -> None: ...
    def apply_many(
        self,
        core: TransactionCore,
        many: Sequence[Sequence[object]],
        rows: RowTransaction | None = None,
    ) -> int | None: ...

class ScanChange(Change):
    """Writes the rows of a prepared query, whose plan may cost `most_cost`. `shaped` turns them into source rows,
    unless they are such already."""

    def __init__(
        self,
        change: RowChange,
        fits: ParameterTypes,
        query: PreparedQuery,
        most_cost: float,
        shaped: _Shape | None,
        is_streamed: bool,
    ) -> None: ...
