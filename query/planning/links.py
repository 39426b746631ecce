"""Narrows the rows that a live query depends on by the values in other rows that it depends on.

    SELECT n.title, p.name FROM note n JOIN person p ON p.id = n.owner
    WHERE n.owner = 'ada' OR n.id IN (SELECT note FROM share WHERE reader = 'ada')

    share    reader = 'ada'
    note     owner = 'ada', or id among the `note` of those shares          a link to share
    person   id among the `owner` of those notes                            a link to note

The values of a link are read before each run of the query. They change only with a row of the scan that it leads to,
which is watched as well, so the query then runs again. Links form no circle: each leads to a scan that was narrowed
before. dependencies.py finds the scans and their conditions.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from phantomdb.query.catalog.objects import Table
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjunction, conjuncts
from phantomdb.query.plans.rewrite import chain
from phantomdb.query.values import BOOL, INT, Kind, Type, Value, array

MOST_ROWS = 1000  # behind a link: reading more for each run would cost more than it saves
# Kinds whose equal values are also equal, and have the same hash, in Python.
_HASHED = frozenset(
    {Kind.BOOL, Kind.INT, Kind.TEXT, Kind.UUID, Kind.BYTES, Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ}
)

Row = tuple[Any, ...]
Read = Callable[[plan.Query, Sequence[Any]], list[Row]]


class Stored(NamedTuple):
    """A stored column of one of the scans, which are numbered."""

    scan: int
    column: int
    type: Type


class Term(NamedTuple):
    """Rows of a scan: those whose `columns` have `values`, and whose column `linked` has a value of `source`."""

    columns: tuple[Stored, ...]
    values: tuple[Value, ...] = ()
    linked: Stored | None = None
    source: Stored | None = None


def is_hashed(type_: Type) -> bool:
    return type_.kind in _HASHED and not type_.is_padded and type_.is_canonical


def bare(expression: plan.Expression) -> plan.Expression:
    """`expression` without conversions between integer types, which keep the value."""
    while isinstance(expression, plan.Cast) and expression.argument.type.kind is expression.type.kind is Kind.INT:
        expression = expression.argument
    return expression


class TermFinder:
    """Finds the terms that narrow a scan. `stored`: what the columns of the plan are, by their ids. `constant` gives
    (column, value) if a condition sets a column of a scan equal to a constant. `terms`: those of the scans that are
    narrowed so far."""

    def __init__(
        self,
        stored: Mapping[int, Stored],
        terms: Mapping[int, Sequence[Term]],
        constant: Callable[[int, plan.Expression], tuple[Stored, Value] | None],
    ) -> None:
        self._stored, self._terms, self._constant = stored, terms, constant

    def of_all(self, scan: int, conditions: Sequence[plan.Expression]) -> list[Term] | None:
        """Terms that hold every row of the scan that meets all conditions; None: there are none. A link that follows a
        relation is the last choice: it changes with each row at its other end."""
        found = [terms for condition in conditions if (terms := self._of(scan, condition)) is not None]
        return min(found, key=lambda terms: (sum(term.linked is not None for term in terms), len(terms)), default=None)

    def _of(self, scan: int, condition: plan.Expression) -> list[Term] | None:
        if (constant := self._constant(scan, condition)) is not None:
            return [Term((constant[0],), (constant[1],))]
        match condition:
            case plan.Call(name="and"):
                return self.of_all(scan, chain(condition))
            case plan.Call(name="or"):
                parts = [self._of(scan, part) for part in chain(condition)]
                return None if None in parts else [term for terms in parts for term in terms or ()]
            case plan.Call(operation=Operation.EQUAL, arguments=(one, other)):
                return self._link(scan, one, other) or self._link(scan, other, one)
            case plan.Subquery(kind=plan.SubqueryKind.ANY, operator="="):
                return next(
                    filter(
                        None, (self._link(scan, *pair) for pair in zip(condition.left, condition.outputs, strict=True))
                    ),
                    None,
                )
            case plan.Subquery(kind=plan.SubqueryKind.EXISTS):
                return self.of_all(scan, list(_met(condition.plan)))
        return None

    def _link(self, scan: int, one: plan.Expression, other: plan.Expression) -> list[Term] | None:
        own, source = (
            self._stored.get(part.id) if isinstance(part, plan.Column) else None for part in (bare(one), bare(other))
        )
        if (
            own is None
            or source is None
            or own.scan != scan
            or source.scan not in self._terms
            or not (is_hashed(own.type) and is_hashed(source.type) and own.type.kind is source.type.kind)
        ):
            return None
        return [Term((), (), own, source)]


def _met(node: plan.Node) -> Iterator[plan.Expression]:
    """Conditions that were true for each row of the node."""
    if isinstance(node, plan.Filter):
        yield from conjuncts(node.condition)
    if isinstance(node, plan.Filter | plan.Project | plan.Sort | plan.Limit):
        yield from _met(node.input)
    elif isinstance(node, plan.Join) and node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS):
        yield from (*conjuncts(node.condition), *_met(node.left), *_met(node.right))


def is_indexed(table: object, term: Term) -> bool:
    """Whether the rows of a term can be found without reading the table, which the query itself may never do."""
    return isinstance(table, Table) and not {item.column for item in (*term.columns, term.linked) if item}.isdisjoint(
        (
            table.key_places[0].column if not table.spread_paths else None,
            *(
                index.columns[0].column
                for index in table.stored_indexes
                if index.serves_reads and index.is_ordered and index.predicate is None and not index.columns[0].path
            ),
        )
    )


def linked_values(
    table: int,
    terms: Sequence[Term],
    wanted: tuple[Stored, ...],
    earlier: Mapping[Stored, Collection[Value]],
    read: Read,
) -> dict[Stored, set[Value]] | None:
    """The values of the `wanted` columns in the rows of a scan's terms. `earlier`: those of earlier scans. None: there
    are too many rows."""
    rows: list[Row] = []
    for term in terms:
        among = [] if term.source is None else [list(earlier[term.source])]
        if among != [[]]:
            rows += read(_query(table, term.columns, term.linked, wanted), [*term.values, *among])
        if len(rows) > MOST_ROWS:
            return None
    return {column: {row[position] for row in rows} - {None} for position, column in enumerate(wanted)}


@lru_cache(maxsize=256)
def _query(table: int, fixed: tuple[Stored, ...], linked: Stored | None, wanted: tuple[Stored, ...]) -> plan.Query:
    """Returns the query for the `wanted` columns of a term's rows. It is the same object for all subscribers, so that
    they share its prepared plan."""
    named = (*wanted, *fixed, *([linked] if linked else ()))
    columns = {item: plan.Column(item.type, item.column) for item in named}
    tests: list[plan.Expression] = [
        plan.Call(BOOL, "=", (columns[item], plan.Parameter(item.type, index))) for index, item in enumerate(fixed)
    ]
    if linked is not None:
        tests.append(plan.Call(BOOL, "= any", (columns[linked], plan.Parameter(array(linked.type), len(tests)))))
    scan = plan.Scan(table, tuple([plan.ScanColumn(column, item.column) for item, column in columns.items()]))
    node = plan.Limit(plan.Filter(scan, conjunction(tests) or plan.TRUE), plan.Literal(INT, MOST_ROWS + 1))
    return plan.Query(node, ("",) * len(wanted), tuple([columns[item] for item in wanted]))
