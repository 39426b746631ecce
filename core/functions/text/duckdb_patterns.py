"""DuckDB's SQL for regular expressions, for constant patterns that its library, RE2, reads as we do.

Those have plain characters, brackets of them, groups, alternatives, anchors and greedy quantifiers. RE2 knows \\d, \\w
and the cases of letters otherwise outside ASCII, so with these the definition gets the texts that are not ASCII.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.core.errors.statements import QueryError
from phantomdb.core.functions.duckdb_sql import PYTHON, once, text_of
from phantomdb.core.functions.text.pattern_syntax import regular_expression
from phantomdb.core.support.pattern import pattern
from phantomdb.core.values import Type

SqlWriter = Callable[[Sequence[str], Sequence[Type], Type], str | None]

_CHARACTERS_MAX = 500
_ESCAPE = r"\\[dDwW!-/:-@\[-^`{-~]"
_MEMBER = r"[a-z]-[a-z]|[A-Z]-[A-Z]|[0-9]-[0-9]|[ -,./0-9;-Z_-{}]|\\[dw.\-/]"
_ATOM = rf"[ -'\,\-./0-9:->@-Z_-z~]|{_ESCAPE}|\[\^?(?:{_MEMBER})+-?\]"
_COMMON = pattern(rf"(?:(?:{_ATOM})(?:[*+?]|\{{\d\d?(?:,\d?\d?)?\}})?|\((?:\?:)?|\)[*+?]?|[|^$])+")
_OF_ASCII = pattern(r"\\[dDwW]")
_LITERAL_PART = pattern(rf"{_ESCAPE}|\[\^?(?:{_MEMBER})+-?\]")
_REPLACEMENT = pattern(r"(?:[^\\]|\\[1-9])*")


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
        if (source := _common(arguments[1])) is None:
            return None
        return _for_its_texts(
            arguments,
            lambda text: f"({'NOT ' * is_negated}regexp_matches({text}, {arguments[1]}, 's{'i' * ignores_case}'))",
            needs_ascii=ignores_case or _OF_ASCII.search(source) is not None,
        )

    return to_sql


def replace_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
    """Writes DuckDB's SQL for regexp_replace() of the first match. RE2 takes the first alternative that fits, and we
    take the longest; both are the same without alternatives and optional groups, or if the match reaches to the end."""
    if len(arguments) != 3 or (source := _common(arguments[1])) is None:
        return None
    operators, replacement = _LITERAL_PART.sub("x", source), text_of(arguments[2])
    if replacement is None or not _REPLACEMENT.fullmatch(replacement):
        return None
    is_one_match = "|" not in operators and (")?" not in operators or operators.endswith("$"))
    named = [int(part[0]) for part in replacement.split("\\")[1:]]
    group_count = operators.count("(") - operators.count("(?:")
    if not is_one_match or ")*" in operators or ")+" in operators or max(named, default=0) > group_count:
        return None
    if len(named) > 1:  # the definition limits the length of its result
        return None
    return _for_its_texts(
        arguments,
        lambda text: f"regexp_replace({text}, {arguments[1]}, {arguments[2]}, 's')",
        needs_ascii=_OF_ASCII.search(source) is not None,
    )
