"""The arithmetic of numerics, their casts and their sums. An int may stand for a Decimal."""

from collections.abc import Callable
from decimal import Decimal
from typing import Any, TypeAlias

from phantomdb.query.types import Type

from .row_expressions import RowExpression

_Root: TypeAlias = Callable[[Decimal, int], Decimal]

GROUP: int
SIGNIFICANT_DIGITS: int
SCALE_MAX: int
DIGITS_BEFORE_POINT_MAX: int
DIGITS_AFTER_POINT_MAX: int
# By the names of their functions and operators; casts by those of their types.
KERNELS: dict[str, NumericKernel]

class NumericKernel:
    """A function of one or two numbers that are not NULL."""

    def __call__(self, first: Decimal | int, second: Decimal | int | None = None) -> Any: ...

class NumericSource:
    """A function that makes a number of other values: `kernel` of what `function` gives, which may be a Numeric, or
    None for NULL."""

    def __init__(self, function: Callable[..., object], kernel: NumericKernel) -> None: ...
    @property
    def function(self) -> Callable[..., object]: ...
    @property
    def kernel(self) -> NumericKernel: ...
    def __call__(self, *arguments: object) -> Any: ...

class NumericCall(RowExpression):
    """The value of a kernel for its arguments, or NULL if one of them is."""

    def __init__(self, kernel: NumericKernel, first: RowExpression, second: RowExpression | None = None) -> None: ...

class NumericComparison(RowExpression):
    """=, <>, <, <=, > or >= of two numerics: NaN equals itself and comes after all others."""

    def __init__(self, name: str, first: RowExpression, second: RowExpression) -> None: ...

def unboxed(expression: RowExpression) -> RowExpression:
    """The same expression, but it may give a Numeric in place of a Decimal. Only kernels and sums take that."""

def cast_to_numeric(target: Type) -> NumericKernel:
    """It rounds to the scale of numeric(p,s), and raises NumericValueOutOfRange for too many digits before the
    point."""

def cast_to_integer(bits: int) -> NumericKernel:
    """It rounds half away from zero."""

def cast_to_text(source: Type) -> NumericKernel:
    """numeric(p,s) has s digits after the point; without a declared scale the value keeps its own."""

def numeric_in_range(value: Decimal) -> Decimal:
    """`value` as storage keeps it: without negative zero, its digits within PostgreSQL's limits."""

def round_half_away(value: Decimal, digits: int) -> Decimal:
    """Rounds to `digits` after the point; a negative number rounds before it. The result has no exponent above 0. NaN
    and infinity stay as they are."""

def scale_of(value: Decimal) -> int:
    """The number of digits after the point."""

def first_group(value: Decimal) -> tuple[int, int]:
    """(weight, value) of the first group of digits; (0, 0) for zero."""

def scale_of_quotient(a: Decimal, b: Decimal) -> int: ...

class ExactSum:
    """An exact sum of integers or numerics. It has as many digits after the point as its value with the most, so it
    cannot give up the last of those."""

    @property
    def count(self) -> int: ...
    @property
    def total(self) -> Decimal: ...
    def add(self, value: Decimal | int | None) -> None: ...
    def remove(self, value: Decimal | int | None) -> bool: ...

class NumericSum(ExactSum):
    def result(self) -> Decimal | None: ...
    @staticmethod
    def of_integers(count: int, total: int) -> Decimal | None:
        """The result for `count` integers that the caller has added up."""

class IntSum(ExactSum):
    """A sum of smallint or integer, which is a bigint."""

    def result(self) -> int | None: ...
    @staticmethod
    def of_integers(count: int, total: int) -> int | None: ...

class NumericAverage(ExactSum):
    def result(self) -> Decimal | None: ...
    @staticmethod
    def of_integers(count: int, total: int) -> Decimal | None: ...

class NumericVariance(ExactSum):
    """With `root`, the standard deviation. That computes the square root of a wide value, to so many digits."""

    def __init__(self, is_sample: bool, root: _Root | None) -> None: ...
    @property
    def squares(self) -> Decimal: ...
    def result(self) -> Decimal | None: ...

class NumericExtreme:
    """min() or max(), which makes a Decimal only of its result."""

    def __init__(self, is_greatest: bool) -> None: ...
    def add(self, value: Decimal | None) -> None: ...
    def result(self) -> Decimal | None: ...

def variance_of(count: int, total: Decimal, squares: Decimal, is_sample: bool, root: _Root | None) -> Decimal | None:
    """The result of NumericVariance for sums that others have made."""

_Column: TypeAlias = tuple[bytes, int]  # the data of Arrow's decimal128, and its scale
_Fit: TypeAlias = Callable[[Decimal], Decimal]

def quotients(above: _Column, below: _Column, present: bytearray, scale: int | None, fit: _Fit) -> bytearray:
    """The data of a decimal128 of that `scale`, for the rows that are `present`. `fit` gets the results that may not
    fit it, and raises if they do not. Without a scale, each row gets that of its result."""

def variances(
    is_sample: bool,
    root: _Root | None,
    counts: _Column,
    totals: _Column,
    squares: _Column,
    present: bytearray,
    scale: int | None,
    fit: _Fit,
) -> bytearray:
    """Like quotients(). A row whose result is NULL is no longer `present`."""

def int_in_range(value: int, bits: int) -> int: ...
def read_int(bits: int, text: str) -> int: ...
def number_in_text(text: str) -> object:
    """For a NumericSource. It raises InvalidTextRepresentation and NumericValueOutOfRange."""

def number_in_float(bits: int, value: float) -> object:
    """For a NumericSource. It keeps the digits that a float certainly has: 15, or 6 for a real."""
