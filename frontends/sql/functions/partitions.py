"""Functions for partitioned tables: their trees, and the hash by which PostgreSQL assigns a row to a partition."""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterator, Sequence
from typing import Any, cast

from phantomdb.frontends.sql.functions.object_names import define
from phantomdb.frontends.sql.system import lookup
from phantomdb.query.catalog.partitions import tree
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.registry import FunctionKind, Like, Overload, Volatility, register, scalar
from phantomdb.query.support.library_contents import service
from phantomdb.query.types.user_oids import id_of, oid
from phantomdb.query.values import BIGINT, BOOL, INT, OID, REGCLASS, TEXT, Kind, Type

_SEED, _COMBINER, _MASK = 0x7A5B22367996DCFD, 0x49A0F4DD15E5A8E3, (1 << 64) - 1
_EPOCH, _MICROSECOND = datetime.datetime(2000, 1, 1), datetime.timedelta(microseconds=1)


def _folded(number: int) -> bytes:
    """Four bytes that are the same for equal integers of any size."""
    high = number >> 32 if number >= 0 else ~(number >> 32)
    return ((number ^ high) & 0xFFFFFFFF).to_bytes(4, "little")


_BYTES: dict[Kind, Callable[[Any], bytes]] = {
    Kind.INT: _folded,
    Kind.BOOL: _folded,
    Kind.TEXT: str.encode,
    Kind.BYTES: bytes,
    Kind.UUID: lambda value: value.bytes,
    Kind.DATE: lambda day: _folded(day.toordinal() - _EPOCH.toordinal()),
    **dict.fromkeys(
        (Kind.TIMESTAMP, Kind.TIMESTAMPTZ),
        lambda timestamp: _folded((timestamp.replace(tzinfo=None) - _EPOCH) // _MICROSECOND),
    ),
}


def _remainder_of(types: Sequence[Type]) -> Callable[..., int]:
    for type_ in types[1:]:
        if type_.kind not in _BYTES or not type_.is_primitive or not type_.is_canonical:
            raise FeatureNotSupported(f"partitions by the hash of type {type_} are not supported")
    seeded_hash = cast("Callable[[bytes, int], int]", service("partitioning by hash"))

    def remainder(modulus: int, *values: Any) -> int:
        combined = 0
        for type_, value in zip(types[1:], values, strict=True):
            if value is not None:
                own = seeded_hash(_BYTES[type_.kind](value.rstrip(" ") if type_.is_padded else value), _SEED)
                combined ^= own + _COMBINER + (combined << 54) + (combined >> 7) & _MASK
        return combined % modulus

    return remainder


def _tables_above(number: int) -> list[int]:
    """The ids of a table and of those above it; none if it is neither partitioned nor a partition."""
    catalog = lookup.catalog()
    is_in_tree = tree.partition_of(catalog, number) or tree.partitioning_of(catalog, number)
    return tree.ancestors(catalog, number) if is_in_tree else []


def _above(relation: int | str) -> list[int]:
    """The oids of a table or index and of those that it is a part of, as _tables_above()."""
    number, directory = lookup.relation_oid(str(relation)), lookup.directory()
    if (entry := directory.index(number)) is None:
        return list(map(oid, _tables_above(lookup.local_id(number))))
    if not entry.parent:
        return [number] if tree.partitioning_of(directory.catalog, entry.table.id) else []
    return [number, *_above(entry.parent)]


def _tree(relation: int | str) -> Iterator[tuple[str, str | None, bool, int]]:
    directory, top = lookup.directory(), _above(relation)
    if not top:
        return
    index = directory.index(top[0])
    table = id_of(top[0]) if index is None else index.table.id
    tables = [table, *tree.descendants(directory.catalog, table)]
    members = {oid(number): number for number in tables}
    if index is not None:
        members = {entry.oid: entry.table.id for entry in directory.select(tables).indexes}
    for path in sorted(filter(lambda path: top[0] in path, map(_above, members)), key=len):
        yield (
            lookup.relation_name(path[0]),
            lookup.relation_name(path[1]) if path[1:] else None,
            tree.partitioning_of(directory.catalog, members[path[0]]) is None,
            len(path) - len(top),
        )


scalar(
    "partition remainder",
    (BIGINT, Like.ANY),
    BIGINT,
    _remainder_of,
    None,
    "the remainder of the hash of a partition key",
    is_variadic=True,
    is_strict=False,
    is_made_for_types=True,
    is_internal=True,
    shown_as="hash({0}, {rest})",
)
for _type in (OID, TEXT):
    define(
        "pg_partition_root",
        (_type,),
        REGCLASS,
        lambda relation: next(map(lookup.relation_name, _above(relation)[-1:]), None),
        "the table or index at the top of a partition's tree",
    )
    register(
        Overload(
            "pg_partition_ancestors",
            FunctionKind.TABLE,
            (_type,),
            REGCLASS,
            lambda relation: [(lookup.relation_name(number),) for number in _above(relation)],
            columns=(("relid", REGCLASS),),
            volatility=Volatility.STABLE,
            summary="a partition and the tables above it",
        )
    )
    register(
        Overload(
            "pg_partition_tree",
            FunctionKind.TABLE,
            (_type,),
            REGCLASS,
            _tree,
            volatility=Volatility.STABLE,
            columns=(("relid", REGCLASS), ("parentrelid", REGCLASS), ("isleaf", BOOL), ("level", INT)),
            summary="a partitioned table or index and all its partitions",
        )
    )
