"""Pattern matching: LIKE, SIMILAR TO and regular expressions. pattern_syntax.py translates the patterns."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from types import EllipsisType
from typing import TYPE_CHECKING

from phantomdb.core._ext.support import require_thread
from phantomdb.query._ext.values import Staged
from phantomdb.query._ext.values.kernels import like, replace_matches, split_at_matches
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import scalar
from phantomdb.query.functions.text.duckdb_patterns import like_sql, match_sql, replace_sql, similar_sql, substring_sql
from phantomdb.query.functions.text.expressions import Expression
from phantomdb.query.functions.text.pattern_cache import cached
from phantomdb.query.functions.text.pattern_syntax import (
    LINEAR_PATTERN,
    like_test,
    regular_expression,
    similar_pattern,
    similar_substring,
)
from phantomdb.query.values import BOOL, INT, TEXT, array

if TYPE_CHECKING:
    import regex

    Match = regex.Match[str]

_Replacing = tuple[Expression, tuple[str | int, ...], int | None]  # the template, and the most matches

# -------------------------------------------------------------------- LIKE


def like_start(pattern: str, escape: str = "\\") -> str:
    """The text with which every match of a LIKE pattern begins."""
    prefix, letters = "", iter(pattern)
    for letter in letters:
        if letter in "%_":
            break
        prefix += next(letters, "") if letter == escape else letter
    return prefix


def like_end(pattern: str, escape: str = "\\") -> str | EllipsisType:
    """The first text after all that begin with like_start(); ... if no text comes after them."""
    start = like_start(pattern, escape).rstrip("\U0010ffff")
    if not start:
        return ...
    last = ord(start[-1]) + 1
    return start[:-1] + chr(0xE000 if last == 0xD800 else last)  # half a surrogate pair is not a character


def _compiled_like(is_case_blind: bool, pattern: str, escape: str = "\\") -> tuple[Callable[[str], object], bool]:
    if is_long := len(pattern) > LINEAR_PATTERN:
        require_thread()
    return like_test(pattern, escape, is_case_blind), is_long


def _not(function: Callable[..., bool]) -> Callable[..., bool]:
    return lambda *arguments: not function(*arguments)


for _names, _is_case_blind, _summary in (
    (("like", "~~"), False, "whether the text matches; % is any text, _ any character"),
    (("ilike", "~~*"), True, "LIKE that ignores case"),
):
    for _name in _names:
        _is_symbol = _name.startswith("~")
        _arguments = (TEXT, TEXT) if _is_symbol else (TEXT, TEXT, TEXT)
        scalar(
            _name,
            _arguments,
            BOOL,
            Staged(partial(like, False), partial(_compiled_like, _is_case_blind)),
            like_sql(_names[0].upper()),
            _summary,
            optional=len(_arguments) - 2,
            operation=Operation.OTHER if _is_case_blind else Operation.LIKE,
            is_linear=True,
            searches_text=True,
            sees_padding=True,
        )
        scalar(
            ("!" if _is_symbol else "not ") + _name,
            _arguments,
            BOOL,
            Staged(partial(like, True), partial(_compiled_like, _is_case_blind)),
            like_sql(f"NOT {_names[0].upper()}"),
            "the opposite of " + _name,
            optional=len(_arguments) - 2,
            is_linear=True,
            searches_text=True,
            sees_padding=True,
        )


scalar(
    "like prefix",
    (TEXT,),
    TEXT,
    lambda start: re.sub(r"[%_\\]", r"\\\g<0>", start) + "%",
    None,
    "the LIKE pattern for all texts with this start; for indexes",
    is_internal=True,
    shown_as="{0}",
)
scalar(
    "like start",
    (TEXT, TEXT),
    TEXT,
    like_start,
    None,
    "the start of all texts that match a LIKE pattern; for indexes",
    optional=1,
    is_internal=True,
    shown_as="prefix({0})",
)
scalar(
    "like end",
    (TEXT, TEXT),
    TEXT,
    like_end,
    None,
    "the first text after all that match a LIKE pattern; for indexes",
    optional=1,
    is_internal=True,
    shown_as="after_prefix({0})",
)

# -------------------------------------------------------------------- SIMILAR TO


def _similar(text: str, pattern: str, escape: str = "\\") -> bool:
    return similar_pattern(pattern, escape or None).fullmatch(text) is not None


scalar(
    "similar to",
    (TEXT, TEXT, TEXT),
    BOOL,
    _similar,
    similar_sql(is_negated=False),
    "whether the text matches an SQL regular expression",
    optional=1,
    is_long=True,
    searches_text=True,
    sees_padding=True,
)
scalar(
    "not similar to",
    (TEXT, TEXT, TEXT),
    BOOL,
    _not(_similar),
    similar_sql(is_negated=True),
    "the opposite of similar to",
    optional=1,
    is_long=True,
    searches_text=True,
    sees_padding=True,
)

# -------------------------------------------------------------------- regular expressions


def _match(flags: str, is_negated: bool) -> Staged:
    return Staged(
        lambda text, expression: (expression.search(text) is None) is is_negated,
        lambda pattern: regular_expression(pattern, flags, is_test=True),
    )


for _symbol, _flags, _summary in (
    ("~", "", "whether the text matches the regular expression"),
    ("~*", "i", "whether the text matches the regular expression, ignoring case"),
):
    scalar(
        _symbol,
        (TEXT, TEXT),
        BOOL,
        _match(_flags, False),
        match_sql(ignores_case=bool(_flags), is_negated=False),
        _summary,
        operation=Operation.OTHER if _flags else Operation.MATCH,
        is_long=True,
        searches_text=True,
        sees_padding=True,
        limits_itself=True,
    )
    scalar(
        "!" + _symbol,
        (TEXT, TEXT),
        BOOL,
        _match(_flags, True),
        match_sql(ignores_case=bool(_flags), is_negated=True),
        "the opposite of " + _symbol,
        is_long=True,
        searches_text=True,
        sees_padding=True,
        limits_itself=True,
    )


# -------------------------------------------------------------------- regexp_*


def _flags_without_g(name: str, flags: str) -> str:
    if "g" in flags:
        raise InvalidParameterValue(f'{name}() does not support the "global" option')
    return flags


def _positive(name: str, value: int, least: int = 1) -> int:
    if value < least:
        raise InvalidParameterValue(f'invalid value for parameter "{name}": {value}')
    return value


def _nth(text: str, pattern: str, start: int, n: int, flags: str) -> Match | None:
    expression = regular_expression(pattern, flags)
    matches = expression.matches(text, start - 1, n) if start - 1 <= len(text) else []
    return matches[-1] if len(matches) == n else None


def regexp_match(text: str, pattern: str, flags: str = "") -> list[str | None] | None:
    match = regular_expression(pattern, _flags_without_g("regexp_match", flags)).search(text)
    return None if match is None else list(match.groups()) or [match.group()]


def _regexp_count(text: str, pattern: str, start: int = 1, flags: str = "") -> int:
    expression = regular_expression(pattern, _flags_without_g("regexp_count", flags))
    return len(expression.matches(text, start - 1)) if _positive("start", start) - 1 <= len(text) else 0


def _regexp_instr(
    text: str, pattern: str, start: int = 1, n: int = 1, endoption: int = 0, flags: str = "", group: int = 0
) -> int:
    _positive("start", start)
    _positive("n", n)
    if endoption not in (0, 1):
        raise InvalidParameterValue(f'invalid value for parameter "endoption": {endoption}')
    _positive("subexpr", group, 0)
    match = _nth(text, pattern, start, n, _flags_without_g("regexp_instr", flags))
    if match is None or group > len(match.groups()):
        return 0
    position = match.end(group) if endoption else match.start(group)
    return position + 1


def _regexp_like(text: str, pattern: str, flags: str = "") -> bool:
    return regular_expression(pattern, _flags_without_g("regexp_like", flags), is_test=True).search(text) is not None


@cached
def _replacement(template: str, group_count: int) -> tuple[str | int, ...]:
    """Its texts, and the numbers of its groups: \\1 to \\9, and \\& for the whole match. \\\\ is a backslash."""
    meanings: dict[str, str | int] = {"\\\\": "\\", "\\&": 0}
    meanings |= {f"\\{number}": number if number <= group_count else "" for number in range(1, 10)}
    return tuple([meanings.get(piece, piece) for piece in re.split(r"(\\[1-9&\\])", template) if piece])


def _replacing(pattern: str, replacement: str, flags: str = "") -> _Replacing:
    if flags[:1].isdigit():
        raise InvalidParameterValue(f'invalid regular expression option: "{flags[0]}"')
    expression = regular_expression(pattern, flags)
    return expression, _replacement(replacement, expression.group_count), None if "g" in flags else 1


def _regexp_replace(text: str, replacing: _Replacing) -> str:
    expression, template, count = replacing
    return replace_matches(text, expression.matches(text, 0, count), template)


def _regexp_replace_from(text: str, pattern: str, replacement: str, start: int, n: int = 1, flags: str = "") -> str:
    _positive("start", start)
    _positive("n", n, 0)
    head, tail, expression = text[: start - 1], text[start - 1 :], regular_expression(pattern, flags)
    matches = expression.matches(tail, count=n or None)[max(n - 1, 0) :]
    return head + replace_matches(tail, matches, _replacement(replacement, expression.group_count))


def split_by(text: str, expression: Expression) -> list[str]:
    """The parts of the text between the matches."""
    return split_at_matches(text, expression.matches(text))


def _regexp_split_to_array(text: str, pattern: str, flags: str = "") -> list[str]:
    return split_by(text, regular_expression(pattern, _flags_without_g("regexp_split_to_array", flags)))


def _regexp_substr(text: str, pattern: str, start: int = 1, n: int = 1, flags: str = "", group: int = 0) -> str | None:
    _positive("start", start)
    _positive("n", n)
    _positive("subexpr", group, 0)
    match = _nth(text, pattern, start, n, _flags_without_g("regexp_substr", flags))
    return None if match is None or group > len(match.groups()) else match.group(group)


def _substring_by(text: str, expression: Expression) -> str | None:
    match = expression.search(text)
    return None if match is None else match[1 if expression.group_count else 0]


def _substring_similar(text: str, pattern: str, escape: str) -> str | None:
    match = similar_substring(pattern, escape or None).search(text)
    return None if match is None else match.group(1)


scalar(
    "regexp_match",
    (TEXT, TEXT, TEXT),
    array(TEXT),
    regexp_match,
    None,
    "the groups of the first match",
    optional=1,
    is_long=True,
    searches_text=True,
    limits_itself=True,
)
scalar(
    "regexp_count",
    (TEXT, TEXT, INT, TEXT),
    INT,
    _regexp_count,
    None,
    "the number of matches",
    optional=2,
    is_long=True,
    searches_text=True,
)
scalar(
    "regexp_instr",
    (TEXT, TEXT, INT, INT, INT, TEXT, INT),
    INT,
    _regexp_instr,
    None,
    "the position of the n-th match; 0 if there is none",
    optional=5,
    is_long=True,
    searches_text=True,
)
scalar(
    "regexp_like",
    (TEXT, TEXT, TEXT),
    BOOL,
    _regexp_like,
    match_sql(ignores_case=False, is_negated=False),
    "whether there is a match",
    optional=1,
    is_long=True,
    searches_text=True,
    limits_itself=True,
)
scalar(
    "regexp_replace",
    (TEXT, TEXT, TEXT, TEXT),
    TEXT,
    Staged(_regexp_replace, _replacing),
    replace_sql,
    "the text with the first match replaced; with flag g, all matches",
    optional=1,
    is_long=True,
    searches_text=True,
    limits_itself=True,
)
scalar(
    "regexp_replace",
    (TEXT, TEXT, TEXT, INT, INT, TEXT),
    TEXT,
    _regexp_replace_from,
    None,
    "the text with the n-th match from a position on replaced; 0 replaces all",
    optional=2,
    is_long=True,
    searches_text=True,
)
scalar(
    "regexp_split_to_array",
    (TEXT, TEXT, TEXT),
    array(TEXT),
    _regexp_split_to_array,
    None,
    "the parts between the matches",
    optional=1,
    is_long=True,
    searches_text=True,
    limits_itself=True,
)
scalar(
    "regexp_substr",
    (TEXT, TEXT, INT, INT, TEXT, INT),
    TEXT,
    _regexp_substr,
    None,
    "the n-th match",
    optional=4,
    is_long=True,
    searches_text=True,
)
scalar(
    "substring",
    (TEXT, TEXT),
    TEXT,
    Staged(_substring_by, regular_expression),
    substring_sql,
    "the first match, or its first group",
    is_long=True,
    is_not_longer=True,
    searches_text=True,
    limits_itself=True,
)
scalar(
    "substring",
    (TEXT, TEXT, TEXT),
    TEXT,
    _substring_similar,
    None,
    "the part between the separators of an SQL regular expression",
    is_long=True,
    is_not_longer=True,
    searches_text=True,
)
