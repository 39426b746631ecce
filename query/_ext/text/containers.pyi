"""The texts and the binary format of rows and arrays."""

from collections.abc import Callable, Iterable

def write_record(fields: Iterable[str | None]) -> str:
    """NULL is empty, and ambiguous values are quoted."""

def record_fields(text: str) -> tuple[str | None, ...] | None:
    """The texts of the fields; None if the text is malformed."""

def skip_blanks(text: str, at: int) -> int: ...
def read_elements(text: str, at: int, read: Callable[[str], object], items: list[object]) -> int:
    """Appends the elements that begin at `at` to `items`. Returns the position of the closing brace, or of an opening
    one in the place of an element; the length of the text if it is malformed."""

def binary_fields(data: bytes, at: int, count: int, head: int = 0) -> list[bytes | None]:
    """The `count` values from `at` to the end, in PostgreSQL's binary format. If each has `head` bytes before its size,
    these and the values alternate. Raises ValueError."""

def write_elements(write: Callable[[object], str], may_quote: bool, items: Iterable[object]) -> str:
    """The text of an array. `may_quote`: the text of an element may need quotes."""
