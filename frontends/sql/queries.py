"""SELECT, VALUES, set operations and WITH to plans.

    FROM  ->  WHERE  ->  GROUP BY  ->  HAVING  ->  windows  ->  SELECT list  ->  DISTINCT  ->  ORDER BY  ->  LIMIT
    join      Filter     Aggregate     Filter      Window       Project          Distinct     Sort          Limit

The clauses are bound in this order, but all expressions of one level first keep their aggregates in place; when all
are known, `Grouping` puts columns of the Aggregate where the aggregates and the grouped expressions stand.
"""
from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.dataclass import replace
from phantomdb.core.query import plan
from phantomdb.core.query.builder import Builder, is_untyped, type_of_all
from phantomdb.core.query.errors import (
    AmbiguousColumn, DatatypeMismatch, DuplicateAlias, FeatureNotSupported, InvalidColumnReference, QueryError,
    StatementTooComplex, SyntaxFailure, UndefinedObject, UndefinedTable, WindowingError,
)
from phantomdb.core.query.planning.rewrite import outputs, renumbered, substitute
from phantomdb.core.values import BIGINT, NUMERIC, Kind, Type, array
from phantomdb.frontends.sql import clauses as c
from phantomdb.frontends.sql.computed import ComputedColumns
from phantomdb.frontends.sql.expressions import ExpressionBinder
from phantomdb.frontends.sql.frames import IS_SPELLED_OUT, bind_frame
from phantomdb.frontends.sql.from_clause import FromBinder
from phantomdb.frontends.sql.grouping import Grouping
from phantomdb.frontends.sql.locks import bind_locks
from phantomdb.frontends.sql.output_names import output_name
from phantomdb.frontends.sql.parse import Node, kind_of, location_of, names_of, part, text_of
from phantomdb.frontends.sql.scope import Relation, Scope
from phantomdb.frontends.sql.steps import CommonTable, StepBinder, is_step

if TYPE_CHECKING:
    from phantomdb.core.catalog.objects import Function
    from phantomdb.frontends.sql.names import Names
    from phantomdb.frontends.sql.parse import Statement

_SET_KINDS = {"SETOP_UNION": plan.SetKind.UNION, "SETOP_INTERSECT": plan.SetKind.INTERSECT,
              "SETOP_EXCEPT": plan.SetKind.EXCEPT}
_MODIFIERS = ("sortClause", "limitCount", "limitOffset", "withClause", "lockingClause")
_MATERIALIZED = {"CTEMaterializeAlways": True, "CTEMaterializeNever": False}
MAX_CALLS = 16                           # of functions that call functions
Items = list[tuple[str, plan.Expression]]                    # of a SELECT list: (name, expression)


class QueryBinder:
    """Binds the queries of one statement. `as_of`: its moments, by the locations of the tables' names."""

    def __init__(self, builder: Builder, names: Names, as_of: dict[int, Node] | None = None, *,
                 may_have_steps: bool = False) -> None:
        self.builder, self.names = builder, names
        self.steps = StepBinder(are_allowed=may_have_steps)
        self.as_of = dict(as_of or {})
        self.past: dict[int, Names] = {}                     # by the locations of AS OF: names at that moment
        self.common: list[dict[str, CommonTable]] = []       # WITH, innermost last
        self.untyped: dict[int, plan.Literal | plan.Parameter] = {}  # output columns that were quoted literals
        self.asks_system_columns = False                     # the text names ctid or xmax
        self.arguments: dict[int, plan.Expression] = {}      # what $1, $2, ... are in the body of a function
        self.calls_blocks = False                            # a function that runs statements
        self.checks_functions = True                         # when they are created: check_function_bodies
        self._calls = 0                                      # of functions, one inside another
        self._last_table = 0
        self._pending: list[list[plan.TableFunction]] = []   # set-returning calls of the SELECT lists being bound

    def new_table(self) -> int:
        self._last_table += 1
        return self._last_table

    @contextmanager
    def calling(self, function: Function, arguments: Sequence[plan.Expression], body: Statement) -> Iterator[Scope]:
        """Binds the body of a function, which knows its parameters and nothing of the statement around the call.
        StatementTooComplex."""
        if self._calls >= MAX_CALLS:
            raise StatementTooComplex(f"functions call each other more than {MAX_CALLS} deep")
        before = self.common, self.arguments, self.as_of, self.past
        self.common, self.as_of, self.past = [], dict(body.as_of), {}
        self.arguments = {number: arguments[key] for number, key in enumerate(body.parameters, 1)
                          if isinstance(key, int) and key < len(arguments)}
        self._calls += 1
        try:
            yield Scope([Relation(function.name, [(parameter.name, value) for parameter, value
                                                  in zip(function.parameters, arguments, strict=True)
                                                  if parameter.name])])
        finally:
            self.common, self.arguments, self.as_of, self.past = before
            self._calls -= 1

    # ---------------------------------------------------------------- entries

    def bind(self, node: Node, outer: Scope | None = None, *, may_lock: bool = False) -> plan.Query:
        """A SelectStmt: SELECT, VALUES, UNION, TABLE. `may_lock`: it may say FOR UPDATE."""
        kind, body = part(node)
        if kind != "SelectStmt":
            raise FeatureNotSupported("INSERT, UPDATE, DELETE and MERGE as a query", position=location_of(node))
        return self._query(body, outer, may_lock=may_lock)

    def subquery(self, node: Node, binder: ExpressionBinder) -> plan.Query:
        """A query inside an expression; it may name columns of the scope that the expression stands in."""
        scope = binder.scope
        before, scope.clause = scope.clause, binder.clause
        try:
            return self.bind(node, scope)
        finally:
            scope.clause = before

    def moment(self, location: int | None) -> plan.Expression | None:
        """AS OF SYSTEM TIME after the name of a table."""
        node = self.as_of.pop(location, None) if location is not None else None
        return None if node is None else ExpressionBinder(self, Scope(), c.AS_OF).bind(node)

    def require_moments_used(self) -> None:
        """At the end of a statement: each AS OF has found its table."""
        for location in self.as_of:
            raise FeatureNotSupported("AS OF SYSTEM TIME here; it stands behind the name of a table that is read",
                                      position=location)

    def _query(self, body: Node, outer: Scope | None, *, may_lock: bool = False) -> plan.Query:
        tables, depth = self.common_tables(body.get("withClause"), outer)
        try:
            if body["op"] != "SETOP_NONE":
                query = self._modified(self._set_operation(body, outer), body, outer)
            elif "valuesLists" in body:
                query = self._modified(self._values(body, outer), body, outer)
            else:
                query = self._select(body, outer)
        finally:
            del self.common[depth:]
        if query.locks is not None and not may_lock:
            raise FeatureNotSupported("FOR UPDATE and FOR SHARE here", position=location_of(body))
        if tables:
            query = replace(query, plan=plan.With(tuple(tables), query.plan))
        return query

    # ---------------------------------------------------------------- WITH

    def common_tables(self, clause: Node | None, outer: Scope | None) -> tuple[list[plan.CommonTable], int]:
        """(queries of WITH, number of queries around it). Their names are known until the caller cuts `common` back to
        that number."""
        depth = len(self.common)
        tables: list[plan.CommonTable] = []
        for item in clause["ctes"] if clause is not None else ():
            body = item["CommonTableExpr"]
            name, position = body["ctename"], body.get("location")
            if "search_clause" in body or "cycle_clause" in body:
                if clause is None or not clause.get("recursive") or not _is_recursive(body["ctequery"], name):
                    raise SyntaxFailure("WITH query is not recursive", position=position)
                from phantomdb.frontends.sql.search_cycle import with_search_columns
                body = with_search_columns(body)
            if any(name in known for known in self.common[depth:]):
                raise DuplicateAlias(f'WITH query name "{name}" specified more than once', position=position)
            names = names_of(body.get("aliascolnames", []))
            number, query = self.new_table(), body["ctequery"]
            if clause is not None and clause.get("recursive") and _is_recursive(query, name):
                table, shown = self._recursive_table(number, name, names, query["SelectStmt"], outer, body)
            else:
                if is_step(query):
                    number, own, types = self.steps.table(self, query)
                    self.common.append({name: (number, self._named_columns(names, own, position), types)})
                    continue
                bound = self.bind(query, outer)
                table = plan.CommonTable(number, bound.plan, bound.columns,
                                         is_materialized=_MATERIALIZED.get(body["ctematerialized"]))
                shown = self._named_columns(names, bound.names, position)
            self.common.append({name: (number, shown, tuple(column.type for column in table.outputs))})
            tables.append(table)
        return tables, depth

    @staticmethod
    def _named_columns(names: list[str], own: Sequence[str], position: int | None) -> tuple[str, ...]:
        if len(names) > len(own):
            raise InvalidColumnReference(f"{len(names)} column names for {len(own)} columns", position=position)
        return tuple(names) + tuple(own[len(names):])

    def _recursive_table(self, number: int, name: str, names: list[str], body: Node, outer: Scope | None, item: Node
                         ) -> tuple[plan.CommonTable, tuple[str, ...]]:
        position = item.get("location")
        if any(name in body for name in _MODIFIERS):
            raise FeatureNotSupported("ORDER BY, LIMIT and OFFSET in a recursive query", position=position)
        first = self.settled(self._query(body["larg"], outer))
        if any(_has_digits(column.type) for column in first.columns):        # later rows may have more
            items = [plan.Item(self.builder.column(NUMERIC, column.name), plan.Cast(NUMERIC, column))
                     if _has_digits(column.type) else plan.Item(column, column) for column in first.columns]
            first = replace(first, plan=plan.Project(first.plan, tuple(items)),
                            columns=tuple(item.column for item in items))
        shown = self._named_columns(names, first.names, position)
        self.common.append({name: (number, shown, tuple(column.type for column in first.columns))})
        try:
            step = self.settled(self._query(body["rarg"], outer))
        finally:
            self.common.pop()
        if len(step.columns) != len(first.columns):
            raise SyntaxFailure("each UNION query must have the same number of columns", position=position)
        for index, (a, b) in enumerate(zip(first.columns, step.columns, strict=True), 1):
            unified = self.builder.unify([a, b], "UNION")[0].type
            if unified != a.type and unified.kind is not a.type.kind:
                raise DatatypeMismatch(f'recursive query "{name}" column {index} has type {a.type} in non-recursive '
                                       f"term but type {unified} overall", position=position)
        step_plan, step_columns = self.converted(step, [column.type for column in first.columns])
        return plan.CommonTable(number, first.plan, first.columns, step_plan, step_columns, bool(body.get("all")),
                                _MATERIALIZED.get(item["ctematerialized"])), shown

    # ---------------------------------------------------------------- set operations, VALUES

    def _set_operation(self, body: Node, outer: Scope | None) -> plan.Query:
        kind = _SET_KINDS[body["op"]]
        # a UNION of a thousand parts leans to the left: no recursion on that side
        arms = [body]
        while arms[-1]["larg"]["op"] == body["op"] and not any(name in arms[-1]["larg"] for name in _MODIFIERS):
            arms.append(arms[-1]["larg"])
        queries = [self._query(arms[-1]["larg"], outer), *(self._query(arm["rarg"], outer) for arm in reversed(arms))]
        is_free = kind is not plan.SetKind.EXCEPT and len({bool(arm.get("all")) for arm in arms}) == 1
        if is_free:                                          # their order has no effect: pairs make a flat tree
            while len(queries) > 1:
                pairs = zip(queries[::2], queries[1::2], strict=False)
                queries = [self._combined(kind, body, a, b) for a, b in pairs] + queries[len(queries) & ~1:]
            return queries[0]
        left = queries[0]
        for arm, right in zip(reversed(arms), queries[1:], strict=True):
            left = self._combined(kind, arm, left, right)
        return left

    def _combined(self, kind: plan.SetKind, body: Node, left: plan.Query, right: plan.Query) -> plan.Query:
        word = kind.value.upper()
        if len(left.columns) != len(right.columns):
            raise SyntaxFailure(f"each {word} query must have the same number of columns",
                                position=location_of(body["rarg"]))
        try:
            types = [type_of_all(self.builder.unify([self.untyped.get(a.id, a), self.untyped.get(b.id, b)], word))
                     for a, b in zip(left.columns, right.columns, strict=True)]
        except QueryError as error:                          # only then, as finding the location walks the node
            error.position = error.position or location_of(body["rarg"])
            raise
        left_plan, left_columns = self.converted(left, types)
        right_plan, right_columns = self.converted(right, types)
        columns = tuple(self.builder.column(type_, name) for type_, name in zip(types, left.names, strict=True))
        operation = plan.SetOperation(kind, bool(body.get("all")), left_plan, right_plan, columns, left_columns,
                                      right_columns)
        return plan.Query(operation, left.names, columns)

    def converted(self, query: plan.Query, types: Sequence[Type], kept: Sequence[plan.Column] = ()
                   ) -> tuple[plan.Node, tuple[plan.Column, ...]]:
        """The query's plan with its columns as `types`, and those of `kept` as they are."""
        items, columns = [plan.Item(column, column) for column in kept], list[plan.Column]()
        changed = False
        for column, type_ in zip(query.columns, types, strict=True):
            value = self.builder.cast(self.untyped.get(column.id, column), type_, is_explicit=False)
            if value is column and column not in columns:
                items.append(plan.Item(column, column))
                columns.append(column)
            else:
                output = self.builder.column(type_, column.name)
                items.append(plan.Item(output, value))
                columns.append(output)
                changed = True
        return (plan.Project(query.plan, tuple(items)) if changed else query.plan), tuple(columns)

    def settled(self, query: plan.Query) -> plan.Query:
        """Quoted literals among the outputs become text."""
        if not any(column.id in self.untyped for column in query.columns):
            return query
        types = [self.builder.settle(self.untyped.get(column.id, column)).type for column in query.columns]
        kept = [lock.key for lock in query.locks.rows] if query.locks is not None else []
        node, columns = self.converted(query, types, kept)
        return replace(query, plan=node, columns=columns)

    def _values(self, body: Node, outer: Scope | None) -> plan.Query:
        binder = ExpressionBinder(self, Scope(outer=outer), c.VALUES)
        rows = [binder.bind_all(row["List"]["items"]) for row in body["valuesLists"]]
        return self.values(rows, location_of(body["valuesLists"][0]))

    def values(self, rows: Sequence[Sequence[plan.Expression]], position: int | None = None) -> plan.Query:
        """Rows of bound expressions, each column unified."""
        if len({len(row) for row in rows}) != 1:
            raise SyntaxFailure("VALUES lists must all be the same length", position=position)
        unified = [self.builder.unify(column, "VALUES", position) for column in zip(*rows, strict=True)]
        columns = tuple([self.builder.column(type_of_all(items), f"column{number}")
                         for number, items in enumerate(unified, 1)])
        if len(rows) == 1:
            self.untyped.update({column.id: item for column, item in zip(columns, rows[0], strict=True)
                                 if is_untyped(item) and isinstance(item, (plan.Literal, plan.Parameter))})
        node = plan.Values(columns, tuple(zip(*unified, strict=True)))
        return plan.Query(node, tuple(column.name for column in columns), columns)

    # ---------------------------------------------------------------- SELECT

    def _select(self, body: Node, outer: Scope | None) -> plan.Query:
        if "intoClause" in body:
            raise FeatureNotSupported("SELECT INTO here")
        source = FromBinder(self, outer).bind(body.get("fromClause", ()))
        windows = {window["WindowDef"]["name"]: window["WindowDef"] for window in body.get("windowClause", ())}
        where = None
        if "whereClause" in body:
            where = ExpressionBinder(self, source.scope, c.WHERE).condition(body["whereClause"])
        locks = bind_locks(self.builder, body.get("lockingClause", []), source)
        tree = plan.Filter(source.plan, where) if where is not None else source.plan
        binder = ExpressionBinder(self, source.scope, c.SELECT, windows)
        self._pending.append([])
        items = [item for target in body.get("targetList", ()) for item in self.select_item(target, binder)]
        having = None
        if "havingClause" in body:
            having = ExpressionBinder(self, source.scope, c.HAVING, windows).condition(body["havingClause"])
        order = self._order(body.get("sortClause", ()), binder, items)
        distinct = body.get("distinctClause")
        distinct_on = [binder.builder.settle(value) if (value := self.output(node, items, "DISTINCT ON")) is not None
                       else binder.settled(node) for node in distinct or () if node]
        grouping = Grouping(self, source, body.get("groupClause", []), bool(body.get("groupDistinct")), items, having)
        values = [value for _, value in items]
        ungrouped = tree
        tree = grouping.bound(tree, self._pending[-1])
        functions = self._pending.pop()
        tree, (values, order, distinct_on, function_arguments) = grouping.apply(
            tree, (values, order, distinct_on, tuple(function.arguments for function in functions)))
        tree, (values, order, distinct_on, function_arguments) = self._extract_windows(
            tree, (values, order, distinct_on, function_arguments))
        called = [plan.TableFunction(function.name, arguments, function.columns)
                  for function, arguments in zip(functions, function_arguments, strict=True)]
        if called:
            tree = plan.Join(plan.JoinKind.CROSS, tree, in_step(called), is_lateral=True)
        if locks is not None and (tree is not ungrouped or distinct is not None):
            raise FeatureNotSupported("FOR UPDATE beside DISTINCT, GROUP BY, HAVING, aggregates, windows or "
                                      "set-returning functions", position=location_of(body))
        names = tuple(name for name, _ in items)
        tree, columns = self._finish(tree, names, values, order, distinct is not None, distinct_on,
                                     [lock.key for lock in locks.rows] if locks is not None else [])
        return self._limited(plan.Query(tree, names, columns, locks), body)

    def select_item(self, target: Node, binder: ExpressionBinder) -> Items:
        """An item of a SELECT list; several for `*`."""
        body = target["ResTarget"]
        node = body["val"]
        steps: Sequence[Node] = node["A_Indirection"]["indirection"] if "A_Indirection" in node else ()
        if len(steps) == 1 and "A_Star" in steps[0] and (
                columns := self.record_columns(binder, node["A_Indirection"]["arg"])) is not None:
            return columns
        fields = node["ColumnRef"]["fields"] if "ColumnRef" in node else ()
        if not fields or "A_Star" not in fields[-1]:
            return [(body["name"] if "name" in body else output_name(node), binder.bind(node))]
        position = node["ColumnRef"].get("location")
        self.names.fields.are_decisive = True
        if len(fields) == 1:
            if not binder.scope.relations:
                raise SyntaxFailure("SELECT * with no tables specified is not valid", position=position)
            return list(binder.scope.columns)
        *schema, alias = names_of(fields[:-1])
        relation = binder.scope.relation(alias, schema[-1] if schema else "", position)
        if relation is None:
            raise UndefinedTable(f'missing FROM-clause entry for table "{alias}"', position=position)
        return list(relation.columns)

    def _order(self, nodes: Sequence[Node], binder: ExpressionBinder, items: Items) -> list[plan.SortKey]:
        keys = []
        for node in nodes:
            value = self.output(node["SortBy"]["node"], items, "ORDER BY")
            keys.append(binder.sort_key(node, None if value is None else self.builder.settle(value)))
        return keys

    @staticmethod
    def output(node: Node, items: Items, clause: str) -> plan.Expression | None:
        """What ORDER BY 2 or ORDER BY alias means; None: an expression over the input."""
        kind, body = part(node)
        if kind == "A_Const":
            number: int | None = body["ival"].get("ival", 0) if "ival" in body else None
            if number is None:
                raise SyntaxFailure(f"non-integer constant in {clause}", position=body.get("location"))
            if not 1 <= number <= len(items):
                raise InvalidColumnReference(f"{clause} position {number} is not in select list",
                                             position=body.get("location"))
            return items[number - 1][1]
        if kind == "ColumnRef" and len(body["fields"]) == 1:
            name = text_of(body["fields"][0]) if "String" in body["fields"][0] else "*"
            values = [value for known, value in items if known == name]
            if values and any(value != values[0] for value in values[1:]):
                raise AmbiguousColumn(f'{clause} "{name}" is ambiguous', position=body.get("location"))
            return values[0] if values else None
        return None

    def _finish(self, tree: plan.Node, names: Sequence[str], values: Sequence[plan.Expression],
                order: Sequence[plan.SortKey], is_distinct: bool, distinct_on: Sequence[plan.Expression],
                kept: Sequence[plan.Column]) -> tuple[plan.Node, tuple[plan.Column, ...]]:
        """Project, Distinct and Sort. `kept`: columns of the input that stay in the output."""
        items: list[plan.Item] = []
        columns: list[plan.Column] = []
        by_expression: dict[plan.Expression, plan.Column] = {}
        for name, value in zip(names, values, strict=True):
            column = self.builder.column(self.builder.settle(value).type, name)
            if is_untyped(value) and isinstance(value, (plan.Literal, plan.Parameter)):
                self.untyped[column.id] = value
            items.append(plan.Item(column, self.builder.settle(value)))
            columns.append(column)
            by_expression.setdefault(self.builder.settle(value), column)
        hidden = [plan.Item(column, column) for column in kept]

        def column_of(expression: plan.Expression, clause: str) -> plan.Expression:
            if isinstance(expression, plan.Literal):
                return expression
            if expression not in by_expression:
                if is_distinct and not distinct_on:
                    raise InvalidColumnReference(f"for SELECT DISTINCT, {clause} expressions must appear in select "
                                                 "list")
                by_expression[expression] = self.builder.column(expression.type)
                hidden.append(plan.Item(by_expression[expression], expression))
            return by_expression[expression]

        keys = [plan.SortKey(column_of(key.expression, "ORDER BY"), key.is_descending, key.nulls_first)
                for key in order]
        on = [column_of(expression, "DISTINCT ON") for expression in distinct_on]
        tree = plan.Project(tree, tuple(items + hidden))
        if on:
            leading = [key.expression for key in keys[:len(set(on))]]
            if keys and set(leading) - set(on):
                raise InvalidColumnReference("SELECT DISTINCT ON expressions must match initial ORDER BY expressions")
            tree = plan.Distinct(tree, tuple(outputs(tree)), tuple(on), self.builder.ordered(keys))
        elif is_distinct:
            tree = plan.Distinct(tree, tuple(columns))
        if keys:
            tree = plan.Sort(tree, self.builder.ordered(keys))
        return tree, tuple(columns)

    # ---------------------------------------------------------------- ORDER BY and LIMIT around a query

    def _modified(self, query: plan.Query, body: Node, outer: Scope | None) -> plan.Query:
        """ORDER BY, LIMIT and OFFSET of a set operation or of VALUES."""
        if "lockingClause" in body:
            raise FeatureNotSupported("FOR UPDATE and FOR SHARE of a set operation or VALUES")
        if "sortClause" in body:
            relation = Relation("", list(zip(query.names, query.columns, strict=True)))
            binder = ExpressionBinder(self, Scope([relation], outer), c.ORDER_BY)
            keys = self._order(body["sortClause"], binder, list(relation.columns))
            query = replace(query, plan=plan.Sort(query.plan, self.builder.ordered(keys)))
        return self._limited(query, body)

    def _limited(self, query: plan.Query, body: Node) -> plan.Query:
        count, skipped = (self._row_count(body.get(name)) for name in ("limitCount", "limitOffset"))
        if count is None and skipped is None:
            return query
        with_ties = body["limitOption"] == "LIMIT_OPTION_WITH_TIES"
        if with_ties and not isinstance(query.plan, plan.Sort):
            raise SyntaxFailure("WITH TIES cannot be specified without ORDER BY clause",
                                position=location_of(body["limitCount"]))
        return replace(query, plan=plan.Limit(query.plan, count, skipped, with_ties))

    def _row_count(self, node: Node | None) -> plan.Expression | None:
        """None: LIMIT ALL, or nothing is said."""
        if node is None or "isnull" in node.get("A_Const", ()):
            return None
        return self.builder.cast(ExpressionBinder(self, Scope(), c.LIMIT).bind(node), BIGINT, is_explicit=False,
                                 position=location_of(node))

    # ---------------------------------------------------------------- set-returning functions, windows

    def set_returning(self, name: str, arguments: list[plan.Expression], clause: c.Clause, position: int | None
                      ) -> plan.Expression:
        """SELECT unnest(a): a lateral join with the function. GROUP BY unnest(a) means the same call."""
        if (clause is not c.SELECT and clause is not c.GROUP_BY) or not self._pending:
            raise FeatureNotSupported(f"set-returning functions are not allowed in {clause.name}", position=position)
        call = self.builder.call(name, arguments, position)
        if clause is c.GROUP_BY:
            for known in self._pending[-1]:
                if (known.name, known.arguments) == (name, call.arguments):
                    return known.columns[0]
        column = self.builder.column(call.type, name)
        self._pending[-1].append(plan.TableFunction(name, call.arguments, (column,)))
        return column

    def record_columns(self, binder: ExpressionBinder, node: Node) -> Items | None:
        """SELECT (jsonb_each(a)).*: the columns of a function whose rows have several. None: it is not such a call."""
        if kind_of(node) != "FuncCall" or binder.clause is not c.SELECT or not self._pending:
            return None
        from phantomdb.core.query.functions.registry import FunctionKind, resolve
        body = node["FuncCall"]
        name, nodes = names_of(body["funcname"])[-1], body.get("args", [])
        if self.builder.kind_of(name, len(nodes)) is not FunctionKind.TABLE:
            return None
        call = self.builder.call(name, binder.bind_all(nodes), body.get("location"))
        columns = resolve(name, [argument.type for argument in call.arguments]).overload.columns
        if not columns:
            return None
        for known in self._pending[-1]:                      # (f(a)).x and (f(a)).y share their rows
            if (known.name, known.arguments) == (name, call.arguments):
                return [(column.name, column) for column in known.columns]
        results = tuple([self.builder.column(type_, column) for column, type_ in columns])
        self._pending[-1].append(plan.TableFunction(name, call.arguments, results))
        return [(column.name, column) for column in results]

    def over(self, binder: ExpressionBinder, call: plan.AggregateCall, window: Node) -> plan.WindowCall:
        """The window that an OVER names or spells out."""
        if "name" in window:
            window = self._window(binder, window["name"], window)
        partition, order = self._partition_and_order(binder, window)
        inner = binder.within(c.WINDOW)
        keys = self.builder.ordered([inner.sort_key(item) for item in order])
        frame = bind_frame(self.builder, inner, window, keys) if window["frameOptions"] & IS_SPELLED_OUT else None
        return plan.WindowCall(call.type, call, tuple(inner.settled(item) for item in partition), keys, frame)

    @staticmethod
    def _window(binder: ExpressionBinder, name: str, user: Node) -> Node:
        if name not in binder.windows:
            raise UndefinedObject(f'window "{name}" does not exist', position=user.get("location"))
        return binder.windows[name]

    def _partition_and_order(self, binder: ExpressionBinder, window: Node) -> tuple[list[Node], list[Node]]:
        """PARTITION BY and ORDER BY of a window; one that begins with the name of another inherits them."""
        partition, order = window.get("partitionClause", []), window.get("orderClause", [])
        name, position = window.get("refname"), window.get("location")
        if name is None:
            return partition, order
        base = self._window(binder, name, window)
        if partition:
            raise WindowingError(f'cannot override PARTITION BY clause of window "{name}"', position=position)
        if base["frameOptions"] & IS_SPELLED_OUT:
            raise WindowingError(f'cannot copy window "{name}" because it has a frame clause', position=position)
        partition, inherited = self._partition_and_order(binder, base)
        if order and inherited:
            raise WindowingError(f'cannot override ORDER BY clause of window "{name}"', position=position)
        return partition, order or inherited

    def _extract_windows(self, tree: plan.Node, parts: Any) -> tuple[plan.Node, Any]:
        """Replaces the window calls by columns of one Window node."""
        calls: dict[plan.WindowCall, plan.Column] = {}

        def extract(part: Any, inside: bool) -> Any:
            if isinstance(part, plan.WindowCall) and not inside:
                if part not in calls:
                    calls[part] = self.builder.column(part.type, part.call.name)
                return calls[part]
            return None

        parts = tuple(type(part)(substitute(tuple(part), extract)) for part in parts)
        if not calls:
            return tree, parts
        computed = ComputedColumns(self.builder)             # partitions and sort keys, each computed once
        items = tuple([plan.Item(column, replace(
            call, partition_by=tuple(map(computed.column, call.partition_by)),
            order_by=tuple([replace(key, expression=computed.column(key.expression)) for key in call.order_by])))
            for call, column in calls.items()])
        return plan.Window(computed.below(tree), items), parts

    # ---------------------------------------------------------------- for FROM

    def common_table(self, name: str) -> CommonTable | None:
        for known in reversed(self.common):
            if name in known:
                return known[name]
        return None

    def stored_query(self, query: plan.Query) -> plan.Query:
        """A view's query, with new numbers of columns and tables."""
        return renumbered(query, self.builder.column, self.new_table)


def in_step(functions: list[plan.TableFunction]) -> plan.TableFunction:
    """Set-returning functions of one SELECT list: their first rows together, then the second ones, NULL for those that
    have no more."""
    if len(functions) == 1:
        return functions[0]
    columns = tuple(column for function in functions for column in function.columns)
    arrays = tuple(plan.Subquery(array(column.type), plan.SubqueryKind.ARRAY, function, (column,))
                   for function in functions for column in function.columns)
    # two functions give each column: the one in the subquery, and unnest
    return plan.TableFunction("unnest", arrays, columns)


def _has_digits(type_: Type) -> bool:
    """A numeric with a declared precision, or a literal's."""
    return type_.kind is Kind.DECIMAL and type_.precision is not None


def _is_recursive(query: Node, name: str) -> bool:
    """Whether a UNION reads its own rows."""
    body = query.get("SelectStmt", {})
    return body.get("op") == "SETOP_UNION" and _mentions(body["rarg"], name)


def _mentions(node: Any, name: str) -> bool:
    if isinstance(node, list):
        return any(_mentions(item, name) for item in node)
    if not isinstance(node, dict):
        return False
    if node.get("relname") == name and "schemaname" not in node:
        return True
    return any(_mentions(value, name) for value in node.values() if isinstance(value, dict | list))
