"""Splits GraphQL text into tokens, by the lexical rules of its specification."""

from collections.abc import Callable

def lift(text: str, read: Callable[[str], str]) -> tuple[str, list[str | list[str]], int] | None:
    """(shape, constants, the number of tokens and comments). Strings are decoded; numbers stay as written. `read`
    decodes a string with escapes, or a block string. None: the text is not GraphQL. Errors of `read`."""

def starts(text: str) -> list[int]:
    """The offset, in characters, of each piece of a text that has a shape."""
