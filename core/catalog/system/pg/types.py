"""pg_catalog: types."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, partial

from phantomdb.core.catalog.collations import collation_oid
from phantomdb.core.catalog.extensions import EXTENSION_OF_TYPE
from phantomdb.core.catalog.objects import Domain
from phantomdb.core.catalog.system import oids
from phantomdb.core.catalog.system.expressions import expression_text
from phantomdb.core.catalog.system.oids import oid
from phantomdb.core.catalog.system.ownership import owned
from phantomdb.core.catalog.system.pg.database import stored_extensions
from phantomdb.core.catalog.system.table import Row, VirtualContext, table
from phantomdb.core.catalog.system.types import (
    TYPES,
    TypeRow,
    UserType,
    array_row,
    conversion_function,
    type_modifier,
    type_row,
    user_type_row,
)
from phantomdb.core.types import Type, UserRange, registry
from phantomdb.core.values import Enumeration


def storage_of(row: TypeRow) -> str:
    return "m" if row.name in ("numeric", "inet", "cidr") else "x" if row.length == -1 else "p"


def alignment_of(row: TypeRow) -> str:
    return "c" if row.name in ("name", "uuid") else {1: "c", 2: "s", 8: "d", 12: "d", 16: "d"}.get(row.length, "i")


def collation_of(row: TypeRow) -> int:
    return oids.COLLATIONS["default"] if TYPES.get(row.element, row).category == "S" else 0


def collation_of_type(type_: Type) -> int:
    collation = type_.innermost.collation
    return collation_of(type_row(type_)) if collation is None else collation_oid(collation)


def _type(row: TypeRow) -> dict[str, object]:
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
        "typsubscript": "array_subscript_handler" if row.element else "-",
        **{
            f"typ{column}": conversion_function(row, direction)
            for column, direction in (("input", "in"), ("output", "out"), ("receive", "recv"), ("send", "send"))
        },
    }


@cache
def _built_in(row: TypeRow) -> Row:
    vectors = {"int2vector": {"typelem": 21}, "oidvector": {"typelem": 26}}
    definition = registry.named(row.name)  # None for an array
    own = {} if definition is None else {"typtype": definition.typtype, "typispreferred": definition.is_preferred}
    return _type(row) | own | vectors.get(row.name, {})


@table(
    "pg_catalog.pg_type",
    """oid oid, typname name, typnamespace oid=11, typowner oid=10, typlen smallint,
    typbyval bool, typtype char=b, typcategory char, typispreferred bool=f, typisdefined bool=t, typdelim char,
    typrelid oid=0, typsubscript regproc, typelem oid, typarray oid, typinput regproc, typoutput regproc, typreceive
    regproc, typsend regproc, typmodin regproc=-, typmodout regproc=-, typanalyze regproc=-, typalign char, typstorage
    char, typnotnull bool=f, typbasetype oid=0, typtypmod int=-1, typndims int=0, typcollation oid, typdefaultbin text,
    typdefault text, typacl text[]""",
)
def _types(context: VirtualContext) -> Iterator[Row]:
    stored = stored_extensions(context.directory)
    for row in TYPES.values():
        if (extension := EXTENSION_OF_TYPE.get(row.name.removeprefix("_"))) is None:
            yield _built_in(row)
        elif extension in stored:
            yield {**_built_in(row), "typnamespace": stored[extension].namespace}
    for schema, item in context.directory.members:
        if isinstance(item, UserType):
            row = user_type_row(item)
            shared = owned(context.catalog, item, "typ") | {"typnamespace": oid(schema.id), "typacl": None}
            own = (
                {"typtype": "e"}
                if isinstance(item, Enumeration)
                else _domain(context, item)
                if isinstance(item, Domain)
                else {"typtype": "m" if item.is_multirange else "r"}
                if isinstance(item, UserRange)
                else {"typtype": "c", "typrelid": oid(item.id)}
            )
            yield _type(row) | shared | own
            yield _type(array_row(row)) | shared


def _domain(context: VirtualContext, domain: Domain) -> dict[str, object]:
    base = type_row(domain.type)
    default = domain.default and partial(expression_text, context.catalog, domain, domain.default)
    return {
        "typtype": "d",
        "typbasetype": base.oid,
        "typcollation": collation_of_type(domain.type),
        "typtypmod": type_modifier(domain.type),
        "typnotnull": not domain.is_nullable,
        "typndims": int(bool(base.element)),
        "typstorage": storage_of(base),
        "typdefault": default,
        "typdefaultbin": default,
        "typinput": "domain_in",
        "typreceive": "domain_recv",
        "typoutput": conversion_function(base, "out"),
        "typsend": conversion_function(base, "send"),
    }


@table("pg_catalog.pg_enum", "oid oid, enumtypid oid, enumsortorder real, enumlabel name")
def _labels(context: VirtualContext) -> Iterator[Row]:
    hashed = oids.HashedOids()
    for _, item in context.directory.all(Enumeration):
        for position, label in enumerate(item.labels, 1):
            yield {
                "oid": hashed(item.id, label),
                "enumtypid": oid(item.id, oids.TYPE),
                "enumsortorder": float(position),
                "enumlabel": label,
            }
