"""The functions of many values: greatest and least, the elements of arrays, and aggregates that count, pick or
collect."""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import AnyStr, Generic, TypeAlias, TypeVar

from phantomdb.query.values.ordering import Key

_Value = TypeVar("_Value")
_Order: TypeAlias = tuple[int, Key, bool, bool]  # position in a row, key, is_descending, nulls_first

def extreme(is_greatest: bool, key: Key, *values: _Value | None) -> _Value | None:
    """The first of the greatest or least values that are not NULL."""

def nullif(key: Key, value: _Value | None, other: _Value | None) -> _Value | None: ...

LONG_ARRAY: int  # arrays of this length or more get an index
_Indexed: TypeAlias = Callable[[Sequence[object], Key], Collection[object]]

def positions(key: Key, items: Iterable[object], wanted: object) -> list[int]:
    """Those of the elements that equal `wanted`, from 1. NULL equals NULL."""

def without(key: Key, items: Iterable[object] | None, unwanted: object) -> list[object] | None: ...
def has_all(
    indexed: _Indexed, key: Key, is_null_equal: bool, items: Sequence[object], wanted: Sequence[object]
) -> bool:
    """`indexed` gives the keys of a long array."""

def has_any(
    indexed: _Indexed, key: Key, is_null_equal: bool, items: Sequence[object], wanted: Sequence[object]
) -> bool: ...
def quantified(
    comparison: Callable[[], Callable[[object, object], object]],
    is_any: bool,
    value: object,
    items: Iterable[object] | None,
) -> bool | None:
    """ANY or ALL in three-valued logic: a NULL element makes the result NULL unless another element decides it."""

class Count:
    """Counts rows without an argument, else values that are not NULL."""

    count: int
    def add(self, value: object = True) -> None: ...
    def remove(self, value: object = True) -> bool: ...
    def result(self) -> int: ...

class Extreme:
    def __init__(self, is_greatest: bool, key: Key) -> None: ...
    @property
    def key(self) -> Key: ...
    @property
    def is_greatest(self) -> bool: ...
    def add(self, value: object) -> None: ...
    def result(self) -> object: ...

class Truth:
    """bool_or() if `decisive` is true, else bool_and()."""

    def __init__(self, *, decisive: bool) -> None: ...
    def add(self, value: bool | None) -> None: ...
    def remove(self, value: bool | None) -> bool: ...
    def result(self) -> bool | None: ...

class Mode:
    """The most frequent of sorted values; the first if several are."""

    def __init__(self, key: Key) -> None: ...
    def add(self, value: object) -> None: ...
    def result(self) -> object: ...

class StringAggregate(Generic[AnyStr]):
    """Joins texts or bytes; each value but the first follows its own delimiter."""

    def __init__(self, empty: AnyStr) -> None: ...
    def add(self, value: AnyStr | None, delimiter: AnyStr | None) -> None: ...
    def result(self) -> AnyStr | None: ...

class ArrayAggregate:
    """A list of the values, or of what `convert` makes of them."""

    def __init__(self, convert: Callable[[object], object] = ...) -> None: ...
    def add(self, value: object) -> None: ...
    def result(self) -> list[object] | None: ...

class JsonTextAggregate:
    """The state of json_agg(). `separator` stands before each value but the first and NULLs."""

    def __init__(self, write: Callable[[object], str], separator: str) -> None: ...
    def add(self, value: object) -> None: ...
    def result(self) -> str | None: ...

class OrderedSet:
    """Collects the direct argument of an ordered-set aggregate, and the values that are not NULL, which come sorted."""

    @property
    def argument(self) -> float | list[float | None] | None: ...
    @property
    def values(self) -> list[object]: ...
    def add(self, argument: object, value: object) -> None: ...

class SortedAggregate:
    """The state of an aggregate that sorts its rows first, and then adds them to a state from `make`. A row has the
    `count` arguments, and then the values of ORDER BY. Of the rows that are equal by `distinct`, only one is added."""

    def __init__(
        self, make: Callable[[], object], count: int, orders: tuple[_Order, ...], distinct: tuple[_Order, ...]
    ) -> None: ...
    def add(self, *values: object) -> None: ...
    def result(self) -> object: ...
