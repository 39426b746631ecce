"""What follows when a function is replaced or altered: expressions that it is inlined into get its new body, and
indexes over it are built again."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.views import with_views_over
from phantomdb.frontends.sql.routines.bodies import body_of
from phantomdb.frontends.sql.routines.inlining import inlined, versioned
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import views_over
from phantomdb.query.catalog.dependencies import parts as parts_of
from phantomdb.query.catalog.dependencies import with_parts_replaced
from phantomdb.query.catalog.functions import calls as calls_function
from phantomdb.query.catalog.kinds.dependencies import mentioning
from phantomdb.query.catalog.objects import (
    CatalogObject,
    Domain,
    Function,
    IndexState,
    StoredExpression,
    Table,
    Trigger,
    View,
)
from phantomdb.query.catalog.work import BuildIndex, Change, DropRange, RebindView, RowWork
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Type


def with_replaced(ddl: DdlContext, catalog: Catalog, function: Function) -> Change:
    """Puts `function` in the place of the one with its id."""
    old, catalog = catalog.get(function.id), catalog.with_object(function)
    assert isinstance(old, Function)
    has_new_values = (body_of(old), old.is_strict, old.settings) != (
        body_of(function),
        function.is_strict,
        function.settings,
    )
    builds: list[RowWork] = []
    for item in _possible_callers(catalog, old, function) if old.language else list(catalog.objects.values()):
        if not isinstance(item, Table | Domain | Function) and not (isinstance(item, View) and item.triggers):
            continue
        if old.owned_by and not _calls(item, function):  # a role's function is inlined into no other
            continue
        queries = _binder(ddl, catalog, item.schema)
        after = _with_expressions(item, partial(_inlined_anew, queries, defaults=_defaults_of(item)))
        if isinstance(item, Table):
            indexes = _with_expressions(item.indexes, partial(_inlined_anew, queries, is_indexed=True))
            after = replace(after, indexes=indexes)
        if isinstance(item, Table) and not old.language:
            after = _bound_anew(ddl, queries, after)
        if isinstance(item, Table):
            after = with_changed_indexes(catalog, item, after, builds, function.id if has_new_values else 0)
            after = replace(after, triggers=tuple([_without_steps(trigger, function) for trigger in after.triggers]))
        if after != item:
            catalog = catalog.with_object(after)
    for item in list(catalog.objects.values()) if not old.language else ():
        view = item.materialized if isinstance(item, Table) else item
        if isinstance(view, View) and _names_function(catalog, view.text):
            with _or_notice(ddl, f"view {view.name}"):
                catalog = with_views_over(
                    ddl.names,
                    Change(
                        catalog, (RebindView(view.id), *[RebindView(over.id) for over in views_over(catalog, view.id)])
                    ),
                ).catalog
    return Change(catalog, tuple(builds))


def _possible_callers(catalog: Catalog, old: Function, function: Function) -> list[CatalogObject]:
    """Returns the function, and the objects that call it. One in SQL may be inlined into any other in SQL of its
    database, whose callers then count, too."""
    functions, database = {function.id}, catalog.database_of(function)
    if "sql" in (old.language, function.language):
        functions |= {
            item.id
            for item in catalog.objects.values()
            if isinstance(item, Function) and item.language in ("sql", "") and catalog.database_of(item) == database
        }
    return [function, *[item for item in mentioning(catalog, functions) if item is not function]]


def _calls(item: object, function: Function) -> bool:
    return any(plan.called_routine(part) == function.id for part in parts_of(item))


def _binder(ddl: DdlContext, catalog: Catalog, schema: int) -> QueryBinder:
    own = catalog.schema_by_id(schema)
    return QueryBinder(
        Builder(), Names(catalog, catalog.objects[own.database].name, [*ddl.names.search_path, own.name])
    )


def _defaults_of(item: Table | Domain | Function | View) -> list[StoredExpression | None]:
    if isinstance(item, Table | Function):
        return [one.default for one in (item.columns if isinstance(item, Table) else item.parameters)]
    return [item.default] if isinstance(item, Domain) else [stored for _, stored in item.defaults]


def _inlined_anew(
    queries: QueryBinder, stored: StoredExpression, *, is_indexed: bool = False, defaults: Container[object] = ()
) -> StoredExpression:
    calling = stored.with_calls
    if calling is None:
        return stored
    bound = inlined(queries, calling, only_values=True, is_default=stored in defaults)
    if is_indexed and any(map(plan.calls_python, walk(bound))):
        from phantomdb.frontends.sql.routines.python_calls import with_versions_of

        bound = with_versions_of(bound, stored.bound)
    return replace(stored, bound=bound)


def reindexed(catalog: Catalog, table: int, numbers: Container[int]) -> Change:
    """Builds some indexes of a table again, with today's versions of the Python functions that they call."""
    before, builds = catalog.table(table), list[RowWork]()
    indexes = []
    for index in before.indexes:
        if index.id in numbers:
            current = _with_expressions(index, lambda stored: replace(stored, bound=versioned(stored.bound)))
            # Entries of the same expressions still serve the past, which finds them by the index's id.
            number = catalog.new_id() if any(map(plan.calls_python, parts_of(index))) else index.id
            indexes.append(replace(current, id=number, state=IndexState.WRITE_ONLY))
            builds += [DropRange(index.id), BuildIndex(table, indexes[-1].id)]
        else:
            indexes.append(index)
    return Change(catalog.with_object(replace(before, indexes=tuple(indexes))) if builds else catalog, tuple(builds))


def _with_expressions(value: Any, change: Callable[[StoredExpression], StoredExpression]) -> Any:
    """Changes the stored expressions of a definition, but not those of the query that fills a materialized view."""

    def replacement(part: Struct) -> object:
        if isinstance(part, StoredExpression):
            return change(part)
        return part if isinstance(part, Type) or (isinstance(part, View) and part is not value) else None

    return with_parts_replaced(value, replacement)


def with_changed_indexes(catalog: Catalog, before: Table, after: Table, builds: list[RowWork], function: int) -> Table:
    """Returns `after`, in which each index whose entries would now be others has a new id. Appends to `builds` the work
    that builds them."""
    indexes = []
    for old, index in zip(before.indexes, after.indexes, strict=True):
        if index != old or calls_function(index, function):
            index = replace(index, id=catalog.new_id(), state=IndexState.WRITE_ONLY)
            builds += [DropRange(old.id), BuildIndex(after.id, index.id)]
        indexes.append(index)
    return replace(after, indexes=tuple(indexes))


# -------------------------------------------------------------------- what release 799e944 has stored


def _bound_anew(ddl: DdlContext, queries: QueryBinder, table: Table) -> Table:
    """Binds the expressions of a table again from their texts, since release 799e944 kept no trace of the functions
    that it inlined."""

    def change(stored: StoredExpression) -> StoredExpression:
        if stored.with_calls is None and _names_function(queries.names.catalog, stored.text):
            with _or_notice(ddl, f"{stored.text} in table {table.name}"):
                again = x.converted(queries, Written.stored(stored), x.Columns.of(table))
                return again.changed(lambda bound: queries.builder.assign(bound, stored.bound.type, table.name))
        return stored

    after: Table = _with_expressions(replace(table, triggers=(), policies=()), change)
    return replace(after, triggers=table.triggers, policies=table.policies)


def _names_function(catalog: Catalog, text: str) -> bool:
    called = {name.lower() for name in re.findall(r'\b(\w+)"?\s*\(', text)}
    return any(isinstance(item, Function) and item.name.lower() in called for item in catalog.objects.values())


@contextmanager
def _or_notice(ddl: DdlContext, what: str) -> Iterator[None]:
    try:
        yield
    except QueryError as error:
        ddl.notice(f"{what} keeps the functions that it was defined with; define it again: {error}")


def _without_steps(trigger: Trigger, function: Function) -> Trigger:
    """Returns the trigger without its steps if they are outdated: they contain the bodies that functions had when the
    trigger was made."""
    is_outdated = trigger.function == function.id or any(
        function.name.lower() in step.value.text.lower() for step in trigger.steps
    )
    return replace(trigger, steps=(), is_block=True) if is_outdated else trigger
