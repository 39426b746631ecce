"""The functions on text. One whose result would be too long raises ProgramLimitExceeded."""

from collections.abc import Callable, Sequence
from typing import AnyStr, TypeAlias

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
    sets the least width. core/functions/text/quoting.py has `parse`."""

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

def like(
    test_of: Callable[[str, str, bool], Callable[[str], object]],
    most_linear: int,
    is_case_blind: bool,
    is_negated: bool,
    text: str,
    pattern: str,
    escape: str = "\\",
) -> bool:
    """`test_of` compiles (pattern, escape, is_case_blind). A pattern longer than `most_linear` needs a thread."""

def has_part(part: str, text: str) -> bool: ...
def apply_folded(test: Callable[[str], object], text: str) -> object: ...
