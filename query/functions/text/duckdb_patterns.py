"""DuckDB's SQL for LIKE, and for the constant regular expressions, also of SIMILAR TO, that its RE2 reads as we do.

Those have plain characters, brackets of them, groups, alternatives, anchors and greedy quantifiers. RE2 knows \\d, \\w
and the cases of letters otherwise outside ASCII, so with these the definition gets the texts that are not ASCII.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query.errors import QueryError
from phantomdb.query.functions.duckdb_sql import ASCII, PYTHON, SHORT_TEXT, fast, once, text_of
from phantomdb.query.functions.text.pattern_syntax import regular_expression
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import Type

SqlWriter = Callable[[Sequence[str], Sequence[Type], Type], str | None]

_CHARACTERS_MAX = 500
_ESCAPE = r"\\[dDwW!-/:-@\[-^`{-~]"
_MEMBER = r"[a-z]-[a-z]|[A-Z]-[A-Z]|[0-9]-[0-9]|[ -,./0-9;-Z_-{}]|\\[dw.\-/]"
_ATOM = rf"[ -'\,\-./0-9:->@-Z_-z~]|{_ESCAPE}|\[\^?(?:{_MEMBER})+-?\]"
_COMMON = pattern(rf"(?:(?:{_ATOM})(?:[*+?]|\{{\d\d?(?:,\d?\d?)?\}})?|\((?:\?:)?|\)[*+?]?|[|^$])+")
_OF_ASCII = pattern(r"\\[dDwW]")
_LITERAL_PART = pattern(rf"{_ESCAPE}|\[\^?(?:{_MEMBER})+-?\]")
_REPLACEMENT = pattern(r"(?:[^\\]|\\[1-9])*")
_SIMILAR_PART = pattern(r"\[[^]]*\]?|\\?.")
_OF_SIMILAR = {"%": ".*", "_": ".", "(": "(?:", ".": r"\.", "^": r"\^", "$": r"\$"}
_LIKE_ESCAPES = ("", *"\\/!#^|~=$")


def like_sql(operator: str) -> SqlWriter:
    """Returns the writer of DuckDB's SQL for LIKE, ILIKE, or one of them after NOT. It leaves ESCAPE out wherever it
    can, since DuckDB optimizes a plain LIKE."""

    def to_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
        source, escape = text_of(arguments[1]), text_of(arguments[2]) if len(arguments) > 2 else "\\"
        if escape is None or escape not in _LIKE_ESCAPES:
            return None
        value = f"{{0}} {operator} {{1}}"
        tests = [ASCII, ASCII.format("{1}")] if "ILIKE" in operator else []
        if escape and (source is None or escape in source):
            value = f"CASE WHEN contains({{1}}, '{escape}') THEN {value} ESCAPE '{escape}' ELSE {value} END"
            tests.append(f"NOT suffix({{1}}, '{escape}')")  # which may be an error
        if not tests:
            return f"({value.format(*arguments)})"
        return fast(" AND ".join(tests), f"({value})")(arguments, types, result)

    return to_sql


def _common(argument: str) -> str | None:
    """The pattern of an argument, if it is such a constant, and valid."""
    source = text_of(argument)
    if source is None or len(source) > _CHARACTERS_MAX or not _COMMON.fullmatch(source):
        return None
    try:
        regular_expression(source, is_test=True)
    except QueryError:
        return None
    return source


def _for_its_texts(arguments: Sequence[str], native: Callable[[str], str], *, needs_ascii: bool) -> str:
    def body(names: Sequence[str]) -> str:
        (text,) = names
        defined = f"{PYTHON}({', '.join([text, *arguments[1:]])})"
        return f"CASE WHEN (strlen({text}) = length({text})) IS NOT FALSE THEN {native(text)} ELSE {defined} END"

    return once(arguments[:1], body) if needs_ascii else native(arguments[0])


def match_sql(*, ignores_case: bool, is_negated: bool) -> SqlWriter:
    """Returns the writer of DuckDB's SQL for the operators ~, ~*, !~ and !~*."""

    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
        if len(arguments) > 2 or (source := _common(arguments[1])) is None:
            return None
        return _for_its_texts(
            arguments,
            lambda text: f"({'NOT ' * is_negated}regexp_matches({text}, {arguments[1]}, 's{'i' * ignores_case}'))",
            needs_ascii=ignores_case or _OF_ASCII.search(source) is not None,
        )

    return to_sql


def similar_sql(*, is_negated: bool) -> SqlWriter:
    """Returns the writer of DuckDB's SQL for SIMILAR TO. The definition gets a pattern in which an escape does more
    than to make % or _ plain."""

    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
        source, escape = text_of(arguments[1]), text_of(arguments[2]) if len(arguments) > 2 else "\\"
        if source is None or escape != "\\":
            return None
        if any(escape in part and part not in (r"\%", r"\_") for part in _SIMILAR_PART.findall(source)):
            return None
        regular = _SIMILAR_PART.sub(lambda part: _OF_SIMILAR.get(part[0], part[0].lstrip("\\")), arguments[1])
        if _common(regular) is None:
            return None
        return f"({'NOT ' * is_negated}regexp_full_match({arguments[0]}, {regular}, 's'))"

    return to_sql


def _group_count(source: str) -> int | None:
    """The number of a pattern's groups. None: RE2 may find another match than we do. It takes the first alternative
    that fits, and we take the longest; both are the same without alternatives and optional groups, or if the match
    reaches to the end."""
    operators = _LITERAL_PART.sub("x", source)
    if "|" in operators or ")*" in operators or ")+" in operators or (")?" in operators and operators[-1] != "$"):
        return None
    return operators.count("(") - operators.count("(?:")


def replace_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
    """Writes DuckDB's SQL for regexp_replace(). What may multiply the length of a text is left to the definition, which
    limits it. So are all matches of a pattern that can be empty, which RE2 counts otherwise."""
    source, replacement = _common(arguments[1]), text_of(arguments[2])
    flags = text_of(arguments[3]) if len(arguments) > 3 else ""
    if source is None or replacement is None or flags not in ("", "g") or not _REPLACEMENT.fullmatch(replacement):
        return None
    named, group_count = [int(part[0]) for part in replacement.split("\\")[1:]], _group_count(source)
    if group_count is None or max(named, default=0) > group_count or len(named) > 1:
        return None
    if flags and (len(replacement) > SHORT_TEXT or regular_expression(source, is_test=True).search("")):
        return None
    return _for_its_texts(
        arguments,
        lambda text: f"regexp_replace({text}, {arguments[1]}, {arguments[2]}, 's{flags}')",
        needs_ascii=_OF_ASCII.search(source) is not None,
    )


def substring_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
    """Writes DuckDB's SQL for substring(text FROM pattern). DuckDB gives an empty text where nothing matches."""
    if (source := _common(arguments[1])) is None or ")?" in source or (group_count := _group_count(source)) is None:
        return None
    template = "CASE WHEN regexp_matches({0}, {1}, 's') THEN regexp_extract({0}, {1}, {2}, 's') END"
    return _for_its_texts(
        arguments, lambda text: template.format(text, arguments[1], min(1, group_count)), needs_ascii=True
    )
