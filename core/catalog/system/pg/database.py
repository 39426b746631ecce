"""pg_catalog: databases, schemas, extensions, and what all databases have alike. Columns as in PostgreSQL 15."""

from __future__ import annotations

import re
from collections.abc import Iterator

from phantomdb.core.catalog.objects import Domain, Function, Table, View
from phantomdb.core.catalog.system import oids
from phantomdb.core.catalog.system.definitions import expressions_of
from phantomdb.core.catalog.system.extensions import EXTENSION_OF, EXTENSIONS
from phantomdb.core.catalog.system.objects import Directory
from phantomdb.core.catalog.system.oids import oid
from phantomdb.core.catalog.system.ownership import acl_of, owned
from phantomdb.core.catalog.system.table import Row, VirtualContext, table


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
        yield {"oid": oid(database.id), "datname": database.name, "datacl": acl_of(context.catalog, database)}


@table("pg_catalog.pg_am", "oid oid, amname name, amhandler regproc, amtype char=i")
def _access_methods(context: VirtualContext) -> Iterator[Row]:
    """The built-in methods, and those from other packages that an index uses."""
    yield {"oid": oids.HEAP, "amname": "heap", "amhandler": "heap_tableam_handler", "amtype": "t"}
    for name in dict.fromkeys([*oids.METHODS, *(entry.index.method for entry in context.directory.indexes.values())]):
        number = oids.method_oid(name)
        yield {"oid": number, "amname": name, "amhandler": {"btree": "bt", "spgist": "spg"}.get(name, name) + "handler"}


@table(
    "pg_catalog.pg_collation",
    """oid oid, collname name, collnamespace oid=11, collowner oid=10,
    collprovider char=c, collisdeterministic bool=t, collencoding int=-1, collcollate text=C, collctype text=C,
    colliculocale text, collicurules text, collversion text""",
)
def _collations(_context: VirtualContext) -> Iterator[Row]:
    for name, number in oids.COLLATIONS.items():
        yield {"oid": number, "collname": name, "collprovider": "d" if name == "default" else "c"}


@table("pg_catalog.pg_tablespace", "oid oid, spcname name, spcowner oid=10, spcacl text[], spcoptions text[]")
def _tablespaces(_context: VirtualContext) -> Iterator[Row]:
    yield {"oid": oids.DEFAULT_TABLESPACE, "spcname": "pg_default"}


@table(
    "pg_catalog.pg_language",
    """oid oid, lanname name, lanowner oid=10, lanispl bool, lanpltrusted bool,
    lanplcallfoid oid, laninline oid=0, lanvalidator oid=0, lanacl text[]""",
)
def _languages(_context: VirtualContext) -> Iterator[Row]:
    for name, number in oids.LANGUAGES.items():
        yield {
            "oid": number,
            "lanname": name,
            "lanispl": name == "plpgsql",
            "lanpltrusted": name != "internal",
            "lanplcallfoid": oids.hashed_oid("plpgsql_call_handler") * (name == "plpgsql"),
        }


# -------------------------------------------------------------------- extensions


def installed(directory: Directory) -> dict[str, int]:
    """The oids of the extensions that were created, or whose functions a definition calls: a dump must create these."""
    texts: list[str] = []
    for _, item in directory.members:
        if isinstance(item, Table):
            texts += [stored.text for stored in expressions_of(item)]
            texts += [item.materialized.text] if item.materialized else []
        elif isinstance(item, View | Function):
            texts.append(item.text)
        elif isinstance(item, Domain) and item.default is not None:
            texts.append(item.default.text)
    called = set(re.findall(r"(\w+)\s*\(", "\n".join(texts).lower())) - {
        item.name for _, item in directory.all(Function)
    }
    names = {*(directory.database.extensions if directory.database else ()), *map(EXTENSION_OF.get, called)}
    return {"plpgsql": oids.PLPGSQL_EXTENSION} | {name: oids.hashed_oid(name) for name in EXTENSIONS if name in names}


@table(
    "pg_catalog.pg_extension",
    """oid oid, extname name, extowner oid=10, extnamespace oid, extrelocatable bool=f,
    extversion text, extconfig oid[], extcondition text[]""",
)
def _extensions(context: VirtualContext) -> Iterator[Row]:
    public = next((oid(schema.id) for schema in context.directory.schemas if schema.name == "public"), oids.PG_CATALOG)
    for name, number in installed(context.directory).items():
        yield {
            "oid": number,
            "extname": name,
            "extnamespace": oids.PG_CATALOG if name == "plpgsql" else public,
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
