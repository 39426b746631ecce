"""GROUP BY: from expressions with aggregates in them to an Aggregate node and expressions over its columns.

    SELECT a + 1, sum(b) * 2 FROM t GROUP BY a + 1 HAVING count(*) > 1

    Filter(c8 > 1)
      Aggregate(keys c6 = c1 + 1; c7 = sum(c2), c8 = count(*))        SELECT list over it: c6, c7 * 2
        Scan(c1 = a, c2 = b)

An expression that equals a key becomes the column of that key. Any other column of the input is an error, unless its
table is grouped by its whole primary key: it depends on that key, and becomes a key as well.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from itertools import product
from typing import TYPE_CHECKING, TypeGuard, TypeVar

from msgspec.structs import replace

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.computed import ComputedColumns, repetitions
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.from_clause import FromItem
from phantomdb.frontends.sql.binding.scope import NamedColumns, Scope
from phantomdb.frontends.sql.binding.select_list import Outputs, referenced_item
from phantomdb.frontends.sql.binding.set_returning import SetCalls
from phantomdb.frontends.sql.syntax.parse import location_of, text_of
from phantomdb.query.errors import GroupingError, StatementTooComplex, WindowingError
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import AGGREGATE, SET_CALL, SUBQUERY, WINDOW, facts, traits_of
from phantomdb.query.plans.rewrite import references, substitute, transform, walk
from phantomdb.query.values import INT

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

T = TypeVar("T")
MAX_GROUPING_SETS = 4096
MAX_CUBE = 12


class Grouping:
    """The grouping of one SELECT."""

    def __init__(
        self,
        queries: BaseQueryBinder,
        source: FromItem,
        clause: list[pg.Node],
        is_distinct: bool,
        items: list[tuple[str, plan.Expression]],
        having: plan.Expression | None,
    ) -> None:
        self.queries, self.builder, self.source, self.having = queries, queries.builder, source, having
        self.clause, self.is_distinct, self.items = clause, is_distinct, items
        self.keys: list[plan.Item] = []
        self.aggregates: dict[tuple[plan.AggregateCall, int], plan.Column] = {}
        self._repetitions: dict[int, int] = {}
        self.grouping_calls: dict[tuple[int, ...], plan.Column] = {}
        self.sets: list[tuple[int, ...]] | None = None

    @cached_property
    def _own(self) -> set[int]:
        return self.source.scope.numbers()

    @cached_property
    def _outer(self) -> set[int]:
        """The columns of the queries around this one."""
        numbers: set[int] = set()
        outer = self.source.scope.outer
        while outer is not None:
            numbers |= outer.numbers()
            outer = outer.outer
        return numbers

    def apply(self, tree: plan.Node, parts: Outputs) -> tuple[plan.Node, Outputs]:
        """Returns (plan, parts) with the grouping in the plan; the same when there is nothing to group."""
        self._bind_clause()
        if not self.clause and self.having is None and not self._has_aggregate(tuple(parts)):
            return tree, parts
        self._add_dependent_columns(parts)
        self._add_oids()
        if self.sets is not None:
            values, on = (tuple(map(self._constant_key, listed)) for listed in (parts.values, parts.distinct_on))
            parts = Outputs(values, parts.order, on)
        self._repetitions = repetitions(parts.values)
        parts = parts.substituted(self._replace)
        having = substitute(self.having, self._replace) if self.having is not None else None
        self._require_grouped((*parts, having))
        computed = ComputedColumns(self.builder)
        calls = [plan.Item(column, _with_one_value(call, computed)) for (call, _), column in self.aggregates.items()]
        keys = tuple(self.keys)
        if traits_of(keys) & SET_CALL:
            set_calls = SetCalls(self.builder)
            keys = set_calls.replaced(keys)
            tree = set_calls.above(tree)
        self.builder.require_comparable([key.expression for key in keys])
        tree = plan.Aggregate(
            computed.below(tree),
            keys,
            tuple(calls),
            None if self.sets is None else tuple(self.sets),
            tuple(zip(self.grouping_calls.values(), self.grouping_calls, strict=True)),
        )
        return (plan.Filter(tree, having) if having is not None else tree), parts

    def _constant_key(self, value: plan.Expression) -> plan.Expression:
        """Returns the column of the key that a constant is, or else the value. A constant that is a key is NULL in the
        sets that leave the key out; elsewhere a constant is just itself."""
        if isinstance(value, plan.Literal):
            typed = self.builder.resolve_type(value)
            return next((item.column for item in self.keys if item.expression == typed), value)
        return value

    # ---------------------------------------------------------------- the clause

    def _bind_clause(self) -> None:
        """Binds GROUP BY a, b, ROLLUP (c), GROUPING SETS (...): the product of all its parts."""
        plain: list[int] = []
        factors: list[list[tuple[int, ...]]] = []
        for node in self.clause:
            if "GroupingSet" in node:
                factors.append(self._sets(node["GroupingSet"]))
            else:
                plain += self._members(node)
        if not factors:
            return
        if plain:
            factors.append([tuple(plain)])
        count = 1
        for factor in factors:
            count *= len(factor)
        if count > MAX_GROUPING_SETS:
            raise StatementTooComplex(f"more than {MAX_GROUPING_SETS} grouping sets", position=location_of(self.clause))
        sets = [tuple(dict.fromkeys(key for part in parts for key in part)) for parts in product(*factors)]
        self.sets = list({frozenset(keys): keys for keys in sets}.values()) if self.is_distinct else sets

    def _sets(self, body: pg.GroupingSet) -> list[tuple[int, ...]]:
        """Returns GROUPING SETS, ROLLUP, CUBE or () as sets of keys."""
        kind = body["kind"]
        if kind == "GROUPING_SET_EMPTY":
            return [()]
        if kind == "GROUPING_SET_SETS":
            result: list[tuple[int, ...]] = []
            for node in body["content"]:
                result += self._sets(node["GroupingSet"]) if "GroupingSet" in node else [self._members(node)]
            return result
        members = [self._members(node) for node in body["content"]]
        if kind == "GROUPING_SET_ROLLUP":
            return [sum(members[:count], ()) for count in range(len(members), -1, -1)]
        if len(members) > MAX_CUBE:
            raise StatementTooComplex(f"CUBE is limited to {MAX_CUBE} elements", position=body.get("location"))
        return [
            sum((member for bit, member in enumerate(members) if mask >> (len(members) - 1 - bit) & 1), ())
            for mask in range((1 << len(members)) - 1, -1, -1)
        ]

    def _members(self, node: pg.Node) -> tuple[int, ...]:
        """Returns the indexes of the keys that an item stands for: (a, b) are two keys, and ROW(a, b) would be one."""
        row = node.get("RowExpr")
        if row is not None and row["row_format"] == "COERCE_IMPLICIT_CAST":
            return tuple(self._key(item) for item in row["args"])
        return (self._key(node),)

    def _key(self, node: pg.Node) -> int:
        """Returns the index of a key, which is added if it is new."""
        expression = self.builder.resolve_type(self._meaning(node))
        for index, item in enumerate(self.keys):
            if _is_same(item.expression, expression):
                return index
        if self._has_aggregate((expression,)):
            raise GroupingError("aggregate functions are not allowed in GROUP BY", position=location_of(node))
        if _has_window(expression):
            raise WindowingError("window functions are not allowed in GROUP BY", position=location_of(node))
        self.keys.append(plan.Item(self.builder.column(expression.type, getattr(expression, "name", "")), expression))
        return len(self.keys) - 1

    def _meaning(self, node: pg.Node) -> plan.Expression:
        """Returns an input column, or else the number or name of an output, or else an expression."""
        if (position := _named_item(node, self.source.scope, self.items)) is not None:
            return self.items[position][1]
        return ExpressionBinder(self.queries, self.source.scope, c.GROUP_BY).bind(node)

    # ---------------------------------------------------------------- the expressions over it

    def _replace(self, part: plan.Expression, inside: bool) -> plan.Expression | None:
        for item in self.keys:
            if _is_same(item.expression, part) and not isinstance(part, plan.Literal):
                return item.column
        if _is_of_groups(part):
            if not self._is_own(part, inside):
                return None if inside else part  # it belongs to an inner or an outer query
            if isinstance(part, plan.Call):
                return self._grouping_call(part)
            if self._has_aggregate((part.arguments, part.order_by, part.condition)):
                raise GroupingError("aggregate function calls cannot be nested")
            if (written := (part, self._repetitions.get(id(part), 0))) not in self.aggregates:
                self.aggregates[written] = self.builder.column(part.type, part.name)
            return self.aggregates[written]
        if isinstance(part, plan.WindowCall):
            # sum(x) OVER (...) is not an aggregate of this level, but its arguments may contain some
            def replaced(tree: T) -> T:
                return substitute(tree, lambda inner, is_deeper: self._replace(inner, inside or is_deeper))

            call = part.call
            arguments, order_by, condition = replaced((call.arguments, call.order_by, call.condition))
            return replace(
                part,
                call=replace(call, arguments=arguments, order_by=order_by, condition=condition),
                partition_by=replaced(part.partition_by),
                order_by=replaced(part.order_by),
            )
        return None

    def _grouping_call(self, call: plan.Call) -> plan.Column:
        indexes = []
        for argument in call.arguments:
            index = next((index for index, item in enumerate(self.keys) if _is_same(item.expression, argument)), None)
            if index is None:
                raise GroupingError("arguments to GROUPING must be grouping expressions of the associated query level")
            indexes.append(index)
        if not 0 < len(indexes) < 32:
            raise GroupingError("GROUPING has between 1 and 31 arguments")
        if tuple(indexes) not in self.grouping_calls:
            self.grouping_calls[tuple(indexes)] = self.builder.column(INT, "grouping")
        return self.grouping_calls[tuple(indexes)]

    def _is_own(self, call: plan.Expression, inside: bool) -> bool:
        """Returns whether an aggregate or grouping() belongs to this level. The columns that it reads decide, apart
        from those of its own subqueries: one in a subquery may, one here may not."""
        used = facts(call).columns
        if inside:
            return bool(used & self._own) and used <= self._own | self._outer
        return not used or not used <= self._outer

    def _has_aggregate(self, parts: tuple[object, ...], is_in_subquery: bool = False) -> bool:
        """Returns whether an aggregate of this level is called; a call with OVER does not count."""
        if not traits_of(parts) & AGGREGATE:
            return False
        is_there = False

        def look(part: plan.Expression, inside: bool) -> plan.Expression | None:
            nonlocal is_there
            if not facts(part).traits & AGGREGATE:
                return part
            inside = inside or is_in_subquery
            if isinstance(part, plan.WindowCall):
                inner = (part.call.arguments, part.call.order_by, part.call.condition, part.partition_by, part.order_by)
                is_there = is_there or self._has_aggregate(inner, inside)
                return part
            is_there = is_there or (_is_of_groups(part) and self._is_own(part, inside))
            return None

        substitute(parts, look)
        return is_there

    def _add_dependent_columns(self, parts: Outputs) -> None:
        """Adds as keys the used columns of tables that are grouped by their primary key. With grouping sets, the
        primary key must be in all of them."""
        always = self.keys
        if self.sets is not None:
            always = [item for at, item in enumerate(self.keys) if all(at in keys for keys in self.sets)]
        grouped = {part.id for item in always if isinstance(part := _key_itself(item.expression), plan.Column)}
        if not grouped:
            return
        for relation in self.source.scope.relations:
            if relation.table is None or grouped.isdisjoint(relation.sources):
                continue
            table = self.queries.names.catalog.table(relation.table)
            by_source = {source: number for number, source in relation.sources.items()}
            if not table.has_hidden_key and all(by_source.get(key) in grouped for key in table.primary_key):
                used = {
                    part.id: part
                    for part in walk((*parts, self.having))
                    if isinstance(part, plan.Column) and part.id in relation.sources and part.id not in grouped
                }
                for column in used.values():
                    if self.sets is not None:
                        if any(item.expression == column for item in self.keys):
                            continue
                        self.sets = [(*keys, len(self.keys)) for keys in self.sets]
                    self.keys.append(plan.Item(self.builder.column(column.type, column.name), column))

    def _add_oids(self) -> None:
        """A regproc or its like is the name of an oid, and a cast back to a number leaves only that oid. So the oid is
        a key wherever its name is one. This also tells apart the functions that share a name."""
        for at, item in enumerate(self.keys[:]):
            name = item.expression
            if not (name.type.names_object and isinstance(name, plan.Call) and name.name == name.type.name):
                continue
            number = name.arguments[0]
            if all(key.expression != number for key in self.keys):
                if self.sets is not None:
                    self.sets = [(*keys, len(self.keys)) if at in keys else keys for keys in self.sets]
                self.keys.append(plan.Item(self.builder.column(number.type), number))

    def _require_grouped(self, parts: tuple[object, ...]) -> None:
        if references(parts) <= {item.column.id for item in self.keys} | {one.id for one in self.aggregates.values()}:
            return
        own = self._own
        for inner in walk(parts):
            if isinstance(inner, plan.Field) and isinstance(inner.document, plan.Column) and inner.document.id in own:
                name = ".".join(inner.path) or inner.document.name
                raise GroupingError(
                    f'field "{name}" must appear in the GROUP BY clause or be used in an aggregate function',
                    column=name,
                )
            if isinstance(inner, plan.Column) and inner.id in own:
                relation = next(
                    (r.alias for r in self.source.scope.relations if any(value == inner for _, value in r.columns)), ""
                )
                shown = f"{relation}.{inner.name}" if relation else inner.name
                raise GroupingError(
                    f'column "{shown}" must appear in the GROUP BY clause or be used in an aggregate function',
                    column=inner.name,
                )


def told_apart(queries: BaseQueryBinder, scope: Scope, items: NamedColumns, clause: list[pg.Node]) -> NamedColumns:
    """Returns the SELECT list, in which equal items that grouping sets name separately are no longer equal, since each
    is a key of its own: SELECT x AS a, x AS b ... GROUP BY a, ROLLUP (b)."""
    if not scope.has_grouping_sets:
        return items
    values = [value for _, value in items]
    named = set()
    for node in _key_nodes(clause):
        position = _named_item(node, scope, items)
        if position is None and (value := ExpressionBinder(queries, scope, c.GROUP_BY).bind(node)) in values:
            position = values.index(value)
        if position is not None:
            named.add(position)
    taken: list[plan.Expression] = []
    for position in sorted(named):
        while values[position] in taken:
            value = queries.builder.resolve_type(values[position])
            values[position] = plan.Cast(value.type, value)
        taken.append(values[position])
    return [(name, value) for (name, _), value in zip(items, values, strict=True)]


def _key_nodes(nodes: list[pg.Node]) -> Iterator[pg.Node]:
    for node in nodes:
        if "GroupingSet" in node:
            yield from _key_nodes(node["GroupingSet"].get("content", []))
        elif node.get("RowExpr", {}).get("row_format") == "COERCE_IMPLICIT_CAST":
            yield from node["RowExpr"]["args"]
        else:
            yield node


def _named_item(node: pg.Node, scope: Scope, items: NamedColumns) -> int | None:
    """Returns the position of the output that a key names, by its number or by a name that no input column has."""
    if "ival" in node.get("A_Const", ()) and referenced_item(node, items, "GROUP BY") is not None:
        return node["A_Const"]["ival"]["ival"] - 1
    fields = node["ColumnRef"]["fields"] if "ColumnRef" in node else []
    if len(fields) == 1 and "String" in fields[0]:
        name = text_of(fields[0])
        if not scope.named(name):
            return next((position for position, (known, _) in enumerate(items) if known == name), None)
    return None


def _is_of_groups(part: object) -> TypeGuard[plan.AggregateCall | plan.Call]:
    return isinstance(part, plan.AggregateCall) or (isinstance(part, plan.Call) and part.name == "grouping")


def _has_window(expression: plan.Expression) -> bool:
    return facts(expression).traits & (SUBQUERY | WINDOW) == WINDOW


def _is_same(key: plan.Expression, other: plan.Expression) -> bool:
    """Returns whether two expressions are equal, apart from the numbers that their subqueries give to their own
    columns."""
    if key.__class__ is not other.__class__ or not facts(key).traits & SUBQUERY:
        return key == other
    return _numbered_alike(key) == _numbered_alike(other)


def _numbered_alike(expression: plan.Expression) -> plan.Expression:
    outer, numbers = facts(expression).columns, dict[int, int]()
    return transform(
        expression,
        lambda part: (
            plan.Column(part.type, numbers.setdefault(part.id, -len(numbers)))
            if isinstance(part, plan.Column) and part.id not in outer
            else part
        ),
    )


def _key_itself(expression: plan.Expression) -> plan.Expression:
    """Returns the stored column behind the _id of a collection, which expressions read as a field with a type."""
    return expression.document if isinstance(expression, plan.Field) and not expression.path else expression


def _with_one_value(call: plan.AggregateCall, computed: ComputedColumns) -> plan.AggregateCall:
    """Returns an aggregate with DISTINCT and ORDER BY over computed columns. DISTINCT sorts its values: computing them
    once makes the sorted and the aggregated ones the same."""
    if not call.is_distinct or not call.order_by:
        return call
    return replace(
        call,
        arguments=tuple(map(computed.column, call.arguments)),
        order_by=tuple([replace(key, expression=computed.column(key.expression)) for key in call.order_by]),
    )
