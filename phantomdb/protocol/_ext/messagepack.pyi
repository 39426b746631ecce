"""MessagePack: values as bytes and back."""

from collections.abc import Callable
from typing import Any

class Extension:
    """A value that MessagePack has no type for."""

    code: int
    data: bytes
    def __init__(self, code: int, data: bytes) -> None: ...

class Codec:
    """`extend`: value -> Extension, or what is to be written in its place; TypeError.
    `restore`: code, bytes -> value."""

    def __init__(self, extend: Callable[[Any], Any], restore: Callable[[int, bytes], Any]) -> None: ...
    def pack(self, value: object) -> bytes:
        """TypeError, ValueError: it cannot be written."""
    def unpack(self, data: bytes | bytearray | memoryview) -> Any:
        """From bytes or a buffer. CorruptionError: the data is not exactly one value."""
    def head(self, data: bytes, count: int) -> list[Any]:
        """The first `count` items of a list, whatever follows them. CorruptionError: the data does not begin so."""
