"""A large result of the row executor, whose rows count in the budget of memory and spill beyond it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING, cast

from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.values import Kind

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query._ext.rows.spilling import Spool
    from phantomdb.query.values import Type

PART_BYTES = 1 << 20


class SpooledRows:
    """The source of such a Result. Read in parts, it needs the memory of one part."""

    def __init__(self, names: tuple[str, ...], types: tuple[Type, ...], rows: Sequence[tuple[object, ...]]) -> None:
        self._names, self._types, self._rows = names, types, rows

    def __reduce__(self) -> tuple[object, ...]:
        return SpooledRows, (self._names, self._types, list(self._rows))

    def fetchall(self) -> list[tuple[object, ...]]:
        """The rows are the program's from now on, and count no more."""
        rows = self._rows = self._rows if isinstance(self._rows, list) else list(self._rows)
        return rows

    def parts(self, size: int, start: int = 0) -> Iterator[list[tuple[object, ...]]]:
        """Lists of at most `size` rows and about PART_BYTES."""
        rows = self._rows
        rest = (
            islice(rows, start, None)
            if isinstance(rows, list)
            else cast("Spool[tuple[object, ...]]", rows).between(start, len(rows))
        )
        part, part_bytes = [], 0
        for row in rest:
            part.append(row)
            part_bytes += size_of(row)
            if len(part) == size or part_bytes >= PART_BYTES:
                yield part
                part, part_bytes = [], 0
        if part:
            yield part

    def arrow(self) -> pa.Table:
        return self._table(list(self._rows))

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Converts a part at a time, unless the digits of their numerics give the parts different types. A first pass
        finds that out, and raises NumericTooWide, of which a stream would pass on only the text."""
        import pyarrow as pa

        from phantomdb.query.arrow.columns import is_open, may_be_infinite
        from phantomdb.query.arrow.rows import require_finite

        schemas = {self._table([]).schema}
        if any(is_open(type_) or type_.innermost.kind is Kind.DECIMAL for type_ in self._types):
            schemas = {table.schema for table in self._tables()} or schemas
        elif any(map(may_be_infinite, self._types)):
            for part in self.parts(len(self._rows)):
                require_finite(self._names, self._types, part)
        if len(schemas) > 1:
            return self.arrow().__arrow_c_stream__(requested_schema)
        batches = (batch for table in self._tables() for batch in table.to_batches())
        return pa.RecordBatchReader.from_batches(schemas.pop(), batches).__arrow_c_stream__(requested_schema)

    def _tables(self) -> Iterator[pa.Table]:
        return map(self._table, self.parts(len(self._rows)))

    def _table(self, rows: list[tuple[object, ...]]) -> pa.Table:
        from phantomdb.query.arrow.rows import table_of

        return table_of(self._names, self._types, rows, is_for_users=True)
