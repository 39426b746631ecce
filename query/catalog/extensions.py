"""The extensions that CREATE EXTENSION knows, and which of them a database has.

Their types and functions are part of the program; each says which extension it belongs to. SQL finds one only in a
database that has the extension, and under the extension's schema. Those that earlier releases had are the exception:
their functions are always there, also under the schema public, so nothing depends on them. In that schema such an
extension is only noted in Database.extensions, which those releases can read.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, SYSTEM_SCHEMA_ID, IndexColumn
from phantomdb.query.catalog.resolved import BuiltIn
from phantomdb.query.functions.index import ONLY_IN_EXTENSIONS
from phantomdb.query.plans import plan
from phantomdb.query.values import Type


class Available(NamedTuple):
    """An extension as PostgreSQL 15 ships it. `functions`: those that SQL finds without CREATE EXTENSION."""

    version: str
    summary: str
    functions: tuple[str, ...] = ()
    is_always_there: bool = False
    types: tuple[str, ...] = ()
    operator_classes: tuple[str, ...] = ()
    requires: str = ""  # another extension


def _always_there(version: str, summary: str, name: str = "") -> Available:
    return Available(version, summary, tuple(sorted(ONLY_IN_EXTENSIONS.get(name, ()))), is_always_there=True)


EXTENSIONS = {
    "plpgsql": _always_there("1.0", "PL/pgSQL procedural language"),
    "pgcrypto": _always_there("1.3", "cryptographic functions", "pgcrypto"),
    "pg_stat_statements": _always_there("1.10", "track execution statistics of statements"),
    "uuid-ossp": _always_there("1.1", "generate universally unique identifiers (UUIDs)", "uuid-ossp"),
    "btree_gin": _always_there("1.3", "support for indexing common datatypes in GIN"),
    "btree_gist": _always_there("1.7", "support for indexing common datatypes in GiST"),
    "citext": Available("1.6", "data type for case-insensitive character strings", types=("citext",)),
    "cube": Available(
        "1.5", "data type for multidimensional cubes", types=("cube",), operator_classes=("gist_cube_ops",)
    ),
    "earthdistance": Available("1.1", "calculate great-circle distances on the surface of the Earth", requires="cube"),
    "fuzzystrmatch": Available("1.1", "determine similarities and distance between strings"),
    "hstore": Available(
        "1.8",
        "data type for storing sets of (key, value) pairs",
        types=("hstore",),
        operator_classes=("gin_hstore_ops", "gist_hstore_ops"),
    ),
    "ltree": Available(
        "1.2",
        "data type for hierarchical tree-like structures",
        types=("ltree", "lquery", "ltxtquery"),
        operator_classes=("gist_ltree_ops", "gist__ltree_ops"),
    ),
    "pg_trgm": Available(
        "1.6",
        "text similarity measurement and index searching based on trigrams",
        operator_classes=("gin_trgm_ops", "gist_trgm_ops"),
    ),
    "tsm_system_rows": Available("1.0", "TABLESAMPLE method which accepts number of rows as a limit"),
    "unaccent": Available("1.1", "text search dictionary that removes accents"),
    "vector": Available(
        "0.8.1",
        "vectors, their distances and their indexes",
        types=("vector", "halfvec"),
        operator_classes=(
            *[f"{type_}_{name}_ops" for type_ in ("vector", "halfvec") for name in ("l2", "l1", "ip", "cosine")],
            "bit_hamming_ops",
            "bit_jaccard_ops",
        ),
    ),
}
ALWAYS_THERE = frozenset(name for name, available in EXTENSIONS.items() if available.is_always_there)
EXTENSION_OF = {function: name for name, available in EXTENSIONS.items() for function in available.functions}
EXTENSION_OF_TYPE = {type_: name for name, available in EXTENSIONS.items() for type_ in available.types}
EXTENSION_OF_CLASS = {class_: name for name, available in EXTENSIONS.items() for class_ in available.operator_classes}
_IN_PUBLIC = dict.fromkeys(ALWAYS_THERE, DEFAULT_SCHEMA)
_WITH_FUNCTION: dict[str, list[str]] = {}
for _extension, _names in ONLY_IN_EXTENSIONS.items():
    for _name in _names:
        _WITH_FUNCTION.setdefault(_name, []).append(_extension)


def is_always_there(name: str) -> bool:
    return name in ALWAYS_THERE


def extensions_with_function(name: str) -> Sequence[str]:
    """The extensions that bring a function of this name, if PostgreSQL has none without them."""
    return _WITH_FUNCTION.get(name, ())


def extension_used_by(part: object) -> str:
    """The extension that a type, a call or the operator class of an index belongs to; empty if there is none."""
    if isinstance(part, Type):
        return EXTENSION_OF_TYPE.get(part.name, "")
    if isinstance(part, IndexColumn):
        return EXTENSION_OF_CLASS.get(part.operator_class.rpartition(".")[2], "")
    if isinstance(part, plan.AnyCall):
        return part.overload.extension
    return part.extension if isinstance(part, BuiltIn) else ""


def schemas_of_extensions(catalog: Catalog, database: int) -> Mapping[str, str]:
    """The name of the schema of each extension that SQL may use in a database."""
    schemas = _IN_PUBLIC.copy()
    for name, extension in catalog.extensions(database).items():
        is_system = extension.schema == SYSTEM_SCHEMA_ID
        schemas[name] = "pg_catalog" if is_system else catalog.schema_by_id(extension.schema).name
    return schemas
