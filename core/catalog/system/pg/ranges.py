"""pg_catalog: range types."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.core.catalog.system.table import Row, VirtualContext, table
from phantomdb.core.catalog.system.types import type_row


@table(
    "pg_catalog.pg_range",
    """rngtypid oid, rngsubtype oid, rngmultitypid oid, rngcollation oid=0, rngsubopc oid=0, rngcanonical regproc,
    rngsubdiff regproc=-""",
)
def _ranges(context: VirtualContext) -> Iterator[Row]:
    from phantomdb.core.types.ranges.data_types import BUILT_IN, span_type

    for type_ in BUILT_IN:
        data_type = span_type(type_)
        yield {
            "rngtypid": type_row(type_).oid,
            "rngsubtype": type_row(data_type.element_type).oid,
            "rngmultitypid": type_row(data_type.multirange_type).oid,
            "rngcanonical": f"{type_}_canonical" if data_type.is_discrete else "-",
        }
