"""Which built-in functions a name in SQL reaches: those of pg_catalog, and those of the extensions that
the database has, by their schemas and the search path."""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.query.catalog.extensions import EXTENSION_OF_TYPE, extensions_with_function
from phantomdb.query.errors import UndefinedFunction
from phantomdb.query.functions.registry import extensions_with_overload

# Functions that PostgreSQL has elsewhere than in pg_catalog, or there as well.
_OF_INFORMATION_SCHEMA = "_pg_"  # begins their names
_ALSO_IN_PGCRYPTO = ("gen_random_uuid",)


def is_reached(names: Names, path: Sequence[str]) -> bool:
    """Returns whether the name may mean a built-in function. It is not checked that pg_catalog has one."""
    schema, name = names.schema_in(path), path[-1]
    if " " in name:  # an internal function, or an operator that SQL spells in words
        return False
    owners = extensions_with_function(name)
    if not owners and schema in ("", "pg_catalog"):
        return True
    if schema == "information_schema":
        return name.startswith(_OF_INFORMATION_SCHEMA)
    owners = owners or (["pgcrypto"] if name in _ALSO_IN_PGCRYPTO else extensions_with_overload(name))
    owners = [*owners, EXTENSION_OF_TYPE[name]] if name in EXTENSION_OF_TYPE else owners  # a cast, written like a call
    return any(names.finds_in_extension(owner, schema) for owner in owners)


def require_function(names: Names, path: Sequence[str], position: int | None) -> None:
    """Raises UndefinedFunction unless is_reached()."""
    if not is_reached(names, path):
        hint = "".join(map(names.hint_at_extension, extensions_with_function(path[-1])[:1]))
        raise UndefinedFunction(f"function {'.'.join(path)} does not exist{hint}", position=position)


def require_type(names: Names, path: Sequence[str], position: int | None) -> None:
    """Raises UndefinedFunction if a cast that is written like a call names the type of an extension out of reach."""
    extension = EXTENSION_OF_TYPE.get(name := path[-1])
    if extension is not None and not names.finds_in_extension(extension, names.schema_in(path)):
        raise UndefinedFunction(
            f"function {name} does not exist{names.hint_at_extension(extension)}", position=position
        )
