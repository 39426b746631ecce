"""Resolves a definition that 0.3.0 or an earlier release has stored: as a plan, and as the user's text.

The plan is what counts. It tells which objects the text meant, which columns its tables had, and the values of its
constants. It does not tell the search path, so the text is bound under each order of the schemas of those objects,
until the new plan uses the same objects in the same places.

Unlike the steps of query/upgrade/, this one runs when the definition is shown or changed. The text may call Python
functions, which a program registers only after the opening.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice, permutations, product

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.sql.binding.clauses import Clause
from phantomdb.frontends.sql.binding.collections import CollectionFields
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.from_clause import FromBinder
from phantomdb.frontends.sql.binding.names import Names, Relation
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.frontends.sql.definitions.expressions import Columns
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.resolving.printer import columns_of
from phantomdb.frontends.sql.resolving.resolver import resolve
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import parts, with_parts_replaced
from phantomdb.query.catalog.kinds.dependencies import used_by
from phantomdb.query.catalog.objects import (
    DEFAULT_SCHEMA,
    VALUE_ID,
    Domain,
    Function,
    SchemaObject,
    StoredExpression,
    Table,
    View,
)
from phantomdb.query.catalog.policies import conditions_of
from phantomdb.query.catalog.resolved import Constant, Resolved
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, is_untyped
from phantomdb.query.roles import Role
from phantomdb.query.types.styles import Styles

MAX_PATHS = 120  # all orders of five schemas


class _NamesOfPlan(Names):
    """Passes over the relations that the plan does not read: they may be newer than the definition."""

    meant: set[int]

    def find(self, name: str, schema: str = "", position: int | None = None) -> Relation | None:
        found = [item for number in self.path(schema) if (item := self.catalog.find([number], name))]
        return next((item for item in found if item.id in self.meant), None) or super().find(name, schema, position)


class _FieldsOfPlan(CollectionFields):
    """Gives a `*` over a collection the fields that the plan selects of it."""

    def __init__(self, stored: object) -> None:
        super().__init__(is_kept=True)
        self._parts = list(parts(stored))

    def names(self, table: Table) -> list[str]:
        scans = [part for part in self._parts if isinstance(part, plan.Scan) and part.table == table.id]
        own = [item.column for scan in scans for item in scan.columns]
        values = [item.expression for part in self._parts if isinstance(part, plan.Project) for item in part.items]
        paths = [value.path for value in values if isinstance(value, plan.Field) and value.document in own]
        return list(dict.fromkeys(str(path[0]) for path in paths if len(path) == 1))


def resolved_of(catalog: Catalog, owner: SchemaObject, holder: View | StoredExpression) -> Resolved | None:
    """Returns the resolved form of a definition, which is made if none is stored. Returns None if the text is no SQL,
    as that of a document's filter, or no longer binds."""
    if holder.resolved is not None:
        return holder.resolved
    stored = holder.query if isinstance(holder, View) else holder.with_calls or holder.bound
    database, then = catalog.objects[catalog.schema_by_id(owner.schema).database], _with_old_columns(catalog, stored)
    meant = used_by(catalog, database.id, holder, ()) | set(_relations_in(stored))
    then = _without_namesakes(then, stored, meant)
    best, best_score = None, (False, False)
    now = replace(context.current(), role=Role.ADMIN)  # nothing runs, and the author's rights were checked
    for order, path in product(("MDY", "DMY", "YMD"), _paths(catalog, owner, meant)):
        names = _NamesOfPlan(then, database.name, path, _FieldsOfPlan(stored))
        names.meant, names.keeps_views = meant, not isinstance(holder, View)
        try:
            with context.use(replace(now, styles=Styles(order=order))):
                tree, resolved = _bound(names, owner, holder)
        except QueryError:
            continue
        # The nearest counts, since 799e944 inlined functions without a trace, and later binders make other calls.
        score = _relations_in(tree) == _relations_in(stored), _others_in(tree) == _others_in(stored)
        if score > best_score or best is None:
            best, best_score = _with_stored_constants(resolved, tree, stored), score
        if all(score):
            break
    return best


def _paths(catalog: Catalog, owner: SchemaObject, meant: set[int]) -> Iterator[list[str]]:
    """Yields the search paths to try. The other schemas follow, for extensions and for what has left no trace."""
    own = catalog.schema_by_id(owner.schema)
    every = dict.fromkeys([own.name, DEFAULT_SCHEMA, *[schema.name for schema in catalog.schemas(own.database)]])
    used = {
        catalog.schema_by_id(item.schema).name for item in map(catalog.get, meant) if isinstance(item, SchemaObject)
    }
    for first in islice(permutations([name for name in every if name in used]), MAX_PATHS):
        yield [*first, *[name for name in every if name not in used]]


def _bound(names: Names, owner: SchemaObject, holder: View | StoredExpression) -> tuple[object, Resolved]:
    written = Written.query(Statement(holder.text)) if isinstance(holder, View) else Written.parsed(holder.text)
    queries = QueryBinder(Builder(), names, written.statement.as_of)
    queries.asks_system_columns = "tableoid" in holder.text.lower()
    with queries.noting() as meanings:
        if isinstance(holder, View):
            query = queries.bind(written.node)
            return query, resolve(names, meanings, written, outputs=query.names)
        scope = _scope(queries, owner, holder)
        value = ExpressionBinder(queries, scope, Clause("a definition")).bind(written.node)
        value = queries.builder.cast(value, holder.bound.type) if is_untyped(value) else value
        return value, resolve(names, meanings, written, scope.relations)


def _scope(queries: QueryBinder, owner: SchemaObject, stored: StoredExpression) -> Scope:
    """Returns the names that an expression sees. RENAME has put today's names of its table's columns into its text."""
    if not isinstance(owner, Table):
        return Columns("", [plan.Column(owner.type, VALUE_ID, "value")] if isinstance(owner, Domain) else []).scope
    if any(stored in conditions_of(policy) for policy in owner.policies):
        return FromBinder(queries, None).stored(owner, owner.name).scope
    is_of_trigger = any(one.condition and one.condition.text == stored.text for one in owner.triggers)
    return (Columns.of_trigger(owner) if is_of_trigger else Columns.of(owner)).scope


def _with_old_columns(catalog: Catalog, tree: object) -> Catalog:
    """Returns a catalog whose tables have the columns that they have in the plan. The views inside that were bound
    earlier, so of several scans the text's own is the one closest to the table of today."""
    scans = [part for part in parts(tree) if isinstance(part, plan.Scan)]
    for table in map(catalog.table, {scan.table for scan in scans}):
        today = columns_of(catalog, table)
        candidates = [
            {one.stored: one.column.name for one in scan.columns if one.stored in today}
            for scan in scans
            if scan.table == table.id
        ]
        old = max(candidates, key=lambda names: (len(names.items() & today.items()), len(names)))
        if old == today:
            continue
        columns = [replace(column, name=old[column.id]) for column in table.columns if column.id in old]
        catalog = catalog.with_object(replace(table, columns=tuple(columns)))
        for view in [item for item in catalog.users(table.id) if isinstance(item, View) and item.partition]:
            query = replace(view.query, columns=view.query.columns[: len(old)])
            types = view.column_types[: len(old)]
            catalog = catalog.with_object(replace(view, column_names=(*old.values(),), column_types=types, query=query))
    return catalog


def _without_namesakes(catalog: Catalog, tree: object, meant: set[int]) -> Catalog:
    """Returns a catalog without the functions that a call in the text might find instead of the one in the plan."""
    calls = [part for part in parts(tree) if isinstance(part, plan.AnyCall)]
    called = {(catalog.get(plan.called_routine(call) or 0) or call).name for call in calls}
    for item in list(catalog.objects.values()) if calls and catalog.has_functions else ():
        if isinstance(item, Function) and item.language and item.name in called and item.id not in meant:
            catalog = catalog.with_object(replace(item, name=f"hidden {item.id}"))  # an operator may still need it
    return catalog


def _relations_in(tree: object) -> list[int]:
    scans = [part for part in parts(tree) if isinstance(part, plan.Scan | plan.ViewScan)]
    return [scan.table if isinstance(scan, plan.Scan) else scan.view for scan in scans]


def _others_in(tree: object) -> list[object]:
    """Returns the calls of a plan, and the users' types of its constants and conversions."""
    found: list[object] = []
    for part in parts(tree):
        if isinstance(part, plan.AnyCall):
            found.append(plan.called_object(part) or part.name)
        elif isinstance(part, plan.Literal | plan.Cast) and (own := part.type.innermost.user_type) is not None:
            found.append(own.id)
    return found


def _with_stored_constants(resolved: Resolved, tree: object, stored: object) -> Resolved:
    """Gives each constant the value that stands in its place in the stored plan, among those of its type."""
    new, old = ([part for part in parts(one) if isinstance(part, plan.Literal)] for one in (tree, stored))
    values: dict[object, plan.Literal] = {}
    for type_ in {piece.literal.type for piece in parts(resolved) if isinstance(piece, Constant)}:
        made, had = ([literal for literal in literals if literal.type == type_] for literals in (new, old))
        if len(made) == len(had):
            values.update([*zip(made, had, strict=True), *zip(map(id, made), had, strict=True)])

    def replacement(part: Struct) -> plan.Literal | None:
        return values.get(id(part)) or values.get(part, part) if isinstance(part, plan.Literal) else None

    changed: Resolved = with_parts_replaced(resolved, replacement)
    return changed
