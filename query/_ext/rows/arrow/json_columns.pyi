"""Operators and casts over whole columns of jsonb and json, without a Python object for each row."""

from collections.abc import Callable

_Column = tuple[memoryview, memoryview]  # offsets of 32 bits, data
_Results = tuple[bytearray, bytearray, bytes]  # a byte for each row, which is 0 for NULL; offsets; data

def documents_of(texts: _Column, present: memoryview, define: Callable[[bytes], bytes]) -> _Results:
    """The jsonb that each text means."""

def number_texts(documents: _Column, present: memoryview) -> _Results:
    """The text of each jsonb that is a boolean or a number in plain digits; NULL for all others."""

def parts(
    documents: _Column,
    steps: _Column,
    present: memoryview,
    define: Callable[[bytes, bytes], bytes | None],
    *,
    is_jsonb: bool,
    objects: bool,
    arrays: bool,
    as_text: bool,
) -> _Results:
    """The field or element of each document. A step is a key for `objects`, and an index in digits for `arrays`."""

def kinds(documents: _Column, present: memoryview, define: Callable[[bytes], bytes]) -> _Results:
    """jsonb_typeof()."""

def member_offsets(
    documents: _Column, present: memoryview, define: Callable[[bytes], object], *, objects: bool
) -> bytearray:
    """Arrow's offsets for lists of the fields of `objects`, else of the elements of arrays. `define` raises the error
    for any other jsonb."""

def members(
    documents: _Column,
    present: memoryview,
    define: Callable[[bytes], object],
    text_of: Callable[[bytes], bytes | None] | None,
    *,
    objects: bool,
    keys: bool,
) -> tuple[bytearray, _Results]:
    """member_offsets(), and the members' `keys` or values. With `text_of`, which gets the unusual ones, as texts."""

def containing(
    documents: _Column,
    parts: _Column,
    present: memoryview,
    define: Callable[[bytes, bytes], bool],
    check: Callable[[], None] | None = None,  # called now and then; it may raise
) -> bytearray:
    """A byte for each row: whether its document of jsonb contains its part."""

def having_keys(
    documents: _Column, keys: _Column, present: memoryview, define: Callable[[bytes, bytes], bool]
) -> bytearray:
    """A byte for each row: the operator ? of jsonb."""
