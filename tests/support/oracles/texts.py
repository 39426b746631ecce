"""The functions on text, by the methods of str."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from itertools import takewhile
from typing import AnyStr

from phantomdb.query.errors import InvalidParameterValue, NullValueNotAllowed, SubstringError
from phantomdb.query.functions.text.quoting import _parse_template, quote_ident, quote_literal
from phantomdb.query.values.lengths import LENGTH_MAX, limited


def both(first: str, second: str) -> str:
    if (length := len(first) + len(second)) > LENGTH_MAX:
        limited(length)
    return first + second


def _by_letter(change: Callable[[str], str]) -> Callable[[str], str]:
    def convert(text: str) -> str:
        changed = change(text)
        # the lower case of sigma depends on its position in the word
        if len(changed) == len(text) and "\u03c2" not in changed:
            return changed
        return "".join(new if len(new := change(letter)) == 1 else letter for letter in text)

    return convert


lower, upper = _by_letter(str.lower), _by_letter(str.upper)


def folded(text: str) -> str:
    """lower(), for comparing without case. It also takes the dot from İ, which lower() leaves as it always has."""
    return lower(text.replace("\N{LATIN CAPITAL LETTER I WITH DOT ABOVE}", "i"))


def initcap(text: str) -> str:
    letters, is_inside = [], False
    for letter in text:
        letters.append(lower(letter) if is_inside else upper(letter))
        is_inside = letter.isalnum()
    return "".join(letters)


def substring(text: AnyStr, start: int, length: int | None = None) -> AnyStr:
    """Works on texts and bytes. Positions before the first character use up `length`."""
    if length is None:
        return text[max(start, 1) - 1 :]
    if length < 0:
        raise SubstringError
    return text[start - 1 : start - 1 + length] if start > 0 else text[: max(start + length - 1, 0)]


def split_part(text: str, delimiter: str, n: int) -> str:
    if n == 0:
        raise InvalidParameterValue("field position must not be zero")
    parts = text.split(delimiter) if delimiter else [text]
    index = n - 1 if n > 0 else len(parts) + n
    return parts[index] if 0 <= index < len(parts) else ""


def _fill(fill: str, count: int) -> str:
    return (fill * (count // len(fill) + 1))[:count] if fill else ""


def lpad(text: str, length: int, fill: str = " ") -> str:
    limited(length if fill else 0)
    return text[:length] if 0 < length <= len(text) else "" if length <= 0 else _fill(fill, length - len(text)) + text


def rpad(text: str, length: int, fill: str = " ") -> str:
    limited(length if fill else 0)
    return text[:length] if 0 < length <= len(text) else "" if length <= 0 else text + _fill(fill, length - len(text))


def replace(text: str, old: str, new: str) -> str:
    if len(new) > len(old) > 0:
        limited(len(text) + text.count(old) * (len(new) - len(old)))
    return text.replace(old, new) if old else text


def concat_ws(writers):
    def concatenate(separator: str | None, *values: object) -> str | None:
        if separator is None:
            return None
        result = before = ""
        for at, value in enumerate(values):
            if value is not None:
                result += before + writers[at](value)
                before = separator
                limited(len(result))
        return result

    return concatenate


_FEW_CHARACTERS = 256


def trimmed(from_left: bool, from_right: bool, text: AnyStr, unwanted: AnyStr) -> AnyStr:
    """The text without the unwanted characters at its ends."""
    if len(unwanted) <= _FEW_CHARACTERS:
        text = text.lstrip(unwanted) if from_left else text
        return text.rstrip(unwanted) if from_right else text
    is_unwanted = set(unwanted).__contains__
    start = sum(1 for _ in takewhile(is_unwanted, text)) if from_left else 0
    removed = sum(1 for _ in takewhile(is_unwanted, reversed(text))) if from_right else 0
    return text[start : len(text) - removed]


def format_values(writers: Sequence[Callable[[object], str]], template: str | None, *values: object) -> str | None:
    """%s writes the value as text, %I as a name, %L as a literal. %n$ chooses the n-th value; a number or * sets the
    least width."""
    if template is None:
        return None
    parse = _parse_template
    specifiers, rest = parse(template, len(values))
    result = ""
    for before, kind, at, is_left, width, width_value in specifiers:
        if width_value is not None:
            given = values[width_value] or 0
            if not isinstance(given, int):
                raise InvalidParameterValue("the width of format() must be an integer")
            is_left, width = is_left or given < 0, abs(given)
        if values[at] is not None:
            text = writers[at](values[at])
            text = text if kind == "s" else quote_ident(text) if kind == "I" else quote_literal(text)
        elif kind == "I":
            raise NullValueNotAllowed("null values cannot be formatted as an SQL identifier")
        else:
            text = "NULL" if kind == "L" else ""
        if width:
            text = text.ljust(limited(width)) if is_left else text.rjust(limited(width))
        limited(len(result) + len(text))
        result += before + text
    return result + rest


def split(text: str | None, separator: str | None, null_text: str | None = None) -> list[str | None] | None:
    """The pieces of `text`. A separator that is NULL splits it into characters, an empty one not at all."""
    if text is None:
        return None
    if not text:
        return []
    pieces = list(text) if separator is None else text.split(separator) if separator else [text]
    return [None if piece == null_text else piece for piece in pieces]


def join_items(
    write: Callable[[object], str], items: list[object] | None, separator: str | None, null_text: str | None
) -> str | None:
    if items is None or separator is None:
        return None
    texts = [null_text if item is None else write(item) for item in items]
    return separator.join(text for text in texts if text is not None)


def replace_matches(text: str, matches: Sequence[re.Match[str]], template: tuple[str | int, ...]) -> str:
    pieces, last = [], 0
    for match in matches:
        pieces += (
            text[last : match.start()],
            *[match[piece] or "" if isinstance(piece, int) else piece for piece in template],
        )
        last = match.end()
    return "".join((*pieces, text[last:]))


def split_at_matches(text: str, matches: Sequence[re.Match[str]]) -> list[str]:
    parts, last = [], 0
    for match in matches:
        if match.end() == match.start() and match.start() in (last, len(text)):
            continue
        parts.append(text[last : match.start()])
        last = match.end()
    return [*parts, text[last:]]
