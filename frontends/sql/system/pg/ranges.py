"""pg_catalog: range types."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Protocol, cast

from phantomdb.frontends.sql.system.built_ins import oid_of_name_alone
from phantomdb.frontends.sql.system.members import Member
from phantomdb.frontends.sql.system.objects import Directory
from phantomdb.frontends.sql.system.pg.operators import class_oid
from phantomdb.frontends.sql.system.pg.types import collation_of
from phantomdb.frontends.sql.system.table import Row, VirtualContext, table
from phantomdb.frontends.sql.system.types import type_row
from phantomdb.query.catalog.types.ranges import type_of_range
from phantomdb.query.support.library_contents import has_library, service
from phantomdb.query.types import Type, UserRange


class _RangeType(Protocol):
    """What the library's data type of a range tells."""

    element_type: Type
    multirange_type: Type
    is_discrete: bool


def _is_range(_directory: Directory, member: Member) -> list[int]:
    return [member.item.id] * isinstance(member.item, UserRange)


def _user_types(context: VirtualContext) -> list[Type]:
    items = context.directory.select(context.directory.index_by(_is_range)).all(UserRange)
    return [type_of_range(context.catalog, item) for _, item in items if not item.is_multirange]


@table(
    "pg_catalog.pg_range",
    """rngtypid oid, rngsubtype oid, rngmultitypid oid, rngcollation oid=0, rngsubopc oid, rngcanonical regproc,
    rngsubdiff regproc=0""",
)
def _ranges(context: VirtualContext) -> Iterator[Row]:
    if not has_library():
        return
    for type_ in (*cast("Sequence[Type]", service("built-in ranges")), *_user_types(context)):
        data_type = cast("_RangeType", type_.data_type)
        subtype = type_row(data_type.element_type)
        yield {
            "rngtypid": type_row(type_).oid,
            "rngsubtype": subtype.oid,
            "rngmultitypid": type_row(data_type.multirange_type).oid,
            "rngcollation": collation_of(subtype),
            "rngsubopc": class_oid("btree", data_type.element_type),
            "rngcanonical": oid_of_name_alone(f"{type_}_canonical" * data_type.is_discrete),
        }
