"""The access path for the conditions of a filter: by the key, through an index, or a scan of all documents.

    city = "Rome" and age > 30, by age      index (city, age)      1 equal, low bound, in order

The planner chooses the index (planning/comparisons.py): this module turns conjuncts into its terms, and
its answer into ranges of keys. The whole filter tests each document again, so a range may be too wide, but never too
narrow. An index that has arrays (IndexLayout.has_arrays) has several entries for a document: then a range has only one
bound, and no order.

The choices are cached by the shape of filter and sort, since only the ranges depend on the values. There are no
statistics of the values at a path: if several indexes would do, the entries of each are counted, up to a hundred, and
the one with the fewest is taken."""

from __future__ import annotations

import math
from collections.abc import Hashable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from msgspec.structs import replace

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import Index
from phantomdb.query.collections.paths import AccessPath, Conjunct, Ties
from phantomdb.query.indexes.access import SORT_COST, Access, Statistics
from phantomdb.query.planning.comparisons import Candidate, Comparison, candidates_of

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import KeySpace
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.indexes.keys import ByteRange, OrderedKeys
    from phantomdb.query.support.bounded import Bounded
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.values import Type

Sort = Sequence[tuple[str, int]]
_OPERATORS = {"eq": "=", "missing": "=", "in": "=", "lt": "<", "lte": "<=", "gt": ">", "gte": ">="}
_DENIED = {"lt": ">=", "lte": ">", "gt": "<=", "gte": "<"}
MAX_RANGES = 100_000  # of a list of values; more become one scan
MOST_PROBED = 8  # ranges that are mostly empty, and are looked into so that the others keep their order
COUNTED = 100  # entries of an index at most, to compare several indexes


class Conditions(Protocol):
    """What all matches of a filter satisfy: its `conjuncts`, and of each of its `choices` one clause. Under the
    collation `locale`, `keyed` has the conjuncts with sort keys in place of texts."""

    @property
    def conjuncts(self) -> Sequence[Conjunct]: ...
    @property
    def choices(self) -> Sequence[Sequence[Sequence[Conjunct]]]: ...
    @property
    def locale(self) -> str: ...
    @property
    def keyed(self) -> Sequence[Conjunct]: ...


class IndexHint(Protocol):
    """The index that a caller demands. The index None is the table's own key."""

    def allows(self, index: Index | None) -> bool: ...

    def refusal(self) -> Exception:
        """The error to raise if no usable index is allowed."""


class IndexedFields(Protocol):
    """How a language maps its fields to columns, and its values to keys. The index None is the table's own key. In
    ranges, `equal` has the alternatives for each of the first parts of a key."""

    table: Table
    layout: TableLayout
    has_partial_indexes: bool
    shapes: Bounded[Hashable, Any]  # the cache of choices

    @property
    def keys(self) -> KeySpace: ...
    def field_column(self, path: str) -> tuple[int, Type, tuple[str, ...]] | None: ...
    def stored_keys(self, index: Index | None) -> list[tuple[str, int]]: ...
    def covers(self, index: Index, conjuncts: Sequence[Conjunct]) -> bool: ...
    def collated_indexes(self, locale: str) -> Iterable[tuple[Index, IndexedFields]]: ...
    def is_ordered(self, index: Index | None, path: str) -> bool: ...
    def ranges(
        self, keys: OrderedKeys, equal: Sequence[Sequence[object]], low: object, high: object
    ) -> list[ByteRange] | None: ...
    def datetime_ranges(
        self, keys: OrderedKeys, equal: Sequence[Sequence[object]], low: object, high: object
    ) -> list[ByteRange]: ...
    def unordered_ranges(self, keys: OrderedKeys, equal: Sequence[Sequence[object]]) -> list[ByteRange]: ...
    def ranges_without(
        self, keys: OrderedKeys, equal: Sequence[Sequence[object]], denied: Conjunct
    ) -> list[ByteRange]: ...


def cheapest_path(
    core: TransactionCore,
    table: IndexedFields,
    filter_: Conditions,
    sort: Sort,
    limit: int,
    hint: IndexHint | None,
    statistics: Statistics,
    *,
    is_collated: bool = True,
) -> AccessPath:
    """The cheapest access path. Without `is_collated` the indexes with the filter's collation are left out."""
    if is_collated and filter_.locale:
        return _under_collation(core, table, filter_, sort, limit, hint, statistics)
    if not filter_.choices or hint is not None:
        return _single(core, table, filter_.conjuncts, sort, limit, hint, statistics, needs_cost=False)[0]
    # A limit may still read everything if few documents match: only a known number of matches makes it cheap.
    best, least, most = _single(core, table, filter_.conjuncts, sort, 0, None, statistics)
    for clauses in filter_.choices:
        cost, count = SORT_COST if sort else 0.0, 0.0
        parts: list[AccessPath] = []
        for clause in clauses:
            access_path, own, matches = _single(core, table, (*filter_.conjuncts, *clause), (), 0, None, statistics)
            cost += own
            count += matches
            parts.append(access_path)
            if access_path.planned is None or access_path.planned.is_everything or cost >= least:
                break
        else:
            best, least, most = AccessPath(parts=parts), cost, min(most, count)
    if limit:
        access_path, cost, _ = _single(core, table, filter_.conjuncts, sort, limit, None, statistics, most)
        best = access_path if cost < least else best
    return best


def _under_collation(
    core: TransactionCore,
    table: IndexedFields,
    filter_: Conditions,
    sort: Sort,
    limit: int,
    hint: IndexHint | None,
    statistics: Statistics,
) -> AccessPath:
    """An index with the filter's collation serves all conjuncts and the order, any other only those without text."""
    keyed = filter_.keyed
    found: list[AccessPath] = []
    for index, as_plain in table.collated_indexes(filter_.locale):
        if as_plain.covers(as_plain.table.indexes[0], keyed) and (hint is None or hint.allows(index)):
            path = _single(core, as_plain, keyed, sort, limit, index, statistics, needs_cost=False)[0]
            path.ties = path.ties and replace(path.ties, has_unordered=None)
            found.append(path)
    if found and hint is not None:
        return found[0]
    plain = cheapest_path(core, table, filter_, (), 0, hint, statistics, is_collated=False)
    return max([plain, *found], key=lambda path: _merit(path, has_limit=bool(limit)))


def _merit(path: AccessPath, *, has_limit: bool) -> tuple[object, ...]:
    """Ranks access paths by how much of the filter and of the sort they serve."""
    access = path.planned or Access()
    is_narrow = bool(path.parts) or not access.is_everything
    return access.is_unique, len(access.equal), has_limit and path.is_sorted, is_narrow, path.is_sorted


def _single(
    core: TransactionCore,
    table: IndexedFields,
    conjuncts: Sequence[Conjunct],
    sort: Sort,
    limit: int,
    hint: IndexHint | Index | None,
    statistics: Statistics,
    most: float = math.inf,
    *,
    needs_cost: bool = True,
) -> tuple[AccessPath, float, float]:
    """Returns the cheapest access path by one index, its cost, and an upper bound of the matches. `most` is a bound
    that the caller has already. Without `needs_cost` a sole candidate is not costed."""
    shape: Hashable = None
    choices: list[Candidate] | None = None
    if hint is None and not table.has_partial_indexes:
        shape = (
            *map(_shape, conjuncts),
            None,
            *sort,
            limit,
        )
        cached_statistics, choices = table.shapes.get(shape, (None, None))
        if cached_statistics is not statistics:
            choices = None
    if choices is None:
        choices = _choices(table, conjuncts, sort, limit, hint, statistics)
        if shape is not None:
            table.shapes.put(shape, (statistics, choices))
    if len(choices) == 1 and not needs_cost:
        return _access_path(core, table, choices[0], conjuncts, sort), 0.0, most
    access_paths = [_access_path(core, table, choice, conjuncts, sort) for choice in choices]
    counts = [
        _read_count(table, choice, access_path, statistics)
        for choice, access_path in zip(choices, access_paths, strict=True)
    ]
    most = min(most, *counts)
    costs = [
        choice.cost(count, most, limit, bool(sort) and not access_path.is_sorted)
        for choice, access_path, count in zip(choices, access_paths, counts, strict=True)
    ]
    return access_paths[costs.index(min(costs))], min(costs), most


def _shape(conjunct: Conjunct) -> Hashable:
    """A conjunct without its value. A list keeps its size class: few values need another access path than many, and an
    empty list matches nothing."""
    magnitude = len(conjunct.value).bit_length() if conjunct.operator == "in" else 0
    return conjunct.path, conjunct.operator, conjunct.denies, magnitude


def _read_count(table: IndexedFields, choice: Candidate, access_path: AccessPath, statistics: Statistics) -> float:
    """How many documents an access path reads: counted if they are few, else estimated."""
    if access_path.planned is None or access_path.planned.is_everything:
        return statistics.row_count
    count = seen = 0
    for start, stop in access_path.ranges[:COUNTED]:
        count += len(list(table.keys.scan(start, stop, False, COUNTED - count)))
        seen += 1
        if count >= COUNTED:
            break
    if count >= COUNTED and seen == 1:  # the count stopped inside the first range
        return max(COUNTED * len(access_path.ranges), choice.access.read_rows)
    return count * len(access_path.ranges) / max(1, seen)


# -------------------------------------------------------------------- the choice


def _choices(
    table: IndexedFields,
    conjuncts: Sequence[Conjunct],
    sort: Sort,
    limit: int,
    hint: IndexHint | Index | None,
    statistics: Statistics,
) -> list[Candidate]:
    """The cheapest access path, or several if the values decide."""
    comparisons = [_comparison(table, conjunct) for conjunct in conjuncts]
    choices = candidates_of(
        table.table,
        comparisons,
        lambda index: table.covers(index, conjuncts),
        statistics,
        wants_order=bool(sort) or hint is not None,
    )
    for choice in choices:
        choice.is_reverse = _direction(table, choice.access, sort)
    if isinstance(hint, Index):
        choices = [choice for choice in choices if (index := choice.access.index) is not None and index.id == hint.id]
    elif hint is not None:
        choices = [choice for choice in choices if hint.allows(choice.access.index)]
        if not choices:
            raise hint.refusal()
    useful = [
        choice for choice in choices if not choice.access.is_everything or (sort and choice.is_reverse is not None)
    ]
    best = min(
        choices,
        key=lambda choice: choice.cost(
            choice.access.read_rows, statistics.row_count, limit, bool(sort) and choice.is_reverse is None
        ),
    )
    if not useful or useful == [best]:
        return [best]
    # A whole index without the order is never cheaper than the table itself.
    return [choice for choice in choices if choice is best or choice.access.index is None or choice in useful]


def _comparison(table: IndexedFields, conjunct: Conjunct) -> Comparison | None:
    if conjunct.operator == "exists" or (conjunct.denies and not table.table.is_flexible):
        return None
    if (field_column := table.field_column(conjunct.path)) is None:
        return None
    operator = (_DENIED if conjunct.denies else _OPERATORS)[conjunct.operator]
    return Comparison(*field_column, operator, len(conjunct.value) if conjunct.operator == "in" else None)


def _direction(table: IndexedFields, access: Access, sort: Sort) -> bool | None:
    """Whether reading backwards gives the order of `sort`; None: neither direction does."""
    if access.choices:
        return None
    keys = table.stored_keys(access.index)
    fixed = {path for path, _ in keys[: len(access.equal)]}
    wanted = [item for item in sort if item[0] not in fixed]
    available = keys[len(access.equal) :]
    if len(wanted) > len(available) or any(
        path != key_path or not table.is_ordered(access.index, path)
        for (path, _), (key_path, _) in zip(wanted, available, strict=False)
    ):
        return None
    turns = {direction != key_path for (_, direction), (_, key_path) in zip(wanted, available, strict=False)}
    return None if len(turns) > 1 else True in turns


# -------------------------------------------------------------------- ranges


def _access_path(
    core: TransactionCore, table: IndexedFields, choice: Candidate, conjuncts: Sequence[Conjunct], sort: Sort
) -> AccessPath:
    access, layout, is_sorted = choice.access, table.layout, bool(sort)
    equal: list[Sequence[object]] = []
    count, has_lists = 1, False
    for at in choice.equal:
        if at is None or conjuncts[at].operator == "in":
            alternatives, has_lists = () if at is None else conjuncts[at].value, True
        else:
            alternatives = (conjuncts[at].value,)
        equal.append(alternatives)
        count *= len(alternatives)
    if has_lists:
        access = choice.with_lengths(list(map(len, equal)))
    index = None if access.index is None else layout.index(access.index.id)
    keys = layout.keys if index is None else index.keys
    has_arrays = False
    lower = None if choice.low is None else conjuncts[choice.low]
    upper = None if choice.high is None else conjuncts[choice.high]
    low, high = None if lower is None else lower.value, None if upper is None else upper.value
    denied = [bound for bound in (lower, upper) if bound is not None and bound.denies]
    if index is not None and not access.is_once:
        # To know it only saves a set of row keys, unless it decides on bounds or the order; and it asks all groups.
        matters = denied or (low is not None and high is not None) or (is_sorted and choice.is_reverse is not None)
        has_arrays = (not matters and bool(table.table.spread_paths)) or index.has_arrays(core)
        if has_arrays and low is not None and not _is_of_one_element(lower, upper):
            high = None
    access_path = AccessPath(index, may_repeat=has_arrays, planned=access)
    access_path.is_sorted = is_sorted and choice.is_reverse is not None and not has_arrays
    access_path.is_reverse = access_path.is_sorted and bool(choice.is_reverse)
    ranges: list[ByteRange] | None = []
    if denied:
        ranges = table.ranges_without(keys, equal, denied[0])
        if not has_arrays and len(denied) == 2:  # in an array another element may have the other bound
            ranges = _common(ranges, table.ranges_without(keys, equal, denied[1]))
        if has_arrays and any(bound.is_whole for bound in denied):
            ranges = None
    elif count <= MAX_RANGES:
        ranges = table.ranges(keys, equal, low, high)
    if ranges and count <= MAX_RANGES:
        more = table.datetime_ranges(keys, equal, *((None, None) if denied else (low, high)))
        if more and (len(more) > MOST_PROBED or any(_has_keys(core, within) for within in more)):
            ranges = sorted([*ranges, *more])
            access_path.is_sorted = access_path.is_reverse = False
    if access_path.is_sorted and ranges and not denied:
        has_any_class = low is None and high is None and len(equal) < len(keys.types)
        unordered = table.unordered_ranges(keys, equal) if has_any_class else ()
        if len(ranges) > count or any(_has_keys(core, within) for within in unordered):
            access_path.is_sorted = access_path.is_reverse = False
    if access_path.is_sorted and len(sort) > 1 and table.table.is_flexible:
        access_path.ties = _ties(core, table, access, keys, sort)
    if ranges is None or count > MAX_RANGES:  # a value does not fit the column
        access_path = AccessPath()
        ranges = [layout.range()]
    elif not equal and low is None and high is None:
        ranges = [layout.range() if index is None else index.keys.all_values()]
    access_path.ranges = ranges
    if access_path.index is not None and len(ranges) > 1:  # an update may move a document into a later range
        access_path.may_repeat = True
    return access_path


def _ties(core: TransactionCore, table: IndexedFields, access: Access, keys: OrderedKeys, sort: Sort) -> Ties | None:
    def has_unordered(values: Sequence[object]) -> bool:
        return any(_has_keys(core, within) for within in table.unordered_ranges(keys, [[value] for value in values]))

    fixed = [path for path, _ in table.stored_keys(access.index)[: len(access.equal)]]
    wanted = [item for item in sort if item[0] not in fixed]
    return Ties(fixed, wanted, has_unordered) if len(wanted) > 1 else None


def _has_keys(core: TransactionCore, within: ByteRange) -> bool:
    return next(iter(TransactionKeySpace(core, ROWS_PREFIX).scan(*within, False, 1)), None) is not None


def _common(some: Sequence[ByteRange], others: Sequence[ByteRange]) -> list[ByteRange]:
    """The intersection of two lists of ranges."""
    return [
        (start, stop)
        for first, last in some
        for other_first, other_last in others
        if (start := max(first, other_first)) < (stop := min(last, other_last))
    ]


def _is_of_one_element(low: Conjunct | None, high: Conjunct | None) -> bool:
    return low is not None and high is not None and low.element == high.element != 0
