"""pg_catalog: databases, schemas, extensions, and what all databases have alike. Columns as in PostgreSQL 15."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple

from phantomdb.frontends.sql.system import oids
from phantomdb.frontends.sql.system.built_ins import oid_of_name_alone
from phantomdb.frontends.sql.system.collations import collation_oid
from phantomdb.frontends.sql.system.definitions import expressions_of
from phantomdb.frontends.sql.system.members import Member
from phantomdb.frontends.sql.system.objects import Directory
from phantomdb.frontends.sql.system.ownership import acl_of, owned, owner_oid, usage_acl
from phantomdb.frontends.sql.system.table import CommonRows, Row, VirtualContext, table
from phantomdb.frontends.sql.system.types import per_registered_types
from phantomdb.query.access.usages import language_usage
from phantomdb.query.catalog.extensions import ALWAYS_THERE, EXTENSION_OF, EXTENSIONS
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, SYSTEM_SCHEMA_ID, Domain, Function, Table, View
from phantomdb.query.types import user_oids
from phantomdb.query.types.user_oids import oid


@table("pg_catalog.pg_namespace", "oid oid, nspname name, nspowner oid=10, nspacl text[]")
def _namespaces(context: VirtualContext) -> Iterator[Row]:
    for name, number in oids.SYSTEM_SCHEMAS.items():
        yield {"oid": number, "nspname": name}
    for schema in context.directory.schemas:
        yield {"oid": oid(schema.id), "nspname": schema.name} | owned(context.catalog, schema, "nsp")


@table(
    "pg_catalog.pg_database",
    """oid oid, datname name, datdba oid=10, encoding int=6, datlocprovider char=c,
    datistemplate bool=f, datallowconn bool=t, datconnlimit int=-1, datfrozenxid bigint=0, datminmxid bigint=1,
    dattablespace oid=1663, datcollate text=C, datctype text=C, daticulocale text, datcollversion text, datacl
    text[]""",
)
def _databases(context: VirtualContext) -> Iterator[Row]:
    for database in context.catalog.databases():
        icu_locale = None if database.collation is None or database.collation.is_of_libc else database.collation.locale
        yield {
            "oid": oid(database.id),
            "datname": database.name,
            "datdba": owner_oid(context.catalog, database),
            "datlocprovider": "i" if icu_locale else "c",
            "datconnlimit": database.connection_limit,
            "datcollate": database.lc_collate,
            "datctype": database.lc_ctype,
            "daticulocale": icu_locale,
            "datacl": acl_of(context.catalog, database),
        }


@table("pg_catalog.pg_am", "oid oid, amname name, amhandler regproc, amtype char=i")
def _access_methods(context: VirtualContext) -> Iterator[Row]:
    """The built-in methods, and those from other packages that an index uses."""
    yield {"oid": oids.HEAP, "amname": "heap", "amhandler": oid_of_name_alone("heap_tableam_handler"), "amtype": "t"}
    for name in dict.fromkeys([*oids.METHODS, *sorted(context.directory.index_by(_methods))]):
        handler = oid_of_name_alone(oids.INDEX_HANDLERS.get(name, ""))
        yield {"oid": oids.method_oid(name), "amname": name, "amhandler": handler}


def _methods(_directory: Directory, member: Member) -> set[str]:
    return {entry.index.method for entry in member.indexes.values()}


@table(
    "pg_catalog.pg_collation",
    """oid oid, collname name, collnamespace oid=11, collowner oid=10,
    collprovider char=c, collisdeterministic bool=t, collencoding int=-1, collcollate text=C, collctype text=C,
    colliculocale text, collicurules text, collversion text""",
)
def _collations(context: VirtualContext) -> Iterator[Row]:
    for name, number in oids.COLLATIONS.items():
        yield {"oid": number, "collname": name, "collprovider": "d" if name == "default" else "c"}
    for collation in context.directory.collations:
        row = {
            "oid": collation_oid(collation),
            "collname": collation.name,
            "collisdeterministic": collation.is_deterministic,
        }
        if collation.id:
            row |= {"collnamespace": oid(collation.schema), "collowner": owner_oid(context.catalog, collation)}
        if collation.locale:
            row |= {"collprovider": "i", "collcollate": None, "collctype": None, "colliculocale": collation.locale}
        yield row


@table("pg_catalog.pg_tablespace", "oid oid, spcname name, spcowner oid=10, spcacl text[], spcoptions text[]")
def _tablespaces(_context: VirtualContext) -> Iterator[Row]:
    yield {"oid": oids.DEFAULT_TABLESPACE, "spcname": "pg_default"}


@table(
    "pg_catalog.pg_language",
    """oid oid, lanname name, lanowner oid=10, lanispl bool, lanpltrusted bool,
    lanplcallfoid oid, laninline oid=0, lanvalidator oid=0, lanacl text[]""",
)
def _languages(context: VirtualContext) -> Iterator[Row]:
    database = context.catalog.database(context.database)
    for name, number in oids.LANGUAGES.items():
        yield {
            "oid": number,
            "lanname": name,
            "lanacl": database and usage_acl(language_usage(database, name)),
            "lanispl": name == "plpgsql",
            "lanpltrusted": name != "internal",
            "lanplcallfoid": oid_of_name_alone("plpgsql_call_handler") * (name == "plpgsql"),
        }


# -------------------------------------------------------------------- extensions


class Installed(NamedTuple):
    oid: int
    namespace: int  # the oid of its schema
    comment: str


@lru_cache(maxsize=1)
def installed(directory: Directory) -> dict[str, Installed]:
    """The extensions of a database, by name."""
    if (database := directory.database) is None:
        return {}
    public = directory.catalog.schema(database.id, DEFAULT_SCHEMA)
    found = {"plpgsql": Installed(oids.PLPGSQL_EXTENSION, oids.PG_CATALOG, EXTENSIONS["plpgsql"].summary)}
    for name in sorted(EXTENSIONS.keys() & {*database.extensions, *_called_extensions(directory)}):
        namespace = oids.PG_CATALOG if public is None else oid(public.id)
        found[name] = Installed(oids.hashed_oid(name), namespace, EXTENSIONS[name].summary)
    return found | stored_extensions(directory)


def stored_extensions(directory: Directory) -> dict[str, Installed]:
    """Returns the extensions that are objects of the catalog. The system tables list their types and functions in their
    schemas."""
    extensions = directory.catalog.extensions(directory.database.id) if directory.database else {}
    return {
        name: Installed(
            oid(item.id), oids.PG_CATALOG if item.schema == SYSTEM_SCHEMA_ID else oid(item.schema), item.comment
        )
        for name, item in sorted(extensions.items())
    }


Homes = Mapping[str, int]  # the oids of the schemas of stored extensions, by their names


def per_extensions(make: Callable[[Homes], Iterable[Row]]) -> Callable[[Directory], CommonRows]:
    """Caches the rows of built-in objects, which differ between databases only by their extensions."""

    @per_registered_types
    def rows(homes: tuple[tuple[str, int], ...]) -> CommonRows:
        return CommonRows(make(dict(homes)))

    return lambda directory: rows(tuple([(name, one.namespace) for name, one in stored_extensions(directory).items()]))


def in_homes(homes: Homes, extension: str, row: Row, namespace: str) -> Iterator[Row]:
    """The row of a built-in object with its schema in the column `namespace`; none if its extension is missing."""
    if extension in homes:
        yield {**row, namespace: homes[extension]}
    elif not extension or extension in ALWAYS_THERE:
        yield row


def _called_extensions(directory: Directory) -> set[str]:
    """Returns the extensions whose functions a definition calls, which needs no CREATE EXTENSION here. A dump must
    create them."""
    return {
        EXTENSION_OF[name]
        for name in directory.index_by(_calls_of_extensions)
        if not any(directory.select(directory.owners(name)).all(Function))
    }


def _calls_of_extensions(_directory: Directory, member: Member) -> set[str]:
    item, texts = member.item, []
    if isinstance(item, Table):
        texts = [stored.text for stored in expressions_of(item)] + (
            [item.materialized.text] if item.materialized else []
        )
    elif isinstance(item, View | Function):
        texts = [item.text]
    elif isinstance(item, Domain) and item.default is not None:
        texts = [item.default.text]
    return EXTENSION_OF.keys() & re.findall(r"\b(\w+)\s*\(", "\n".join(texts).lower())


@table(
    "pg_catalog.pg_extension",
    """oid oid, extname name, extowner oid=10, extnamespace oid, extrelocatable bool,
    extversion text, extconfig oid[], extcondition text[]""",
)
def _extensions(context: VirtualContext) -> Iterator[Row]:
    for name, extension in installed(context.directory).items():
        stored = context.catalog.get(user_oids.id_of(extension.oid))
        yield {
            "oid": extension.oid,
            "extowner": oids.OWNER if stored is None else owner_oid(context.catalog, stored),
            "extname": name,
            "extnamespace": extension.namespace,
            "extrelocatable": name != "plpgsql",
            "extversion": EXTENSIONS[name].version,
        }


@table("pg_catalog.pg_available_extensions", "name name, default_version text, installed_version text, comment text")
def _available_extensions(context: VirtualContext) -> Iterator[Row]:
    there = installed(context.directory)
    for name, extension in EXTENSIONS.items():
        yield {
            "name": name,
            "default_version": extension.version,
            "comment": extension.summary,
            "installed_version": extension.version if name in there else None,
        }


@table(
    "pg_catalog.pg_available_extension_versions",
    """name name, version text, installed bool, superuser bool=t, trusted bool=t, relocatable bool, schema name,
    requires name[], comment text""",
)
def _available_versions(context: VirtualContext) -> Iterator[Row]:
    there = installed(context.directory)
    for name, extension in EXTENSIONS.items():
        yield {
            "name": name,
            "version": extension.version,
            "installed": name in there,
            "requires": [extension.requires] if extension.requires else None,
            "relocatable": name != "plpgsql",
            "schema": "pg_catalog" if name == "plpgsql" else None,
            "comment": extension.summary,
        }
