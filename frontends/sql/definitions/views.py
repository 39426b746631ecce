"""CREATE VIEW. A view is bound again from its resolved query when a view that it uses is replaced."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.collections import CollectionFields
from phantomdb.frontends.sql.binding.from_clause import read_as_of, read_through
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import (
    QualifiedName,
    Written,
    column_of,
    only,
    option_flag,
    option_text,
    options,
)
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.tables import free_name
from phantomdb.frontends.sql.syntax.parse import Statement, location_of, names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import ViewDefinition, create_view, views_over
from phantomdb.query.catalog.dependencies import require_cascade, tables_of
from phantomdb.query.catalog.kinds.dropping import drop_objects
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Table, View
from phantomdb.query.catalog.triggers import table_for
from phantomdb.query.catalog.views import is_updatable, with_default
from phantomdb.query.catalog.work import Change, RebindView, RowWork
from phantomdb.query.errors import (
    DependentObjects,
    FeatureNotSupported,
    GroupingError,
    InvalidColumnReference,
    InvalidParameterValue,
    QueryError,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.rewrite import references, renumbered, transform, walk

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

V = TypeVar("V", View, ViewDefinition)
_NO_CHECK = "NO_CHECK_OPTION"
_NO_QUERY = plan.Query(plan.Values((), ()), (), ())


def bind_create_view(ddl: DdlContext, node: pg.ViewStmt) -> None:
    """Binds CREATE VIEW."""
    only(ddl, node, "view", "aliases", "query", "replace", "options", "withCheckOption")
    name, queries = QualifiedName.of(ddl.names, node["view"]), ddl.queries
    columns = names_of(node.get("aliases", []))
    start = next(
        stop for text, begin, stop in ddl.statement.tokens if text.upper() == "AS" and begin > (name.position or 0)
    )
    option = "" if node["withCheckOption"] == _NO_CHECK else node["withCheckOption"].partition("_")[0].lower()
    chosen = _with_options(ViewDefinition("", (), (), "", _NO_QUERY, (), option), node.get("options", ()))
    stop = None
    if node["withCheckOption"] != _NO_CHECK:
        stop = next(begin for text, begin, _ in reversed(ddl.statement.tokens) if text.upper() == "WITH")
    written = Written(node["query"], ddl.statement, start, stop)
    if node["query"]["SelectStmt"].get("withClause", {}).get("location") == -1:  # RECURSIVE VIEW
        quoted = ['"' + column.replace('"', '""') + '"' for column in (name.name, *columns)]
        shown = ", ".join(quoted[1:])
        text = f"WITH RECURSIVE {quoted[0]} ({shown}) AS ({written.text}) SELECT {shown} FROM {quoted[0]}"
        written = Written.query(Statement(text))
        queries.as_of = dict(written.statement.as_of)
    old = ddl.names.catalog.find(ddl.names.path(name.schema), name.name) if "replace" in node else None
    is_roles = ddl.rights is not None or (old is not None and bool(old.owned_by))
    definition = view_definition(queries, name.name, columns, written, is_invoker=chosen.is_invoker, is_roles=is_roles)
    definition = replace(definition, check_option=chosen.check_option, is_barrier=chosen.is_barrier)
    _require_updatable(definition, location_of(node["query"]))
    ddl.check_constants(definition.query.plan)
    if ddl.rights is not None and ddl.names.database.usages:
        from phantomdb.frontends.sql.definitions.result_domains import require_usage

        require_usage(ddl.names, ddl.rights, node["query"], definition.query)
    temporary = ddl.names.catalog.schema(ddl.names.database.id, TEMPORARY_SCHEMA)
    is_temporary = temporary is not None and any(
        getattr(ddl.names.catalog.get(number), "schema", None) == temporary.id for number in ddl.names.used
    )
    if is_temporary and node["view"]["relpersistence"] != "t":
        ddl.notice(f'view "{name.name}" will be a temporary view')
    if (begin := free_name(ddl, node["view"], node, is_temporary=is_temporary)) is None:
        return
    schema, _ = begin

    def apply(catalog: Catalog) -> Change:
        if "replace" in node and (replaced := catalog.find((schema,), name.name)) is not None:
            ddl.require_owner(replaced)
        return with_views_over(queries.names, create_view(catalog, schema, definition, "replace" in node))

    ddl.add(apply)


def _with_options(definition: V, items: Iterable[pg.Node], *, are_reset: bool = False) -> V:
    """Applies WITH (...) of a new view, and SET and RESET of ALTER VIEW."""
    for name, value in options(items).items():
        if name == "check_option":
            option = "" if are_reset else option_text(value).lower()
            if not are_reset and option not in ("local", "cascaded"):
                raise InvalidParameterValue(f'invalid value for enum option "check_option": {option}')
            definition = replace(definition, check_option=option)
        elif name == "security_invoker":
            definition = replace(definition, is_invoker=not are_reset and option_flag(value))
        elif name == "security_barrier":
            definition = replace(definition, is_barrier=not are_reset and option_flag(value))
        else:
            raise InvalidParameterValue(f'unrecognized parameter "{name}"')
    return definition


def _require_updatable(view: View | ViewDefinition, position: int | None = None) -> None:
    if view.check_option and not is_updatable(view.query):
        raise FeatureNotSupported(
            "WITH CHECK OPTION is supported only on automatically updatable views", position=position
        )


def alter_view_options(ddl: DdlContext, view: View, commands: list[pg.AlterTableCmd]) -> None:
    """Binds ALTER VIEW ... SET and RESET."""
    after = view
    for command in commands:
        after = _with_options(after, command["def"]["List"]["items"], are_reset="Reset" in command["subtype"])
    _require_updatable(after)

    def apply(catalog: Catalog) -> Change:
        if after.is_invoker is view.is_invoker:
            return Change(catalog.with_object(after))
        if any(isinstance(catalog.get(number), View) for number in view.depends_on):
            changed = _rebound(ddl.names, catalog, after)  # only its text tells its own tables from those of these
            if changed.view(view.id).column_names != view.column_names:
                raise DependentObjects(f'the query of view "{view.name}" has other columns by now; replace the view')
        else:
            changed = catalog.with_object(replace(after, query=_read_as(after.query, is_invokers=after.is_invoker)))
        return with_views_over(
            ddl.names, Change(changed, tuple([RebindView(over.id) for over in views_over(changed, view.id)]))
        )

    ddl.add(apply)


def alter_view_defaults(ddl: DdlContext, view: View, commands: list[pg.AlterTableCmd]) -> None:
    """Binds ALTER VIEW ... SET DEFAULT and DROP DEFAULT."""
    table = table_for(view)
    for command in commands:
        column, default = column_of(table, command["name"]), None
        if "def" in command:
            written = Written.behind_word(ddl.statement, command["def"])
            default = x.default(ddl.queries, written, column.type, column.name, x.Columns.of(table))
        view = with_default(view, column.id, default)
    ddl.add(lambda catalog: Change(catalog.with_object(view)))


def view_definition(
    queries: BaseQueryBinder,
    name: str,
    columns: list[str],
    written: Written,
    *,
    is_invoker: bool = False,
    is_kept: bool = False,
    is_roles: bool = False,
) -> ViewDefinition:
    """Binds the query of a view. `is_kept`: the view exists, and keeps to `columns` if an earlier release's `*` means
    more by now. `is_roles`: a role owns it, so that its rights on the views in it count. Raises InvalidColumnReference,
    and all errors of queries."""
    from phantomdb.frontends.sql.resolving.printer import Style, printed  # a start does not need these
    from phantomdb.frontends.sql.resolving.resolver import resolve

    names, node = queries.names, written.node
    used, before, has_rights = names.used, (names.keeps_views, names.runs_as), is_invoker or is_roles
    names.used, names.keeps_views, names.runs_as = set(), has_rights, None
    queries.makes_table = True
    try:
        with queries.noting() as meanings:
            query = queries.resolve_types(queries.bind(node))
        views = tuple(number for number in sorted(names.used) if isinstance(names.catalog.get(number), View))
    finally:
        names.used |= used
        names.keeps_views, names.runs_as = before
    resolved = resolve(names, meanings, written, outputs=query.names)
    if is_kept and len(columns) < len(query.names):
        query = _only(query, columns)
    if len(columns) > len(query.names):
        raise InvalidColumnReference("CREATE VIEW specifies more column names than columns", position=location_of(node))
    shown, named = (*columns, *query.names[len(columns) :]), references(query) if has_rights else set()
    reads = (
        tuple(
            [
                (part.view, tuple([item.stored for item in part.columns if item.column.id in named]))
                for part in walk(query)
                if isinstance(part, plan.ViewScan)
            ]
        )
        if has_rights
        else ()
    )
    if is_invoker:
        query = _read_as(query, is_invokers=True)
    if has_rights:
        query = transform(query, partial(_view_inlined, queries, is_roles))
    return ViewDefinition(
        name,
        shown,
        tuple(column.type for column in query.columns),
        printed(names.catalog, None, resolved, Style.WRITTEN),
        plan.Query(query.plan, shown, query.columns),
        views,
        is_invoker=is_invoker,
        reads=reads,
        resolved=resolved,
    )


def _only(query: plan.Query, names: list[str]) -> plan.Query:
    """Returns the outputs of these names, in their order; all if the view has names of its own, which tell nothing."""
    outputs = iter(zip(query.names, query.columns, strict=True))
    columns = [column for name in names for column in islice((one for own, one in outputs if own == name), 1)]
    return replace(query, names=tuple(names), columns=tuple(columns)) if len(columns) == len(names) else query


def _read_as(query: plan.Query, *, is_invokers: bool) -> plan.Query:
    return transform(
        query, lambda part: replace(part, is_invokers=is_invokers) if isinstance(part, plan.Scan) else part
    )


def _view_inlined(queries: BaseQueryBinder, is_roles: bool, part: object) -> object:
    if not isinstance(part, plan.ViewScan):
        return part
    view = queries.names.catalog.view(part.view)
    query = read_through(view, view.query) if is_roles or view.owned_by else view.query
    query = renumbered(query, queries.builder.column, queries.new_table)
    return plan.Project(
        query.plan if part.as_of is None else read_as_of(query.plan, part.as_of),
        tuple([plan.Item(item.column, query.columns[item.stored - 1]) for item in part.columns]),
    )


def with_views_over(names: Names, change: Change) -> Change:
    """Binds the views that use a replaced one again. Raises DependentObjects if one no longer fits."""
    catalog, rest = change.catalog, list[RowWork]()
    for item in change.work:
        if isinstance(item, RebindView):
            over = catalog.relation(item.view)
            catalog = (
                with_query_anew(names, catalog, over)
                if isinstance(over, Table)
                else _rebound(names, catalog, catalog.view(item.view))
            )
        else:
            rest.append(item)
    return change._replace(catalog=catalog, work=tuple(rest))


def without_views_grouped_by_key(names: Names, change: Change, table: Table, cascade: bool) -> Change:
    """Drops the views that select columns because these depend on the primary key, which the table has just lost.
    Raises DependentObjects if there are such views, and `cascade` is false."""
    views = [view for view in change.catalog.dependents(table.id) if _is_ungrouped(names, change.catalog, view)]
    what = f"constraint {table.primary_key_name} on table {table.name}"
    require_cascade(cascade, what, [f"view {view.name}" for view in views])
    dropped = drop_objects(change.catalog, [view.id for view in views], cascade=True)
    return Change(dropped.catalog, (*change.work, *dropped.work))


def _is_ungrouped(names: Names, catalog: Catalog, view: View) -> bool:
    if not any(isinstance(part, plan.Aggregate) for part in walk(view.query)):
        return False
    try:
        _bound_again(names, catalog, view)
    except QueryError as error:
        return isinstance(error, GroupingError)
    return False


def _rebound(names: Names, catalog: Catalog, view: View) -> Catalog:
    try:
        return create_view(catalog, view.schema, _bound_again(names, catalog, view), or_replace=True).catalog
    except QueryError as error:
        raise DependentObjects(f'view "{view.name}", which uses it, would no longer fit: {error}') from error


def with_query_anew(names: Names, catalog: Catalog, table: Table) -> Catalog:
    """Binds the query of a materialized view again. Raises DependentObjects if its text means other columns by now."""
    view = table.materialized
    assert view is not None
    try:
        definition = _bound_again(names, catalog, view)
        if len(definition.column_types) != len(view.column_types):
            raise InvalidColumnReference("its query has other columns now")
    except QueryError as error:
        raise DependentObjects(f'materialized view "{view.name}" would no longer fit: {error}') from error
    return catalog.with_object(
        replace(
            table,
            materialized=replace(
                view,
                text=definition.text,
                resolved=definition.resolved,
                query=definition.query,
                reads=definition.reads,
                depends_on=tuple(sorted(tables_of(definition.query) | set(definition.views))),
            ),
        )
    )


def _bound_again(names: Names, catalog: Catalog, view: View) -> ViewDefinition:
    """Binds the query of a view again. `names`: from before the change that makes this necessary."""
    from phantomdb.frontends.sql.resolving.printer import Style, printed
    from phantomdb.frontends.sql.upgrade import resolved_of

    if (resolved := resolved_of(names.catalog, view, view)) is None:
        raise DependentObjects("the text that an earlier release has stored for it no longer binds; create it again")
    statement = Statement(printed(catalog, view, resolved, Style.QUALIFIED))
    fields = CollectionFields(is_kept=True, text=statement.text)
    queries = QueryBinder(Builder(), Names(catalog, names.database.name, (), fields), statement.as_of)
    queries.asks_system_columns = "tableoid" in view.text.lower()
    return replace(
        view_definition(
            queries,
            view.name,
            list(view.column_names),
            Written.query(statement),
            is_invoker=view.is_invoker,
            is_kept=True,
            is_roles=bool(catalog.relation(view.id).owned_by),
        ),
        check_option=view.check_option,
        is_barrier=view.is_barrier,
    )
