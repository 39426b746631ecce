"""CREATE VIEW. A view keeps its text, and is bound again from it when a view that it uses is replaced."""
from __future__ import annotations

from phantomdb.core._ext.dataclass import replace
from phantomdb.core.catalog import definition as d
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.dependencies import tables_of
from phantomdb.core.catalog.objects import TEMPORARY_SCHEMA, Table, View
from phantomdb.core.catalog.work import Change, RebindView, RowWork
from phantomdb.core.catalog.views import is_updatable
from phantomdb.core.query import plan
from phantomdb.core.query.builder import Builder
from phantomdb.core.query.errors import (
    DependentObjects, FeatureNotSupported, InvalidColumnReference, InvalidParameterValue, QueryError,
)
from phantomdb.frontends.sql.binders import BaseQueryBinder
from phantomdb.frontends.sql.definitions_nodes import QualifiedName, only, option_text, options
from phantomdb.frontends.sql.definitions_steps import Work
from phantomdb.frontends.sql.definitions_tables import free_name
from phantomdb.frontends.sql.names import Names
from phantomdb.frontends.sql.parse import Node, Statement, location_of, names_of
from phantomdb.frontends.sql.queries import QueryBinder


_NO_CHECK = "NO_CHECK_OPTION"


def bind_create_view(work: Work, node: Node) -> None:
    """ViewStmt."""
    only(work, node, "view", "aliases", "query", "replace", "options", "withCheckOption")
    name, queries = QualifiedName.of(node["view"]), work.queries
    columns = names_of(node.get("aliases", []))
    start = next(stop for text, begin, stop in work.statement.tokens
                 if text.upper() == "AS" and begin > (name.position or 0))
    option, stop = _check_option(work, node), None
    if node["withCheckOption"] != _NO_CHECK:
        stop = next(begin for text, begin, _ in reversed(work.statement.tokens) if text.upper() == "WITH")
    text = work.statement.between(start, stop)
    if node["query"]["SelectStmt"].get("withClause", {}).get("location") == -1:              # RECURSIVE VIEW
        quoted = ['"' + column.replace('"', '""') + '"' for column in (name.name, *columns)]
        shown = ", ".join(quoted[1:])
        text = f"WITH RECURSIVE {quoted[0]} ({shown}) AS ({text}) SELECT {shown} FROM {quoted[0]}"
    definition = replace(view_definition(queries, name.name, columns, node["query"], text), check_option=option)
    if option and not is_updatable(definition.query):
        raise FeatureNotSupported("WITH CHECK OPTION is supported only on automatically updatable views",
                                  position=location_of(node["query"]))
    temporary = work.names.catalog.schema(work.names.database.id, TEMPORARY_SCHEMA)
    is_temporary = temporary is not None and any(
        getattr(work.names.catalog.get(number), "schema", None) == temporary.id for number in work.names.used)
    if is_temporary and node["view"]["relpersistence"] != "t":
        work.notice(f'view "{name.name}" will be a temporary view')
    if (begin := free_name(work, node["view"], node, is_temporary=is_temporary)) is None:
        return
    schema, _ = begin

    def apply(catalog: Catalog) -> Change:
        return with_views_over(queries.names, d.create_view(catalog, schema, definition, "replace" in node))

    work.add(apply)


def _check_option(work: Work, node: Node) -> str:
    """LOCAL or CASCADED, behind the query or as an option."""
    option = "" if node["withCheckOption"] == _NO_CHECK else node["withCheckOption"].partition("_")[0].lower()
    for name, value in options(node.get("options", ())).items():
        if name == "check_option":
            option = option_text(value).lower()
            if option not in ("local", "cascaded"):
                raise InvalidParameterValue(f'invalid value for enum option "check_option": {option}')
        elif name in ("security_barrier", "security_invoker"):
            work.notice(f"{name} has no effect here")
        else:
            raise InvalidParameterValue(f'unrecognized parameter "{name}"')
    return option


def view_definition(queries: BaseQueryBinder, name: str, columns: list[str], node: Node, text: str) -> d.ViewDefinition:
    """InvalidColumnReference, and all errors of queries."""
    names = queries.names
    used, names.used = names.used, set()
    try:
        query = queries.settled(queries.bind(node))
        views = tuple(number for number in sorted(names.used) if isinstance(names.catalog.get(number), View))
    finally:
        names.used |= used
    if len(columns) > len(query.names):
        raise InvalidColumnReference("CREATE VIEW specifies more column names than columns", position=location_of(node))
    shown = (*columns, *query.names[len(columns):])
    return d.ViewDefinition(name, shown, tuple(column.type for column in query.columns), text,
                            plan.Query(query.plan, shown, query.columns), views)


def with_views_over(names: Names, change: Change) -> Change:
    """Binds the views that use a replaced one again. DependentObjects: one no longer fits."""
    catalog, rest = change.catalog, list[RowWork]()
    for item in change.work:
        if isinstance(item, RebindView):
            over = catalog.relation(item.view)
            catalog = with_query_anew(names, catalog, over) if isinstance(over, Table) else _rebound(
                names, catalog, catalog.view(item.view))
        else:
            rest.append(item)
    return change._replace(catalog=catalog, work=tuple(rest))


def _rebound(names: Names, catalog: Catalog, view: View) -> Catalog:
    try:
        return d.create_view(catalog, view.schema, _bound_again(names, catalog, view), or_replace=True).catalog
    except QueryError as error:
        raise DependentObjects(f'view "{view.name}", which uses it, would no longer fit: {error}') from error


def with_query_anew(names: Names, catalog: Catalog, table: Table) -> Catalog:
    """Binds the query of a materialized view again. DependentObjects: its text means other columns by now."""
    view = table.materialized
    assert view is not None
    try:
        definition = _bound_again(names, catalog, view)
        if len(definition.column_types) != len(view.column_types):
            raise InvalidColumnReference("its query has other columns now")
    except QueryError as error:
        raise DependentObjects(f'materialized view "{view.name}" would no longer fit: {error}') from error
    return catalog.with_object(replace(table, materialized=replace(
        view, query=definition.query, depends_on=tuple(sorted(tables_of(definition.query) | set(definition.views))))))


def _bound_again(names: Names, catalog: Catalog, view: View) -> d.ViewDefinition:
    """The names in its text are looked up in its own schema first."""
    own, statement = catalog.schema_by_id(view.schema).name, Statement(view.text)
    queries = QueryBinder(Builder(), Names(catalog, names.database.name, [own, *names.search_path]), statement.as_of)
    queries.asks_system_columns = "tableoid" in view.text.lower()
    return replace(view_definition(queries, view.name, list(view.column_names), statement.node, view.text),
                   check_option=view.check_option)
