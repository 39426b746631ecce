"""Splits SQL text into tokens, by PostgreSQL's lexical rules."""

from decimal import Decimal

WORD: int
NAME: int
TEXT: int
ESCAPED: int
NUMBER: int
PARAMETER: int
OPERATOR: int
MARK: int
ROW_VALUE: str

def tokens(text: str) -> list[tuple[int, int, int]]:
    """(kind, start, stop) of each token, in bytes of UTF-8. An unterminated one runs to the end of the text."""

def statements(text: str) -> list[tuple[int, int]]:
    """(start, stop) of each statement, without the semicolon and the blanks and comments around it, in bytes of
    UTF-8."""

def constants(text: str) -> list[tuple[int, int]]:
    """(start, stop) of each constant that lift() would take out, if there are no rows, in bytes of UTF-8."""

def lists(text: str, least: int) -> list[tuple[int, int, list[int | Decimal | str | bool | None]]]:
    """(start, stop, items) of each list after IN that consists of at least `least` constants: without its parentheses,
    in bytes of UTF-8."""

def lift(
    text: str, *, of_parameters: bool = False
) -> tuple[str, list[int | Decimal | str], list[tuple[int | Decimal | str | bool | None, ...]] | None] | None:
    """(shape, constants, rows). `rows`: the constants of each row of an INSERT, if it has several that differ in
    nothing else, and no other constants. `of_parameters`: the rows have parameters instead, and `rows` their numbers.
    None: the text has no shape."""
