"""The functions that take a configuration: they make vectors, queries and headlines of texts and of JSON documents.

Each has a twin without that argument, which uses the setting default_text_search_config.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from json import JSONDecoder
from typing import Any

from phantomdb.query import context
from phantomdb.query.catalog.search_configurations import PARSER, PARSER_OID, UNACCENT, bare_name
from phantomdb.query.errors import InvalidParameterValue, UndefinedObject
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.functions.registry import FunctionKind, Overload, Volatility, register, resolve, scalar
from phantomdb.query.library._ext.text_search import lower
from phantomdb.query.library._ext.text_search import tokens as split
from phantomdb.query.library.text_search import query_syntax, tokens
from phantomdb.query.library.text_search.configurations import Configuration, configuration, dictionary
from phantomdb.query.library.text_search.ranks import matches
from phantomdb.query.library.types.text_search.types import REGCONFIG, REGDICTIONARY, TSQUERY, TSVECTOR
from phantomdb.query.values import BOOL, INT, JSON, JSON_TEXT, OID, TEXT, Type, array
from phantomdb.query.values.json import read_json, scalar_text, write_json
from phantomdb.query.values.json_text import unmarked

SETTING, DEFAULT = "default_text_search_config", "pg_catalog.english"
_JSON_TOKEN = re.compile(r'\s*+(?:("(?:[^"\\]++|\\.)*+")(\s*+:)?|([^\s"\[\]{},]++)|(\S))')
_JSON_PARTS = frozenset({"key", "string", "numeric", "boolean"})
_REMEMBERED_CHARACTERS_MAX = 1000


def default_name() -> str:
    settings = context.current().configuration
    name: str = REGCONFIG.data_type.parse((None if settings is None else settings.show(SETTING)) or DEFAULT)
    return name


def _define(
    name: str, arguments: tuple[Type, ...], result: Type, python: Callable[..., object], summary: str, **more: Any
) -> None:
    """Registers a function twice: with a configuration, and with the default one. `python` takes the name of a
    configuration first."""
    scalar(name, (REGCONFIG, *arguments), result, python, None, summary, **more)
    by_default = lambda *values: python(default_name(), *values)
    scalar(
        name,
        arguments,
        result,
        by_default,
        None,
        summary,
        volatility=Volatility.STABLE,
        depends_on=Source.LANGUAGE,
        **more,
    )


# -------------------------------------------------------------------- vectors and queries


def _to_tsvector(name: str, text: str) -> bytes:
    return configuration(name).tsvector(text)


def _remembered(read: Callable[[Configuration, str], bytes]) -> Callable[[str, str], bytes]:
    """A statement may ask for the same query at each of its rows."""
    cached = lru_cache(maxsize=256)(read)
    return lambda name, text: (cached if len(text) <= _REMEMBERED_CHARACTERS_MAX else read)(configuration(name), text)


_plain_query = _remembered(query_syntax.plainto_tsquery)

_define("to_tsvector", (TEXT,), TSVECTOR, _to_tsvector, "the lexemes of a text, with their positions")
_define("plainto_tsquery", (TEXT,), TSQUERY, _plain_query, "a query for all words of a text", is_long=True)
for _read, _summary in (
    (query_syntax.to_tsquery, "a query of words that are joined by &, |, ! and <->"),
    (query_syntax.phraseto_tsquery, "a query for the words of a text in their order"),
    (query_syntax.websearch_to_tsquery, 'a query of any text: words, "phrases", or, -word'),
):
    _define(_read.__name__, (TEXT,), TSQUERY, _remembered(_read), _summary, is_long=True)
for _right, _query in ((TSQUERY, lambda query: query), (TEXT, lambda text: _plain_query(default_name(), text))):
    scalar(
        "@@",
        (TEXT, _right),
        BOOL,
        partial(lambda query_of, text, query: matches(_to_tsvector(default_name(), text), query_of(query)), _query),
        None,
        "whether a text matches a query, by the default configuration",
        volatility=Volatility.STABLE,
        operation=Operation.TEXT_MATCH,
        is_long=True,
    )
scalar(
    "get_current_ts_config",
    (),
    REGCONFIG,
    default_name,
    None,
    f"the configuration that {SETTING} names",
    volatility=Volatility.STABLE,
)


# -------------------------------------------------------------------- JSON


def _json_parts(text: str) -> Iterator[tuple[str, str]]:
    """The tokens of a JSON text as they are written, each with its kind: one of _JSON_PARTS, or ""."""
    for string, colon, word, sign in _JSON_TOKEN.findall(text):
        if string:
            yield "key" if colon else "string", string
        else:
            yield "boolean" if word in ("true", "false") else "" if word in ("", "null") else "numeric", word or sign


def _wanted_parts(wanted: object) -> frozenset[str]:
    names = wanted if isinstance(wanted, list) else [wanted]
    if not all(isinstance(name, str) and name.lower() in {"all", *_JSON_PARTS} for name in names):
        raise InvalidParameterValue(
            'wrong flag in flag array; there are "string", "numeric", "boolean", "key" and "all"'
        )
    found = frozenset(str(name).lower() for name in names)
    return _JSON_PARTS if "all" in found else found


_string_of: Callable[[str], str] = JSONDecoder().decode


def _json_to_tsvector(text_of: Callable[[Any], str], name: str, document: object, wanted: object = "string") -> bytes:
    kinds = _wanted_parts(wanted)
    parts = [written for kind, written in _json_parts(text_of(document)) if kind in kinds]
    return configuration(name).tsvector_of_all([_string_of(part) if part[0] == '"' else part for part in parts])


_define("to_tsvector", (JSON,), TSVECTOR, partial(_json_to_tsvector, write_json), "the lexemes of a document's strings")
_define(
    "to_tsvector", (JSON_TEXT,), TSVECTOR, partial(_json_to_tsvector, unmarked), "the lexemes of a document's strings"
)
for _name, _type, _text_of in (("jsonb_to_tsvector", JSON, write_json), ("json_to_tsvector", JSON_TEXT, unmarked)):
    _define(
        _name,
        (_type, JSON),
        TSVECTOR,
        partial(_json_to_tsvector, _text_of),
        "the lexemes of the strings, numbers, booleans or keys of a document",
    )


# -------------------------------------------------------------------- headlines


def _headline(name: str, text: str, query: bytes, options: str = "") -> str:
    from phantomdb.query.library.text_search.headlines import headline, options_of

    return headline(configuration(name), text, query, options_of(options), context.current().check)


def _json_headline(name: str, document: str, query: bytes, options: str = "") -> str:
    return "".join(
        scalar_text(_headline(name, _string_of(written), query, options))
        if kind == "string"
        else written + ":" * (kind == "key")
        for kind, written in _json_parts(unmarked(document))
    )


def _jsonb_headline(name: str, document: object, query: bytes, options: str = "") -> object:
    return read_json(_json_headline(name, write_json(document), query, options))


for _type, _python in ((TEXT, _headline), (JSON, _jsonb_headline), (JSON_TEXT, _json_headline)):
    _define(
        "ts_headline",
        (_type, TSQUERY, TEXT),
        _type,
        _python,
        "a passage of a text, or of each string of a document, with the hits of a query marked",
        optional=1,
        is_long=True,
    )


# -------------------------------------------------------------------- the steps of an analysis


def _lexize(name: str, word: str) -> list[str] | None:
    if name == UNACCENT:
        plain = resolve(UNACCENT, [TEXT]).overload.python(word)
        return None if plain == word else [plain]
    lexeme = dictionary(name).stem(lower(word))
    return [lexeme] if lexeme else []


def _require_parser(parser: str | int) -> None:
    if parser != PARSER_OID and bare_name(str(parser)) != PARSER:
        raise UndefinedObject(f'text search parser "{parser}" does not exist; there is only "{PARSER}"')


def _parse(parser: str | int, text: str) -> list[tuple[int, str]]:
    _require_parser(parser)
    return split(text)


def _token_types(parser: str | int) -> list[tuple[int, str, str]]:
    _require_parser(parser)
    return [(kind, *names) for kind, names in tokens.KINDS.items()]


def _debug(name: str, text: str) -> Iterator[tuple[object, ...]]:
    """A token is shown with the first dictionary that knows it, as in PostgreSQL even if that only passes it on."""
    chains = dict(configuration(name).mappings)
    for kind, token in split(text):
        chain = list(chains.get(kind, ()))
        known = [(used, lexemes) for used in chain if (lexemes := _lexize(used, token)) is not None]
        yield *tokens.KINDS[kind], token, chain, *(known[0] if known else (None, None))


def _table(name: str, arguments: tuple[Type, ...], rows: Callable[..., object], summary: str, **columns: Type) -> None:
    listed = tuple(columns.items())
    register(
        Overload(
            name,
            FunctionKind.TABLE,
            arguments,
            TEXT,
            rows,
            summary=summary,
            columns=listed,
            volatility=Volatility.STABLE,
        )
    )


scalar(
    "ts_lexize",
    (REGDICTIONARY, TEXT),
    array(TEXT),
    _lexize,
    None,
    "a word's lexeme; none for a stop word",
    operation=Operation.LEXIZE,
)
for _type in (TEXT, OID):
    _table("ts_parse", (_type, TEXT), _parse, "a row for each token of a text", tokid=INT, token=TEXT)
    _table(
        "ts_token_type", (_type,), _token_types, "a row for each kind of token", tokid=INT, alias=TEXT, description=TEXT
    )
for _arguments, _rows in (((REGCONFIG, TEXT), _debug), ((TEXT,), lambda text: _debug(default_name(), text))):
    _table(
        "ts_debug",
        _arguments,
        _rows,
        "a row for each token of a text, with its dictionary and its lexeme",
        alias=TEXT,
        description=TEXT,
        token=TEXT,
        dictionaries=array(REGDICTIONARY),
        dictionary=REGDICTIONARY,
        lexemes=array(TEXT),
    )
