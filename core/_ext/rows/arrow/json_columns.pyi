"""The operators ->, ->> and @> over whole columns of jsonb and json, without a Python object for each row."""

from collections.abc import Callable

_Column = tuple[memoryview, memoryview]  # offsets of 32 bits, data

def fields(
    documents: _Column,
    keys: _Column,
    present: memoryview,
    is_jsonb: bool,
    as_text: bool,
    define: Callable[[bytes, bytes], bytes | None],
) -> tuple[bytearray, bytearray, bytes]:
    """The field of each document: (a byte for each row, which is 0 for NULL; offsets; data)."""

def containing(
    documents: _Column, parts: _Column, present: memoryview, define: Callable[[bytes, bytes], bool]
) -> bytearray:
    """A byte for each row: whether its document of jsonb contains its part."""
