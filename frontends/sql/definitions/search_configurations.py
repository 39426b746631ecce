"""CREATE and ALTER TEXT SEARCH CONFIGURATION, over the built-in parser and dictionaries, and `unaccent`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import QualifiedName, name_in, only, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.routines.replacing import with_changed_indexes
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog import names as catalog_names
from phantomdb.query.catalog.alteration import can_change_in_place
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import index_columns_of, parts, with_parts_replaced
from phantomdb.query.catalog.objects import Column, SearchConfiguration, Table
from phantomdb.query.catalog.search_configurations import (
    NAMES,
    PARSER,
    UNACCENT,
    bare_name,
    configuration,
    dictionary,
    token_kinds,
)
from phantomdb.query.catalog.types.replaced_values import replace_by_rewriting, replace_in_place
from phantomdb.query.catalog.work import Change, RowWork
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidObjectDefinition,
    InvalidParameterValue,
    SyntaxFailure,
    UndefinedObject,
    UniqueViolation,
)
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.plans import plan
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def _text(path: list[pg.Node]) -> str:
    return ".".join(map(quote_ident, names_of(path)))


def _own(ddl: DdlContext, text: str) -> SearchConfiguration | None:
    return ddl.names.catalog.find_configuration(ddl.names.database.id, ddl.names.search_path, text)


def refuse_built_in(text: str) -> None:
    if bare_name(text) in NAMES:
        raise FeatureNotSupported(f'TEXT SEARCH CONFIGURATION "{text}" is built in, and stays as it is; make a COPY')


def bind_create_configuration(ddl: DdlContext, node: pg.DefineStmt) -> None:
    only(ddl, node, "kind", "defnames", "definition")
    name, chosen = QualifiedName.joined(ddl.names, names_of(node["defnames"])), options(node.get("definition", []))
    schema = ddl.names.creation_schema(name.schema).id
    if unknown := chosen.keys() - {"parser", "copy"}:
        raise SyntaxFailure(f'text search configuration parameter "{min(unknown)}" not recognized')
    if len(chosen) != 1:
        raise (SyntaxFailure if chosen else InvalidObjectDefinition)("give either PARSER or COPY")
    source = _text(name_in(*chosen.values()))
    if "parser" in chosen and bare_name(source) != PARSER:
        raise UndefinedObject(f'text search parser "{source}" does not exist; there is only "{PARSER}"')
    mappings = () if "parser" in chosen else (_own(ddl, source) or configuration(source)).mappings

    def create(catalog: Catalog) -> Change:
        item = SearchConfiguration(catalog.new_id(), schema, catalog_names.checked(name.name), mappings)
        return Change(catalog.with_object(item), created=item.id)

    ddl.add(create)


def _dictionary(ddl: DdlContext, path: list[pg.Node]) -> str:
    if names_of(path)[-1] == UNACCENT and UNACCENT in ddl.names.extensions:
        return UNACCENT
    return dictionary(_text(path)).name


def bind_alter_configuration(ddl: DdlContext, node: pg.AlterTSConfigurationStmt) -> None:
    """Binds ADD, ALTER and DROP MAPPING."""
    if (item := _own(ddl, text := _text(node["cfgname"]))) is None:
        refuse_built_in(text)
        raise UndefinedObject(f'text search configuration "{text}" does not exist')
    ddl.require_owner(item)
    named, mappings = names_of(node.get("tokentype", [])), dict(item.mappings)
    kinds = {name: kind for kind, (name, _) in token_kinds().items()}
    if unknown := [name for name in named if name not in kinds]:
        raise InvalidParameterValue(f'token type "{unknown[0]}" does not exist')
    chain = tuple([_dictionary(ddl, one["List"]["items"]) for one in node.get("dicts", ())])
    if chain and "blank" in named:
        raise FeatureNotSupported("a mapping for the token type blank is not supported")
    for kind in dict.fromkeys([kinds[name] for name in named] or mappings):
        if "replace" in node:
            mappings[kind] = tuple([chain[1] if one == chain[0] else one for one in mappings.get(kind, ())])
        elif chain and kind in mappings and "override" not in node:
            raise UniqueViolation(f'token type "{token_kinds()[kind][0]}" has a mapping already; use ALTER MAPPING')
        elif chain or kind in mappings:
            mappings[kind] = chain
        elif "missing_ok" not in node:
            raise UndefinedObject(f'mapping for token type "{token_kinds()[kind][0]}" does not exist')
    altered = replace(item, mappings=tuple(sorted([pair for pair in mappings.items() if pair[1]])))
    ddl.add(lambda catalog: Change(catalog.with_object(altered)))


def with_configurations_followed(before: Catalog, change: Change) -> Change:
    """Gives all stored plans and rows the new names and mappings of configurations, and builds the indexes over them
    again."""
    catalog, work, builds, values = change.catalog, list(change.work), list[RowWork](), dict[str, str]()
    for old in [item for item in before.objects.values() if isinstance(item, SearchConfiguration)]:
        if (new := catalog.regconfig(old.id)) and (earlier := before.regconfig(old.id)) and new != earlier:
            values[earlier], database = new, before.database_of(old)

    def followed(value: Any) -> Any:
        return list(map(followed, value)) if isinstance(value, list) else values.get(value, value)

    def replacement(part: Struct) -> plan.Literal | None:
        if isinstance(part, plan.Literal) and part.type.innermost.name == "regconfig":
            return None if (value := followed(part.value)) == part.value else replace(part, value=value)
        return None

    for item in [item for item in catalog.objects.values() if values and catalog.database_of(item) == database]:
        if (after := with_parts_replaced(item, replacement)) is not item:
            if isinstance(item, Table):
                after = with_changed_indexes(catalog, item, after, builds, 0)
            catalog = catalog.with_object(after)
        if isinstance(item, Table) and (columns := _columns_with_configurations(item)):
            for earlier, new in values.items():
                catalog, rewriting, _ = _with_rows_followed(catalog, item, columns, earlier, new)
                work += rewriting
    return change._replace(catalog=catalog, work=(*work, *builds))


def _columns_with_configurations(table: Table) -> list[Column]:
    """Raises FeatureNotSupported for one whose values could not follow a change."""
    columns = []
    for column in table.columns:
        if (column.type.element or column.type).name == "regconfig":
            columns.append(column)
        elif any(isinstance(part, Type) and part.name == "regconfig" for part in parts(column.type)):
            raise FeatureNotSupported(
                f'cannot change a text search configuration: column "{column.name}" of table "{table.name}" stores '
                "regconfig inside a composite type or a nested array"
            )
    return columns


def _with_rows_followed(catalog: Catalog, before: Table, columns: list[Column], old: str, new: str) -> Change:
    numbers, table = {column.id for column in columns}, catalog.table(before.id)
    if any(column.generated for column in table.columns) or not can_change_in_place(catalog, before, numbers):
        return replace_by_rewriting(catalog, before, columns, old, new)
    stale = [index for index in table.indexes if index in before.indexes and numbers & index_columns_of(index)]
    return replace_in_place(catalog, table, columns, old, new, stale)
