"""FROM: tables, subqueries, functions and the joins between them."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding import collections
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder, CommonTable
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.names import SYSTEM_SCHEMAS
from phantomdb.frontends.sql.binding.scope import NamedColumns, Relation, Scope
from phantomdb.frontends.sql.syntax.parse import kind_of, location_of, names_of, text_of
from phantomdb.query import context
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.errors import (
    DuplicateAlias,
    FeatureNotSupported,
    InsufficientPrivilege,
    InvalidColumnReference,
    UndefinedColumn,
    UndefinedObject,
    UndefinedTable,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ROUTINE, facts
from phantomdb.query.plans.rewrite import columns_of, outputs, renumbered, transform
from phantomdb.query.roles import Role
from phantomdb.query.values import BIGINT, BOOL, BYTES, DOUBLE, OID, Composite, Type, row

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.catalog import Catalog

_ID, _NAME, _TYPE = map(attrgetter, ("id", "name", "type"))
_JOINS = {
    "JOIN_INNER": plan.JoinKind.INNER,
    "JOIN_LEFT": plan.JoinKind.LEFT,
    "JOIN_RIGHT": plan.JoinKind.RIGHT,
    "JOIN_FULL": plan.JoinKind.FULL,
}
Leaf = tuple[str, plan.Node]  # the alias and the plan of an item of FROM that is no join


class FromItem(Struct):
    """A part of FROM: its plan, and the names in it."""

    plan: plan.Node
    scope: Scope


class FromBinder:
    """Binds the FROM of one SELECT. `outer`: the scope around the SELECT. `statement`: all that may name its items."""

    def __init__(
        self, queries: BaseQueryBinder, outer: Scope | None, statement: pg.SelectStmt | pg.ChangeStmt | None = None
    ) -> None:
        self.queries, self.outer, self._statement = queries, outer, statement
        self.builder = queries.builder
        self.leaves: list[Leaf] = []

    def bind(self, nodes: Sequence[pg.Node]) -> FromItem:
        """Binds the items of FROM; without any, one row without columns."""
        if not nodes:
            return FromItem(plan.Values((), ((),)), Scope(outer=self.outer))
        return self.beside(self.item(nodes[0], Scope(outer=self.outer)), nodes[1:])

    def beside(self, left: FromItem, nodes: Sequence[pg.Node]) -> FromItem:
        """Joins further items, which stand after commas. A join inside an item does not see the items before it."""
        for node in nodes:
            left = self._join(left, self.item(node, left.scope), plan.JoinKind.CROSS, None, node)
        return left

    # ---------------------------------------------------------------- joins

    def _joined(self, body: pg.JoinExpr, before: Scope) -> FromItem:
        left = self.item(body["larg"], before)
        # LATERAL on the right may name what comes before the join, and its left side
        seen = Scope([*before.relations, *left.scope.relations], self.outer, before.columns + left.scope.columns)
        right = self.item(body["rarg"], seen)
        kind, names = _JOINS[body["jointype"]], None
        if "usingClause" in body:
            names = names_of(body["usingClause"])
        elif body.get("isNatural"):
            known = {name for name, _ in left.scope.columns}
            names = [name for name, _ in right.scope.columns if name in known]
        if kind is plan.JoinKind.INNER and not names and "quals" not in body:
            kind = plan.JoinKind.CROSS
        item = self._join(left, right, kind, body.get("quals"), body["rarg"], names)
        if "join_using_alias" in body:  # USING (a, b) AS shared: a relation of these columns alone
            alias, scope = body["join_using_alias"]["aliasname"], item.scope
            if any(relation.alias == alias for relation in scope.relations):
                raise DuplicateAlias(f'table name "{alias}" specified more than once', position=location_of(body))
            shared = Relation(alias, scope.columns[: len(names or ())])
            item.scope = Scope([*scope.relations, shared], self.outer, scope.columns)
        if "alias" in body:  # the alias hides the names inside
            item.scope = Scope([Relation("", item.scope.columns)], self.outer)
            self._rename(item, body["alias"])
        return item

    def _join(
        self,
        left: FromItem,
        right: FromItem,
        kind: plan.JoinKind,
        condition: pg.Node | None,
        node: pg.Node,
        names: list[str] | None = None,
    ) -> FromItem:
        """Joins two items. `node`: the item on the right."""
        taken = {(relation.alias, relation.schema) for relation in left.scope.relations if relation.alias}
        for relation in right.scope.relations:
            if (relation.alias, relation.schema) in taken:
                raise DuplicateAlias(
                    f'table name "{relation.alias}" specified more than once', position=location_of(node)
                )
        relations = [*left.scope.relations, *right.scope.relations]
        columns = left.scope.columns + right.scope.columns
        bound: plan.Expression | None = None
        if names is not None:
            bound, merged = self._using(left, right, kind, names, node)
            columns = merged + [column for column in columns if column[0] not in names]
            if bound is None and kind is not plan.JoinKind.CROSS:
                bound = plan.TRUE
        scope = Scope(relations, self.outer, columns)
        if condition is not None:
            bound = ExpressionBinder(self.queries, scope, c.ON).condition(condition)
        is_lateral = _may_look_left(node) and not isinstance(right.plan, plan.FrameScan)
        if is_lateral and kind not in (plan.JoinKind.CROSS, plan.JoinKind.INNER, plan.JoinKind.LEFT):
            if not facts(right.plan).columns.isdisjoint([column.id for column in outputs(left.plan)]):
                raise InvalidColumnReference(
                    "invalid reference to FROM-clause entry: the combining JOIN type must be "
                    "INNER or LEFT for a LATERAL reference",
                    position=location_of(node),
                )
            is_lateral = False
        first, second = left.plan, right.plan
        if kind in (plan.JoinKind.LEFT, plan.JoinKind.RIGHT, plan.JoinKind.FULL):
            from phantomdb.frontends.sql.binding.missing_rows import optional

            if kind is not plan.JoinKind.LEFT:
                first = optional(self.queries, first, left.scope.relations, self._statement)
            if kind is not plan.JoinKind.RIGHT:
                second = optional(self.queries, second, right.scope.relations, self._statement)
        return FromItem(plan.Join(kind, first, second, bound, is_lateral), scope)

    def _using(
        self, left: FromItem, right: FromItem, kind: plan.JoinKind, names: list[str], node: pg.Node
    ) -> tuple[plan.Expression | None, NamedColumns]:
        """Returns the condition of USING (names), and the column of the join that each of them becomes."""
        position = location_of(node)
        tests: list[plan.Expression] = []
        merged: NamedColumns = []
        for name in names:
            sides: list[plan.Expression] = []
            for item, word in ((left, "left"), (right, "right")):
                if not item.scope.named(name):
                    raise UndefinedColumn(
                        f'column "{name}" specified in USING clause does not exist in {word} table',
                        position=position,
                        column=name,
                    )
                column = item.scope.find(name, position=position)
                assert isinstance(column, plan.Expression)
                sides.append(column)
            tests.append(self.builder.compare("=", sides[0], sides[1], position))
            if kind is plan.JoinKind.FULL:
                merged.append((name, self.builder.call("coalesce", sides, position)))
            else:
                merged.append((name, sides[1] if kind is plan.JoinKind.RIGHT else sides[0]))
        return self.builder.both(*tests), merged

    # ---------------------------------------------------------------- items

    def item(self, node: pg.Node, before: Scope) -> FromItem:
        """Binds one item of FROM. `before`: the items before it, for LATERAL and functions."""
        if "JoinExpr" in node:
            return self._joined(node["JoinExpr"], before)
        item = self._leaf(node, before)
        self.leaves.append((item.scope.relations[0].alias, item.plan))
        return item

    def _leaf(self, node: pg.Node, before: Scope) -> FromItem:
        if "RangeVar" in node:
            return self._table(node["RangeVar"])
        if "RangeSubselect" in node:
            body, outer = node["RangeSubselect"], self.outer
            if body.get("lateral"):
                outer = Scope(before.relations, self.outer, before.columns)
                outer.clause = c.FROM
            query = self.queries.bind(body["subquery"], outer)
            query = self.queries.resolve_types(query)
            item = FromItem(
                query.plan, Scope([Relation("", list(zip(query.names, query.columns, strict=True)))], self.outer)
            )
            return self._rename(item, body.get("alias"))
        if "RangeFunction" in node:
            return self._function(node["RangeFunction"], before)
        if "RangeTableSample" in node:
            return self._sample(node["RangeTableSample"], before)
        raise FeatureNotSupported(f"{kind_of(node)} in FROM", position=location_of(node))

    def _table(self, body: pg.RangeVar) -> FromItem:
        """Binds a relation by its name; with AS OF SYSTEM TIME, as defined at that timestamp."""
        queries, now = self.queries, self.queries.names
        then = queries.names = queries.past.get(body.get("location", -1), now)
        then.keeps_views, then.runs_as, then.routine = now.keeps_views, now.runs_as, now.routine
        try:
            item = self._relation(body)
            item.scope.relations[0].origin = body
        finally:
            queries.names = now
        if then is not now and isinstance(item.plan, plan.Scan) and now.catalog.get(item.plan.table) is None:
            table = then.catalog.table(item.plan.table)  # dropped since, so that only its last rules are left
            if table.has_row_security and (role := context.current().role) is not Role.ADMIN:
                raise InsufficientPrivilege(f'permission denied: the policies of "{table.name}" hid rows from {role}')
        if then is not now and isinstance(item.plan, plan.Scan) and context.current().role is not Role.ADMIN:
            _leave_out_withheld(item.plan, item.scope.relations[0], then.catalog, now.catalog)
        return item

    def _relation(self, body: pg.RangeVar) -> FromItem:
        name, schema, position = body["relname"], body.get("schemaname", ""), body.get("location")
        alias = body.get("alias", {}).get("aliasname", "")
        if schema:
            self.queries.names.require_schema_of(body)
        timestamp = bind_as_of(self.queries, position)
        if not schema and (common := self.queries.common_table(name)) is not None:
            item = self._common(common, name)
        elif not schema and self.queries.variables and (transition := self.queries.variables.table(name)):
            item = self._transition(name, *transition)
        elif schema in SYSTEM_SCHEMAS or (not schema and self.queries.names.means_catalog(name)):
            item = self._virtual(name, schema, position)
        elif not schema and (data := self._registered(name)) is not None:
            from phantomdb.frontends.sql.binding.frames import named_frame

            scan, named = named_frame(self.queries, name, data, position)
            item = FromItem(scan, Scope([Relation(name, named)], self.outer))
        else:
            self.queries.note_object(body, found := self.queries.names.find(name, schema, position))
            if isinstance(found, SequenceObject):
                return self._rename(self._sequence(found, alias or name), body.get("alias"))
            relation_or_view = found or self.queries.names.relation(name, schema, position)  # which words the error
            if isinstance(relation_or_view, View):
                item = self.view(relation_or_view)
                if timestamp is not None:
                    item.plan, timestamp = read_as_of(item.plan, timestamp), None
            else:
                item, timestamp = self.stored(relation_or_view, alias or name, timestamp), None
            self._of_partitions(item, relation_or_view, is_only=not body.get("inh"))
        if timestamp is not None:
            raise FeatureNotSupported("AS OF SYSTEM TIME is only for tables and views", position=position)
        return self._rename(item, body.get("alias"))

    def _transition(self, name: str, are_new: bool, fields: Composite) -> FromItem:
        """Binds a transition table of the trigger whose statement this is."""
        columns = tuple(map(self.builder.column, fields.types, fields.names))
        arguments = plan.Literal(BOOL, are_new), plan.Literal(row(fields.types), None)
        relation = Relation(name, list(zip(fields.names, columns, strict=True)))
        return FromItem(plan.TableFunction("transition rows", arguments, columns), Scope([relation], self.outer))

    def _registered(self, name: str) -> object:
        """Returns the data frame of that name, which only the admin sees, and only if no relation has the name."""
        running = self.queries.running
        if running is None or not running.session.engine.frames or running.session.identity.role is not Role.ADMIN:
            return None
        return running.session.engine.frames.get(name) if self.queries.names.find(name) is None else None

    def _of_partitions(self, item: FromItem, relation: Table | View, *, is_only: bool) -> None:
        """Gives a partition the column tableoid, and takes all rows from ONLY a partitioned table."""
        shown, divided = item.scope.relations[0], relation.partition if isinstance(relation, View) else relation
        if isinstance(relation, View) and divided is not None and self.queries.asks_system_columns:
            shown.system = [self._table_oid(relation, [column for _, column in shown.columns])]
        if is_only and divided is not None and divided.partitioning is not None:
            item.plan = plan.Filter(item.plan, plan.FALSE)

    def _common(self, table: CommonTable, alias: str) -> FromItem:
        """Binds a query of WITH by its name."""
        number, names, types = table
        if number in self.queries.without_returning:
            raise FeatureNotSupported(f'WITH query "{alias}" does not have a RETURNING clause')
        columns = [self.builder.column(type_, column) for column, type_ in zip(names, types, strict=True)]
        relation = Relation(alias, list(zip(names, columns, strict=True)))
        return FromItem(plan.CommonScan(number, tuple(columns)), Scope([relation], self.outer))

    def stored(self, table: Table, alias: str, as_of: plan.Expression | None = None) -> FromItem:
        """Binds all columns of a table; the optimizer drops unused ones."""
        ids, names = list(map(_ID, table.columns)), list(map(_NAME, table.columns))
        columns = self.builder.columns(list(map(_TYPE, table.columns)), names)
        scanned, sources = list(map(plan.ScanColumn, columns, ids)), dict(zip(map(_ID, columns), ids, strict=True))
        relation = Relation(
            alias, list(zip(names, columns, strict=True)), self._schema(table, alias), table.id, sources
        )
        if self.queries.asks_system_columns:
            key = self.builder.column(BYTES, "ctid")
            scanned.append(plan.ScanColumn(key, plan.ROW_KEY))
            relation.system = [("ctid", key), ("xmax", plan.Literal(BIGINT, 0)), self._table_oid(table, columns)]
        if table.is_flexible:
            fields, (key, document) = self.queries.names.fields, columns
            relation.columns = collections.columns(fields, self.builder, table, key, document)
            relation.document, relation.field = (
                document,
                partial(collections.field, fields, self.builder, table, document),
            )
        return FromItem(plan.Scan(table.id, tuple(scanned), as_of), Scope([relation], self.outer))

    def _table_oid(self, relation: Table | View, columns: Sequence[plan.Expression]) -> tuple[str, plan.Expression]:
        from phantomdb.frontends.sql.partitions.rows import table_oid

        return "tableoid", table_oid(self.queries.names.catalog, relation.id, columns)

    def _schema(self, relation: Table | View, alias: str) -> str:
        """Returns the schema that may qualify the name; an alias takes none."""
        return self.queries.names.catalog.schema_by_id(relation.schema).name if alias == relation.name else ""

    def view(self, view: View) -> FromItem:
        if self.queries.names.keeps_views:
            columns = tuple(map(self.builder.column, view.column_types, view.column_names))
            query = plan.Query(
                plan.ViewScan(
                    view.id, tuple([plan.ScanColumn(column, position) for position, column in enumerate(columns, 1)])
                ),
                (),
                columns,
            )
        else:
            self.queries.calls_routines |= bool(facts(view.query.plan).traits & ROUTINE)
            query = renumbered(self._query_of(view), self.builder.column, self.queries.new_table)
            if not self.queries.makes_table and any(column.type.innermost.has_modifiers for column in query.columns):
                from phantomdb.query.plans.declared_types import with_cast_hidden

                query = transform(query, with_cast_hidden)
        relation = Relation(
            view.name,
            list(zip(view.column_names, query.columns, strict=True)),
            self._schema(view, view.name),
            view=view.id,
        )
        return FromItem(query.plan, Scope([relation], self.outer))

    def _query_of(self, view: View) -> plan.Query:
        """Returns the query of a view for a statement that does not pass the guard: a role's view still reads only what
        that role may."""
        names = self.queries.names
        query = view.query if names.runs_as is None else view.query_to_run()  # a definition stores it as it is
        if not names.catalog.has_roles or view.partition is not None:
            return query
        if names.runs_as is None:
            return read_through(view, view.query) if view.owned_by else view.query
        from phantomdb.query.enforcement.guard import guard_for_views, is_of_roles

        if is_of_roles(view):
            return guard_for_views(names.catalog, names.runs_as).query_of(view)
        return query

    def _sequence(self, sequence: SequenceObject, alias: str) -> FromItem:
        """Returns the state of a sequence, as one row."""
        if (rights := self.queries.names.rights) is not None:
            rights.require_use(sequence)
        from phantomdb.frontends.sql.binding.from_functions import table_function

        tree, named = table_function(self.builder, "sequence state", [plan.Literal(BIGINT, sequence.id)], alias, None)
        return FromItem(tree, Scope([Relation(alias, named)], self.outer))

    def _virtual(self, name: str, schema: str, position: int | None) -> FromItem:
        table = self.queries.names.virtual(name, schema)
        if table is None:
            raise UndefinedTable(
                f'relation "{schema + "." if schema else ""}{name}" does not exist', position=position, table=name
            )
        from phantomdb.frontends.sql.system.table import CTID, XMIN, held_as

        scanned: list[plan.ScanColumn] = []

        def read(column: str, type_: Type, place: int) -> tuple[str, plan.Expression]:
            held = self.builder.column(held_as(type_), column)
            scanned.append(plan.ScanColumn(held, place))
            return column, held if held.type is type_ else self.builder.cast(held, type_, is_explicit=True)

        columns = [read(column, type_, place) for place, (column, type_) in enumerate(table.columns)]
        system: list[tuple[str, plan.Expression]] = [("tableoid", plan.Literal(OID, table.oid))]
        if table.is_catalog:
            system += [read("ctid", BYTES, CTID), read("xmin", BIGINT, XMIN)]
            system += [(column, plan.Literal(BIGINT, 0)) for column in ("xmax", "cmin", "cmax")]
        node, relation = plan.VirtualTable(table.name, tuple(scanned)), Relation(name, columns, schema, system=system)
        return FromItem(node, Scope([relation], self.outer))

    def _counted_sample(self, body: pg.RangeTableSample, before: Scope) -> FromItem:
        """Binds TABLESAMPLE system_rows (n), as ORDER BY random() LIMIT n."""
        names, builder = self.queries.names, self.builder
        if "tsm_system_rows" not in names.extensions:
            hint = names.hint_at_extension("tsm_system_rows")
            raise UndefinedObject(f"tablesample method system_rows does not exist{hint}", position=body.get("location"))
        item, lot = self._leaf(body["relation"], before), builder.column(DOUBLE)
        count = builder.cast(ExpressionBinder(self.queries, Scope(), c.FROM).bind(body["args"][0]), BIGINT)
        columns = tuple([plan.Item(column, column) for column in outputs(item.plan)])
        drawn = plan.Project(item.plan, (*columns, plan.Item(lot, builder.call("random", []))))
        return FromItem(plan.Limit(plan.Sort(drawn, (plan.SortKey(lot),)), count), item.scope)

    def _sample(self, body: pg.RangeTableSample, before: Scope) -> FromItem:
        """Binds TABLESAMPLE. Each row has the same chance, whatever the method."""
        method = names_of(body["method"])[-1]
        if method == "system_rows" and len(body["args"]) == 1 and "repeatable" not in body:
            return self._counted_sample(body, before)
        if method not in ("system", "bernoulli") or len(body["args"]) != 1:
            raise FeatureNotSupported(f"TABLESAMPLE {method} with these arguments", position=body.get("location"))
        item, builder = self._leaf(body["relation"], before), self.builder
        binder, rows = ExpressionBinder(self.queries, Scope(), c.FROM), item.plan
        percent = builder.cast(binder.bind(body["args"][0]), DOUBLE)
        if "repeatable" not in body:
            lot = builder.call("random", [])
        elif isinstance(rows, plan.Scan):
            key = next((one.column for one in rows.columns if one.stored == plan.ROW_KEY), None)
            if key is None:
                key = builder.column(BYTES, "ctid")
                rows = replace(rows, columns=(*rows.columns, plan.ScanColumn(key, plan.ROW_KEY)))
            lot = builder.call("lot of a row", [key, builder.cast(binder.bind(body["repeatable"]), DOUBLE)])
        else:
            raise FeatureNotSupported(
                "TABLESAMPLE with REPEATABLE is only for tables, not for partitions or views",
                position=body.get("location"),
            )
        chance = builder.call("*", [lot, plan.Literal(DOUBLE, 100.0)])
        return FromItem(plan.Filter(rows, builder.compare("<", chance, percent)), item.scope)

    def _function(self, body: pg.RangeFunction, before: Scope) -> FromItem:
        from phantomdb.frontends.sql.binding.from_functions import bind_functions

        binder = ExpressionBinder(self.queries, Scope(before.relations, self.outer, before.columns), c.FROM)
        tree, relation = bind_functions(binder, body)
        relation.origin = body["functions"][0]["List"]["items"][0].get("FuncCall")
        return self._rename(FromItem(tree, Scope([relation], self.outer)), body.get("alias"))

    @staticmethod
    def _rename(item: FromItem, alias: pg.Alias | None) -> FromItem:
        """Applies AS alias (a, b, c)."""
        if alias is None:
            return item
        relation, names = item.scope.relations[0], [text_of(name) for name in alias.get("colnames", ())]
        relation.alias, relation.schema = alias["aliasname"], ""
        if len(names) > len(relation.columns):
            raise InvalidColumnReference(
                f'table "{relation.alias}" has {len(relation.columns)} columns available but '
                f"{len(names)} columns specified"
            )
        for index, name in enumerate(names):
            relation.columns[index] = (name, relation.columns[index][1])
        return item


def bind_as_of(queries: BaseQueryBinder, location: int | None) -> plan.Expression | None:
    """Binds AS OF SYSTEM TIME after the name of a table."""
    node = queries.as_of.pop(location, None) if location is not None else None
    return None if node is None else ExpressionBinder(queries, Scope(), c.AS_OF).bind(node)


def _leave_out_withheld(scan: plan.Scan, relation: Relation, earlier: Catalog, now: Catalog) -> None:
    """Takes the columns that the role was never granted out of a table's earlier state."""
    from phantomdb.query.access.past import withheld_columns

    table, today = earlier.table(scan.table), now.get(scan.table)
    withheld = withheld_columns(context.current().role, earlier, now, table)
    if withheld and (table.is_flexible or len(withheld) == len(table.columns)):
        raise InsufficientPrivilege(f"permission denied for table {table.name} at that time", table=table.name)
    hidden = {item.column.id for item in scan.columns if item.source in withheld}
    relation.columns = [(name, value) for name, value in relation.columns if hidden.isdisjoint(columns_of(value))]
    if withheld or (isinstance(today, Table) and today.primary_key != table.primary_key):
        relation.system = []  # they tell of the key, and of the whole row


def _may_look_left(node: pg.Node) -> bool:
    """Returns whether an item may use the ones before it: LATERAL, or a function, which needs no keyword; inside a
    join, too."""
    if (join := node.get("JoinExpr")) is not None:
        return _may_look_left(join["larg"]) or _may_look_left(join["rarg"])
    return "RangeFunction" in node or "lateral" in node.get("RangeSubselect", ())


def read_through(view: View, query: plan.Query) -> plan.Query:
    """Returns the query of a view as a part of another view's, in which its tables are still read as its own owner."""

    def marked(part: object) -> object:
        is_own = isinstance(part, plan.Scan) and not (part.through or part.is_invokers)
        return replace(part, through=view.id) if isinstance(part, plan.Scan) and is_own else part

    return transform(query, marked)


def read_as_of(tree: plan.Node, timestamp: plan.Expression) -> plan.Node:
    """Returns the plan of a view in which all tables are read as of a timestamp."""
    return transform(
        tree,
        lambda part: (
            replace(part, as_of=timestamp)
            if isinstance(part, plan.Scan | plan.ViewScan) and part.as_of is None
            else part
        ),
    )
