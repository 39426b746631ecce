"""Quoting of names and literals for SQL, format() and parse_ident()."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import NamedTuple

from phantomdb.query._ext.text import write_record
from phantomdb.query._ext.values.kernels import format_values
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, scalar
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import BOOL, INT, TEXT, Type, array, casts
from phantomdb.query.values.lengths import admit_template
from phantomdb.query.values.numbers import capped_int
from phantomdb.query.values.records import read_record

# Words that need quotes as names, with PostgreSQL's classes: reserved, not for columns, not for functions and types.
KEYWORDS = {
    word: kind
    for kind, words in {
        "R": """
        all analyse analyze and any array as asc asymmetric both case cast check collate column constraint create
        current_catalog current_date current_role current_time current_timestamp current_user default deferrable desc
        distinct do else end except false fetch for foreign from grant group having in initially intersect into lateral
        leading limit localtime localtimestamp not null offset on only or order placing primary references returning
        select session_user some symmetric table then to trailing true union unique user using variadic when where
        window with""",
        "T": """
        authorization binary collation concurrently cross current_schema freeze full ilike inner is isnull join left
        like natural notnull outer overlaps right similar tablesample verbose""",
        "C": """
        between bigint bit boolean char character coalesce dec decimal exists extract float greatest grouping inout int
        integer interval least national nchar none normalize nullif numeric out overlay position precision real row
        setof smallint substring time timestamp treat trim values varchar xmlattributes xmlconcat xmlelement xmlexists
        xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable""",
    }.items()
    for word in words.split()
}


def quote_ident(name: str) -> str:
    if name.isascii() and name.isidentifier() and name == name.lower() and name not in KEYWORDS:
        return name
    return '"' + name.replace('"', '""') + '"'


def quote_literal(text: str) -> str:
    quoted = "'" + text.replace("'", "''") + "'"
    return "E" + quoted.replace("\\", "\\\\") if "\\" in text else quoted


def _quote_any(types: Sequence[Type], value: object) -> str:
    return quote_literal(casts.cast(value, types[0], TEXT, True))


def _quote_nullable(types: Sequence[Type], value: object) -> str:
    return "NULL" if value is None else _quote_any(types, value)


scalar(
    "quote_ident", (TEXT,), TEXT, quote_ident, None, "the text quoted as a name in SQL, where needed", is_linear=True
)
scalar("quote_literal", (TEXT,), TEXT, quote_literal, None, "the text quoted as a literal in SQL", is_linear=True)
scalar(
    "quote_literal",
    (Like.ANY,),
    TEXT,
    _quote_any,
    None,
    "the value quoted as a literal in SQL",
    takes_types=True,
    writes_arguments=True,
    is_linear=True,
)
scalar(
    "quote_nullable",
    (TEXT,),
    TEXT,
    _quote_nullable,
    None,
    "the value quoted as a literal in SQL; NULL for NULL",
    takes_types=True,
    is_strict=False,
    is_stable_in_postgresql=True,
    writes_arguments=True,
    is_linear=True,
)
scalar(
    "quote_nullable",
    (Like.ANY,),
    TEXT,
    _quote_nullable,
    None,
    "the value quoted as a literal in SQL; NULL for NULL",
    takes_types=True,
    is_strict=False,
    is_stable_in_postgresql=True,
    writes_arguments=True,
    is_linear=True,
)

_SPECIFIER = pattern(r"%(?:(\d+)\$)?(-?)(\*(?:(\d+)\$)?|\d*)(.)?", re.DOTALL | re.ASCII)


class _Specifier(NamedTuple):
    """A place for a value in a template of format(), with the text before it. Values are counted from 0."""

    before: str
    kind: str
    value: int
    is_left: bool
    width: int
    width_value: int | None  # the value that gives the width


def _parse_template(template: str, count: int) -> tuple[list[_Specifier], str]:
    """The specifiers of a template for `count` values, and the text after the last."""
    admit_template(template.count("%"))
    specifiers, before, end, taken = [], "", 0, 0

    def take(number: str | None) -> int:
        nonlocal taken
        taken = taken + 1 if number is None else capped_int(number)
        if not taken:
            raise InvalidParameterValue("format specifies argument 0, but arguments are numbered from 1")
        if taken > count:
            raise InvalidParameterValue("too few arguments for format()")
        return taken - 1

    for match in _SPECIFIER.finditer(template):
        before += template[end : match.start()]
        end = match.end()
        number, minus, width, width_number, kind = match.groups()
        if match[0] == "%%":
            before += "%"
            continue
        if kind is None:
            raise InvalidParameterValue("unterminated format() type specifier")
        if kind not in "sIL":
            raise InvalidParameterValue(f'unrecognized format() type specifier "{kind}"')
        columns, width_value = (0, take(width_number)) if width.startswith("*") else (capped_int(width or "0"), None)
        specifiers.append(_Specifier(before, kind, take(number), bool(minus), columns, width_value))
        before = ""
    return specifiers, before + template[end:]


_cached_template = lru_cache(maxsize=256)(_parse_template)
_CACHED_CHARACTERS = 2000


def _parsed(template: str, count: int) -> tuple[list[_Specifier], str]:
    return (_cached_template if len(template) <= _CACHED_CHARACTERS else _parse_template)(template, count)


def _format(types: Sequence[Type]) -> Callable[..., str | None]:
    writers = tuple(map(casts.output_writer, types[1:]))
    return partial(format_values, _parsed, quote_ident, quote_literal, writers)


scalar(
    "format",
    (TEXT, Like.ANY),
    TEXT,
    _format,
    None,
    "a template with values filled in",
    is_variadic=True,
    is_strict=False,
    is_made_for_types=True,
    is_stable_in_postgresql=True,
    writes_arguments=True,
    limits_itself=True,
)


def parse_ident(text: str, is_strict: bool = True) -> list[str]:
    names: list[str] = []
    position = 0
    # A class with the range of all characters beyond ASCII would take milliseconds to compile.
    part = re.compile(r'\s*(?:"((?:[^"]|"")*)"|((?:[A-Za-z_]|[^\0-\x7f])(?:[\w$]|[^\0-\x7f])*))\s*', re.ASCII)
    while True:
        match = part.match(text, position)
        if match is None or match.group(1) == "":
            raise InvalidParameterValue(f'string is not a valid identifier: "{text}"')
        names.append(match.group(1).replace('""', '"') if match.group(1) is not None else match.group(2).lower())
        position = match.end()
        if text[position : position + 1] != ".":
            break
        position += 1
    if is_strict and position < len(text):
        raise InvalidParameterValue(f'string is not a valid identifier: "{text}"')
    return names


scalar("parse_ident", (TEXT, BOOL), array(TEXT), parse_ident, None, "the parts of a qualified name", optional=1)


def _record_field(text: str, position: int) -> str | None:
    fields = read_record(text)
    return fields[position] if position < len(fields) else None


scalar("record", (array(TEXT),), TEXT, write_record, None, "a row as text", is_internal=True, shown_as="ROW({0})")
scalar(
    "record field",
    (Like.ANY, INT),
    TEXT,
    _record_field,
    None,
    "the text of a field of a row, counted from 0",
    operation=Operation.ROW_FIELD,
    is_internal=True,
    shown_as="({0}).#{1}",
)
