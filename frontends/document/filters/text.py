"""The operator $text: its argument, and its place in a filter. search/text.py runs it.

'tea pot "green tea" -cup -"tea bag"'      any of the words, all of the phrases, and nothing that is negated
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from msgspec import Struct

from phantomdb.frontends.document.errors import BadValue, ExpressionError, TypeMismatch, check_text
from phantomdb.frontends.document.values import type_name
from phantomdb.plugin import document_search

_OPTIONS = {"$search": "string", "$language": "string", "$caseSensitive": "bool", "$diacriticSensitive": "bool"}
_PIECE = re.compile(r'(?:"[^"]*"|\S)+')  # a minus in front negates all of it
_PHRASE = re.compile(r'"([^"]*)"')


class TextQuery(Struct, frozen=True):
    words: str  # also those of the phrases
    phrases: list[str]
    denied_words: str
    denied_phrases: list[str]
    language: str | None
    keeps_case: bool
    keeps_diacritics: bool


def text_query(argument: object) -> TextQuery:
    if not isinstance(argument, Mapping):
        raise BadValue("$text expects an object")
    if "$search" not in argument:
        raise ExpressionError(4, '$text: Missing expected field "$search"')
    for name, value in argument.items():
        if name not in _OPTIONS:
            raise BadValue(f"extra fields in $text: {name}")
        if type_name(value) != _OPTIONS[name]:
            raise TypeMismatch(f'"{name}" had the wrong type. Expected {_OPTIONS[name]}, found {type_name(value)}')
    language = argument.get("$language")
    languages = document_search("$text").languages
    if language is not None and language.lower() not in languages:
        raise BadValue(f'unsupported language: "{language}"; there are {", ".join(languages)}')
    check_text(argument["$search"])
    pieces = _PIECE.findall(argument["$search"])
    wanted = " ".join([piece for piece in pieces if piece[0] != "-"])
    denied = " ".join([piece[1:] for piece in pieces if piece[0] == "-"])
    return TextQuery(
        wanted,
        _PHRASE.findall(wanted),
        _PHRASE.sub(" ", denied),
        _PHRASE.findall(denied),
        None if language is None else languages[language.lower()],
        argument.get("$caseSensitive", False),
        argument.get("$diacriticSensitive", False),
    )


def uses_text(filter_: object) -> bool:
    """Whether a filter, which need not be valid, has $text."""
    if not isinstance(filter_, (dict, Mapping)):
        return False
    for name in ("$and", "$or"):
        if isinstance(clauses := filter_.get(name), (list, tuple)) and any(map(uses_text, clauses)):
            return True
    return "$text" in filter_


def without_text(filter_: Mapping[str, Any]) -> Mapping[str, object] | None:
    """What a valid filter asks of a document that its $text does not find; None: no such document matches."""
    if "$text" in filter_:
        return None
    rest = dict(filter_)
    for name in filter_.keys() & {"$and", "$or"}:
        rest[name] = [clause for clause in map(without_text, filter_[name]) if clause is not None]
        if len(rest[name]) < (len(filter_[name]) if name == "$and" else 1):
            return None
    return rest
