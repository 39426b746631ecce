"""The extension unaccent. Its one function may be given the name of a dictionary, which must be its own."""

from __future__ import annotations

from phantomdb.query.catalog.search_configurations import UNACCENT
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.functions.duckdb_sql import ASCII, fast
from phantomdb.query.functions.registry import scalar
from phantomdb.query.library.text_search.accents import unaccent
from phantomdb.query.library.types.text_search.types import REGDICTIONARY
from phantomdb.query.values import TEXT


def _by_dictionary(dictionary: str, text: str) -> str:
    if dictionary != UNACCENT:
        raise InvalidParameterValue(f'unaccent() takes the dictionary "{UNACCENT}"; for "{dictionary}" use ts_lexize()')
    return unaccent(text)


scalar("unaccent", (TEXT,), TEXT, unaccent, fast(ASCII, "{0}"), "the text without accents", extension="unaccent")
scalar(
    "unaccent",
    (REGDICTIONARY, TEXT),
    TEXT,
    _by_dictionary,
    None,
    "the same, by the dictionary unaccent",
    extension="unaccent",
)
