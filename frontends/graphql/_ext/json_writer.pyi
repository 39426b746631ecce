"""Writes rows as JSON, following a shape that is built once."""

from collections.abc import Callable, Iterable
from typing import Any, Final

# How a value is written.
BOOLEAN: Final[int]
INTEGER: Final[int]
QUOTED_INTEGER: Final[int]  # "9007199254740993": of more digits than a JavaScript number keeps
FLOAT: Final[int]
TEXT: Final[int]
QUOTED: Final[int]  # a string with the text that `function` gives
WRITTEN: Final[int]  # the JSON text that `function` gives

class NotFinite(ValueError):
    """JSON has no NaN and no infinity."""

class TooLong(OverflowError):
    """The text has passed the size that the caller allows."""

class NullValue(ValueError):
    """A None where null is not allowed."""

class JsonShape:
    """How a value that is not None is written."""

class ValueShape(JsonShape):
    """One value; `form` is one of the constants above."""

    def __init__(self, form: int, function: Callable[[Any], str] | None = None) -> None: ...

class ConstantShape(JsonShape):
    """The same JSON text for any value."""

    def __init__(self, text: str) -> None: ...

class ConvertedShape(JsonShape):
    """Writes the result of `function` as `shape`; an exception becomes the error at this path."""

    def __init__(self, function: Callable[[Any], object], shape: JsonShape, is_nullable: bool) -> None: ...

class ChoiceShape(JsonShape):
    """A tagged union: (index, value) is written as the shape of that index writes the value."""

    def __init__(self, shapes: Iterable[JsonShape]) -> None: ...

class ObjectShape(JsonShape):
    """A row as an object. `members`: (name; the value's position in the row, or -1 for the row itself; a position whose
    None makes the member null, or -1; its shape; whether it may be null)."""

    def __init__(self, members: Iterable[tuple[str, int, int, JsonShape, bool]]) -> None: ...

class ListShape(JsonShape):
    """The elements of a list."""

    def __init__(self, element: JsonShape, is_nullable: bool) -> None: ...

def write(
    shape: JsonShape, value: object, bytes_max: int | None = None
) -> tuple[bytes, list[tuple[list[str | int], Exception]]]:
    """(JSON text, errors): each is (path, exception). A None, or a value whose error reaches the top, is null. Raises
    TooLong if a member or an element would begin beyond `bytes_max`."""
