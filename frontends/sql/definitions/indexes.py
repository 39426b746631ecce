"""CREATE INDEX.

    CREATE [UNIQUE] INDEX [CONCURRENTLY] [[IF NOT EXISTS] name] ON table [USING method] (part, ...)
        [INCLUDE (column, ...)] [NULLS [NOT] DISTINCT] [WITH (option, ...)] [WHERE condition]

    part     column   (expression)   function(...)   column.field   [COLLATE name] [operator class] [ASC | DESC]
             [NULLS FIRST | LAST]
    option   expire_after = '1 hour'    a row expires that long after the time in the column
             multi_key                  an array has an entry for each of its elements
             others                     those of the method

    ALTER INDEX name SET (expire_after = '1 day')     RESET (expire_after)     RENAME TO new_name

Dots lead to a field: column.field in a JSON column, field.field in a collection. As in documents, an array on the way
stands for each object in it; `(doc -> 'a' -> 'b')` and `(doc ->> 'a')` are ordinary expressions, which do not look into
arrays. CONCURRENTLY has no effect, since building an index never blocks writers. INCLUDE is kept in the definition and
has no other effect: queries read the other columns from the row.

The method after USING and the operator classes decide which IndexMethod keeps the entries:
query/indexes/registry.py."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import (
    QualifiedName,
    Written,
    only,
    option_flag,
    option_text,
    options,
)
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.storage_parameters import bind_storage
from phantomdb.frontends.sql.syntax.parse import location_of, names_of
from phantomdb.frontends.sql.system.expressions import string_text
from phantomdb.query._ext.values import interval_key
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.constraints import IndexDefinition, columns_named, create_index
from phantomdb.query.catalog.names import for_relation as name_for_relation
from phantomdb.query.catalog.names import index_columns as index_column_names
from phantomdb.query.catalog.objects import FLEXIBLE_FIELDS, IndexColumn, Table
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    FeatureNotSupported,
    QueryError,
    UndefinedColumn,
    UndefinedObject,
    WrongObjectType,
)
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.indexes.formats import check_index
from phantomdb.query.indexes.registry import checked_options, has_index_method
from phantomdb.query.plans import plan
from phantomdb.query.values import JSON_TEXT, Kind
from phantomdb.query.values.intervals import read_interval

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_create_index(ddl: DdlContext, node: pg.IndexStmt) -> None:
    """Binds CREATE INDEX."""
    only(
        ddl,
        node,
        "idxname",
        "relation",
        "accessMethod",
        "indexParams",
        "indexIncludingParams",
        "options",
        "whereClause",
        "unique",
        "concurrent",
        "if_not_exists",
        "nulls_not_distinct",
    )
    name, target, method = node.get("idxname", ""), QualifiedName.of(ddl.names, node["relation"]), node["accessMethod"]
    table = ddl.names.table(target.name, target.schema, target.position)
    ddl.require_owner(table)
    if not has_index_method(method):
        raise UndefinedObject(f'access method "{method}" does not exist')
    if any("name" not in item["IndexElem"] for item in node.get("indexIncludingParams", ())):
        raise FeatureNotSupported("expressions are not supported in included columns")
    is_unique = "unique" in node
    settings = options(node.get("options", []))
    of_method = checked_options(method, {name: option_text(option) for name, option in settings.items()})
    others = {name: option for name, option in settings.items() if name not in dict(of_method)}
    is_multi_key, ttl_s, collation = _take_options(others)
    storage = bind_storage(ddl, others.values())
    if node.get("if_not_exists") and ddl.names.catalog.is_taken(table.schema, name):
        ddl.notice(f'relation "{name}" already exists, skipping')
        return

    def apply(catalog: Catalog) -> Change:
        of = catalog.table(table.id)
        columns = x.Columns.of(of)
        predicate = None
        if "whereClause" in node:
            written = Written.behind_word(ddl.statement, node["whereClause"])
            predicate = x.condition(ddl.queries, written, columns, x.PREDICATE)
        parts = tuple(
            bind_part(ddl, of, columns, item["IndexElem"], index == 0, searches_parts=method in ("gin", "gist"))
            for index, item in enumerate(node["indexParams"])
        )
        included = tuple(item["IndexElem"]["name"] for item in node.get("indexIncludingParams", ()))
        # so that queries of documents can use it, too
        is_of_fields = all(part.expression is None for part in parts)
        has_entries = of.is_flexible and not is_unique and is_of_fields
        change = create_index(
            catalog,
            of.id,
            IndexDefinition(
                parts,
                name or _generated_name(catalog, of, tuple(map(partial(_as_named, of), node["indexParams"], parts))),
                is_unique,
                "nulls_not_distinct" not in node,
                predicate,
                has_entries if is_multi_key is None else is_multi_key,
                ttl_s,
                tuple(column.id for column in columns_named(of, included, "index")) if included else (),
                method,
                collation=collation,
                options=of_method,
                storage=storage,
            ),
        )
        after = change.catalog.table(of.id)
        for notice in check_index(after.indexes[-1], after):
            ddl.notice(notice)
        return change

    ddl.add(apply)


def _take_options(settings: dict[str, pg.DefElem]) -> tuple[bool | None, float | None, str]:
    """Removes and returns (multi_key, or None: the table decides; expire_after in seconds; the collation's locale)."""
    multi_key, expire_after = settings.pop("multi_key", None), settings.pop("expire_after", None)
    collation = settings.pop("collation", None)
    return (
        None if multi_key is None else option_flag(multi_key),
        None if expire_after is None else expiry(expire_after),
        "" if collation is None else option_text(collation),
    )


def expiry(option: pg.DefElem) -> float:
    """Returns an interval as seconds; a month is 30 days."""
    try:
        return interval_key(read_interval(option_text(option))) / 1e6
    except QueryError as error:
        error.position = option.get("location")
        raise


def _as_named(table: Table, item: pg.Node, part: IndexColumn) -> IndexColumn:
    """Returns a part as it was written, where bind_part() has made an expression of a json column or its field."""
    path = _path(item["IndexElem"])
    column = table.column(path[0]) if path else None
    if column is None or column.type != JSON_TEXT:
        return part
    return IndexColumn(column=column.id, path=tuple(path[1:]))


def _path(node: pg.IndexElem) -> list[str]:
    """Returns the names in an IndexElem that is a column or a field; none for another expression."""
    return [node["name"]] if "name" in node else names_of(node.get("expr", {}).get("ColumnRef", {}).get("fields", []))


def _generated_name(catalog: Catalog, table: Table, parts: tuple[IndexColumn, ...]) -> str:
    """Returns the name of an index over fields, made of their paths, or "" if the core is to choose one."""
    if not any(part.path or part.type_in(table) == JSON_TEXT for part in parts):
        return ""
    plain = index_column_names(table, parts)
    shown = [
        "_".join(map(str, part.path)) if part.path and table.is_flexible else "_".join([own, *map(str, part.path)])
        for part, own in zip(parts, plain, strict=True)
    ]
    return name_for_relation(catalog, table, shown, "idx")


# -------------------------------------------------------------------- columns, fields and expressions


def bind_part(
    ddl: DdlContext,
    table: Table,
    columns: x.Columns,
    node: pg.IndexElem,
    is_first: bool,
    *,
    searches_parts: bool = False,
) -> IndexColumn:
    """Binds a column, field or expression of an index. `searches_parts`: the index finds values by their parts, which
    json has only as jsonb."""
    only(ddl, node, "name", "expr", "collation", "opclass", "opclassopts", "ordering", "nulls_ordering")
    operator_class = "".join(names_of(node.get("opclass", []))[-1:])
    is_descending = node["ordering"] == "SORTBY_DESC"
    nulls_first = node["nulls_ordering"] == "SORTBY_NULLS_FIRST" or (
        is_descending and node["nulls_ordering"] == "SORTBY_NULLS_DEFAULT"
    )
    part = IndexColumn(is_descending=is_descending, nulls_first=nulls_first, operator_class=operator_class)
    expression = node.get("expr", {})
    path = _path(node)
    if "name" in node or (len(path) > 1 and (table.is_flexible or table.column(path[0]) is not None)):
        column, rest = _field(table, path, location_of(expression))
        if table.is_flexible:
            ddl.names.fields.spelled(table, rest)  # may refuse it
        text = ".".join(map(quote_ident, path))
        if searches_parts and table.column_by_id(column).type == JSON_TEXT:
            steps = "".join(f" -> {string_text(name)}" for name in rest)
            written = Written.parsed(text := f"({quote_ident(path[0])}{steps})")
        elif "collation" not in node or (rest and not ddl.names.collation(node["collation"]).locale):
            return replace(part, column=column, path=rest)
    else:
        written = Written.enclosed(ddl.statement, expression, is_first)
        text = f"({written.text})"
    if "collation" in node:
        written = Written.parsed(f"{text} COLLATE {'.'.join(map(quote_ident, names_of(node['collation'])))}")
    stored = x.indexed(ddl.queries, written, columns)
    if searches_parts and stored.bound.type == JSON_TEXT:
        stored = x.indexed(ddl.queries, Written.parsed(f"{text}::jsonb"), columns)
    if isinstance(stored.bound, plan.Column):
        return replace(part, column=stored.bound.id)
    return replace(part, expression=stored)


def _field(table: Table, path: list[str], position: int | None) -> tuple[int, tuple[str, ...]]:
    """Returns (id of a column, path of the field in it). May raise UndefinedColumn or WrongObjectType."""
    column = table.column(path[0])
    if column is None and table.is_flexible:
        column, path = table.column(FLEXIBLE_FIELDS), [FLEXIBLE_FIELDS, *path]
    if column is None:
        raise UndefinedColumn(f'column "{path[0]}" does not exist', position=position, column=path[0], table=table.name)
    if len(path) > 1 and not (column.type.is_json or column.type.kind is Kind.ANY):
        raise WrongObjectType(
            f'column "{path[0]}" is of type {column.type}, which has no fields',
            position=position,
            column=path[0],
            table=table.name,
        )
    return column.id, tuple(path[1:])
