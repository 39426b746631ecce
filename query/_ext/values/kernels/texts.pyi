"""The functions on text. One whose result would be too long raises ProgramLimitExceeded."""

from collections.abc import Callable, Iterable, Sequence
from typing import AnyStr, TypeAlias

from regex import Match

_Writer: TypeAlias = Callable[[object], str]

def concatenate(first: str, second: str) -> str: ...
def concatenate_values(write_first: _Writer, write_second: _Writer, first: object, second: object) -> str: ...
def concat_ws(writers: tuple[_Writer, ...], separator: str | None, *values: object) -> str | None:
    """`writers` has the function for each value. NULLs are left out."""

def format_values(
    parse: Callable[[str, int], tuple[Sequence[tuple[str, str, int, bool, int, int | None]], str]],
    quote_ident: Callable[[str], str],
    quote_literal: Callable[[str], str],
    writers: tuple[_Writer, ...],
    template: str | None,
    *values: object,
) -> str | None:
    """format(): %s writes the value as text, %I as a name, %L as a literal. %n$ chooses the n-th value; a number or *
    sets the least width. query/functions/text/quoting.py has `parse`."""

def lower(text: str) -> str: ...
def upper(text: str) -> str: ...
def initcap(text: str) -> str: ...
def folded(text: str) -> str:
    """lower(), for comparing without case. It also takes the dot from İ, which lower() leaves as it always has."""

def substring(text: AnyStr, start: int, length: int | None = None) -> AnyStr:
    """Positions before the first character use up `length`."""

def left(text: str, n: int) -> str: ...
def right(text: str, n: int) -> str: ...
def position(text: str, sought: str) -> int: ...
def split_part(text: str, delimiter: str, n: int) -> str: ...
def lpad(text: str, length: int, fill: str = " ") -> str: ...
def rpad(text: str, length: int, fill: str = " ") -> str: ...
def replace(text: str, old: str, new: str) -> str: ...
def trim(from_left: bool, from_right: bool, text: AnyStr, unwanted: AnyStr = ...) -> AnyStr:
    """The text without the unwanted characters, or blanks, at its ends."""

def join_items(
    write: Callable[[object], str], items: Iterable[object] | None, separator: str | None, null_text: str | None = None
) -> str | None:
    """array_to_string()."""

def split(text: str | None, separator: str | None, null_text: str | None = None) -> list[str | None] | None:
    """The pieces of `text`. A separator that is NULL splits it into characters, an empty one not at all."""

def replace_matches(text: str, matches: Iterable[Match[str]], template: tuple[str | int, ...]) -> str:
    """`template` has texts, and the numbers of groups."""

def split_at_matches(text: str, matches: Iterable[Match[str]]) -> list[str]:
    """An empty match at the end of the text, or right after another match, does not count."""

def like(is_negated: bool, text: str, compiled: tuple[Callable[[str], object], bool]) -> bool:
    """`compiled`: the test of a pattern, and whether that is too long for an inline run."""

def has_end(side: int, part: str, text: str) -> bool:
    """Whether the text begins (side -1) or ends (1) with the part."""

def has_part(part: str, text: str) -> bool: ...
def apply_folded(test: Callable[[str], object], text: str) -> object: ...
