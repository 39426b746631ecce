"""Collations: comparing text by the rules of a language, with or without regard to case and accents.

    {"name": "ada"}, {"locale": "en", "strength": 2}    finds Ada and ADA

DuckDB contains ICU, which turns a text into a key with one part for each strength: letters, accents, case. These keys
replace the texts in filter, document and sort alike, and are compared like any text. Indexes do not contain them: the
conditions without text find the documents, and the others are tested on the result.
"""

from __future__ import annotations

import itertools
import re
import unicodedata
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from typing import TYPE_CHECKING, Any

from bson import Regex

from phantomdb.frontends.document.errors import BadValue, CommandNotSupported
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.sorting import compile_sort_key
from phantomdb.frontends.document.values import Document

if TYPE_CHECKING:
    import duckdb

    from phantomdb.frontends.document.indexes.access import Sort
    from phantomdb.frontends.document.storage.documents import Documents, Match

STRENGTH = 3  # the default: case counts, too
TEXTS_MAX = 100_000  # texts whose keys are cached
BATCH = 1000  # documents whose texts get their keys in one call
# The supported values of each option; others would change the order.
_OPTIONS = {
    "caseLevel": (False,),
    "caseFirst": ("off",),
    "alternate": ("non-ignorable",),
    "backwards": (False,),
    "normalization": (False,),
    "maxVariable": ("punct", "space"),
}
_NO_LANGUAGES = {"icu_noaccent", "nfc", "noaccent", "nocase"}  # collations of DuckDB alone
_ALIASES = {"zh_Hant": "zh_TW", "sr_Latn": "hr", "bs_Cyrl": "sr"}  # DuckDB has the same order by that name
# German telephone books sort an umlaut as its two letters, with an accent that decides ties.
_PHONEBOOK = str.maketrans({umlaut: f"{letter}e\u0308" for umlaut, letter in zip("äöüÄÖÜ", "aouAOU", strict=True)})
_LEVEL_END = b"\1"
_DIGITS = re.compile(r"0*(\d+)")
_PATTERNS = {"$regex", "$options"}
_AS_THEY_ARE = {"$type", "$comment"}  # their text is not compared with a document's
_COMPARING = {"$addToSet", "$max", "$min", "$pull", "$pullAll", "$sort"}  # of updates
_COMPUTED = {"$expr", "$jsonSchema"}


class Collation:
    """A collation. `document` has the form of PyMongo's Collation.document."""

    def __init__(self, document: Mapping[str, Any]) -> None:
        """Raises BadValue if the document is no collation, and CommandNotSupported for an option that we lack."""
        options = dict(document)
        self.document = document
        self._locale, self._strength = options.pop("locale", None), options.pop("strength", STRENGTH)
        self._has_numbers = bool(options.pop("numericOrdering", False))
        if not isinstance(self._locale, str) or self._strength not in range(1, 6):
            raise BadValue(f"a collation has a locale, as 'en', and a strength from 1 to 5, not {dict(document)!r}")
        if self._strength > STRENGTH:
            raise CommandNotSupported("collation: a strength of 4 or 5 is not supported")
        for name, value in options.items():
            if name not in _OPTIONS:
                raise BadValue(f"collation has no option {name!r}")
            if value not in _OPTIONS[name]:
                raise CommandNotSupported(f"collation: {name}={value!r} is not supported")
        self._locale, _, variant = self._locale.partition("@collation=")
        self._is_phonebook = variant == "phonebook" and self._locale == "de"
        if variant and not self._is_phonebook:
            raise CommandNotSupported(f"collation: the variant {variant!r} of {self._locale!r} is not supported")
        self._locale = _ALIASES.get(self._locale, self._locale)
        self._keys: dict[str, str] = {}

    def _learn(self, texts: Iterable[str]) -> None:
        if len(self._keys) > TEXTS_MAX:  # first: afterwards each of `texts` must have its key
            self._keys.clear()
        new = [text for text in set(texts) if text not in self._keys]
        if not new:
            return
        shown = (
            [_DIGITS.sub(lambda digits: f"{len(digits[1]):04}{digits[1]}", text) for text in new]
            if (self._has_numbers)
            else new
        )
        if self._is_phonebook:
            shown = [unicodedata.normalize("NFC", text).translate(_PHONEBOOK) for text in shown]
        with _connection().cursor() as cursor:
            keys = cursor.execute("SELECT icu_sort_key(unnest(?::VARCHAR[]), ?)", [shown, self._locale]).fetchall()
        for text, (key,) in zip(new, keys, strict=True):
            self._keys[text] = _LEVEL_END.join(bytes.fromhex(key).split(_LEVEL_END)[: self._strength]).hex()

    def with_keys(self, value: Any) -> Any:
        """`value` with each text replaced by its sort key."""
        self._learn(_texts(value))
        return self._replaced(value)

    def _replaced(self, value: Any) -> Any:
        if value.__class__ is str:
            return self._keys[value]
        if isinstance(value, dict):
            return {name: item if name in _AS_THEY_ARE else self._replaced(item) for name, item in value.items()}
        return list(map(self._replaced, value)) if isinstance(value, list | tuple) else value

    def check_update(self, update: Any, array_filters: Any) -> None:
        """Raises CommandNotSupported if the update compares texts."""
        if array_filters or not isinstance(update, Mapping) or (compares := _COMPARING & set(_names(update))):
            what = "array filters or a pipeline" if array_filters or not isinstance(update, Mapping) else min(compares)
            raise CommandNotSupported(f"collation: an update with {what} is not supported")

    def find(
        self,
        documents: Documents,
        filter_: Mapping[str, Any] | None,
        variables: dict[str, Any],
        sort: Sort = (),
        limit: int = 0,
        hint: Any = None,
    ) -> Iterator[Match]:
        """Like Documents.find(). CommandNotSupported: the filter computes with texts."""
        plain, collated = _split(filter_ or {})
        if self._locale.lower() not in _locales():
            raise BadValue(f"Field 'locale' is invalid in: {dict(self.document)!r}")
        if not collated and not sort:
            yield from documents.find(compile_filter(plain, variables), sort, limit, hint)
            return
        matching = self._matching(documents.find(compile_filter(plain, variables), (), 0, hint), collated)
        if not sort:
            yield from itertools.islice(matching, limit or None)
            return
        key, fields = compile_sort_key(sort), {path.partition(".")[0] for path, _ in sort}
        yield from documents.sorted(
            (match for match, _ in self._with_parts(matching, fields)),
            lambda match: key(self.with_keys(_part(match.document, fields))),
            limit,
        )

    def _with_parts(self, matches: Iterator[Match], fields: set[str]) -> Iterator[tuple[Match, Any]]:
        """Each match with these fields of its document, in which keys replace texts. ICU is asked once a batch."""
        while batch := list(itertools.islice(matches, BATCH)):
            yield from zip(batch, self.with_keys([_part(match.document, fields) for match in batch]), strict=True)

    def _matching(self, matches: Iterator[Match], filter_: dict[str, Any]) -> Iterator[Match]:
        test, fields = compile_filter(self.with_keys(filter_)), set(_fields(filter_))
        for match, part in self._with_parts(matches, fields):
            position = test.position(part)
            if position is not None:
                match.position = position
                yield match


def find_matches(
    documents: Documents,
    source: Mapping[str, Any] | None,
    filter_: Filter,
    collation: Collation | None,
    sort: Sort = (),
    limit: int = 0,
    hint: Any = None,
) -> Iterator[Match]:
    """Documents.find(); `source`: what `filter_` was compiled from."""
    if collation is None:
        return documents.find(filter_, sort, limit, hint)
    return collation.find(documents, source, filter_.variables, sort, limit, hint)


def collation_of(argument: Any) -> Collation | None:
    """The collation that an argument describes; None: text is compared by code point."""
    document = getattr(argument, "document", argument)
    if not document or document == {"locale": "simple"}:
        return None
    if not isinstance(document, Mapping):
        raise TypeError("collation must be a dict, bson.son.SON, or pymongo.collation.Collation")
    return Collation(document)


def _texts(value: Any) -> Iterator[str]:
    if value.__class__ is str:
        yield value
    elif isinstance(value, dict):
        for name, item in value.items():
            if name not in _AS_THEY_ARE:
                yield from _texts(item)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _texts(item)


def _names(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        for name, item in value.items():
            yield name
            yield from _names(item)


def _part(document: Document, fields: set[str]) -> Document:
    return {name: value for name, value in document.items() if name in fields}


def _fields(filter_: Mapping[str, Any]) -> Iterator[str]:
    for name, condition in filter_.items():
        if name.startswith("$"):  # $or and others with several filters
            for clause in condition if isinstance(condition, list) else ():
                yield from _fields(clause)
        else:
            yield name.partition(".")[0]


def _split(filter_: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """(the conditions that compare no text, those that do)"""
    plain: dict[str, Any] = {}
    collated: dict[str, Any] = {}
    for name, condition in filter_.items():
        kinds = set(_kinds({name: condition}))
        if len(kinds) > 1:
            raise CommandNotSupported(
                "collation: a regular expression beside other conditions on text in one clause "
                "is not supported; make it a clause of its own"
            )
        (collated if "text" in kinds else plain)[name] = condition
    return plain, collated


def _kinds(condition: Any) -> Iterator[str]:
    """Yields "text" for each text that a condition compares, and "pattern" for each pattern, which ignores
    collations."""
    if condition.__class__ is str:
        yield "text"
    elif isinstance(condition, Regex | re.Pattern):
        yield "pattern"
    elif isinstance(condition, dict):
        for name, item in condition.items():
            if name in _COMPUTED:
                raise CommandNotSupported(f"collation: {name} is not supported")
            if name in _PATTERNS:
                yield "pattern"
            elif name not in _AS_THEY_ARE:
                yield from _kinds(item)
    elif isinstance(condition, list | tuple):
        for item in condition:
            yield from _kinds(item)


@cache
def _connection() -> duckdb.DuckDBPyConnection:
    import duckdb

    return duckdb.connect(":memory:", config={"threads": 1})


@cache
def _locales() -> frozenset[str]:
    with _connection().cursor() as cursor:
        return frozenset(name for (name,) in cursor.execute("PRAGMA collations").fetchall()) - _NO_LANGUAGES
