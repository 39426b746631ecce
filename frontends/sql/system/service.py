"""The service "virtual tables" (query/catalog/virtual.py), by which the executors read these tables."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from phantomdb.frontends.sql.system import find
from phantomdb.frontends.sql.system.table import VirtualContext
from phantomdb.query.catalog.virtual import Values, Viewpoint


class SystemRows:
    """The VirtualRows of the table that has this name with schema."""

    def __init__(self, name: str) -> None:
        schema, _, own_name = name.rpartition(".")
        table = find(schema, own_name)
        assert table is not None
        self._table = table
        self.names: Sequence[str] = list(self._table.defaults)
        self.keys: Sequence[str] = list(self._table.keys)

    def rows(self, viewpoint: Viewpoint, positions: Sequence[int]) -> list[Values]:
        return self._table.rows(VirtualContext(*viewpoint), positions)

    def rows_by_key(
        self, viewpoint: Viewpoint, positions: Sequence[int], key: int, values: Collection[int | str]
    ) -> list[Values]:
        return self._table.rows_by_key(VirtualContext(*viewpoint), positions, key, values)
