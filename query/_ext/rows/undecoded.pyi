"""Documents and arrays that stay bytes until an expression reads them."""

from collections.abc import Callable

from phantomdb.query._ext.values import RowExpression

def copied(value: object) -> object:
    """The value with new dicts and lists, so that a program may change it."""

class DecodedValue(RowExpression):
    """The value of `source`, which may give bytes in its place."""

    def __init__(self, source: RowExpression) -> None: ...
    @property
    def source(self) -> RowExpression: ...

class UuidBytes(RowExpression):
    """The 16 bytes of the uuid that `source` gives, decoded or not."""

    def __init__(self, source: RowExpression) -> None: ...

class DecodedMembers(RowExpression):
    """DecodedValue for jsonb, but an object may lack the members that `names` does not give. NULL: all are wanted."""

    def __init__(self, source: RowExpression, names: RowExpression) -> None: ...

class UndecodedPart(RowExpression):
    """`source` -> `step`, or `source` #> `step`, which stays bytes if the source is. `function` computes the same from
    values, and gets all but the steps by name into an object, and by number into an array."""

    def __init__(self, source: RowExpression, step: RowExpression, function: Callable[..., object]) -> None: ...
