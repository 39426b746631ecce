"""Expressions: strings and regular expressions. Positions count code points (CP) or bytes of UTF-8."""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable
from string import ascii_lowercase, ascii_uppercase
from typing import Any

from bson import Code

from phantomdb.frontends.document import values
from phantomdb.frontends.document.expressions.base import (
    CHECK,
    Compile,
    Evaluate,
    NamedArguments,
    Variables,
    compile_named,
    fail,
    is_null,
    named,
    need_room,
    need_text,
    need_whole,
    nullable,
    plain,
    special,
)
from phantomdb.frontends.document.filters.conjuncts import is_regex, option_flags
from phantomdb.frontends.document.operands import compile_pattern, truncated
from phantomdb.frontends.document.values import MISSING, Document
from phantomdb.query._ext.values.kernels import trim
from phantomdb.query.functions.text.expressions import Expression as RegularExpression
from phantomdb.query.functions.text.expressions import TimeLimit

# MongoDB changes the case of ASCII letters alone.
_UPPER, _LOWER = str.maketrans(ascii_lowercase, ascii_uppercase), str.maketrans(ascii_uppercase, ascii_lowercase)
_BLANKS = "\0 \t\n\v\f\r\u00a0\u1680" + "".join(map(chr, range(0x2000, 0x200B)))


def as_text(value: object, name: str) -> str:
    """A string, or another value as MongoDB's string functions read it: null is empty."""
    from phantomdb.frontends.document.expressions.dates import iso_text

    if is_null(value):
        return ""
    if isinstance(value, Code | str):
        return str(value)
    if isinstance(value, datetime.datetime):
        return iso_text(value)
    if values.is_number(value):
        from phantomdb.frontends.document.expressions.types import number_text

        return f"{value:g}" if isinstance(value, float) else number_text(value)
    raise fail(16007, f"can't convert from BSON type {values.type_name(value)} to String ({name})")


@nullable("$concat", 0, None, in_order=True)
def concat(*items: object) -> str:
    texts = [need_text(item, "$concat", 16702) for item in items]
    need_room("$concat", sum(map(len, texts)))
    return "".join(texts)


@plain("$toLower", 1)
def to_lower(value: object) -> str:
    return as_text(value, "$toLower").translate(_LOWER)


@plain("$toUpper", 1)
def to_upper(value: object) -> str:
    return as_text(value, "$toUpper").translate(_UPPER)


@plain("$strcasecmp", 2)
def strcasecmp(a: object, b: object) -> int:
    left, right = as_text(a, "$strcasecmp").translate(_UPPER), as_text(b, "$strcasecmp").translate(_UPPER)
    return (left > right) - (left < right)


@plain("$strLenCP", 1)
def str_len_cp(value: object) -> int:
    return len(need_text(value, "$strLenCP", 34471))


@plain("$strLenBytes", 1)
def str_len_bytes(value: object) -> int:
    return len(need_text(value, "$strLenBytes", 34473).encode())


@plain("$substrCP", 3)
def substr_cp(value: object, start: object, length: object) -> str:
    text = as_text(value, "$substrCP")
    first, count = need_whole(start, "$substrCP", 34450), need_whole(length, "$substrCP", 34452)
    if first < 0 or count < 0:
        raise fail(34455, "$substrCP: the starting index and the length must be non-negative integers")
    return text[first : first + count]


def _cut(value: object) -> object:
    """A number without its fraction; any other value as it is."""
    number = truncated(value)
    return value if number is None else number


def _substr_bytes(name: str) -> None:
    @plain(name, 3)
    def function(value: object, start: object, length: object) -> str:
        data = as_text(value, name).encode()
        first, count = need_whole(_cut(start), name, 16034), need_whole(_cut(length), name, 16035)
        if first < 0:
            raise fail(50752, f"{name}: starting index must be non-negative (got: {first})")
        end = len(data) if count < 0 else min(first + count, len(data))
        if first >= len(data):
            return ""
        for position, number in ((first, 28656), (end, 28657)):
            if position < len(data) and data[position] & 0xC0 == 0x80:
                raise fail(number, f"{name}: Invalid range, it begins or ends in the middle of a UTF-8 character")
        return data[first:end].decode()


_substr_bytes("$substr")
_substr_bytes("$substrBytes")


@nullable("$split", 2)
def split(text: Any, delimiter: Any) -> list[str]:
    need_text(text, "$split", 40085)
    if is_regex(delimiter):
        raise fail(40086, "$split by a regular expression is not supported")
    if not need_text(delimiter, "$split", 40086):
        raise fail(40087, "$split requires a non-empty separator")
    return list(text.split(delimiter))


def _bounds(start: object, end: object, length: int, name: str) -> tuple[int, int] | None:
    first = 0 if start is MISSING else need_whole(start, name, 40096)
    last = length if end is MISSING else need_whole(end, name, 40096)
    if first < 0 or last < 0:
        raise fail(40097, f"{name} requires non-negative positions, found: {first}, {last}")
    return (first, min(last, length)) if first <= length and last >= first else None


def _index_of(name: str, encode: bool) -> None:
    @plain(name, 2, 4)
    def function(value: object, part: object, start: object = MISSING, end: object = MISSING) -> int | None:
        if is_null(value):
            return None
        text, wanted = need_text(value, name, 40091), need_text(part, name, 40092)
        if encode:
            data, piece = text.encode(), wanted.encode()
            bounds = _bounds(start, end, len(data), name)
            return -1 if bounds is None else data.find(piece, *bounds)
        bounds = _bounds(start, end, len(text), name)
        return -1 if bounds is None else text.find(wanted, *bounds)


_index_of("$indexOfCP", False)
_index_of("$indexOfBytes", True)


def _trim(name: str, from_left: bool, from_right: bool) -> None:
    @named(name, "input", optional=("chars",))
    def function(arguments: NamedArguments) -> str | None:
        if is_null(arguments["input"]) or is_null(arguments.get("chars", "")):
            return None
        text = need_text(arguments["input"], name, 50699)
        letters = need_text(arguments.get("chars", _BLANKS), name, 50700)
        return trim(from_left, from_right, text, letters)


_trim("$trim", True, True)
_trim("$ltrim", True, False)
_trim("$rtrim", False, True)


def _replace(name: str, count: int) -> None:
    @named(name, "input", "find", "replacement")
    def function(arguments: dict[str, Any]) -> object:
        text, find, replacement = (arguments[key] for key in ("input", "find", "replacement"))
        for item in (text, find, replacement):
            if not is_null(item):
                need_text(item, name, 51746)
        if is_null(text) or is_null(find) or is_null(replacement):
            return None
        if len(replacement) > len(find):
            times = text.count(find) if count < 0 else 1
            need_room(name, len(text) + times * (len(replacement) - len(find)))
        return text.replace(find, replacement, count)


_replace("$replaceOne", 1)
_replace("$replaceAll", -1)


# -------------------------------------------------------------------- regular expressions


def _pattern(regex: Any, options: Any, name: str) -> RegularExpression | None:
    if not is_null(options):
        need_text(options, name, 51106)
    flags = option_flags(options, name) if not is_null(options) else 0
    if is_null(regex):
        return None
    if is_regex(regex):
        if flags and regex.flags & ~re.UNICODE:
            raise fail(51107, f"{name}: found regex option(s) specified in both 'regex' and 'option' fields")
        pattern = regex.pattern if isinstance(regex.pattern, str) else regex.pattern.decode()
        return compile_pattern(pattern, regex.flags | flags)
    return compile_pattern(need_text(regex, name, 51105), flags)


def _regex(
    name: str, otherwise: Callable[[], object]
) -> Callable[[Callable[[RegularExpression, str, TimeLimit | None], object]], None]:
    """Declares an operator by a function of regular expression, text and time limit. `otherwise`: the result if one of
    the first two is null."""

    def decorate(function: Callable[[RegularExpression, str, TimeLimit | None], object]) -> None:
        def compile_(argument: object, compile_expression: Compile) -> Evaluate:
            parts = compile_named(name, argument, ("input", "regex"), ("options",), compile_expression)
            used: tuple[object, RegularExpression | None] = (MISSING, None)  # mostly the same for all documents

            def evaluate(document: Document, variables: Variables) -> object:
                nonlocal used
                arguments = {key: part(document, variables) for key, part in parts.items()}
                text, regex, options = arguments["input"], arguments["regex"], arguments.get("options", MISSING)
                if not is_null(text):
                    need_text(text, name, 51104)
                wanted, expression = used
                if wanted != (regex, options):
                    expression = _pattern(regex, options, name)
                    used = (regex, options), expression
                if is_null(text) or expression is None:
                    return otherwise()
                return function(expression, text, variables.get(CHECK))

            return evaluate

        special(name)(compile_)

    return decorate


def _match_document(match: Any) -> Document:
    return {"match": match.group(), "idx": match.start(), "captures": list(match.groups())}


@_regex("$regexMatch", bool)
def regex_match(expression: RegularExpression, text: str, limit: TimeLimit | None) -> bool:
    return expression.search(text, limit) is not None


@_regex("$regexFind", type(None))
def regex_find(expression: RegularExpression, text: str, limit: TimeLimit | None) -> Document | None:
    match = expression.search(text, limit)
    return None if match is None else _match_document(match)


@_regex("$regexFindAll", list)
def regex_find_all(expression: RegularExpression, text: str, limit: TimeLimit | None) -> list[Document]:
    return [_match_document(match) for match in expression.matches(text, limit=limit)]
