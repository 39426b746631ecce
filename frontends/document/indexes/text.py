"""The declaration of a text index: from the arguments of create_index() to the form that MongoDB lists.

{"key": {"shop": 1, "title": "text"}}  ->  {"key": {"shop": 1, "_fts": "text", "_ftsx": 1}, "weights": {"title": 1}}
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from phantomdb.frontends.document.collation import locale_of
from phantomdb.frontends.document.errors import CannotCreateIndex, CommandNotSupported
from phantomdb.frontends.document.indexes.labels import TEXT, Label, label_of
from phantomdb.frontends.document.storage.tables import DocumentTable
from phantomdb.frontends.document.values import Document, is_number, number_of
from phantomdb.plugin import IndexDefinition, document_search

OPTIONS = ("weights", "default_language", "language_override", "textIndexVersion")
WEIGHT_MAX = 99_999
VERSION = 3
WILDCARD = "$**"
_TEXT_KEYS = {"_fts": TEXT, "_ftsx": 1}


def is_text(document: Mapping[str, Any]) -> bool:
    return TEXT in document["key"].values()


def listed(document: Mapping[str, Any]) -> Document:
    """The key and the OPTIONS of a text index as list_indexes() gives them. It takes that form, too."""
    languages = document_search("a text index").languages
    key: Document = {}
    weights: Document = {}
    for path, kind in document["key"].items():
        if kind != TEXT:
            key[path] = kind
            continue
        if "_fts" in key and list(key)[-1] != "_ftsx":
            raise CannotCreateIndex("'text' fields in index must all be adjacent")
        key |= _TEXT_KEYS
        weights |= {} if path == "_fts" else {path: 1}
    if not isinstance(given := document.get("weights") or {}, Mapping) or not (weights := {**weights, **given}):
        raise CannotCreateIndex("the weights of a text index are an object that names fields")
    for path, weight in weights.items():
        if path != WILDCARD and any(step[:1] in ("", "$") for step in path.split(".")):
            raise CannotCreateIndex(f"Index key contains an illegal field name: {path!r}")
        if not (is_number(weight) and 1 <= float(number_of(weight)) <= WEIGHT_MAX):
            raise CannotCreateIndex(f"the weight of {path!r} must be a number from 1 to {WEIGHT_MAX}")
    language, override = document.get("default_language", "english"), document.get("language_override", "language")

    if not isinstance(language, str) or language.lower() not in languages:
        raise CannotCreateIndex(f"default_language is not valid; there are {', '.join(languages)}")
    if not isinstance(override, str) or override[:1] in ("", "$") or "." in override:
        raise CannotCreateIndex("language_override must be the name of a field")
    if document.get("textIndexVersion", VERSION) != VERSION:
        raise CommandNotSupported(f"create_index: only textIndexVersion {VERSION} is supported")
    return {
        "key": key,
        "weights": {path: int(number_of(weights[path])) for path in sorted(weights)},
        "default_language": language,
        "language_override": override,
        "textIndexVersion": VERSION,
        **({"sparse": True} if document.get("sparse") else {}),  # as every text index is
    }


def definition(table: DocumentTable, document: Mapping[str, object]) -> IndexDefinition:
    """The definition of IndexModel.document, without the options that all indexes have."""
    if not table.table.is_flexible:
        raise CommandNotSupported("create_index: use CREATE INDEX ... USING bm25 for a text index of a SQL table")
    if document.get("unique") or document.get("expireAfterSeconds") is not None:
        raise CommandNotSupported("create_index: a text index supports neither unique nor expireAfterSeconds")
    if locale_of(document.get("collation")):
        raise CannotCreateIndex("Index type 'text' does not support collation")
    for label in filter(None, map(label_of, table.table.indexes)):
        if label.type == TEXT:
            raise CannotCreateIndex(f'only one text index per collection allowed, found "{label.name}"')
    shown = listed(document)
    keys = tuple([path for path in shown["key"] if path not in _TEXT_KEYS])
    for path in keys:
        if shown["key"][path] not in (1, -1) or "$" in path or table.field_column(path) is None:
            raise CannotCreateIndex(f"beside texts, an index has only fields with 1 or -1, which {path!r} is not")

    library = document_search("a text index")
    name = f"mongodb.{library.languages[shown['default_language'].lower()]}"
    fields = {path: (name, name, weight) for path, weight in shown["weights"].items()}
    mapping = library.mapping((name, name, 1), fields, {}, shown["language_override"], keys)
    label = Label(TEXT, str(document["name"]), json.dumps(shown))
    return label.index_on(table.table, mapping=mapping)
