"""The configurations of CREATE TEXT SEARCH CONFIGURATION, and the values of regconfig that stand for them.

Such a value has the whole name and all mappings (core/text_search/configurations.py), so an index or another node
computes lexemes without a catalog. When either changes, the constants in stored plans are replaced.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import SearchConfiguration
from phantomdb.core.errors.statements import InvalidParameterValue
from phantomdb.core.functions.text.quoting import parse_ident, quote_ident
from phantomdb.core.text_search.configurations import NAMES, bare_name, own_value


def configuration_named(
    catalog: Catalog, database: int, search_path: Sequence[str], text: str
) -> SearchConfiguration | None:
    """Returns the user's configuration that a constant names. A built-in one comes first."""
    with suppress(InvalidParameterValue):
        *schemas, name = parse_ident(text)
        path = [catalog.schema(database, schema) for schema in schemas[-1:] or search_path]
        if bare_name(text) not in NAMES:
            return catalog.find_object((SearchConfiguration,), [schema.id for schema in path if schema], name)
    return None


def value_of(catalog: Catalog, item: SearchConfiguration) -> str:
    return own_value(f"{quote_ident(catalog.schema_by_id(item.schema).name)}.{quote_ident(item.name)}", item.mappings)
