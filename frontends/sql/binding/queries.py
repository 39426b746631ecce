"""SELECT, VALUES, set operations and WITH to plans.

    FROM  ->  WHERE  ->  GROUP BY  ->  HAVING  ->  windows  ->  SELECT list  ->  DISTINCT  ->  ORDER BY  ->  LIMIT
    join      Filter     Aggregate     Filter      Window       Project          Distinct     Sort          Limit

The clauses are bound in this order, but all expressions of one level first keep their aggregates in place; when all
are known, `Grouping` puts columns of the Aggregate where the aggregates and the grouped expressions stand.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import compress
from operator import is_not
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder, ValuesColumn
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.from_clause import FromBinder
from phantomdb.frontends.sql.binding.grouping import Grouping, told_apart
from phantomdb.frontends.sql.binding.scope import NamedColumns, Relation, Scope
from phantomdb.frontends.sql.binding.select_list import Outputs, output_types, referenced_item, select_item
from phantomdb.frontends.sql.binding.set_returning import with_set_calls
from phantomdb.frontends.sql.binding.windows import extract_windows, named_windows
from phantomdb.frontends.sql.syntax.parse import location_of, names_of
from phantomdb.query.errors import (
    DatatypeMismatch,
    DuplicateAlias,
    FeatureNotSupported,
    InvalidColumnReference,
    QueryError,
    SyntaxFailure,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import is_untyped, type_of_all
from phantomdb.query.plans.facts import SET_CALL, VOLATILE, facts, traits_of
from phantomdb.query.plans.rewrite import outputs, walk
from phantomdb.query.values import BIGINT, INT, Kind, Type
from phantomdb.query.values.coercion import common_type, undeclared, without_parameters

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_SET_KINDS = {
    "SETOP_UNION": plan.SetKind.UNION,
    "SETOP_INTERSECT": plan.SetKind.INTERSECT,
    "SETOP_EXCEPT": plan.SetKind.EXCEPT,
}
_MODIFIERS = ("sortClause", "limitCount", "limitOffset", "withClause", "lockingClause")
_MATERIALIZED = {"CTEMaterializeAlways": True, "CTEMaterializeNever": False}


class QueryBinder(BaseQueryBinder):
    """Binds the queries of one statement."""

    _nesting = 0  # of the query or change that is being bound; 1: the statement itself
    _outermost: list[plan.CommonTable]  # the tables of the statement's own WITH

    def bind(self, node: pg.Node, outer: Scope | None = None) -> plan.Query:
        if "SelectStmt" not in node:
            raise FeatureNotSupported("INSERT, UPDATE, DELETE and MERGE as a query", position=location_of(node))
        return self._query(node["SelectStmt"], outer)

    def change(self, node: pg.Node) -> plan.Change:
        from phantomdb.frontends.sql.binding.changes import ChangeBinder

        self._nesting += 1
        try:
            return ChangeBinder(self).bind(node)
        finally:
            self._nesting -= 1

    def _query(self, body: pg.SelectStmt, outer: Scope | None) -> plan.Query:
        depth = len(self.common)
        self._nesting += 1
        try:
            tables, _ = self.common_tables(body.get("withClause"), outer)
            if body["op"] != "SETOP_NONE":
                query = self._modified(self._set_operation(body, outer), body, outer)
            elif "valuesLists" in body:
                query = self._modified(self._values(body, outer), body, outer)
            else:
                query = self._select(body, outer)
        finally:
            self._nesting -= 1
            del self.common[depth:]
        if tables:
            query = replace(query, plan=plan.With(tuple(tables), query.plan))
        return query

    # ---------------------------------------------------------------- WITH

    def common_tables(self, clause: pg.WithClause | None, outer: Scope | None) -> tuple[list[plan.CommonTable], int]:
        depth = len(self.common)
        tables: list[plan.CommonTable] = []
        if self._nesting == 1:
            self._outermost = tables
        if clause is None:
            return tables, depth
        from phantomdb.frontends.sql.binding.recursion import in_order

        for item in in_order(clause):
            body = item["CommonTableExpr"]
            name, position = body["ctename"], body.get("location")
            if "search_clause" in body or "cycle_clause" in body:
                if not clause.get("recursive") or not _is_recursive(body["ctequery"], name):
                    raise SyntaxFailure("WITH query is not recursive", position=position)
                from phantomdb.frontends.sql.binding.search_cycle import with_search_columns

                body = with_search_columns(body)
            if any(name in known for known in self.common[depth:]):
                raise DuplicateAlias(f'WITH query name "{name}" specified more than once', position=position)
            names = names_of(body.get("aliascolnames", []))
            number, query = self.new_table(), body["ctequery"]
            if clause.get("recursive") and _is_recursive(query, name):
                table, shown = self._recursive_table(number, name, names, query["SelectStmt"], outer, body)
            else:
                bound = self.bind(query, outer) if "SelectStmt" in query else self._modify(number, query, position)
                table = plan.CommonTable(
                    number, bound.plan, bound.columns, is_materialized=_MATERIALIZED.get(body["ctematerialized"])
                )
                shown = self._named_columns(names, bound.names, position)
            self.common.append({name: (number, shown, tuple(column.type for column in table.outputs))})
            if isinstance(table.plan, plan.Modify) and self._nesting > 1:
                self._hoist(table, position)
            else:
                tables.append(table)
        return tables, depth

    def _hoist(self, table: plan.CommonTable, position: int | None) -> None:
        """Moves a change from a nested WITH to the statement's own, so that it runs exactly once."""
        inside = list(walk(table.plan))
        own = [one for part in inside if isinstance(part, plan.With) for one in part.tables]
        read = {part.table for part in inside if isinstance(part, plan.CommonScan)}
        if read - {one.id for one in (*self._outermost, *own)}:
            raise FeatureNotSupported(
                "a change in a nested WITH cannot read the queries beside it; move them all to the top level",
                position=position,
            )
        self._outermost.append(table)

    def _modify(self, number: int, node: pg.Node, position: int | None) -> plan.Query:
        """Binds a change in WITH, as the query of what it returns."""
        if not self.may_have_effects:
            raise FeatureNotSupported("DDL must not contain data-modifying statements in WITH", position=position)
        modify = plan.Modify(self.change(node))
        if not (columns := outputs(modify)):
            self.without_returning.add(number)
        return plan.Query(modify, tuple(column.name for column in columns), columns)

    @staticmethod
    def _named_columns(names: list[str], own: Sequence[str], position: int | None) -> tuple[str, ...]:
        if len(names) > len(own):
            raise InvalidColumnReference(f"{len(names)} column names for {len(own)} columns", position=position)
        return tuple(names) + tuple(own[len(names) :])

    def _recursive_table(
        self,
        number: int,
        name: str,
        names: list[str],
        body: pg.SelectStmt,
        outer: Scope | None,
        item: pg.CommonTableExpr,
    ) -> tuple[plan.CommonTable, tuple[str, ...]]:
        position = item.get("location")
        if "withClause" in body:
            raise FeatureNotSupported(
                f'WITH before the UNION of recursive query "{name}"; list its queries before "{name}"',
                position=position,
            )
        if "lockingClause" in body:
            raise FeatureNotSupported("FOR UPDATE and FOR SHARE in a recursive query", position=position)
        if any(name in body for name in _MODIFIERS):
            raise FeatureNotSupported("ORDER BY, LIMIT and OFFSET in a recursive query", position=position)
        first = self.resolve_types(self._query(body["larg"], outer))
        if any(_has_digits(column.type) for column in first.columns):  # later rows may have more
            items = [
                plan.Item(self.builder.column(type_, column.name), plan.Cast(type_, column))
                if _has_digits(column.type)
                else plan.Item(column, column)
                for column in first.columns
                for type_ in [undeclared(column.type)]
            ]
            first = replace(
                first, plan=plan.Project(first.plan, tuple(items)), columns=tuple(item.column for item in items)
            )
        shown = self._named_columns(names, first.names, position)
        self.common.append({name: (number, shown, tuple(column.type for column in first.columns))})
        try:
            step = self.resolve_types(self._query(body["rarg"], outer))
        finally:
            self.common.pop()
        if body.get("all"):  # UNION ends when a row comes again
            from phantomdb.frontends.sql.binding.recursion import require_ending

            require_ending(step.plan, number, position)
        if len(step.columns) != len(first.columns):
            raise SyntaxFailure("each UNION query must have the same number of columns", position=position)
        for index, (a, b) in enumerate(zip(first.columns, step.columns, strict=True), 1):
            unified = self.builder.unify([a, b], "UNION")[0].type
            is_stored_alike = unified.kind is a.type.kind or (unified.is_json and a.type.is_json)
            is_its_oid = a.type.names_object and unified.kind is Kind.INT
            if unified != a.type and not (is_stored_alike or is_its_oid):
                raise DatatypeMismatch(
                    f'recursive query "{name}" column {index} has type {a.type} in non-recursive '
                    f"term but type {unified} overall",
                    position=position,
                )
        step_plan, step_columns = self.converted(step, [column.type for column in first.columns])
        return plan.CommonTable(
            number,
            first.plan,
            first.columns,
            step_plan,
            step_columns,
            bool(body.get("all")),
            _MATERIALIZED.get(item["ctematerialized"]),
        ), shown

    # ---------------------------------------------------------------- set operations, VALUES

    def _set_operation(self, body: pg.SelectStmt, outer: Scope | None) -> plan.Query:
        kind = _SET_KINDS[body["op"]]
        # a UNION of a thousand parts leans to the left: no recursion on that side
        arms = [body]
        while arms[-1]["larg"]["op"] == body["op"] and not any(name in arms[-1]["larg"] for name in _MODIFIERS):
            arms.append(arms[-1]["larg"])
        if any("lockingClause" in arm[side] for arm in arms for side in ("larg", "rarg")):
            raise FeatureNotSupported("FOR UPDATE is not allowed with UNION/INTERSECT/EXCEPT")
        queries = [self._query(arms[-1]["larg"], outer), *(self._query(arm["rarg"], outer) for arm in reversed(arms))]
        is_free = kind is not plan.SetKind.EXCEPT and len({bool(arm.get("all")) for arm in arms}) == 1
        if is_free:  # their order has no effect: pairs make a flat tree
            while len(queries) > 1:
                queries = self._in_pairs(kind, body, queries)
            return queries[0]
        left = queries[0]
        for arm, right in zip(reversed(arms), queries[1:], strict=True):
            left = self._combined(kind, arm, left, right, {})
        return left

    def _in_pairs(self, kind: plan.SetKind, body: pg.SelectStmt, queries: list[plan.Query]) -> list[plan.Query]:
        """Combines each two neighbours. Types still pass from left to right, so two NULLs need not become text."""
        pairs: list[plan.Query] = []
        earlier: dict[int, Type] = {}
        for left, right in zip(queries[::2], queries[1::2], strict=False):
            pairs.append(self._combined(kind, body, left, right, earlier))
            for place, column in enumerate(pairs[-1].columns):
                earlier[place] = common_type([earlier.get(place, column.type), column.type]) or column.type
        return pairs + queries[2 * len(pairs) :]

    def _combined(
        self, kind: plan.SetKind, body: pg.SelectStmt, left: plan.Query, right: plan.Query, earlier: dict[int, Type]
    ) -> plan.Query:
        """`earlier`: the types of the columns of the queries before these two, by their places."""
        word = kind.value.upper()
        if len(left.columns) != len(right.columns):
            raise SyntaxFailure(
                f"each {word} query must have the same number of columns", position=location_of(body["rarg"])
            )
        try:
            types = [
                without_parameters(earlier[place])
                if place in earlier and a.id in self.untyped and b.id in self.untyped
                else type_of_all(self.builder.unify([self.untyped.get(a.id, a), self.untyped.get(b.id, b)], word))
                for place, (a, b) in enumerate(zip(left.columns, right.columns, strict=True))
            ]
        except QueryError as error:  # only then, as finding the location walks the node
            error.position = error.position or location_of(body["rarg"])
            raise
        left_plan, left_columns = self.converted(left, types)
        right_plan, right_columns = self.converted(right, types)
        columns = tuple(self.builder.column(type_, name) for type_, name in zip(types, left.names, strict=True))
        if kind is not plan.SetKind.UNION or not body.get("all"):
            self.builder.require_comparable(columns)
        operation = plan.SetOperation(
            kind, bool(body.get("all")), left_plan, right_plan, columns, left_columns, right_columns
        )
        return plan.Query(operation, left.names, columns)

    def _values(self, body: pg.SelectStmt, outer: Scope | None) -> plan.Query:
        binder = ExpressionBinder(self, Scope(outer=outer), c.VALUES)
        lists = [binder.rows.expanded(row["List"]["items"]) for row in body["valuesLists"]]
        columns = [ValuesColumn(self, binder.bind) for _ in max(lists, key=len)]
        rows = [list(map(ValuesColumn.bind, columns, items)) for items in lists]
        return self.values(rows, location_of(body["valuesLists"][0]))

    def values(self, rows: Sequence[Sequence[plan.Expression]], position: int | None = None) -> plan.Query:
        """Rows of bound expressions, each column unified."""
        if len({len(row) for row in rows}) != 1:
            raise SyntaxFailure("VALUES lists must all be the same length", position=position)
        unified = [self.builder.unify(column, "VALUES", position) for column in zip(*rows, strict=True)]
        columns = tuple(
            [self.builder.column(type_of_all(items), f"column{number}") for number, items in enumerate(unified, 1)]
        )
        if len(rows) == 1:
            self.untyped.update(
                {
                    column.id: item
                    for column, item in zip(columns, rows[0], strict=True)
                    if is_untyped(item) and isinstance(item, (plan.Literal, plan.Parameter))
                }
            )
        node = plan.Values(columns, tuple(zip(*unified, strict=True)) or ((),) * len(rows))
        return plan.Query(node, tuple(column.name for column in columns), columns)

    # ---------------------------------------------------------------- SELECT

    def _select(self, body: pg.SelectStmt, outer: Scope | None) -> plan.Query:
        if "intoClause" in body:
            raise FeatureNotSupported("SELECT ... INTO is not supported here", position=location_of(body["intoClause"]))
        from_binder = FromBinder(self, outer, body)
        source = from_binder.bind(body.get("fromClause", ()))
        windows = named_windows(body.get("windowClause", []))
        where = None
        if "whereClause" in body:
            where = ExpressionBinder(self, source.scope, c.WHERE).condition(body["whereClause"])
        locks = []
        if "lockingClause" in body:
            from phantomdb.frontends.sql.binding.locks import bind_locks

            locks = bind_locks(self, body, source, from_binder.leaves)
        tree = plan.Filter(source.plan, where) if where is not None else source.plan
        binder = ExpressionBinder(self, source.scope, c.SELECT, windows)
        source.scope.has_grouping_sets = any("GroupingSet" in node for node in body.get("groupClause", ()))
        listed = [(target, select_item(target, binder)) for target in body.get("targetList", ())]
        types = [type_ for target, own in listed for type_ in output_types(target, own, binder)]
        items = told_apart(self, source.scope, [item for _, own in listed for item in own], body.get("groupClause", []))
        having = None
        if "havingClause" in body:
            having = ExpressionBinder(self, source.scope, c.HAVING, windows).condition(body["havingClause"])
        order = self._order(body.get("sortClause", ()), binder, items)
        distinct = body.get("distinctClause")
        distinct_on = [
            self.builder.resolve_type(value)
            if (value := referenced_item(node, items, "DISTINCT ON")) is not None
            else binder.bind_typed(node)
            for node in distinct or ()
            if node
        ]
        grouping = Grouping(self, source, body.get("groupClause", []), bool(body.get("groupDistinct")), items, having)
        ungrouped = tree
        tree, parts = grouping.apply(
            tree, Outputs(tuple([value for _, value in items]), tuple(order), tuple(distinct_on))
        )
        tree, parts = extract_windows(self.builder, tree, parts)
        values, order, distinct_on = list(parts.values), list(parts.order), list(parts.distinct_on)
        if traits_of(tuple(parts)) & SET_CALL:
            _require_leading(order, distinct_on)
            needs_order_above = (distinct is not None and not distinct_on) or "TIES" in body["limitOption"]
            tree, values, order, distinct_on = with_set_calls(
                self.builder, tree, values, order, distinct_on, may_sort_first=not needs_order_above
            )
            distinct = distinct if distinct_on or distinct == [{}] else None
        if locks and (tree is not ungrouped or distinct is not None):
            raise FeatureNotSupported(
                "FOR UPDATE beside DISTINCT, GROUP BY, HAVING, aggregates, windows or set-returning functions",
                position=location_of(body),
            )
        names = tuple([name for name, _ in items])
        tree, columns = self._finish(
            tree,
            names,
            types,
            values,
            order,
            distinct is not None,
            distinct_on,
            [lock.key for lock in locks],
        )
        query = self._limited(plan.Query(tree, names, columns), body, source.scope)
        if not locks:
            return query
        from phantomdb.query.plans.locks import locked

        return replace(query, plan=locked(query.plan, locks))

    def _order(self, nodes: Sequence[pg.Node], binder: ExpressionBinder, items: NamedColumns) -> list[plan.SortKey]:
        keys = []
        for node in nodes:
            value = referenced_item(node["SortBy"]["node"], items, "ORDER BY")
            keys.append(binder.sort_key(node, None if value is None else self.builder.resolve_type(value)))
        return keys

    def _finish(
        self,
        tree: plan.Node,
        names: Sequence[str],
        types: Sequence[Type | None],
        values: Sequence[plan.Expression],
        order: Sequence[plan.SortKey],
        is_distinct: bool,
        distinct_on: Sequence[plan.Expression],
        kept: Sequence[plan.Column],
    ) -> tuple[plan.Node, tuple[plan.Column, ...]]:
        """Adds Project, Distinct and Sort to the plan. `types`: see output_types(). `kept`: columns of the input that
        stay in the output."""
        typed = list(map(self.builder.resolve_type, values))
        columns = self.builder.columns([type_ or value.type for type_, value in zip(types, typed, strict=True)], names)
        items = list(map(plan.Item, columns, typed))
        for column, value in compress(zip(columns, values, strict=True), map(is_not, typed, values)):
            if isinstance(value, (plan.Literal, plan.Parameter)):
                self.untyped[column.id] = value
        by_expression = dict(zip(typed[::-1], columns[::-1], strict=True)) if order or distinct_on else {}
        hidden = [plan.Item(column, column) for column in kept]

        def column_of(expression: plan.Expression, clause: str) -> plan.Expression:
            if isinstance(expression, plan.Literal):
                return expression
            if facts(expression).traits & VOLATILE:  # of two equal items, a name or a number means one
                for value, column in zip(values, columns, strict=True):
                    if value is expression:
                        return column
            if expression not in by_expression:
                if is_distinct and not distinct_on:
                    raise InvalidColumnReference(
                        f"for SELECT DISTINCT, {clause} expressions must appear in select list"
                    )
                by_expression[expression] = self.builder.column(expression.type)
                hidden.append(plan.Item(by_expression[expression], expression))
            return by_expression[expression]

        keys = [
            plan.SortKey(column_of(key.expression, "ORDER BY"), key.is_descending, key.nulls_first) for key in order
        ]
        on = [column_of(expression, "DISTINCT ON") for expression in distinct_on]
        self.builder.require_comparable(on or (columns if is_distinct else ()))
        tree = plan.Project(tree, tuple(items + hidden))
        if on:
            _require_leading(keys, on)
            tree = plan.Distinct(tree, tuple(outputs(tree)), tuple(on), self.builder.ordered(keys))
        elif is_distinct:
            tree = plan.Distinct(tree, tuple(columns))
        if keys:
            tree = plan.Sort(tree, self.builder.ordered(keys))
        return tree, tuple(columns)

    # ---------------------------------------------------------------- ORDER BY and LIMIT around a query

    def _modified(self, query: plan.Query, body: pg.SelectStmt, outer: Scope | None) -> plan.Query:
        """Binds ORDER BY, LIMIT and OFFSET of a set operation or of VALUES."""
        if "lockingClause" in body:
            raise FeatureNotSupported("FOR UPDATE and FOR SHARE of a set operation or VALUES")
        if "sortClause" in body:
            relation = Relation("", list(zip(query.names, query.columns, strict=True)))
            binder = ExpressionBinder(self, Scope([relation], outer), c.ORDER_BY)
            keys = self._order(body["sortClause"], binder, list(relation.columns))
            query = replace(query, plan=plan.Sort(query.plan, self.builder.ordered(keys)))
        return self._limited(query, body, Scope(outer=outer))

    def _limited(self, query: plan.Query, body: pg.SelectStmt, scope: Scope) -> plan.Query:
        if "limitCount" not in body and "limitOffset" not in body:
            return query
        count, skipped = self._row_count(body.get("limitCount"), scope), self._row_count(body.get("limitOffset"), scope)
        for word, bound in (("LIMIT", count), ("OFFSET", skipped)):
            if bound is not None and facts(bound).columns and facts(bound).columns & facts(query.plan).created:
                raise InvalidColumnReference(f"argument of {word} must not contain variables")
        if count is None and skipped is None:
            return query
        with_ties = body["limitOption"] == "LIMIT_OPTION_WITH_TIES"
        if with_ties and not isinstance(query.plan, plan.Sort):
            raise SyntaxFailure(
                "WITH TIES cannot be specified without ORDER BY clause", position=location_of(body["limitCount"])
            )
        return replace(query, plan=plan.Limit(query.plan, count, skipped, with_ties))

    def _row_count(self, node: pg.Node | None, scope: Scope) -> plan.Expression | None:
        """Binds LIMIT or OFFSET. Returns None for LIMIT ALL, and without the clause."""
        if node is None or "isnull" in node.get("A_Const", ()):
            return None
        count = ExpressionBinder(self, scope, c.LIMIT).bind(node)
        if count.type is INT and count.__class__ is plan.Literal:
            return plan.Cast(BIGINT, count)
        return self.builder.cast(count, BIGINT, is_explicit=False, position=location_of(node))


def _require_leading(order: Sequence[plan.SortKey], distinct_on: Sequence[plan.Expression]) -> None:
    if {key.expression for key in order[: len(set(distinct_on))]} - set(distinct_on):
        raise InvalidColumnReference("SELECT DISTINCT ON expressions must match initial ORDER BY expressions")


def _has_digits(type_: Type) -> bool:
    """Returns whether the type has a precision, declared or derived, to which a conversion would round."""
    return not type_.is_text and undeclared(type_) != type_


def _is_recursive(query: pg.Node, name: str) -> bool:
    """Returns whether a UNION reads its own rows."""
    from phantomdb.frontends.sql.binding.recursion import relation_names

    body = query.get("SelectStmt", {})
    return body.get("op") == "SETOP_UNION" and name in relation_names(body["rarg"])
