"""INSERT, UPDATE, DELETE and MERGE to plans."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder, ValuesColumn
from phantomdb.frontends.sql.binding.collections import FieldTargets, path_of
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.from_clause import FromBinder, FromItem
from phantomdb.frontends.sql.binding.rows import parts_of, subquery_of
from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.frontends.sql.binding.select_list import output_type, select_item
from phantomdb.frontends.sql.binding.set_returning import SetCalls, has_set_call
from phantomdb.frontends.sql.binding.subscripts import type_of_part, with_subscripts
from phantomdb.frontends.sql.syntax.hints import meant
from phantomdb.frontends.sql.syntax.parse import CHANGES, change_in, kind_of, location_of
from phantomdb.query.catalog.objects import Column, Index, StoredExpression, Table, View
from phantomdb.query.errors import (
    DuplicateColumn,
    FeatureNotSupported,
    GeneratedColumn,
    InvalidColumnReference,
    QueryError,
    SyntaxFailure,
    UndefinedColumn,
    UndefinedObject,
    WrongObjectType,
)
from phantomdb.query.functions.properties import RANGE_COMPARISONS
from phantomdb.query.planning.known_fields import DOCUMENT_COLUMN
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import branches, conjuncts
from phantomdb.query.plans.facts import PARAMETER, ROUTINE, SUBQUERY, facts, traits_of
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.roles import AnyRole
from phantomdb.query.values import BIGINT, BYTES, INT, JSON, TEXT, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.updatable_views import UpdatableView
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_SYSTEM, _USER = "OVERRIDING_SYSTEM_VALUE", "OVERRIDING_USER_VALUE"
_VALUES_ONLY = {"valuesLists", "limitOption", "op"}  # of a SelectStmt that is nothing but rows


class ChangeBinder:
    """Binds one statement that changes rows. `condition` makes a further WHERE from the columns of its target."""

    def __init__(
        self,
        queries: BaseQueryBinder,
        condition: Callable[[Sequence[plan.Expression]], plan.Expression | None] | None = None,
    ) -> None:
        self.queries, self.builder, self._condition = queries, queries.builder, condition
        self.fields = FieldTargets(queries.builder, queries.names.fields)
        self._alias = ""  # of the table that is changed
        self._origin: pg.RangeVar | None = None  # its name
        self._overriding = ""
        self._view: UpdatableView | None = None  # that the statement names instead of a table
        self._user: AnyRole | None = None  # if roles own that view or one in it: the role that changes it
        self._event = ""  # INSERT, UPDATE, ...
        self._triggered: View | None = None  # the view that it names, if a trigger makes the change instead
        self._old: tuple[plan.Column, ...] = ()  # the columns of that view in the source

    def bind(self, node: pg.Node) -> plan.Change:
        body = change_in(node)
        assert body is not None
        self._event = CHANGES[kind_of(node)]
        tables, depth = self.queries.common_tables(body.get("withClause"), None)
        try:
            change = self._change(node)
        finally:
            del self.queries.common[depth:]
        if self._triggered is not None:  # no table gives the columns a default that the view lacks
            change = transform(
                change, lambda part: plan.Literal(part.type, None) if isinstance(part, plan.Default) else part
            )
        if self._view is not None and self._view.view.partition and not isinstance(change, plan.Merge):
            change = replace(change, is_of_partition=True)
        if self._view is not None and self._is_guarded and not isinstance(change, plan.Merge):
            change = replace(change, view=self._view.view.id)
        if self._user is not None and not self.queries.names.keeps_views:  # the session will not guard it
            from phantomdb.query.enforcement.guard import guard_for_views

            change = guard_for_views(self.queries.names.catalog, self._user).change(change)
        if tables:
            change = replace(change, source=plan.With(tuple(tables), change.source))
        return change

    def _change(self, node: pg.Node) -> plan.Change:
        if "InsertStmt" in node:
            return self._insert(node["InsertStmt"])
        if "UpdateStmt" in node:
            return self._update(node["UpdateStmt"])
        if "DeleteStmt" in node:
            return self._delete(node["DeleteStmt"])
        return self._merge(node["MergeStmt"])

    @property
    def _is_guarded(self) -> bool:
        """Whether the guard adds the conditions of the view, with the rights of its owner."""
        return self.queries.names.keeps_views or self._user is not None

    @property
    def _target_has_partitions(self) -> bool:
        """For a partitioned table: whether the statement names that table, or a partition that is divided further."""
        return self._view is None or bool(self._view.view.partition and self._view.view.partition.partitioning)

    def _updatable(self, view: View, position: int | None) -> UpdatableView:
        """Returns the view as one whose rows can be changed. The subqueries in the columns of a role's view become part
        of the statement, but read no more than that role may."""
        from phantomdb.frontends.sql.binding.updatable_views import updatable

        names = self.queries.names
        found = updatable(names.catalog, view, position)
        if names.runs_as is None or not names.catalog.has_roles:
            return found
        from phantomdb.query.enforcement.guard import guard_for_views, is_of_roles

        if not is_of_roles(view):
            return found
        self._user = names.runs_as
        if not any(facts(column).traits & SUBQUERY for column in found.columns):
            return found
        return replace(found, columns=guard_for_views(names.catalog, self._user).part_of(view, found.columns))

    def _target(self, body: pg.RangeVar) -> tuple[Table, str]:
        """Returns the table that is changed, and its name in the statement."""
        name, schema, position = body["relname"], body.get("schemaname", ""), body.get("location")
        self.queries.names.require_schema_of(body)
        if schema in ("information_schema", "pg_catalog"):
            raise WrongObjectType(f'"{name}" cannot be changed', position=position)
        if not schema and self.queries.variables and self.queries.variables.table(name):
            raise FeatureNotSupported(f'transition table "{name}" cannot be changed', position=position)
        relation = self.queries.names.find(name, schema, position)
        self._origin = body
        self.queries.note_object(body, relation)
        if isinstance(relation, View) and self._event == "MERGE":
            raise FeatureNotSupported("MERGE into a view", position=position)
        if isinstance(relation, View) and relation.has_trigger_instead(self._event):
            from phantomdb.query.catalog.triggers import table_for

            self._triggered, self._alias = relation, body["alias"]["aliasname"] if "alias" in body else name
            return table_for(relation), self._alias
        if isinstance(relation, View):
            from phantomdb.frontends.sql.binding.updatable_views import require_no_trigger_below

            require_no_trigger_below(self.queries.names.catalog, relation, self._event, position)
            self._view = self._updatable(relation, position)
            self.queries.names.used.add(self._view.table.id)
            self._alias = body["alias"]["aliasname"] if "alias" in body else name
            return self._view.table, self._alias
        table = self.queries.names.table(name, schema, position)
        if table.materialized is not None:
            raise WrongObjectType(f'cannot change materialized view "{name}"', position=position, table=name)
        self._alias = body["alias"]["aliasname"] if "alias" in body else name
        return table, self._alias

    def _view_checks(self) -> tuple[plan.ViewCheck, ...]:
        return () if self._view is None else self._view.checks()

    def _view_defaults(self) -> dict[int, tuple[View, StoredExpression]]:
        """Returns the defaults of the view, by the ids of the columns that the statement assigns to."""
        if self._triggered is not None:
            return {position: (self._triggered, stored) for position, stored in self._triggered.defaults}
        return {} if self._view is None else self._view.defaults()

    def _default(self, column: Column) -> plan.Expression:
        """Returns what DEFAULT means for a column: the default of a view, or else that of the table."""
        if (found := self._view_defaults().get(column.id)) is None:
            return plan.Default(column.type)
        (view, stored), names = found, self.queries.names
        self._is_default(column, stored.bound)  # raises if the column is generated
        if names.checks_calls:
            from phantomdb.query.access.calls import require_calls

            require_calls(names.catalog, view, stored)
        self.queries.calls_routines |= bool(facts(stored.bound).traits & ROUTINE)
        return self.builder.assign(stored.bound, column.type, column.name)

    def _stored(self, table: Table, alias: str) -> FromItem:
        """Returns the table with its columns, or with those of the view that the statement names."""
        item = FromBinder(self.queries, None).stored(table, alias)
        item.scope.relations[0].origin = self._origin
        return item if self._view is None else self._view.shown(item)

    def _column(self, table: Table, target: pg.ResTarget | pg.IndexElem) -> Column:
        """Returns the column that a ResTarget names."""
        name = target["name"]
        if self._view is not None:
            return self._view.column(name, target.get("location"))
        if table.is_flexible:
            path = path_of(target, self._alias)
            return (table.column(name) if len(path) == 1 else None) or self.fields.column(path)
        column = table.column(name)
        if column is None:
            raise UndefinedColumn(
                f'column "{name}" of relation "{table.name}" does not exist'
                f"{meant(name, (column.name for column in table.columns))}",
                column=name,
                position=target.get("location"),
            )
        return column

    def _assigned(self, table: Table, column: Column, value: plan.Expression, position: int | None) -> plan.Expression:
        """Returns `value` converted for the column or field."""
        if column.id < 0:
            return self.fields.value(table, column, value, position)
        return self.builder.assign(value, column.type, column.name, position)

    # ---------------------------------------------------------------- INSERT

    def _insert(self, body: pg.InsertStmt) -> plan.Insert:
        relation, self._overriding = body["relation"], body["override"]
        position = relation.get("location")
        table, alias = self._target(relation)
        named = "cols" in body
        if table.is_flexible and not named and "selectStmt" in body:
            raise SyntaxFailure(
                f'INSERT INTO "{table.name}" (_id, name, ...) or (_doc): a collection has no order of columns to go by',
                position=position,
            )
        if named:
            columns = self._named_columns(table, body["cols"])
        else:
            columns = list(table.columns) if self._view is None else self._view.leading_columns()
        source, values = self._insert_source(body, table, columns, named)
        if self.queries.meanings is not None and not named:
            shown = [column.name for column in columns] if self._view is None else self._view.view.column_names
            self.queries.meanings.columns[body] = list(shown[: len(values)])
        if not named and len({column.id for column in columns[: len(values)]}) < len(values):  # a view shows it twice
            raise SyntaxFailure("multiple assignments to same column", position=position)
        assignments = []
        for column, value in zip(columns, values, strict=False):
            if self._is_default(column, value):
                continue
            assigned = (
                value
                if isinstance(value, plan.Default)
                else self._assigned(
                    table,
                    column,
                    self.queries.untyped.get(value.id, value) if isinstance(value, plan.Column) else value,
                    position,
                )
            )
            assignments.append(plan.Assignment(column.id, assigned))
        if table.is_flexible:
            assignments = list(self.fields.folded(table, assignments, None))
        elif any("indirection" in target["ResTarget"] for target in body.get("cols", ())):
            assignments = self._with_parts(
                table, body["cols"], assignments, ExpressionBinder(self.queries, Scope(), c.VALUES)
            )
        for number in sorted(self._view_defaults().keys() - {column.id for column in columns[: len(values)]}):
            assignments.append(plan.Assignment(number, self._default(table.column_by_id(number))))
        conflict = body.get("onConflictClause")
        return plan.Insert(
            table.id,
            source,
            tuple(assignments),
            None if conflict is None else self._on_conflict(conflict, table, alias),
            self._returning(body, table, alias, Scope()),
            self._view_checks(),
        )

    def _named_columns(self, table: Table, targets: Sequence[pg.Node]) -> list[Column]:
        bodies = [target["ResTarget"] for target in targets]
        columns = [self._column(table, body) for body in bodies]
        steps = [() if table.is_flexible else body.get("indirection", ()) for body in bodies]
        for index, column in enumerate(columns):
            if (first := columns.index(column)) < index and not (steps[first] and steps[index]):
                raise DuplicateColumn(
                    f'column "{column.name}" specified more than once',
                    position=location_of(targets[index]),
                    column=column.name,
                )
        return [
            replace(column, type=type_of_part(column.type, own)) if own else column
            for column, own in zip(columns, steps, strict=True)
        ]

    def _with_parts(
        self, table: Table, targets: Sequence[pg.Node], assignments: list[plan.Assignment], binder: ExpressionBinder
    ) -> list[plan.Assignment]:
        """Binds INSERT INTO t (tags[1], tags[2]): one assignment for each column, whose other parts are NULL."""
        left = list(assignments)
        values: dict[int, plan.Expression] = {}
        for target in (item["ResTarget"] for item in targets):
            column = self._column(table, target)
            if not left or left[0].target != column.id:  # it is generated
                continue
            value = left.pop(0).expression
            if "indirection" in target:
                if isinstance(value, plan.Default):
                    raise FeatureNotSupported("cannot set an array element to DEFAULT", position=target.get("location"))
                before = values.get(column.id) or plan.Literal(column.type, None)
                value = with_subscripts(binder, before, target["indirection"], value, column.name)
            values[column.id] = value
        return [plan.Assignment(number, value) for number, value in values.items()]

    def _is_default(self, column: Column, value: plan.Expression) -> bool:
        """Returns whether a generated column gets DEFAULT; raises if it gets a value."""
        if column.identity and self._overriding == _USER:
            return True
        if column.generated is None and column.identity != "always":
            return False
        if isinstance(value, plan.Default):
            return True
        if column.identity == "always" and self._overriding == _SYSTEM:
            return False
        hint = "; OVERRIDING SYSTEM VALUE allows it" if column.identity else ""
        raise GeneratedColumn(
            f'cannot insert a non-DEFAULT value into column "{column.name}"{hint}', column=column.name
        )

    def _insert_source(
        self, body: pg.InsertStmt, table: Table, columns: list[Column], named: bool
    ) -> tuple[plan.Node, Sequence[plan.Expression]]:
        """Returns (plan, one expression for each column that gets a value)."""
        if "selectStmt" not in body:  # DEFAULT VALUES
            return plan.Values((), ((),)), []
        query = body["selectStmt"]["SelectStmt"]
        if "valuesLists" in query and query.keys() <= _VALUES_ONLY:
            return self._insert_values([row["List"]["items"] for row in query["valuesLists"]], table, columns, named)
        for item in query.get("withClause", {}).get("ctes", ()):
            if "SelectStmt" not in item["CommonTableExpr"]["ctequery"]:
                raise FeatureNotSupported(
                    "WITH clause containing a data-modifying statement must be at the top level",
                    position=location_of(item),
                )
        bound = self.queries.bind(body["selectStmt"])
        self._require_count(len(bound.columns), columns, named, location_of(query))
        return bound.plan, bound.columns

    def _insert_values(
        self, lists: list[list[pg.Node]], table: Table, columns: list[Column], named: bool
    ) -> tuple[plan.Node, Sequence[plan.Expression]]:
        binder = ExpressionBinder(self.queries, Scope(), c.VALUES if len(lists) > 1 else c.INSERTED_ROW)
        lists = [binder.rows.expanded(items) for items in lists]
        width = len(lists[0])
        self._require_count(width, columns, named, location_of(lists[0]))
        cells = [
            ValuesColumn(self.queries, partial(self._inserted, table, column, binder)) for column in columns[:width]
        ]
        rows = []
        for items in lists:
            if len(items) != width:
                raise SyntaxFailure("VALUES lists must all be the same length", position=location_of(items))
            rows.append(list(map(ValuesColumn.bind, cells, items)))
        if len(rows) == 1 and any(map(has_set_call, rows[0])):
            calls = SetCalls(self.builder)
            row = calls.of_items(rows[0])
            return calls.above(plan.Values((), ((),))), row
        values: list[plan.Expression] = []
        kept: list[int] = []
        for index, column in enumerate(columns[:width]):
            if all(isinstance(row[index], plan.Default) for row in rows):
                values.append(plan.Default(column.type))
            else:
                type_ = JSON if column.name == DOCUMENT_COLUMN and column.id < 0 else column.type
                values.append(self.builder.column(type_, column.name))
                kept.append(index)
        outputs = tuple(value for value in values if isinstance(value, plan.Column))
        return plan.Values(outputs, tuple(tuple(row[index] for index in kept) for row in rows)), values

    def _inserted(self, table: Table, column: Column, binder: ExpressionBinder, item: pg.Node) -> plan.Expression:
        if "SetToDefault" in item:
            return self._default(column)
        value = binder.bind(item)
        if self._is_default(column, value):  # OVERRIDING USER VALUE
            return plan.Default(column.type)
        return self._assigned(table, column, value, location_of(item))

    def _require_count(self, count: int, columns: list[Column], named: bool, position: int | None) -> None:
        if self._view is not None and not named and len(columns) < count <= len(self._view.columns):
            self._view.column(self._view.view.column_names[len(columns)], position)  # raises, since it is computed
        if count > len(columns):
            raise SyntaxFailure("INSERT has more expressions than target columns", position=position)
        if count < len(columns) and named:
            raise SyntaxFailure("INSERT has more target columns than expressions", position=position)

    # ---------------------------------------------------------------- ON CONFLICT

    def _on_conflict(self, body: pg.OnConflictClause, table: Table, alias: str) -> plan.OnConflict:
        try:
            index = self._arbiter(body["infer"], table) if "infer" in body else None
        except (InvalidColumnReference, UndefinedObject):
            if self.queries.meanings is None:
                raise
            index = table.id  # a body is only being resolved, and a dump creates the keys after the functions
        if body["action"] == "ONCONFLICT_NOTHING":
            return plan.OnConflict(index)
        if index is None:
            raise SyntaxFailure(
                "ON CONFLICT DO UPDATE requires inference specification or constraint name",
                position=body.get("location"),
            )
        if any(item.id == index and item.is_exclusion for item in table.indexes):
            raise WrongObjectType(
                "ON CONFLICT DO UPDATE not supported with exclusion constraints", position=body.get("location")
            )
        existing, proposed = (self._stored(table, name) for name in (alias, "excluded"))
        # a name without a qualifier means the existing row
        scope = Scope([*existing.scope.relations, *proposed.scope.relations], columns=existing.scope.columns)
        assignments = self._assignments(body["targetList"], table, ExpressionBinder(self.queries, scope, c.SET))
        condition = (
            ExpressionBinder(self.queries, scope, c.WHERE).condition(body["whereClause"])
            if "whereClause" in body
            else None
        )
        assert isinstance(existing.plan, plan.Scan) and isinstance(proposed.plan, plan.Scan)
        return plan.OnConflict(index, assignments, existing.plan.columns, proposed.plan.columns, condition)

    def _arbiter(self, body: pg.InferClause, table: Table) -> int:
        """Returns the id of the unique index that ON CONFLICT names by its constraint, or by its columns and
        expressions."""
        position = body.get("location")
        if "conname" in body:
            name = body["conname"]
            if name == table.primary_key_name and not table.has_hidden_key:
                return table.id
            index = table.index(name)
            if index is None or not (index.is_unique or index.is_exclusion):
                raise UndefinedObject(f'constraint "{name}" for table "{table.name}" does not exist', position=position)
            return index.id
        wanted = {self._indexed(table, item["IndexElem"]) for item in body["indexElems"]}
        if wanted == set(table.primary_key):
            return table.id
        candidates = [index for index in table.indexes if index.is_unique and _parts(index) == wanted]
        candidates += [index for index in table.indexes if index.is_unique and _uncollated_parts(index) == wanted]
        stated: list[plan.Expression] = []
        if "whereClause" in body:
            from phantomdb.frontends.sql.definitions.expressions import INDEX, Columns
            from phantomdb.frontends.sql.routines.inlining import inlined

            binder = ExpressionBinder(self.queries, Columns.of(table).scope, INDEX)
            binder.scope.relations[0].alias = self._alias
            with suppress(QueryError):  # with the names of a view, or with what no index may have, it is not compared
                stated = conjuncts(inlined(self.queries, binder.condition(body["whereClause"])))
        partition = None if self._view is None else self._view.view.id
        if (arbiter := _widest(candidates, stated, partition)) is not None:
            return arbiter.id
        if candidates and "whereClause" in body and not _can_refute(stated, candidates):
            return candidates[0].id  # the condition may imply the predicate in other words
        raise InvalidColumnReference(
            "there is no unique or exclusion constraint matching the ON CONFLICT specification", position=position
        )

    def _indexed(self, table: Table, body: pg.IndexElem) -> int | plan.Expression:
        """Binds a column, or an expression as indexes keep it. All operator classes have one equality."""
        if "name" in body and "collation" not in body:
            return self._column(table, body).id
        node: pg.Node = body.get("expr") or {"ColumnRef": {"fields": [{"String": {"sval": body["name"]}}]}}
        if "collation" in body:
            node = {"CollateClause": {"arg": node, "collname": body["collation"]}}
        from phantomdb.frontends.sql.definitions.expressions import INDEX, Columns
        from phantomdb.frontends.sql.routines.inlining import inlined, versioned

        bound = ExpressionBinder(self.queries, Columns.of(table).scope, INDEX).bind_typed(node)
        bound = versioned(inlined(self.queries, bound))
        return bound.id if isinstance(bound, plan.Column) else bound

    # ---------------------------------------------------------------- UPDATE, DELETE

    def _source(
        self, table: Table, alias: str, others: Sequence[pg.Node], body: pg.UpdateStmt | pg.DeleteStmt
    ) -> tuple[FromItem, plan.Column]:
        """Returns the target with its ROW_KEY, beside the items of FROM or USING."""
        item = self._stored(table, alias)
        assert isinstance(item.plan, plan.Scan)
        key = self.builder.column(BYTES, "row key")
        item.plan = scan = plan.Scan(table.id, (*item.plan.columns, plan.ScanColumn(key, plan.ROW_KEY)))
        if self._triggered is not None:
            shown = FromBinder(self.queries, None).view(self._triggered)
            self._old = tuple(
                [column for _, column in shown.scope.relations[0].columns if isinstance(column, plan.Column)]
            )
            item.scope = Scope([replace(shown.scope.relations[0], alias=alias, table=table.id, origin=self._origin)])
            item.plan, key = shown.plan, next(iter(self._old), key)
        if self._view is not None and not self._is_guarded:
            item.plan = self._view.restricted(item.plan, scan)
        is_only = not body["relation"].get("inh")
        if is_only and table.partitioning is not None and self._target_has_partitions:
            item.plan = plan.Filter(item.plan, plan.FALSE)  # ONLY: its rows are those of its partitions
        if self._condition and (test := self._condition([value for _, value in item.scope.relations[0].columns])):
            item.plan = plan.Filter(item.plan, test)
        item = FromBinder(self.queries, None, body).beside(item, others)
        if "whereClause" in body:
            condition = ExpressionBinder(self.queries, item.scope, c.WHERE).condition(body["whereClause"])
            item.plan = plan.Filter(item.plan, condition)
        return item, key

    def _update(self, body: pg.UpdateStmt) -> plan.Update:
        table, alias = self._target(body["relation"])
        item, key = self._source(table, alias, body.get("fromClause", ()), body)
        assignments = self._assignments(body["targetList"], table, ExpressionBinder(self.queries, item.scope, c.SET))
        return plan.Update(
            table.id,
            item.plan,
            key,
            assignments,
            self._returning(body, table, alias, item.scope),
            self._view_checks(),
            old=self._old,
        )

    def _delete(self, body: pg.DeleteStmt) -> plan.Delete:
        table, alias = self._target(body["relation"])
        item, key = self._source(table, alias, body.get("usingClause", ()), body)
        return plan.Delete(table.id, item.plan, key, self._returning(body, table, alias, item.scope), old=self._old)

    def _assignments(
        self, targets: Sequence[pg.Node], table: Table, binder: ExpressionBinder
    ) -> tuple[plan.Assignment, ...]:
        expressions: dict[int, plan.Expression] = {}
        row: list[pg.Node | plan.Expression] = []  # of (a, b) = ..., which the parser repeats for each column
        for target in targets:
            body = target["ResTarget"]
            value: pg.Node | plan.Expression = body["val"]
            position, column = body.get("location"), self._column(table, body)
            if isinstance(value, dict) and "MultiAssignRef" in value:
                reference = value["MultiAssignRef"]
                index = reference.get("colno", 0) - 1
                row = row if index else self._row(reference, binder)
                value = row[index]
            steps = [] if table.is_flexible else body.get("indirection", [])
            if column.id in expressions and not steps:
                raise SyntaxFailure(f'multiple assignments to same column "{column.name}"', position=position)
            if isinstance(value, dict) and "SetToDefault" in value:
                expressions[column.id] = self._default(column)
                continue
            if column.generated is not None or column.identity == "always":
                raise GeneratedColumn(
                    f'column "{column.name}" can only be updated to DEFAULT', column=column.name, position=position
                )
            bound = binder.bind(value) if isinstance(value, dict) else value
            if steps:
                before = expressions.get(column.id) or binder.scope.qualified(column.name, self._alias)
                bound = with_subscripts(binder, before, steps, bound, column.name)
            expressions[column.id] = self._assigned(table, column, bound, position)
        assignments = tuple(plan.Assignment(number, value) for number, value in expressions.items())
        if not table.is_flexible:
            return assignments
        document = next(relation.document for relation in binder.scope.relations if relation.table == table.id)
        return self.fields.folded(table, assignments, document)

    @staticmethod
    def _row(reference: pg.MultiAssignRef, binder: ExpressionBinder) -> list[pg.Node | plan.Expression]:
        """Returns the value of each column in (a, b) = (1, 2) or (a, b) = (SELECT ...)."""
        source, count = reference["source"], reference["ncolumns"]
        values: list[pg.Node | plan.Expression]
        if (query := subquery_of(source)) is not None:
            values = [*binder.rows.of_subquery(query, count)]
        elif (parts := parts_of(source)) is not None:
            values = [*binder.rows.expanded(parts)]
        elif count == 1:
            values = [source]
        else:
            raise SyntaxFailure("a row or a subquery is expected behind (a, b) =", position=location_of(source))
        if len(values) != count:
            raise SyntaxFailure("number of columns does not match number of values", position=location_of(source))
        return values

    def _returning(self, body: pg.ChangeStmt, table: Table, alias: str, scope: Scope) -> plan.Returning | None:
        if "returningList" not in body:
            return None
        stored = self._stored(table, alias)
        assert isinstance(stored.plan, plan.Scan)
        columns = stored.plan.columns
        if self.queries.asks_system_columns and "onConflictClause" in body:
            change = self.builder.column(BIGINT, "xmax")
            columns = (*columns, plan.ScanColumn(change, plan.ROW_CHANGE))
            stored.scope.relations[0].system[1] = "xmax", change
        others = [relation for relation in scope.relations if relation.table != table.id or relation.alias != alias]
        binder = ExpressionBinder(self.queries, Scope([*stored.scope.relations, *others]), c.RETURNING)
        listed = [(target, *item) for target in body["returningList"] for item in select_item(target, binder)]
        items = []
        for target, name, written in listed:
            value = self.builder.resolve_type(written)
            items.append(plan.Item(self.builder.column(output_type(target, value, binder) or value.type, name), value))
        return plan.Returning(tuple(name for _, name, _ in listed), tuple(items), columns)

    # ---------------------------------------------------------------- MERGE

    def _merge(self, body: pg.MergeStmt) -> plan.Merge:
        table, alias = self._target(body["relation"])
        binder = FromBinder(self.queries, None, body)
        source = binder.item(body["sourceRelation"], Scope())
        target = binder.stored(table, alias)
        target.scope.relations[0].origin = self._origin
        assert isinstance(target.plan, plan.Scan)
        key = self.builder.column(BYTES, "row key")
        target.plan = plan.Scan(table.id, (*target.plan.columns, plan.ScanColumn(key, plan.ROW_KEY)))
        if not body["relation"].get("inh") and table.partitioning is not None:
            target.plan = plan.Filter(target.plan, plan.FALSE)  # ONLY: its rows are those of its partitions
        scope = Scope([*source.scope.relations, *target.scope.relations])
        condition = ExpressionBinder(self.queries, scope, c.ON).condition(body["joinCondition"])
        joined = plan.Join(plan.JoinKind.LEFT, source.plan, target.plan, condition)
        clauses = [self._when(item["MergeWhenClause"], table, scope, source.scope) for item in body["mergeWhenClauses"]]
        if "returningList" in body:
            raise FeatureNotSupported("RETURNING in MERGE", position=location_of(body["returningList"]))
        return plan.Merge(table.id, joined, key, tuple(clauses))

    def _when(self, body: pg.MergeWhenClause, table: Table, both: Scope, source: Scope) -> plan.MergeClause:
        if body["matchKind"] == "MERGE_WHEN_NOT_MATCHED_BY_SOURCE":
            raise FeatureNotSupported("WHEN NOT MATCHED BY SOURCE", position=location_of(body))
        is_matched = body["matchKind"] == "MERGE_WHEN_MATCHED"
        scope = both if is_matched else source
        condition = (
            ExpressionBinder(self.queries, scope, c.MERGE).condition(body["condition"]) if "condition" in body else None
        )
        action = plan.MergeAction(body["commandType"].removeprefix("CMD_").lower())
        binder = ExpressionBinder(self.queries, scope, c.SET)
        assignments: tuple[plan.Assignment, ...] = ()
        if action is plan.MergeAction.UPDATE:
            assignments = self._assignments(body["targetList"], table, binder)
        elif action is plan.MergeAction.INSERT:
            assignments = self._merge_insert(body, table, binder)
        return plan.MergeClause(is_matched, condition, action, assignments)

    def _merge_insert(
        self, body: pg.MergeWhenClause, table: Table, binder: ExpressionBinder
    ) -> tuple[plan.Assignment, ...]:
        self._overriding, values = body["override"], body.get("values", [])
        columns = self._named_columns(table, body["targetList"]) if "targetList" in body else list(table.columns)
        if values:
            self._require_count(len(values), columns, "targetList" in body, location_of(values))
        assignments = []
        for column, item in zip(columns, values, strict=False):
            value = self._inserted(table, column, binder, item)
            if not isinstance(value, plan.Default):
                assignments.append(plan.Assignment(column.id, value))
        if table.is_flexible:
            return self.fields.folded(table, assignments, None)
        if any("indirection" in target["ResTarget"] for target in body.get("targetList", ())):
            return tuple(self._with_parts(table, body["targetList"], assignments, binder))
        return tuple(assignments)


def _widest(candidates: Sequence[Index], stated: Sequence[plan.Expression], partition: int | None) -> Index | None:
    """Returns the index with the most rows among those whose predicates follow from the WHERE of ON CONFLICT."""
    widest, its_parts = None, stated
    for index in candidates:
        if index.predicate is None or (partition is not None and index.partition == partition):
            return index
        from phantomdb.query.indexes.implication import implies  # only partial indexes need it

        if implies(its_parts, index.predicate.bound):
            widest, its_parts = index, conjuncts(index.predicate.bound)
    return widest


def _can_refute(stated: Sequence[plan.Expression], candidates: Sequence[Index]) -> bool:
    """Returns whether conditions that were not found to imply a predicate certainly do not: both are plain tests, they
    are about other columns, or only some alternatives imply it. Else they may say the same in other words."""
    from phantomdb.query.indexes.implication import implies

    if not stated or traits_of(tuple(stated)) & PARAMETER:
        return False
    columns = {number for condition in stated for number in facts(condition).columns}
    cases = [conjuncts(case) for condition in stated for case in branches(condition)]
    return all(
        all(map(_is_plain_test, [*stated, *conjuncts(predicate)]))
        or columns.isdisjoint(facts(predicate).columns)
        or any(implies(case, predicate) for case in cases)
        for predicate in [index.predicate.bound for index in candidates if index.predicate is not None]
    )


def _is_plain_test(condition: plan.Expression) -> bool:
    match condition:
        case plan.Call(arguments=(plan.Column(), plan.Literal(type=type_))) if type_ in (INT, TEXT):
            return condition.operation in RANGE_COMPARISONS
    return False


def _uncollated_parts(index: Index) -> set[int | plan.Expression | None]:
    """Returns _parts(), with the column in place of `column COLLATE name`: a target without a collation matches any."""
    parts: set[int | plan.Expression | None] = set()
    for indexed in _parts(index):
        match indexed:
            case plan.Cast(type=type_, argument=plan.Column() as column) if _is_collated(type_, column.type):
                parts.add(column.id)
            case _:
                parts.add(indexed)
    return parts


def _is_collated(type_: Type, original: Type) -> bool:
    return type_.is_text and original.is_text and type_.collation != original.collation


def _parts(index: Index) -> set[int | plan.Expression | None]:
    """Columns and expressions of an index."""
    return {part.column if part.expression is None else part.expression.bound for part in index.columns}
