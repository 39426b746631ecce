"""Takes the text of a `json` value apart without rewriting it, and converts it to and from a document."""

from collections.abc import Callable, Iterable
from typing import Any

def parts(text: str) -> list[str]:
    """The texts of an array's elements, or of an object's keys and values in turns. A scalar has none."""

def member(text: str, key: str) -> str | None:
    """The text of the last value that an object has for the key. None: it has no such key, or is no object."""

def read(text: str, number: Callable[[str], object], marked: Callable[[str], object]) -> Any:
    """The document that the text means. `number` reads a number that is negative, long or not whole; `marked` reads a
    scalar with its marks and encoding. Raises RecursionError."""

def keys_in_order(document: Iterable[str]) -> list[str]: ...
def write(document: object, sorts_keys: bool, other: Callable[[Any], str], depth_max: int = -1) -> str:
    """The text of a document, with a blank after each comma and colon. `sorts_keys`: into jsonb's order. `other` gives
    the text of a value that is no str, int, bool, None or container. Raises RecursionError, also beyond `depth_max`
    levels, unless that is negative."""
