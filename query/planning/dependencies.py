"""Finds the rows that can change the result of a query.

    SELECT o.id, i.name FROM orders o JOIN item i ON i.order_id = o.id WHERE o.id = $1 AND i.price > 5

    orders   where id = 7                    the parameter's value, looked up in a dictionary
    item     where order_id = 7              follows from the join, since order_id equals a constant
             and price > 5                   tested on each changed row

A dependency may include rows that do not matter, but never misses one that does. A condition that needs more than one
row to be judged is dropped, so that more rows count, unless links.py can follow it. feeds/hub.py uses this.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import astuple

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, Table
from phantomdb.query.errors import FeatureNotSupported, QueryError
from phantomdb.query.functions import registry
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.planning.links import (
    Read,
    Stored,
    Term,
    TermFinder,
    bare,
    is_hashed,
    is_indexed,
    linked_values,
)
from phantomdb.query.planning.optimizer import optimize
from phantomdb.query.planning.optimizer.pruning import prune_columns
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjunction, conjuncts
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import SCORES, facts, is_immutable_cast
from phantomdb.query.plans.rewrite import columns_of, substitute, walk
from phantomdb.query.values import Type, Value


class Dependency(NamedTuple):
    """The rows of `table` whose stored columns `columns` have `values`, and for which `condition` is true. Columns in
    the condition have the ids of stored columns; its parameters are replaced by their values."""

    table: int
    columns: tuple[int, ...]
    values: tuple[Value, ...]
    condition: plan.Expression | None


class _Restricted(NamedTuple):
    scan: plan.Scan
    conditions: list[plan.Expression]


def scans_of(query: plan.Query) -> list[_Restricted]:
    """The scans of a query with their conditions, which hold for any parameters. Raises FeatureNotSupported if the
    query reads system tables, whose changes cannot be watched."""
    names = _aliases(query)
    scored = _scored_tables(query)
    return [
        _Restricted(scan, [_renamed(condition, names) for condition in conditions if scan.table not in scored])
        for scan, conditions in _scans(optimize(query, before=prune_columns).plan, [])
    ]


class Dependencies:
    """The rows on which a query depends, by its scans_of() and its parameters. Without a `catalog` no links are
    followed."""

    def __init__(
        self, scans: Sequence[_Restricted], parameters: Sequence[Value] = (), catalog: Catalog | None = None
    ) -> None:
        self._catalog = catalog
        self._constants, self._context = _constants(scans), EvaluationContext(parameters)
        self._scans = [one for one in scans if one.scan.as_of is None]
        self._plain = [_dependency(*one, self._constants, parameters) for one in self._scans]
        self._stored = {
            item.column.id: Stored(number, item.stored, item.column.type)
            for number, one in enumerate(self._scans)
            for item in one.scan.columns
            if item.stored > 0
        }
        self._crowded: set[int] = set()  # scans with too many rows for a link to lead to them
        self._narrow()

    @property
    def tables(self) -> set[int]:
        return {one.table for one in self._plain}

    @property
    def has_links(self) -> bool:
        """Whether current() depends on rows."""
        return bool(self._wanted)

    def current(self, read: Read | None = None) -> tuple[Dependency, ...]:
        """Returns the dependencies as of now. `read` runs the queries for the values of links (links.py); without it no
        link counts."""
        link_values: dict[Stored, set[Value]] = {}
        for number, terms in self._terms.items() if read is not None else ():
            if read is not None and (wanted := self._wanted.get(number)):
                values = linked_values(self._plain[number].table, terms, wanted, link_values, read)
                if values is None:
                    self._crowded.add(number)
                    self._narrow()
                    return self.current(read)
                link_values |= values
        return tuple(
            dict.fromkeys([one for number in range(len(self._scans)) for one in self._of(number, link_values)])
        )

    def _of(self, number: int, link_values: dict[Stored, set[Value]]) -> list[Dependency]:
        plain, terms = self._plain[number], self._terms.get(number)
        if plain.columns or terms is None or any(term.source and term.source not in link_values for term in terms):
            return [plain]
        return [
            Dependency(plain.table, ((term.linked or term.columns[0]).column,), (value,), plain.condition)
            for term in terms
            for value in (term.values if term.source is None else link_values[term.source])
        ]

    def _narrow(self) -> None:
        """Finds the terms of as many scans as possible, each after the scans that its links lead to."""
        self._terms: dict[int, list[Term]] = {}
        sources: dict[int, list[Term]] = {}
        finder = TermFinder(self._stored, sources, self._constant)
        by_place = {(item.scan, item.column): item for item in self._stored.values()}
        count = -1
        while count < len(self._terms):
            count = len(self._terms)
            for number, plain in enumerate(self._plain):
                if number in self._terms:
                    continue
                terms: list[Term] | None
                if plain.columns:
                    terms = [Term(tuple([by_place[number, column] for column in plain.columns]), plain.values)]
                else:
                    terms = finder.of_all(number, self._scans[number].conditions)
                if not terms:
                    continue
                self._terms[number] = terms
                if self._catalog is not None and number not in self._crowded:
                    table = self._catalog.get(plain.table)
                    if all(is_indexed(table, term) for term in terms):
                        sources[number] = terms
        wanted = dict.fromkeys([term.source for terms in self._terms.values() for term in terms if term.source])
        self._wanted = {
            number: tuple([item for item in wanted if item.scan == number]) for number in {item.scan for item in wanted}
        }

    def _constant(self, number: int, condition: plan.Expression) -> tuple[Stored, Value] | None:
        own = {item.column.id for item in self._scans[number].scan.columns} & self._stored.keys()
        if (equal := _equality(condition, own, self._constants)) is not None:
            with suppress(QueryError):  # the query itself will report it
                return self._stored[equal[0]], compile_expression(equal[1], {}, self._context)(())
        return None


def dependencies_of(query: plan.Query, parameters: Sequence[Value] = ()) -> tuple[Dependency, ...]:
    """Returns the dependencies of a query that hold whatever rows the tables have."""
    return Dependencies(scans_of(query), parameters).current()


def _scored_tables(query: plan.Query) -> set[int]:
    if not facts(query.plan).traits & SCORES:
        return set()
    from phantomdb.query.planning.scores import scored_tables

    return scored_tables(query)


def _constants(scans: Sequence[_Restricted]) -> dict[int, plan.Expression]:
    """The columns that have one value in all rows that matter: a = 5 and b = a imply b = 5."""
    constants: dict[int, plan.Expression] = {}
    count = -1
    while count < len(constants):
        count = len(constants)
        for scan, conditions in scans:
            own = {item.column.id for item in scan.columns}
            for condition in conditions:
                if (equal := _equality(condition, own, constants)) is not None:
                    constants.setdefault(*equal)
    return constants


def _tells_time(word: str) -> bool:
    """Whether a word in the body of a function may be a call such as now(). It may as well name a column `age`, so a
    function that needs arguments does not count."""
    return any(one.depends_on is Source.CLOCK and one.accepts_count(0) for one in registry.overloads(word))


def follows_clock(tree: object, catalog: Catalog, tables: Iterable[int]) -> bool:
    """Whether time alone can change a result: rows of `tables` expire, or the plan or a function of it names the
    time."""

    def names_time(function: int, seen: set[int]) -> bool:
        called = catalog.get(function)
        if not isinstance(called, Function) or function in seen:
            return False
        seen.add(function)
        if called.aggregate is not None:
            return any(names_time(support.function, seen) for support in called.aggregate.supports)
        words = set(re.findall(r"\w+", f"{called.text} {called.block}".lower()))
        return any(map(_tells_time, words)) or any(
            isinstance(item, Function) and item.name.lower() in words and names_time(item.id, seen)
            for item in catalog.objects.values()
        )

    def depends_on_time(part: plan.Part) -> bool:
        if isinstance(part, plan.Call) and part.overload.depends_on is Source.CLOCK:
            return True
        return (function := plan.called_routine(part)) is not None and names_time(function, set())

    indexes = [index for table in map(catalog.get, tables) if isinstance(table, Table) for index in table.indexes]
    rows_expire = any(index.ttl_s is not None for index in indexes)
    return rows_expire or any(map(depends_on_time, walk(tree)))


def _scans(tree: object, conditions: list[plan.Expression]) -> Iterator[_Restricted]:
    """Every scan in `tree`, with the conditions that its rows must meet to matter: `conditions`, which the outputs of
    `tree` must meet, and those between `tree` and the scan."""
    match tree:
        case plan.FrameScan():
            raise FeatureNotSupported("the changes of a file or data frame cannot be subscribed to")
        case plan.VirtualTable():
            raise FeatureNotSupported(f'"{tree.name}" is made from the catalog, whose changes cannot be subscribed to')
        case plan.Scan():
            yield _Restricted(tree, conditions)
        case plan.Filter():
            yield from _scans(tree.input, conditions + conjuncts(tree.condition))
            yield from _inside(tree.condition)
        case plan.Limit(is_barrier=True):
            yield from _scans(tree.input, conditions)
        case plan.Project() | plan.Sort():
            yield from _scans(tree.input, conditions)
            yield from _inside(tree.items if isinstance(tree, plan.Project) else tree.keys)
        case plan.Join():
            # An outer join keeps the rows of one side even without a partner. On the other side only ON restricts the
            # rows, since conditions above may test for a missing partner.
            on = conjuncts(tree.condition)
            is_inner = tree.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS)
            left = conditions + on if is_inner else conditions if tree.kind is plan.JoinKind.LEFT else on
            right = conditions + on if is_inner else conditions if tree.kind is plan.JoinKind.RIGHT else on
            if tree.kind is plan.JoinKind.FULL:
                left = right = []
            yield from _scans(tree.left, left)
            yield from _scans(tree.right, right)
            yield from _inside(tree.condition)
        case _:
            yield from _inside(tree)


def _inside(tree: object) -> Iterator[_Restricted]:
    """The scans in the parts of `tree`, whose outputs are not rows of its inputs."""
    if isinstance(tree, tuple):
        for part in tree:
            yield from _scans(part, []) if isinstance(part, plan.Node) else _inside(part)
    elif isinstance(tree, Struct) and not isinstance(tree, Type):
        for part in astuple(tree):
            yield from _scans(part, []) if isinstance(part, plan.Node) else _inside(part)


def _aliases(query: plan.Query) -> dict[int, plan.Column]:
    """Columns that only rename another column, by id."""
    aliases: dict[int, plan.Column] = {}
    for node in walk(query.plan):
        if isinstance(node, plan.Project):
            aliases.update(
                {
                    item.column.id: item.expression
                    for item in node.items
                    if isinstance(item.expression, plan.Column) and item.expression.id != item.column.id
                }
            )
    return aliases


def _renamed(condition: plan.Expression, names: dict[int, plan.Column]) -> plan.Expression:
    def origin(part: object, _: bool) -> plan.Column | None:
        column = names.get(part.id) if isinstance(part, plan.Column) else None
        while column is not None and column.id in names:
            column = names[column.id]
        return column

    return substitute(condition, origin) if names else condition


def _is_computable(expression: plan.Expression) -> bool:
    """Whether the value depends on one row and the parameters alone, and never changes otherwise."""
    for part in walk(expression):
        if isinstance(part, plan.Subquery):
            return False
        if isinstance(part, plan.Cast) and not is_immutable_cast(part.argument.type, part.type):
            return False
        if isinstance(part, plan.Call) and part.overload.volatility is not registry.Volatility.IMMUTABLE:
            return False
    return True


def _equality(
    condition: plan.Expression, own: set[int], constants: dict[int, plan.Expression]
) -> tuple[int, plan.Expression] | None:
    """(column, constant) if the condition sets one of the scan's `own` columns equal to a constant, or to a column
    known to be constant."""
    if (
        not isinstance(condition, plan.Call)
        or condition.operation is not Operation.EQUAL
        or not _is_computable(condition)
    ):
        return None
    for side, other in (condition.arguments, condition.arguments[::-1]):
        column = bare(side)
        if (
            not isinstance(column, plan.Column)
            or column.id not in own
            or not is_hashed(column.type)
            or other.type.is_padded
        ):
            continue
        value = bare(other)
        if isinstance(value, plan.Column) and value.id in constants:
            value = constants[value.id]
        if value.type.kind is column.type.kind and not columns_of(value):
            return column.id, value
    return None


def _dependency(
    scan: plan.Scan,
    conditions: list[plan.Expression],
    constants: dict[int, plan.Expression],
    parameters: Sequence[Value],
) -> Dependency:
    stored = {item.column.id: item.stored for item in scan.columns if item.stored > 0}
    context = EvaluationContext(parameters)
    values: dict[int, Value] = {}
    for number, column in stored.items():
        if number in constants:
            try:
                values[column] = compile_expression(constants[number], {}, context)(())
            except QueryError:  # the query itself will report it
                continue
    tests = [
        condition
        for condition in conditions
        if columns_of(condition) <= stored.keys()
        and _is_computable(condition)
        and _equality(condition, set(stored), constants) is None
    ]

    def as_stored(part: object, _: bool) -> plan.Expression | None:
        if isinstance(part, plan.Column):
            return plan.Column(part.type, stored[part.id], part.name)
        return plan.Literal(part.type, parameters[part.index]) if isinstance(part, plan.Parameter) else None

    columns = tuple(sorted(values))
    return Dependency(
        scan.table, columns, tuple([values[number] for number in columns]), substitute(conjunction(tests), as_stored)
    )
