"""Expressions over a row as trees of small objects: `expression(row)`."""

from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from typing import Any, Self, TypeAlias, TypeVar

_Operator: TypeAlias = Callable[[Any, Any], object]  # a binary function of query/functions

_Value = TypeVar("_Value")
_Evaluator = Callable[[Any], object]  # a RowExpression, or any function of a row

class RowExpression:
    """An expression that yields a value for each row."""

    def __call__(self, row: Sequence[object]) -> Any: ...

def computed_rows(rows: Iterable[Sequence[object]], expressions: tuple[RowExpression, ...]) -> list[tuple[Any, ...]]:
    """A list with a tuple of the expressions' values for each row."""

class RowFunction(RowExpression):
    """Any function of a row."""

    def __init__(self, function: _Evaluator) -> None: ...

class SubqueryValue(RowExpression):
    """The value in the only row that `rows` gives for the outer row, or with `is_exists` whether it gives any. Raises
    `too_many` for a second row."""

    def __init__(self, rows: _Evaluator, is_exists: bool, too_many: type[Exception]) -> None: ...

class ColumnValue(RowExpression):
    """The row's value at `position`."""

    position: int
    def __init__(self, position: int) -> None: ...

def only_item(position: int, values: Sequence[object]) -> tuple[Any]:
    """A tuple of the value at a position that is not negative."""

class Constant(RowExpression):
    """The same for every row."""

    constant: Any
    def __init__(self, constant: object) -> None: ...

class EvaluationContext:
    """The surroundings of compiled expressions: the parameters, a cache of values that depend on them, the hook for
    subqueries, and the RowTransaction of a run."""

    parameters: Sequence[Any]
    subquery: Callable[[Any, Any], Callable[[Sequence[Any]], Iterable[Sequence[Any]]]] | None
    rows: Any
    kept: dict[object, Any]
    def __init__(
        self, parameters: Sequence[object] = (), subquery: Callable[[Any, Any], Any] | None = None, rows: Any = None
    ) -> None: ...
    def end_run(self) -> None:
        """Forgets the parameters and all that was kept for them."""

class ParameterValue(RowExpression):
    """The current value of parameter number `index`."""

    def __init__(self, context: EvaluationContext, index: int) -> None: ...

class ParameterResult(RowExpression):
    """`expression`, which depends on parameters alone: computed when it is first asked for, and kept in
    `context.kept`."""

    def __init__(self, context: EvaluationContext, expression: RowExpression) -> None: ...

class ParameterTypes:
    """Tests whether parameters have the types that a statement was bound with. `rules` has a tuple for each: its class
    (None: any); whether it may be None or an integer of another width; the width otherwise required of an integer, 32
    or 64; whether a timestamp must have a time zone (None: not checked); a function for values of other classes, which
    returns the value to use, or None if it has another type."""

    is_trusting: bool  # the caller knows the types, so nothing is tested

    def __new__(
        cls, rules: Sequence[tuple[type | None, bool, int, bool | None, Callable[[object], object] | None]]
    ) -> Self: ...
    def __call__(self, parameters: Sequence[object]) -> Sequence[Any] | None:
        """The values to use; None: they have other types."""
    def __len__(self) -> int: ...
    def all(self, rows: Iterable[Sequence[Any]]) -> list[Sequence[Any]] | None:
        """The same for each row of parameters."""

class Strict:
    """A function of one value that gives NULL for NULL."""

    def __init__(self, function: Callable[[Any], object]) -> None: ...
    @property
    def function(self) -> Callable[..., object]: ...
    def __call__(self, value: object) -> Any: ...

class FunctionValue(RowExpression):
    """A function of the arguments' values. Strict: NULL when one of them is."""

    def __init__(self, function: Callable[..., object], arguments: Iterable[_Evaluator], is_strict: bool) -> None: ...

class Staged:
    """A strict function whose arguments after the first, such as a pattern and its flags, take long to read:
    `function(first, read(*others))`. `read` never gives None, and its result depends on nothing else."""

    def __init__(self, function: Callable[..., object], read: Callable[..., object]) -> None: ...
    @property
    def read(self) -> Callable[..., object]: ...
    def __call__(self, first: object, *others: object) -> object: ...

class StagedCall(RowExpression):
    """`others` gives what `staged.read` has made of them. It may raise, so it waits for a value that is not NULL."""

    def __init__(self, staged: Staged, first: RowExpression, others: RowExpression) -> None: ...

class Arithmetic(RowExpression):
    """+, -, * or / of two floats, or these and % of two integers whose result fits `bits`. All other cases, such as
    an overflow, go to `function`."""

    def __init__(self, name: str, function: _Operator, left: _Evaluator, right: _Evaluator, bits: int) -> None: ...

class Comparison(RowExpression):
    """=, <>, <, <=, >, >= of two values that Python compares as SQL does."""

    def __init__(self, name: str, left: _Evaluator, right: _Evaluator) -> None: ...

def numbers_compare(operator: int, left: object, right: object) -> bool:
    """`operator`: the number that Python's C API has for it."""

def float_key(value: float | Decimal) -> object:
    """The sort key of a float or a numeric: the value itself, or for NaN an object that comes after all numbers."""

def interval_key(value: tuple[int, int, int]) -> int:
    """The length in microseconds, with 30 days to a month."""

def array_key(key: Callable[[_Value], object], items: Iterable[_Value | None]) -> list[tuple[object, ...]]:
    """The sort key of an array whose elements have `key`."""

def same(value: _Value) -> _Value:
    """The sort key of values that Python compares in our order."""

def number_comparison(name: str) -> Callable[[object, object], bool]:
    """The function of NumberComparison, for values that are not NULL."""

class NumberComparison(RowExpression):
    """=, <>, <, <=, >, >= of two floats or numerics: NaN equals itself and comes after all others."""

    def __init__(self, name: str, left: _Evaluator, right: _Evaluator) -> None: ...

class Connective(RowExpression):
    """AND of its arguments if `decisive` is False, OR if it is True."""

    def __init__(self, arguments: Iterable[_Evaluator], decisive: bool) -> None: ...

class Negation(RowExpression):
    """`not`."""

    def __init__(self, argument: _Evaluator) -> None: ...

class NullTest(RowExpression):
    """Whether the value is NULL; or with `is_null` False, whether it is not."""

    def __init__(self, argument: _Evaluator, is_null: bool) -> None: ...

class DistinctTest(RowExpression):
    """IS DISTINCT FROM, or NOT: `equal` compares two values that are not NULL."""

    def __init__(self, equal: _Operator, left: _Evaluator, right: _Evaluator, is_distinct: bool) -> None: ...

class SetMembership(RowExpression):
    """IN of values that Python compares as SQL does. `members` gives them as a frozenset, or None for an array that is
    NULL."""

    def __init__(self, argument: _Evaluator, members: _Evaluator) -> None: ...

class Membership(RowExpression):
    """IN. `tests`: (equal, item) of each item; `equal` compares two values that are not NULL."""

    def __init__(self, argument: _Evaluator, tests: Iterable[tuple[_Operator, _Evaluator]]) -> None: ...

class BetweenTest(RowExpression):
    """`argument` BETWEEN `low` AND `high`; the functions are the two comparisons."""

    def __init__(
        self,
        argument: _Evaluator,
        low: _Evaluator,
        high: _Evaluator,
        not_less: _Operator,
        not_more: _Operator,
    ) -> None: ...

class CaseValue(RowExpression):
    """The value of the first branch whose condition is true, else the default."""

    def __init__(self, branches: Iterable[tuple[_Evaluator, _Evaluator]], default: _Evaluator) -> None: ...
    def with_values(self, change: Callable[[RowExpression], RowExpression]) -> CaseValue: ...

class Coalesce(RowExpression):
    """The first value that is not NULL."""

    def __init__(self, arguments: Iterable[_Evaluator]) -> None: ...
    def with_values(self, change: Callable[[RowExpression], RowExpression]) -> Coalesce: ...
