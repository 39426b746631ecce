"""Arrays: lists of values of one type, NULL among them, counted from 1.

    {1,2} || 3 = {1,2,3}          2 = ANY ({1,2,NULL}) is true, 3 = ANY ({1,2,NULL}) is NULL

An array of arrays is a list of lists. The functions that speak of dimensions treat it as PostgreSQL's array of several
dimensions; the constructor and concatenation check that all lists of one level have equal lengths. Unlike PostgreSQL's,
a two-dimensional array with one subscript gives the inner array. `x = ANY (array)` is the operator "= any".
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from functools import cache, lru_cache, partial
from typing import Any, TypeVar

from phantomdb.query._ext import rows as kernels
from phantomdb.query._ext.values.kernels import join_items, split
from phantomdb.query.errors import ArraySubscriptError, FeatureNotSupported, NullValueNotAllowed
from phantomdb.query.functions import long_arrays
from phantomdb.query.functions.duckdb_sql import SHORT_TEXT, once, text_of
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.functions.registry import DuckDBSql, Like, Volatility, resolve, scalar
from phantomdb.query.values import BIGINT, BOOL, INT, TEXT, Kind, Type, array
from phantomdb.query.values.casts import output_writer
from phantomdb.query.values.coercion import unlimited
from phantomdb.query.values.keys import part_key
from phantomdb.query.values.ordering import Key, sort_key

T = TypeVar("T")

TEXTS = array(TEXT)
MAX_ITEMS = 134_217_727  # as PostgreSQL
_PLAIN = (Kind.INT, Kind.TEXT, Kind.UUID, Kind.DATE)
# DuckDB passes over NULL among the wanted elements, which no array has for us.
_HAS_ALL = "CASE WHEN {0} IS NOT NULL THEN list_has_all({0}, {1}) AND len({1}) = list_count({1}) END"


# ---- shape


def base_type(type_: Type) -> Type:
    """The type of an array's elements, below all dimensions."""
    while type_.element is not None:
        type_ = type_.element
    return type_


def flat(items: Sequence[Any], type_: Type) -> Iterator[object]:
    """The elements below all dimensions, row by row."""
    assert type_.element is not None
    if type_.element.element is None:
        return iter(items)
    return (one for item in items if item is not None for one in flat(item, type_.element))


def lengths(items: Sequence[Any], type_: Type) -> list[int]:
    """The length of each dimension; an empty array has no dimensions."""
    sizes: list[int] = []
    level, kind = items, type_
    while kind.element is not None:
        if not level:
            return []
        sizes.append(len(level))
        level, kind = level[0], kind.element
    return sizes


def _is_nested(type_: Type) -> bool:
    return type_.element is not None and type_.element.kind is Kind.ARRAY


def _length(types: Sequence[Type]) -> Callable[[list[object], int], int | None]:
    def of_nested(items: list[object], dimension: int) -> int | None:
        sizes = lengths(items, types[0])
        return sizes[dimension - 1] if 1 <= dimension <= len(sizes) else None

    return (
        of_nested if _is_nested(types[0]) else lambda items, dimension: len(items) if items and dimension == 1 else None
    )


def _length_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if _is_nested(types[0]):
        return None
    return f"CASE WHEN {arguments[1]} = 1 THEN CAST(nullif(len({arguments[0]}), 0) AS INTEGER) END"


def _lower(types: Sequence[Type], items: list[object], dimension: int) -> int | None:
    return None if _length(types)(items, dimension) is None else 1


def _dimensions(types: Sequence[Type], items: list[object]) -> str | None:
    return "".join(f"[1:{length}]" for length in lengths(items, types[0])) or None


def _dimension_count(types: Sequence[Type], items: list[object]) -> int | None:
    return len(lengths(items, types[0])) or None


def _item_count(types: Sequence[Type]) -> Callable[[list[object]], int]:
    return (lambda items: sum(1 for _ in flat(items, types[0]))) if _is_nested(types[0]) else len


def _count_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    return None if _is_nested(types[0]) else f"CAST(len({arguments[0]}) AS INTEGER)"


scalar(
    "array_length",
    (Like.ARRAY, INT),
    INT,
    _length,
    _length_sql,
    "the length of a dimension",
    is_made_for_types=True,
    is_linear=True,
)
scalar(
    "array_upper",
    (Like.ARRAY, INT),
    INT,
    _length,
    _length_sql,
    "the last subscript of a dimension",
    is_made_for_types=True,
    is_linear=True,
)
scalar(
    "array_lower",
    (Like.ARRAY, INT),
    INT,
    _lower,
    None,
    "the first subscript of a dimension, which is 1",
    takes_types=True,
    is_linear=True,
)
scalar("array_dims", (Like.ARRAY,), TEXT, _dimensions, None, "the dimensions as text", takes_types=True)
scalar("array_ndims", (Like.ARRAY,), INT, _dimension_count, None, "the number of dimensions", takes_types=True)
scalar(
    "cardinality",
    (Like.ARRAY,),
    INT,
    _item_count,
    _count_sql,
    "the number of elements",
    is_made_for_types=True,
    is_linear=True,
)


# ---- made and joined


def _construct(types: Sequence[Type]) -> Callable[..., list[object]]:
    def of_arrays(*items: list[object] | None) -> list[object]:
        if len({tuple(lengths(item or [], types[0])) for item in items}) > 1:
            raise ArraySubscriptError("multidimensional arrays must have array expressions with matching dimensions")
        return list(items) if any(items) else []

    return of_arrays if types and types[0].kind is Kind.ARRAY else lambda *items: [*items]


def _rectangular(types: Sequence[Type], items: list[list[object] | None]) -> list[list[object] | None]:
    assert types[0].element is not None
    if len({tuple(lengths(item, types[0].element)) for item in items if item is not None}) > 1:
        raise ArraySubscriptError("cannot accumulate arrays of different dimensionality; jsonb takes any")
    return items


scalar(
    "without empty dimensions",
    (Like.ARRAY,),
    Like.ARRAY,
    lambda types, items: items if _item_count(types)(items) else [],
    None,
    "the array, or one without dimensions if it has no elements",
    takes_types=True,
    is_internal=True,
    shown_as="{0}",
)
scalar(
    "rectangular",
    (Like.ARRAY,),
    Like.ARRAY,
    _rectangular,
    None,
    "an array that was collected of arrays, which must have equal dimensions",
    takes_types=True,
    is_internal=True,
)


def _append(types: Sequence[Type]) -> Callable[[list[object] | None, object], list[object] | None]:
    concatenate = _concatenate(types)
    return lambda items, item: concatenate(items, [item])


def _prepend(types: Sequence[Type]) -> Callable[[object, list[object] | None], list[object] | None]:
    concatenate = _concatenate(types[::-1])
    return lambda item, items: concatenate([item], items)


def _concatenate(types: Sequence[Type]) -> Callable[[list[object] | None, list[object] | None], list[object] | None]:
    inner = types[0].element if _is_nested(types[0]) else None

    def concatenate(a: list[Any] | None, b: list[Any] | None) -> list[object] | None:
        if a is None or b is None:
            return b if a is None else a
        if inner is not None and a and b and lengths(a[0] or [], inner) != lengths(b[0] or [], inner):
            raise ArraySubscriptError("cannot concatenate incompatible arrays")
        return a + b

    return concatenate


def _flat_sql(text: str) -> DuckDBSql:
    """DuckDB's SQL for arrays of one dimension; DuckDB has no dimensions to check."""

    def to_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
        if any(_is_nested(type_) for type_ in types):
            return None
        return text.format(*arguments)

    return to_sql


def _plain_sql(text: str) -> DuckDBSql:
    """DuckDB's SQL for arrays of one dimension whose elements it compares as we do."""

    def to_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
        elements = [type_.element or type_ for type_ in types]
        if len(types) > 2 or any(one.kind not in _PLAIN or one.is_padded or not one.is_canonical for one in elements):
            return None
        return once(arguments, lambda names: text.format(*names))

    return to_sql


def _construct_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    return None if not types or types[0].kind is Kind.ARRAY else f"[{', '.join(arguments)}]"


def _filled(value: T, sizes: list[int | None], lower_bounds: list[int] | None = None) -> list[T]:
    if lower_bounds is not None and any(bound != 1 for bound in lower_bounds):
        raise FeatureNotSupported("arrays whose subscripts do not begin at 1 are not supported")
    if len(sizes) > 1:
        raise FeatureNotSupported("array_fill makes arrays of one dimension only")
    if None in sizes:
        raise NullValueNotAllowed("dimension values cannot be null")
    size = sizes[0] if sizes and sizes[0] is not None else 0
    if not 0 <= size <= MAX_ITEMS:
        raise ArraySubscriptError(f"array size exceeds the maximum allowed ({MAX_ITEMS})")
    return [value] * size


def _fill(
    types: Sequence[Type], value: Any, sizes: list[int | None] | None, lower_bounds: list[int] | None = None
) -> list[object]:
    if sizes is None or (len(types) > 2 and lower_bounds is None):
        raise NullValueNotAllowed("dimension array or low bound array cannot be null")
    items = _filled(value, sizes, lower_bounds)
    if types[0].element is not None and len(items) * _item_count(types)(value or []) > MAX_ITEMS:
        raise ArraySubscriptError(f"array size exceeds the maximum allowed ({MAX_ITEMS})")
    return [] if value == [] and types[0].element is not None else items


scalar(
    "array",
    (Like.ELEMENT,),
    Like.ARRAY,
    _construct,
    _construct_sql,
    "ARRAY[...]",
    is_strict=False,
    is_made_for_types=True,
    is_variadic=True,
    operation=Operation.ARRAY,
    is_internal=True,
    shown_as="ARRAY[{all}]",
)
for _name in ("array_cat", "||"):
    scalar(
        _name,
        (Like.ARRAY, Like.ARRAY),
        Like.ARRAY,
        _concatenate,
        _flat_sql("CASE WHEN {0} IS NOT NULL OR {1} IS NOT NULL THEN list_concat({0}, {1}) END"),
        "the two arrays joined",
        keeps_bounds=True,
        operation=Operation.APPEND,
        is_strict=False,
        is_made_for_types=True,
        is_linear=True,
    )
for _name in ("array_append", "||"):
    scalar(
        _name,
        (Like.ARRAY, Like.ELEMENT),
        Like.ARRAY,
        _append,
        _flat_sql("list_append(coalesce({0}, []), {1})"),
        "the array with an element added at the end",
        keeps_bounds=True,
        operation=Operation.APPEND,
        is_strict=False,
        is_made_for_types=True,
        is_linear=True,
    )
for _name in ("array_prepend", "||"):
    scalar(
        _name,
        (Like.ELEMENT, Like.ARRAY),
        Like.ARRAY,
        _prepend,
        _flat_sql("list_prepend({0}, coalesce({1}, []))"),
        "the array with an element added at the start",
        keeps_bounds=True,
        is_strict=False,
        is_made_for_types=True,
        is_linear=True,
    )
scalar(
    "array_fill",
    (Like.ELEMENT, array(INT)),
    lambda types: array(types[0]),
    _fill,
    None,
    "an array that repeats one value",
    is_strict=False,
    takes_types=True,
)
scalar(
    "array_fill",
    (Like.ELEMENT, array(INT), array(INT)),
    lambda types: array(types[0]),
    _fill,
    None,
    "... with subscripts from 1",
    is_strict=False,
    takes_types=True,
)


# ---- elements


def _subscript(items: list[T], index: int) -> T | None:
    return items[index - 1] if 1 <= index <= len(items) else None


def _subscript_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
    return once(arguments, lambda names: f"CASE WHEN {names[1]} > 0 THEN {names[0]}[{names[1]}] END")


def _element_type(types: Sequence[Type]) -> Type:
    assert types[0].element is not None
    return types[0].element


def _slice(items: list[T], low: int, high: int = MAX_ITEMS) -> list[T]:
    return items[low - 1 if low > 0 else 0 : high] if high > 0 else []


def _slices(items: list[Any] | None, bounds: list[int | None]) -> list[Any] | None:
    """Slices several dimensions of an array. `bounds`: the lower and the upper bound of each dimension. The result is
    empty if any dimension's slice is."""
    if items is None or None in bounds:
        return None
    low, high, *rest = bounds
    selected = _slice(items, low or 0, high or 0)
    inner = [_slices(item, rest) for item in selected] if rest else selected
    return inner if not rest or any(inner) else []


scalar(
    "slices",
    (Like.ARRAY, array(INT)),
    Like.ARRAY,
    _slices,
    None,
    "array[m:n][m:n]",
    is_internal=True,
    shown_as="{0}[{1}]",
)
scalar(
    "all elements",
    (Like.ARRAY,),
    lambda types: array(base_type(types[0])),
    lambda types, items: list(flat(items, types[0])),
    None,
    "the array with one dimension",
    takes_types=True,
    is_internal=True,
)
scalar(
    "subscript",
    (Like.ARRAY, INT),
    _element_type,
    _subscript,
    _subscript_sql,
    "array[n]",
    operation=Operation.SUBSCRIPT,
    is_internal=True,
    shown_as="{0}[{1}]",
    is_linear=True,
)
scalar(
    "slice",
    (Like.ARRAY, INT, INT),
    Like.ARRAY,
    _slice,
    None,
    "array[m:n]",
    operation=Operation.SUBSCRIPT,
    digits=Digits.OF_FIRST,
    is_internal=True,
    shown_as="{0}[{1}:{2}]",
    is_linear=True,
)
scalar(
    "slice from",
    (Like.ARRAY, INT),
    Like.ARRAY,
    _slice,
    None,
    "array[m:]",
    digits=Digits.OF_FIRST,
    is_internal=True,
    shown_as="{0}[{1}:]",
    is_linear=True,
)
scalar(
    "slice to",
    (Like.ARRAY, INT),
    Like.ARRAY,
    lambda items, high: _slice(items, 1, high),
    None,
    "array[:n]",
    digits=Digits.OF_FIRST,
    is_internal=True,
    shown_as="{0}[:{1}]",
    is_linear=True,
)


def _by_equality(function: Callable[..., object], refusal: str, types: Sequence[Type]) -> Callable[..., object]:
    """Makes a function that seeks an element, and gets the key of elements first."""

    def refuse(*_arguments: object) -> object:
        raise FeatureNotSupported(refusal)

    return refuse if _is_nested(types[0]) else partial(function, sort_key(_element_type(types).for_equality))


def _positions(key: Key, items: list[object] | None, wanted: object) -> list[int] | None:
    if items is None:
        return None
    positions = long_arrays.positions_of(items, wanted, key)
    return kernels.positions(key, items, wanted) if positions is None else list(positions)


def _position(key: Key, items: list[object] | None, wanted: object, start: int | None = 1) -> int | None:
    if items is None:
        return None
    if start is None:
        raise NullValueNotAllowed("initial position must not be null")
    if (positions := long_arrays.positions_of(items, wanted, key)) is None:
        positions = kernels.positions(key, items, wanted)
    at = bisect_left(positions, start)
    return positions[at] if at < len(positions) else None


def _replace(key: Key, items: list[T] | None, old: T, new: T) -> list[T] | None:
    if items is None:
        return None
    changed = items.copy()
    for position in kernels.positions(key, items, old):
        changed[position - 1] = new
    return changed


_NO_SEARCH = "searching for elements in multidimensional arrays is not supported"


def _trim(items: list[T], count: int) -> list[T]:
    if not 0 <= count <= len(items):
        raise ArraySubscriptError(f"number of elements to trim must be between 0 and {len(items)}")
    return items[: len(items) - count]


scalar(
    "array_position",
    (Like.ARRAY, Like.ELEMENT, INT),
    INT,
    partial(_by_equality, _position, _NO_SEARCH),
    None,
    "the first position of an element",
    optional=1,
    is_strict=False,
    is_made_for_types=True,
    is_linear=True,
)
scalar(
    "array_positions",
    (Like.ARRAY, Like.ELEMENT),
    array(INT),
    partial(_by_equality, _positions, _NO_SEARCH),
    None,
    "all positions of an element",
    is_strict=False,
    is_made_for_types=True,
    is_linear=True,
)
scalar(
    "array_remove",
    (Like.ARRAY, Like.ELEMENT),
    Like.ARRAY,
    partial(_by_equality, kernels.without, "removing elements from multidimensional arrays is not supported"),
    _plain_sql("list_filter({0}, lambda kept: kept IS DISTINCT FROM {1})"),
    "the array without elements equal to one",
    keeps_bounds=True,
    is_strict=False,
    is_made_for_types=True,
    is_linear=True,
)
scalar(
    "array_replace",
    (Like.ARRAY, Like.ELEMENT, Like.ELEMENT),
    Like.ARRAY,
    partial(_by_equality, _replace, "array_replace works on arrays of one dimension only"),
    None,
    "the array with all elements equal to one replaced",
    keeps_bounds=True,
    is_strict=False,
    is_made_for_types=True,
)
scalar(
    "trim_array",
    (Like.ARRAY, INT),
    Like.ARRAY,
    _trim,
    None,
    "the array without its last n elements",
    digits=Digits.OF_FIRST,
)


# ---- sets


def _of_elements(test: Callable[..., bool], types: Sequence[Type]) -> Callable[[list[object], list[object]], bool]:
    """Makes the function of two arrays that calls `test` with the elements of both."""
    test = partial(test, long_arrays.indexed, sort_key(base_type(types[0]).for_equality), False)
    if _is_nested(types[0]) or _is_nested(types[1]):
        return lambda a, b: test(list(flat(a, types[0])), list(flat(b, types[1])))
    return test


def _contained(types: Sequence[Type]) -> Callable[[list[object], list[object]], bool]:
    contains = _of_elements(kernels.has_all, (types[1], types[0]))
    return lambda part, items: contains(items, part)


scalar(
    "@>",
    (Like.ARRAY, Like.ARRAY),
    BOOL,
    partial(_of_elements, kernels.has_all),
    _plain_sql(_HAS_ALL),
    "whether the first array has all elements of the second",
    is_made_for_types=True,
    operation=Operation.CONTAINS,
    commutator="<@",
    limits_itself=True,
)
scalar(
    "<@",
    (Like.ARRAY, Like.ARRAY),
    BOOL,
    _contained,
    _plain_sql(_HAS_ALL.format("{1}", "{0}")),
    "whether the second array has all elements of the first",
    is_made_for_types=True,
    operation=Operation.CONTAINED,
    commutator="@>",
    limits_itself=True,
)
scalar(
    "&&",
    (Like.ARRAY, Like.ARRAY),
    BOOL,
    partial(_of_elements, kernels.has_any),
    _plain_sql("list_has_any({0}, {1})"),
    "whether the arrays have an element in common",
    is_made_for_types=True,
    operation=Operation.OVERLAPS,
    commutator="&&",
    limits_itself=True,
)


# ---- ANY and ALL


@lru_cache(maxsize=1024)
def _quantified(
    operator: str, is_any: bool, types: Sequence[Type]
) -> Callable[[object, list[object] | None], bool | None]:
    @cache
    def comparison() -> Callable[[object, object], object]:
        return resolve(operator, (types[0], base_type(types[1]))).overload.python

    test = partial(kernels.quantified, comparison, is_any)
    return (lambda value, items: test(value, items and flat(items, types[1]))) if _is_nested(types[1]) else test


def _equal_any_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if (
        _is_nested(types[1])
        or types[0].kind in (Kind.JSON, Kind.ANY)
        or types[0].is_padded
        or not types[0].is_canonical
    ):
        return None
    return once(
        arguments,
        lambda names: (
            f"CASE WHEN {names[1]} IS NULL THEN NULL WHEN len({names[1]}) = 0 THEN FALSE "
            f"WHEN {names[0]} IS NULL THEN NULL "
            f"WHEN list_contains({names[1]}, {names[0]}) THEN TRUE "
            f"WHEN len({names[1]}) <> list_count({names[1]}) THEN NULL "
            f"ELSE FALSE END"
        ),
    )


def _different_all_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    there = _equal_any_sql(arguments, types, result)
    return None if there is None else f"(NOT {there})"


for _operator in ("=", "<>", "<", "<=", ">", ">="):
    scalar(
        f"{_operator} any",
        (Like.ELEMENT, Like.ARRAY),
        BOOL,
        partial(_quantified, _operator, True),
        _equal_any_sql if _operator == "=" else None,
        "true for at least one element",
        is_strict=False,
        is_made_for_types=True,
        any_of=_operator,
        operation=Operation.EQUAL_ANY if _operator == "=" else Operation.OTHER,
        is_leakproof=True,
    )
    scalar(
        f"{_operator} all",
        (Like.ELEMENT, Like.ARRAY),
        BOOL,
        partial(_quantified, _operator, False),
        _different_all_sql if _operator == "<>" else None,
        "true for all elements",
        is_strict=False,
        is_made_for_types=True,
        all_of=_operator,
        operation=Operation.NOT_EQUAL_ALL if _operator == "<>" else Operation.OTHER,
        is_leakproof=True,
    )
for _operator in ("like", "not like", "ilike", "not ilike", "~", "!~", "~*", "!~*"):
    for _is_any in (True, False):
        scalar(
            f"{_operator} {'any' if _is_any else 'all'}",
            (TEXT, TEXTS),
            BOOL,
            partial(_quantified, _operator, _is_any),
            None,
            "true for at least one element" if _is_any else "true for all elements",
            is_strict=False,
            is_made_for_types=True,
            searches_text=True,
            sees_padding=True,
            any_of=_operator if _is_any else "",
            all_of="" if _is_any else _operator,
        )


def _of_any_operator(
    types: Sequence[Type], value: object, items: list[object] | None, operator: str, is_any: bool
) -> bool | None:
    return _quantified(operator, is_any, tuple(types))(value, items)


scalar(
    "under quantifier",
    (Like.ANY, Like.ANY, TEXT, BOOL),
    BOOL,
    _of_any_operator,
    None,
    "value OPERATOR ANY (array), or ALL, for an operator that has no function of its own for that",
    is_strict=False,
    takes_types=True,
    volatility=Volatility.STABLE,
    is_internal=True,
    operation=Operation.QUANTIFIED,
    shown_as="quantified({0}, {rest})",
)


# ---- and text


def _to_text(types: Sequence[Type]) -> Callable[..., str | None]:
    join = partial(join_items, output_writer(base_type(types[0])))
    return (lambda items, *others: join(items and flat(items, types[0]), *others)) if _is_nested(types[0]) else join


def _to_text_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    """A long separator is left to the definition, which limits the length of its result."""
    separator, element = text_of(arguments[1]), unlimited(_element_type(types))
    if len(arguments) != 2 or separator is None or len(separator) > SHORT_TEXT or element not in (TEXT, INT, BIGINT):
        return None
    template = "CASE WHEN {0} IS NOT NULL THEN coalesce(list_aggregate({0}, 'string_agg', {1}), '') END"
    return once(arguments[:1], lambda names: template.format(*names, arguments[1]))


def _split_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
    """DuckDB splits as we do by a separator that is not empty, but gives one piece for an empty text."""
    if len(arguments) != 2 or not text_of(arguments[1]):
        return None
    template = "CASE WHEN {0} = '' THEN CAST([] AS VARCHAR[]) ELSE string_split({0}, {1}) END"
    return once(arguments, lambda names: template.format(*names))


scalar(
    "array_to_string",
    (Like.ARRAY, TEXT, TEXT),
    TEXT,
    _to_text,
    _to_text_sql,
    "the elements joined by a separator",
    optional=1,
    is_strict=False,
    is_made_for_types=True,
    is_stable_in_postgresql=True,
    writes_arguments=True,
    limits_itself=True,
)
scalar(
    "string_to_array",
    (TEXT, TEXT, TEXT),
    TEXTS,
    split,
    _split_sql,
    "the parts of a text between separators",
    optional=1,
    is_strict=False,
    searches_text=True,
    is_linear=True,
)


# ---- as the arguments of a function


def _with_spread(types: Sequence[Type], name: str, _result: None, *values: Any) -> object:
    *first, items = values
    if items is None and name != "format":
        return None
    spread = list(flat(items or [], types[-1]))
    fixed, element, arguments = types[2:-1], base_type(types[-1]), [*first, *spread]
    overload = resolve(name, [*fixed, element, element]).declared  # a plain call may need more than an empty array has
    if overload.is_strict and None in arguments:
        return None
    all_types = (*fixed, *[element] * len(spread))
    if overload.is_made_for_types:
        return overload.python(all_types)(*arguments)
    return overload.python(all_types, *arguments) if overload.takes_types else overload.python(*arguments)


scalar(
    "with spread array",
    (TEXT, Like.ELEMENT, Like.ANY),
    Like.ELEMENT,
    _with_spread,
    None,
    "name(a, VARIADIC array). The name comes first, then a NULL of the type of the result",
    is_variadic=True,
    is_strict=False,
    takes_types=True,
    volatility=Volatility.STABLE,
    is_internal=True,
    shown_as="variadic({0}, {rest})",
)


def _sorted_by_keys(types: Sequence[Type], items: list[object], is_descending: bool, nulls_first: bool) -> list[object]:
    assert types[0].element is not None
    values = sorted([item for item in items if item is not None], key=part_key(types[0].element), reverse=is_descending)
    nulls = [None] * (len(items) - len(values))
    return nulls + values if nulls_first else values + nulls


scalar(
    "sorted by rank",
    (Like.ARRAY, BOOL, BOOL),
    Like.ARRAY,
    _sorted_by_keys,
    None,
    "the array in order: descending or not, with NULL first or not",
    takes_types=True,
    is_internal=True,
)
