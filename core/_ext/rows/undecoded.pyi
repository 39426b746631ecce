"""Documents and arrays that stay bytes until an expression reads them."""

from phantomdb.core._ext.rows.row_expressions import RowExpression

class DecodedValue(RowExpression):
    """The row's value at `position`, which may not be decoded yet."""

    def __init__(self, position: int) -> None: ...
    @property
    def position(self) -> int: ...

class DecodedMembers(RowExpression):
    """DecodedValue for jsonb, but an object may lack the members that `names` does not give. NULL: all are wanted."""

    def __init__(self, position: int, names: RowExpression) -> None: ...
