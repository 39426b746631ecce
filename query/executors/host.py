"""What the executors and the column copies need of the QueryEngine that owns them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.query.executors.copies.manager import ColumnCopies
    from phantomdb.query.executors.placement import Placement
    from phantomdb.query.executors.vector.executor import VectorExecutor
    from phantomdb.query.planning.known_fields import FieldsCache
    from phantomdb.query.planning.statistics import StatisticsCache
    from phantomdb.query.tables.rows import TableStore


class Host(Protocol):
    store: Store
    tables: TableStore

    @property
    def placement(self) -> Placement: ...

    @property
    def statistics(self) -> StatisticsCache: ...

    @property
    def fields(self) -> FieldsCache: ...

    @property
    def copies(self) -> ColumnCopies: ...

    @property
    def vector(self) -> VectorExecutor: ...

    @property
    def temporary_folder(self) -> str | None: ...
