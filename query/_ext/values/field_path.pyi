"""Fields of documents as columns: the value at a path, encoded as a record holds a value of the column's kind."""

from collections.abc import Iterable
from typing import Any, Final

EQUAL: Final[int]
EXACT: Final[int]
NUMBER: Final[int]
LONG: Final[int]

class FieldMismatch(Exception):
    """A document has another kind of value at the path than its column."""

    @property
    def label(self) -> Any:
        """The label of the FieldPath."""

class FieldPath:
    """The value at the path `names`, read as `kind`: bool .. uuid, or json or any for values of every kind.

    `reading`: EQUAL also takes equal numbers of other kinds, and finds nothing through an array. EXACT takes only
    values of the kind. NUMBER is EXACT, except that a float column also takes ints, and a bool column tells whether the
    number is an int. Neither takes a long of BSON that fits 32 bits. LONG does, and a bool column tells whether the
    number is a long."""

    label: object
    def __init__(self, names: Iterable[str], kind: int, label: object = None, reading: int = 0) -> None: ...
