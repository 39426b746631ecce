"""pg_catalog: types."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from phantomdb.frontends.sql.system import oids
from phantomdb.frontends.sql.system.built_ins import oid_of_name_alone
from phantomdb.frontends.sql.system.collations import collation_oid
from phantomdb.frontends.sql.system.expressions import expression_text
from phantomdb.frontends.sql.system.ownership import owned, usage_acl
from phantomdb.frontends.sql.system.pg.database import Homes, per_extensions
from phantomdb.frontends.sql.system.table import Row, VirtualContext, own, table
from phantomdb.frontends.sql.system.types import (
    LISTED_TYPES,
    TYPES,
    TypeRow,
    UserType,
    array_row,
    conversion_functions,
    per_registered_types,
    type_modifier,
    type_row,
    user_type_row,
)
from phantomdb.query.access.usages import type_usage
from phantomdb.query.catalog.extensions import EXTENSION_OF_TYPE
from phantomdb.query.catalog.objects import Domain
from phantomdb.query.types import Type, UserRange, registry, user_oids
from phantomdb.query.types.user_oids import oid
from phantomdb.query.values import Enumeration


def storage_of(row: TypeRow) -> str:
    return "m" if row.name in ("numeric", "inet", "cidr") else "x" if row.length == -1 else "p"


def alignment_of(row: TypeRow) -> str:
    return "c" if row.name in ("name", "uuid") else {1: "c", 2: "s", 8: "d", 12: "d", 16: "d"}.get(row.length, "i")


def collation_of(row: TypeRow) -> int:
    return oids.COLLATIONS["default"] if TYPES.get(row.element, row).category == "S" else 0


def collation_of_type(type_: Type) -> int:
    collation = type_.innermost.collation
    return collation_of(type_row(type_)) if collation is None else collation_oid(collation)


def _functions(row: TypeRow, typtype: str = "") -> dict[str, int]:
    columns = ("typinput", "typoutput", "typreceive", "typsend", "typmodin", "typmodout")
    return dict(zip(columns, map(oid_of_name_alone, conversion_functions(row, typtype)), strict=True))


def _typtype(item: object) -> str:
    if isinstance(item, UserRange):
        return "m" if item.is_multirange else "r"
    return "e" if isinstance(item, Enumeration) else "d" if isinstance(item, Domain) else "c"


def _type(row: TypeRow, typtype: str = "") -> dict[str, object]:
    return {
        "oid": row.oid,
        "typname": row.name,
        "typlen": row.length,
        "typcategory": row.category,
        "typdelim": ",",
        "typelem": row.element,
        "typarray": row.array,
        "typbyval": row.length in (1, 2, 4, 8),
        "typstorage": storage_of(row),
        "typalign": alignment_of(row),
        "typcollation": collation_of(row),
        "typsubscript": oid_of_name_alone("array_subscript_handler" if row.element else ""),
        "typtype": typtype or ("p" if row.category == "P" else "b"),
        **_functions(row, typtype),
    }


@per_registered_types
def _listed() -> list[tuple[dict[str, object], str | None]]:
    """The row of each type that no user has made, and the extension that brings it."""
    vectors, rows = {"int2vector": {"typelem": 21}, "oidvector": {"typelem": 26}}, []
    for row in LISTED_TYPES.values():
        made = _type(row) | vectors.get(row.name, {})
        if (definition := registry.named(row.name)) is not None:
            made |= {"typtype": definition.typtype, "typispreferred": definition.is_preferred}
        rows.append((made, EXTENSION_OF_TYPE.get(row.name.removeprefix("_"))))
    return rows


def _built_ins(homes: Homes) -> Iterator[Row]:
    for made, extension in _listed():
        if extension is None:
            yield made
        elif extension in homes:
            yield made | {"typnamespace": homes[extension]}


@table(
    "pg_catalog.pg_type",
    """oid oid, typname name, typnamespace oid=11, typowner oid=10, typlen smallint,
    typbyval bool, typtype char=b, typcategory char, typispreferred bool=f, typisdefined bool=t, typdelim char,
    typrelid oid=0, typsubscript regproc, typelem oid, typarray oid, typinput regproc, typoutput regproc, typreceive
    regproc, typsend regproc, typmodin regproc=0, typmodout regproc=0, typanalyze regproc=0, typalign char, typstorage
    char, typnotnull bool=f, typbasetype oid=0, typtypmod int=-1, typndims int=0, typcollation oid, typdefaultbin text,
    typdefault text, typacl text[]""",
    keys=own("oid typname typrelid"),
    common=per_extensions(_built_ins),
    is_kept=True,
)
def _types(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.objects:
        if isinstance(item, UserType):
            row = user_type_row(item)
            shared = owned(context.catalog, item, "typ") | {"typnamespace": oid(schema.id), "typacl": None}
            made = _type(row, _typtype(item)) | shared | {"typacl": partial(_acl, context, item.id)}
            if isinstance(item, Domain):
                made |= _domain(context, item)
            yield made | {"typrelid": oid(item.id)} if made["typtype"] == "c" else made
            yield _type(array_row(row)) | shared


def _acl(context: VirtualContext, number: int) -> list[str] | None:
    return usage_acl(type_usage(context.catalog, number))


def _domain(context: VirtualContext, domain: Domain) -> dict[str, object]:
    base = type_row(domain.type)
    default = domain.default and partial(expression_text, context.catalog, domain, domain.default)
    return {
        "typbasetype": base.oid,
        "typcollation": collation_of_type(domain.type),
        "typtypmod": type_modifier(domain.type),
        "typnotnull": not domain.is_nullable,
        "typndims": int(bool(base.element)),
        "typstorage": storage_of(base),
        "typdefault": default,
        "typdefaultbin": default,
        **_functions(base, _typtype(named) if (named := domain.type.user_type) else ""),
        "typinput": oid_of_name_alone("domain_in"),
        "typreceive": oid_of_name_alone("domain_recv"),
        "typmodin": 0,
        "typmodout": 0,
    }


@table("pg_catalog.pg_enum", "oid oid, enumtypid oid, enumsortorder real, enumlabel name", keys=own("enumtypid oid"))
def _labels(context: VirtualContext) -> Iterator[Row]:
    for _, member in context.selected.members:
        for position, (number, label) in enumerate(member.labels.items(), 1):
            yield {
                "oid": number,
                "enumtypid": oid(member.item.id, user_oids.TYPE),
                "enumsortorder": float(position),
                "enumlabel": label,
            }
