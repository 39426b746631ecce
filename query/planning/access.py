"""Chooses how to read a table: all of it, a range of its primary key, or what the method of an index offers.

`candidates` returns every access worth comparing, with an estimate of what it reads; `choose` takes the cheapest. An
index serves only if the conditions imply its predicate. Reading in the order of its keys may also save a sort.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.indexes.access import Access, KeyColumn, KeyOrder, NoStatistics, Request, Statistics
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.implication import Premises
from phantomdb.query.indexes.key_ranges import range_access, skip_access
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.indexes.terms import KeyTerm, terms
from phantomdb.query.plans import plan
from phantomdb.query.values import Kind


def choose(
    table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression], statistics: Statistics | None = None
) -> Access:
    """The cheapest access for a scan under conditions that all must hold."""
    return min(candidates(table, scan, conditions, statistics), key=lambda access: access.cost)


def candidates(
    table: Table,
    scan: plan.Scan,
    conditions: Sequence[plan.Expression],
    statistics: Statistics | None = None,
    *,
    is_ordered: bool = True,
    may_skip: bool = False,
    is_optimistic: bool = False,
) -> list[Access]:
    """Every access that may be the best. The first one reads the primary key. For the options see Request."""
    sources = {item.column.id: item.source for item in scan.columns}
    key_terms = terms(conditions, sources)
    request = Request(
        table, conditions, key_terms, sources, statistics or NoStatistics(), is_ordered, may_skip, is_optimistic
    )
    return _accesses(request, Premises(conditions, sources).covered)


def search_candidates(
    table: Table,
    scan: plan.Scan,
    conditions: Sequence[plan.Expression],
    hints: Sequence[plan.Expression],
    statistics: Statistics,
    orders: Sequence[tuple[Index, Condition]] = (),
) -> list[Access]:
    """Returns the accesses of the index methods that search. With `orders`, only the accesses of those indexes that
    give their rows in the order of the condition beside each.

    `hints` are conditions above a barrier. They may not be tested here, since an error could quote a hidden row. But
    they may choose what an index reads: that needs only their other arguments, and no value of a row."""
    sources = {item.column.id: item.source for item in scan.columns}
    both = [*conditions, *hints]
    request = Request(table, both, terms(both, sources), sources, statistics, False)
    premises, accesses = Premises(both, sources), list[Access]()
    unranked = [(one, None) for one in table.indexes if one.serves_reads and not one.is_ordered]
    for index, order in orders or unranked:
        if (covered := premises.covered(index)) is None or _has_quotes(index, table):
            continue
        method = method_of(index, table)
        if order is not None:
            accesses += filter(None, [method.match_ranked(index, request, covered, order)])
        elif (access := method.match(index, request, covered)) is not None and access.searched:
            accesses.append(access)
    untested = [hint for hint in hints if hint not in conditions]
    return [replace(one, rest=[condition for condition in one.rest if condition not in untested]) for one in accesses]


def candidates_for_terms(
    table: Table,
    key_terms: list[KeyTerm],
    conditions: Sequence[plan.Expression],
    implies: Callable[[Index], list[plan.Expression] | None],
    statistics: Statistics | None = None,
    *,
    is_ordered: bool = True,
) -> list[Access]:
    """candidates() for conditions whose terms are known. `implies` returns the conditions that an index's predicate
    already guarantees; None: the index may lack matching rows."""
    return _accesses(Request(table, conditions, key_terms, {}, statistics or NoStatistics(), is_ordered), implies)


def _accesses(request: Request, implies: Callable[[Index], list[plan.Expression] | None]) -> list[Access]:
    table = request.table
    parts = table.key_parts
    accesses = [range_access(request, None, parts, request.conditions)]
    if accesses[0].is_unique and not accesses[0].choices:  # nothing beats a single row
        return accesses
    skips = [skip_access(request, accesses[0], parts, request.conditions)] if request.may_skip else []
    for index in table.stored_indexes:
        if not index.serves_reads or (covered := implies(index)) is None:
            continue
        if _has_quotes(index, table):
            from phantomdb.query.indexes.quoted_texts import quoted_access

            accesses += filter(None, [quoted_access(index, request, covered)])
            continue
        if (access := method_of(index, table).match(index, request, covered)) is not None:
            accesses.append(access)
        if request.may_skip and index.is_ordered:
            left = [condition for condition in request.conditions if condition not in covered]
            skips.append(skip_access(request, access or Access(index), index.columns, left))
    return accesses + [access for access in skips if access is not None]


def _has_quotes(index: Index, table: Table) -> bool:
    if table.has_unquoted_texts or not index.has_expressions:
        return False
    from phantomdb.query.indexes.quoted_texts import may_mislead

    return may_mislead(index, table)


def is_any_keyed(table: Table, sources: Iterable[plan.Source]) -> bool:
    """Whether a key or an index might find the rows by one of these columns."""
    keyed = {*table.key_columns, plan.ROW_KEY, *[part.column for index in table.indexes for part in index.columns]}
    return None in keyed or any(not isinstance(source, int) or source in keyed for source in sources)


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
        left = [key for key in order if key[0] not in fixed]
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
