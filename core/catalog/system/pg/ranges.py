"""pg_catalog: range types."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.core.catalog.ranges import type_of_range
from phantomdb.core.catalog.system import oids
from phantomdb.core.catalog.system.pg.types import collation_of
from phantomdb.core.catalog.system.table import Row, VirtualContext, table
from phantomdb.core.catalog.system.types import TypeRow, type_row
from phantomdb.core.types import Type, UserRange


def _user_types(context: VirtualContext) -> list[Type]:
    items = context.directory.all(UserRange)
    return [type_of_range(context.catalog, item) for _, item in items if not item.is_multirange]


def _operator_class(subtype: TypeRow) -> tuple[int, str]:
    name = f"{subtype.name}_ops"
    return oids.hashed_oid("btree", name), name


def subtype_classes(context: VirtualContext) -> Iterator[Row]:
    """The rows of pg_opclass that order the subtypes of users' ranges. pg_dump joins them."""
    for type_ in _user_types(context):
        subtype = type_row(type_.user_ranges[0].subtype)
        number, name = _operator_class(subtype)
        method = oids.method_oid("btree")
        yield {"oid": number, "opcmethod": method, "opcname": name, "opcdefault": True, "opcintype": subtype.oid}


@table(
    "pg_catalog.pg_range",
    """rngtypid oid, rngsubtype oid, rngmultitypid oid, rngcollation oid=0, rngsubopc oid, rngcanonical regproc,
    rngsubdiff regproc=-""",
)
def _ranges(context: VirtualContext) -> Iterator[Row]:
    from phantomdb.core.types.ranges.data_types import BUILT_IN, span_type

    for type_ in (*BUILT_IN, *_user_types(context)):
        data_type = span_type(type_)
        subtype = type_row(data_type.element_type)
        yield {
            "rngtypid": type_row(type_).oid,
            "rngsubtype": subtype.oid,
            "rngmultitypid": type_row(data_type.multirange_type).oid,
            "rngcollation": collation_of(subtype),
            "rngsubopc": _operator_class(subtype)[0],
            "rngcanonical": f"{type_}_canonical" if data_type.is_discrete else "-",
        }
