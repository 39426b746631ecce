"""Key tuples: values as bytes whose order is the order of the values."""

from collections.abc import Sequence
from typing import Self

from typing_extensions import Buffer

class KeyCodec:
    """Keys of columns, each (kind, is_descending, nulls_first); kinds as in query/values Kind, BOOL .. ANY."""

    def __new__(cls, columns: Sequence[tuple[int, bool, bool]]) -> Self: ...
    @property
    def columns(self) -> tuple[tuple[int, bool, bool], ...]:
        """The columns that it was constructed with."""
    def encode(self, values: Sequence[object], count: int | None = None) -> bytes:
        """The key of a list or tuple of values, None for NULL. With `count`, of only the first `count` values: the
        prefix of exactly the keys that begin with them. TypeError, OverflowError: as RecordCodec.encode."""
    def decode(self, data: Buffer, offset: int = 0) -> tuple[object, ...]:
        """The values of the key that begins at `offset`; what follows it is ignored. They compare equal to what was
        encoded, but may differ in form: a decimal loses its trailing zeros, and a number of kind ANY becomes an int if
        it is whole and fits 64 bits, else a float if one has that repr(), else a Decimal."""
    def skip(self, data: Buffer, offset: int = 0, count: int | None = None) -> int:
        """The offset after the first `count` values (None: all) of the key that begins at `offset`."""
