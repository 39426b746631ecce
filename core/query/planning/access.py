"""Chooses how to read a table: all of it, or a range of its primary key or of an index, as the conditions allow.

    WHERE a = 1 AND b > ? AND c < 9      index on (a, b)       equal (1), next > ?, rest: c < 9

`candidates` returns every access worth comparing, with an estimate of what it reads; `choose` takes the cheapest. An
index serves if conditions compare its parts, which are columns, expressions, paths or elements (access_terms.py), and
if the conditions imply its predicate. Reading in the order of its keys may also save a sort.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.core.catalog.objects import ColumnStatistics, Index, IndexColumn, IndexState, Table
from phantomdb.core.plans import plan
from phantomdb.core.query.planning.access_terms import Choice, Term, implied, terms
from phantomdb.core.query.planning.selectivity import DISTINCT_VALUES, fraction_of, fraction_of_rest
from phantomdb.core.values import Kind

ASSUMED_ROWS = 1000.0  # in a table without statistics
ENTRY_COST = 1.5  # of fetching a row through an index; reading a row in key order costs 1
START_COST = 2.0  # of starting a range

# A part of a key by which rows can be ordered: a stored column, or (stored column, path) for a field in it.
KeyColumn = int | tuple[int, tuple[str | int, ...]]
# One step of the order in which rows come: (key column, is it descending, do NULLs come first; None: it has no NULLs).
KeyOrder = tuple[KeyColumn, bool, bool | None]


class Figures(Protocol):
    """Statistics of a table."""

    row_count: float

    def column(self, number: int, path: tuple[str | int, ...] = ()) -> ColumnStatistics | None: ...


class NoFigures:
    row_count = ASSUMED_ROWS

    def column(self, number: int, path: tuple[str | int, ...] = ()) -> ColumnStatistics | None:
        return None


class Bound(Struct):
    expression: plan.Expression
    is_inclusive: bool


class Access(Struct):
    """A range of the primary key (`index` None) or of an index; without `equal` and bounds it is the whole key. A
    Choice among `equal` makes a range for each of its values."""

    index: Index | None = None
    equal: list[plan.Expression] = field(default_factory=list)
    low: Bound | None = None
    high: Bound | None = None
    rest: list[plan.Expression] = field(default_factory=list)  # the conditions still to test
    is_unique: bool = False  # at most one row for each value of a Choice
    read_rows: float = ASSUMED_ROWS
    estimated_rows: float = ASSUMED_ROWS  # those of the rows read that meet the rest
    order: tuple[KeyOrder, ...] = ()  # of the rows
    is_not_null: bool = False  # entries with NULL in the next part are skipped
    is_null: bool = False  # ... entries without NULL there are skipped
    moves_nulls: bool = False  # ... those with NULL there are read at the other end
    trip_cost: float = 0.0  # of asking groups: trips.py

    @property
    def is_everything(self) -> bool:
        """Whether no condition narrows the access."""
        return (
            not self.equal
            and self.low is None
            and self.high is None
            and not self.is_not_null
            and (not self.is_null)
            and (self.index is None or self.index.predicate is None)
        )

    @property
    def is_once(self) -> bool:
        """Whether each row comes at most once."""
        if self.index is None or not self.index.is_multi_key:
            return True
        return len(self.equal) == len(self.index.columns) and not self.choices

    @property
    def may_have_arrays(self) -> bool:
        """Whether `order` holds only as long as no document has an array in the index's one field."""
        return (
            self.index is not None
            and self.index.is_multi_key
            and not self.equal
            and (len(self.index.columns) == 1 and bool(self.index.columns[0].path))
        )

    def with_moved_nulls(self) -> Access | None:
        """The same rows in two ranges, so that the NULLs of the first column of `order` are at its other end. None:
        that column has none."""
        if not self.order or self.is_null or self.order[0][2] is None:
            return None
        column, is_descending, nulls_first = self.order[0]
        return replace(self, order=((column, is_descending, not nulls_first), *self.order[1:]), moves_nulls=True)

    @property
    def choices(self) -> list[Choice]:
        return [value for value in self.equal if isinstance(value, Choice)]

    @property
    def cost(self) -> float:
        """The estimated cost. Its unit is one row read in key order."""
        return START_COST + self.trip_cost + self.read_rows * (1.0 if self.index is None else 1.0 + ENTRY_COST)

    def describe(self, table: Table) -> str:
        """One line for EXPLAIN."""
        if self.index is None:
            if self.is_everything:
                return f"scan of {table.name}"
            name = table.primary_key_name or "primary key"
        else:
            name = self.index.name
        parts = [f"{len(self.equal)} equal"] if self.equal else []
        parts += [
            f"any of {len(choice.items)}" if not choice.is_array else "any of an array" for choice in self.choices
        ]
        parts += ["low bound"] if self.low else []
        parts += ["high bound"] if self.high else []
        parts += ["not null"] if self.is_not_null else []
        parts += ["null"] if self.is_null else []
        parts += ["nulls apart"] if self.moves_nulls else []
        return f"index {name} of {table.name}: {', '.join(parts) or 'all'}"


def choose(
    table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression], figures: Figures | None = None
) -> Access:
    """The cheapest access for a scan under conditions that all must hold."""
    return min(candidates(table, scan, conditions, figures), key=lambda access: access.cost)


def candidates(
    table: Table,
    scan: plan.Scan,
    conditions: Sequence[plan.Expression],
    figures: Figures | None = None,
    *,
    is_ordered: bool = True,
) -> list[Access]:
    """Every access that may be the best. The first one reads the primary key. `is_ordered`: the caller can use the
    order of the rows."""
    sources = {item.column.id: item.source for item in scan.columns}
    return candidates_for_terms(
        table,
        terms(conditions, sources),
        conditions,
        lambda index: implied(index, conditions, sources),
        figures,
        is_ordered=is_ordered,
    )


def candidates_for_terms(
    table: Table,
    key_terms: list[Term],
    conditions: Sequence[plan.Expression],
    implies: Callable[[Index], list[plan.Expression] | None],
    figures: Figures | None = None,
    *,
    is_ordered: bool = True,
) -> list[Access]:
    """candidates() for conditions whose terms are known. `implies` returns the conditions that an index's predicate
    already guarantees; None: the index may lack matching rows."""
    known = NoFigures() if figures is None else figures
    parts = () if table.has_hidden_key else tuple(IndexColumn(number) for number in table.primary_key)
    accesses = [_match(table, None, parts, key_terms, list(conditions), known)]
    if accesses[0].is_unique and not accesses[0].choices:  # nothing beats a single row
        return accesses
    for index in table.indexes:
        if index.state is not IndexState.PUBLIC or not (
            is_ordered
            or index.predicate is not None
            or any(term.is_about(index.columns[0], index.is_multi_key, table) for term in key_terms)
        ):
            continue
        covered = implies(index)
        if covered is None:
            continue
        left = [condition for condition in conditions if condition not in covered]
        access = _match(table, index, index.columns, key_terms, left, known)
        if not access.is_everything or not index.is_multi_key or (is_ordered and access.may_have_arrays):
            accesses.append(access)
    return accesses


def _match(
    table: Table,
    index: Index | None,
    parts: Sequence[IndexColumn],
    key_terms: list[Term],
    conditions: list[plan.Expression],
    known: Figures,
) -> Access:
    """The access that a key with these parts gives."""
    access = Access(index)
    is_multi_key = index is not None and index.is_multi_key
    used: list[Term] = []
    fraction = 1.0
    for part in parts:
        about = [term for term in key_terms if term.is_about(part, is_multi_key, table)]
        same = min(
            (term for term in about if term.operator == "="),
            key=lambda term: (isinstance(term.value, Choice), not term.exact),
            default=None,
        )
        if same is not None:
            access.equal.append(same.value)
            used.append(same)
            fraction *= fraction_of(same, known.column)
            continue
        for term in about:
            bound = Bound(term.value, len(term.operator) == 2)
            if isinstance(term.value, Choice):
                continue
            if term.operator == "not null":
                access.is_not_null = True
            elif term.operator == "null":
                access.is_null = not is_multi_key and about == [term]
                if not access.is_null:
                    continue
            elif term.operator[0] == ">" and access.low is None:
                access.low = bound
            elif term.operator[0] == "<" and access.high is None:
                access.high = bound
            else:
                continue
            used.append(term)
        if access.is_null:
            fraction *= fraction_of(about[0], known.column)
        bounds = [fraction_of(term, known.column) for term in used if term.operator[0] in "<>"]
        if len(bounds) == 2:  # the bounds of a range are not independent
            fraction *= max(sum(bounds) - 1, min(bounds) / 20) if sum(bounds) > 1 else bounds[0] * bounds[1]
        elif bounds:
            fraction *= bounds[0]
        break
    exact = [id(term.condition) for term in used if term.exact]
    access.rest = [condition for condition in conditions if id(condition) not in exact]
    whole = len(access.equal) == len(parts) > 0
    access.is_unique = whole and (index is None or (index.is_unique and not is_multi_key))
    count = 1.0
    for choice in access.choices:
        count *= len(choice.items)
    rows = max(1.0, known.row_count) * _share(index)
    access.read_rows = (
        count if access.is_unique else max(count, rows * fraction) if access.equal else max(1.0, rows * fraction)
    )
    served = [id(term.condition) for term in used]  # inexact terms are tested again, but mostly hold
    left = [condition for condition in access.rest if id(condition) not in served]
    access.estimated_rows = max(
        min(access.read_rows, 1.0), access.read_rows * fraction_of_rest(left, key_terms, known.column)
    )
    access.order = _order(table, index, access)
    return access


def _share(index: Index | None) -> float:
    """The fraction of rows that the index contains."""
    return 1.0 if index is None or index.predicate is None else 10 / DISTINCT_VALUES


def _order(table: Table, index: Index | None, access: Access) -> tuple[KeyOrder, ...]:
    """The order of the rows in a range: by the key's parts after the equal ones, then by the primary key. An index with
    several entries for a row has an order only if each row has one entry in the range."""
    if access.choices or access.is_unique or not (access.is_once or access.may_have_arrays):
        return ()
    order: list[KeyOrder] = []
    parts = () if index is None else index.columns
    for part in parts[len(access.equal) :]:
        if part.column is not None and part.path:
            is_bounded = not order and (access.low is not None or access.high is not None or access.is_not_null)
            order.append(((part.column, part.path), part.is_descending, None if is_bounded else part.nulls_first))
            continue
        if part.column is None or table.column_by_id(part.column).type.kind in (Kind.JSON, Kind.ANY, Kind.ARRAY):
            return tuple(order)
        column = table.column_by_id(part.column)
        has_nulls = column.is_nullable and part.column not in table.primary_key
        if not order and (access.low or access.high or access.is_not_null):
            has_nulls = False
        order.append((part.column, part.is_descending, part.nulls_first if has_nulls else None))
        if column.type.kind is Kind.INTERVAL:  # equal intervals are ordered by their fields
            return tuple(order)
    skipped = len(access.equal) if index is None else 0
    for number in table.primary_key[skipped:]:
        order.append((number or plan.ROW_KEY, False, None))
        if number and table.column_by_id(number).type.kind is Kind.INTERVAL:
            break
    return tuple(order)


def key_column(source: plan.Source) -> KeyColumn | None:
    """The key column that a scan's column reads. None: its values are ordered differently in an index."""
    if not isinstance(source, plan.FieldSource):
        return source
    if source.type.kind in (Kind.JSON, Kind.ANY):
        return None
    return (source.stored, source.path) if source.path else source.stored


def order_match(
    order: Sequence[KeyOrder], wanted: Sequence[tuple[KeyColumn | None, bool, bool]], fixed: Sequence[KeyColumn] = ()
) -> bool | None:
    """Whether `order` gives the `wanted` one (column, is descending, NULLs first). False: reading forward does; True:
    reading backward does; None: neither does. `fixed`: columns with the same value in all rows."""
    for is_reverse in (False, True):
        left = list(order)
        for number, is_descending, nulls_first in wanted:
            if number in fixed:
                continue
            if not left:
                break
            column, down, nulls = left.pop(0)
            if (
                column != number
                or (down != is_descending) != is_reverse
                or (nulls is not None and (nulls != nulls_first) != is_reverse)
            ):
                break
        else:
            return is_reverse
    return None
