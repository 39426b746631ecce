"""Scans of the row executor that have no index, and find their few rows by copies/lookups.py.

Reading all rows takes too long for such a table, and DuckDB needs milliseconds for any statement. A run that finds many
rows gives up, and leaves the query to the vector executor.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query._ext.rows import KeyedRead, Operator, TooManyRows
from phantomdb.query._ext.values import RowFunction
from phantomdb.query.executors.rows.parts import Assembly, Detail, PhysicalNode, Preference, Preparer
from phantomdb.query.indexes.selectivity import FEW_ROWS, fraction_of_rest, is_guessed
from phantomdb.query.indexes.terms import Choice, KeyTerm, terms
from phantomdb.query.planning.access import is_any_keyed
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, facts, traits_of
from phantomdb.query.values import Kind

FEWEST_ROWS = 10_000  # a smaller table is scanned, and needs no copy
MOST_ROWS = 150_000
START_COST = 1500.0  # in units of a row read in key order
COMPARED_COST = 0.01  # for each row of the table
MATCH_COST = 6.0
_NUMBERS = (Kind.INT, Kind.FLOAT, Kind.DECIMAL)
_TIMES = (Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
_KINDS = frozenset({Kind.BOOL, Kind.TEXT, Kind.BYTES, Kind.UUID, *_NUMBERS, *_TIMES})  # their keys are in order


def lookup(
    preparer: Preparer,
    node: plan.Scan,
    conditions: Sequence[plan.Expression],
    whole: PhysicalNode,
    wanted: Preference | None,
) -> PhysicalNode | None:
    """A cheaper way to the rows of `whole`, which reads all of the table; None: there is none."""
    engine, table, statistics = preparer.engine, preparer.catalog.table(node.table), preparer.statistics(node.table)
    if not FEWEST_ROWS <= statistics.row_count <= MOST_ROWS or not preparer.may_look_up or preparer.is_repeated:
        return None
    layout = engine.tables.layouts.of(table)
    if layout.expiry is not None or traits_of(tuple(conditions)) & (ROUTINE | SUBQUERY):
        return None
    by_column: dict[int, list[KeyTerm]] = {}
    for term in terms(conditions, {item.column.id: item.source for item in node.columns}):
        if isinstance(term.side, plan.Column) and _is_plain(term):
            by_column.setdefault(term.side.id, []).append(term)
    if not by_column or not engine.copies.is_allowed:
        return None

    def matches_of(some: list[KeyTerm]) -> float:
        fraction = fraction_of_rest([term.condition for term in some], some, statistics.column)
        rows = max(1.0, statistics.row_count * fraction)
        if not any(is_guessed(term, statistics.column) for term in some):
            return rows
        preparer.has_guessed = True
        return min(rows, FEW_ROWS) if preparer.is_optimistic else rows

    matches, column = min((matches_of(some), number) for number, some in by_column.items())
    cost, chosen = START_COST + statistics.row_count * COMPARED_COST + matches * MATCH_COST, by_column[column]
    if cost >= whole.cost_for(wanted):
        return None
    columns, sources = whole.columns, [item.source for item in node.columns]  # the plan need not keep `whole`
    first_rows = 1.0 if wanted is not None and wanted.row_count else None
    least = 0.0 if is_any_keyed(table, sources) else whole.cost_of(first_rows)  # a join might use that key
    preparer.cost_without_lookup = min(preparer.cost_without_lookup, least)

    def make(assembly: Assembly) -> Operator:
        assembly.needs_rows = True
        comparisons, context = [_comparison(assembly, term) for term in chosen], assembly.context

        def keys(frame: list[object]) -> list[bytes]:
            given = [(operator, value(frame)) for operator, value in comparisons]
            found = engine.copies.lookups.row_keys(context.rows, layout, column, given)
            if found is None:
                raise TooManyRows
            return found

        base, undecoded = assembly.scan_block(columns)
        return KeyedRead(
            layout.reader(engine.store.engine, sources, undecoded),
            RowFunction(keys),
            assembly.expressions(conditions),
            base,
        )

    details: dict[str, Detail] = {
        "Access": f"rows by the values of {table.column_by_id(column).name} in memory",
        "Filter": conditions,
    }
    return PhysicalNode(whole.name, make, columns, min(whole.rows, matches), cost, details=lambda: details)


def _is_plain(term: KeyTerm) -> bool:
    """Whether the stored values of a column answer it, and what they are compared with is known before the run."""
    own, other = term.side.type, term.value.type
    if not term.exact or term.path or term.is_element or own.kind not in _KINDS or own.is_padded:
        return False
    if term.operator in ("null", "not null"):
        return True
    compared = own.for_equality if term.operator == "=" else own
    return other.kind is own.kind and not (other.is_padded or compared.has_key or facts(term.value).columns)


def _comparison(assembly: Assembly, term: KeyTerm) -> tuple[str, Callable[[list[object]], object]]:
    """The operator of a Comparison, and what gives its value."""
    if not isinstance(term.value, Choice):
        return term.operator, assembly.expression(term.value)
    items = assembly.expressions(term.value.items)
    return "in", items[0] if term.value.is_array else lambda frame: [item(frame) for item in items]
