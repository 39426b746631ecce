"""information_schema: schemas, relations, columns and types."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from phantomdb.frontends.sql.system import definitions, lookup, oids
from phantomdb.frontends.sql.system.expressions import expression_text
from phantomdb.frontends.sql.system.ownership import current_rights, owner_name
from phantomdb.frontends.sql.system.table import Row, VirtualContext, own, referring, table
from phantomdb.frontends.sql.system.types import TYPES, UserType, type_oid
from phantomdb.query.catalog.dependencies import used_columns
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Column, Domain, Function, Sequence, Table, View
from phantomdb.query.catalog.privileges import PRIVILEGES
from phantomdb.query.catalog.triggers import table_for
from phantomdb.query.catalog.views import is_updatable
from phantomdb.query.types import Collation, user_oids
from phantomdb.query.values import Composite, Kind, Type

_BYTES_PER_CHARACTER = 4  # of UTF-8, at most
_MAX_TEXT_BYTES = 1 << 30  # what PostgreSQL reports for text
_TABLE = "table_catalog name, table_schema name, table_name name"
_VIEW = "view_catalog name, view_schema name, view_name name"
_DOMAIN = "domain_catalog name, domain_schema name, domain_name name"
_TYPE = """data_type text, character_maximum_length int, character_octet_length int, numeric_precision int,
    numeric_precision_radix int, numeric_scale int, datetime_precision int, interval_type text, interval_precision int,
    character_set_catalog name, character_set_schema name, character_set_name name, collation_catalog name,
    collation_schema name, collation_name name"""


def yes(is_so: bool) -> str:
    return "YES" if is_so else "NO"


def named(
    context: VirtualContext, prefix: str, item: UserType | Sequence | Function, name: str = ""
) -> dict[str, object]:
    """The three columns that name an object, or a part of it."""
    return {
        f"{prefix}_catalog": context.database,
        f"{prefix}_schema": context.catalog.schema_by_id(item.schema).name,
        f"{prefix}_name": name or item.name,
    }


def type_names(context: VirtualContext, number: int, prefix: str = "udt") -> dict[str, object]:
    if (item := lookup.user_type(context.catalog, number)) is not None:
        is_array = bool(user_oids.id_of(number, user_oids.ARRAY))
        return named(context, prefix, item, "_" * is_array + item.name) | {
            "data_type": "ARRAY" if is_array else "USER-DEFINED"
        }
    row = TYPES.get(number) or TYPES[type_oid(Type(Kind.ROW))]  # the rows of a table that is gone
    return {
        f"{prefix}_catalog": context.database,
        f"{prefix}_schema": "pg_catalog",
        f"{prefix}_name": row.name,
        "data_type": "ARRAY" if row.element else row.shown,
    }


def _sizes(type_: Type) -> dict[str, object]:
    if type_.kind is Kind.DATE:
        return {"datetime_precision": 0}
    if type_.kind is Kind.INTERVAL:
        fields = str(type_).partition(" ")[2].upper() or None
        return {"datetime_precision": 6 if type_.precision is None else type_.precision, "interval_type": fields}
    if type_.data_type.category == "D":
        return {"datetime_precision": 6 if type_.precision is None else type_.precision}
    if not type_.is_primitive:
        return {"character_maximum_length": type_.length}
    if type_.is_text and not type_.data_type.is_cut_silently:
        return {
            "character_maximum_length": type_.length,
            "character_octet_length": type_.length * _BYTES_PER_CHARACTER if type_.length else _MAX_TEXT_BYTES,
        }
    if type_.kind is Kind.INT:
        return {"numeric_precision": type_.bits, "numeric_precision_radix": 2, "numeric_scale": 0}
    if type_.kind is Kind.FLOAT:
        return {"numeric_precision": {32: 24, 64: 53}[type_.bits], "numeric_precision_radix": 2}
    if type_.kind is Kind.DECIMAL:
        return {"numeric_precision": type_.precision, "numeric_precision_radix": 10, "numeric_scale": type_.scale}
    return {}


def _typed(context: VirtualContext, type_: Type, prefix: str = "udt") -> dict[str, object]:
    return type_names(context, type_oid(type_), prefix) | _sizes(type_)


@table("information_schema.information_schema_catalog_name", "catalog_name name")
def _catalog_name(context: VirtualContext) -> Iterator[Row]:
    yield {"catalog_name": context.database}


@table(
    "information_schema.schemata",
    """catalog_name name, schema_name name, schema_owner name,
    default_character_set_catalog name, default_character_set_schema name, default_character_set_name name, sql_path
    text""",
)
def _schemata(context: VirtualContext) -> Iterator[Row]:
    for name in oids.SYSTEM_SCHEMAS:
        yield {"catalog_name": context.database, "schema_name": name, "schema_owner": context.user}
    rights = current_rights(context.catalog)
    for schema in context.directory.schemas:
        if not (rights.owns(schema) or any(rights.may(name, schema) for name in PRIVILEGES["schema"])):
            continue
        yield {
            "catalog_name": context.database,
            "schema_name": schema.name,
            "schema_owner": owner_name(context, schema),
        }


def _relations(context: VirtualContext) -> Iterator[tuple[str, Table | View]]:
    """Tables and views on which the role has a right, with the names of their schemas. The standard has no
    materialized views."""
    rights = current_rights(context.catalog)
    return (
        (schema.name, item)
        for schema, item in context.selected.objects
        if (isinstance(item, View) or (isinstance(item, Table) and item.materialized is None))
        and isinstance(stored := context.catalog.get(item.id), Table | View)  # a partition is a view
        and any(rights.may_any(name, stored) for name in PRIVILEGES["table"])
    )


@table(
    "information_schema.tables",
    f"""{_TABLE}, table_type text, self_referencing_column_name name,
    reference_generation text, user_defined_type_catalog name, user_defined_type_schema name, user_defined_type_name
    name, is_insertable_into text, is_typed text=NO, commit_action text""",
    keys=own("table_name"),
)
def _tables(context: VirtualContext) -> Iterator[Row]:
    for schema, item in _relations(context):
        kind = "VIEW" if isinstance(item, View) else "LOCAL TEMPORARY" if schema == TEMPORARY_SCHEMA else "BASE TABLE"
        yield named(context, "table", item) | {
            "table_type": kind,
            "is_insertable_into": yes(isinstance(item, Table) or is_updatable(item.query)),
        }


@table(
    "information_schema.columns",
    f"""{_TABLE}, column_name name, ordinal_position int, column_default text,
    is_nullable text, {_TYPE}, {_DOMAIN}, udt_catalog name, udt_schema name, udt_name name, scope_catalog name,
    scope_schema name, scope_name name, maximum_cardinality int, dtd_identifier text, is_self_referencing text=NO,
    is_identity text=NO, identity_generation text, identity_start text, identity_increment text, identity_maximum text,
    identity_minimum text, identity_cycle text=NO, is_generated text=NEVER, generation_expression text, is_updatable
    text""",
    keys=own("table_name"),
)
def _columns(context: VirtualContext) -> Iterator[Row]:
    rights = current_rights(context.catalog)
    for _, item in _relations(context):
        stored = context.catalog.relation(item.id)
        relation = named(context, "table", item) | {
            "is_updatable": yes(isinstance(item, Table) or is_updatable(item.query))
        }
        of = item if isinstance(item, Table) else table_for(item)
        for column in context.columns(of):
            if not any(rights.may(name, stored, column.id) for name in PRIVILEGES["column"]):
                continue
            row = (
                relation
                | _typed(context, column.type)
                | {
                    "column_name": column.name,
                    "ordinal_position": column.id,
                    "dtd_identifier": str(column.id),
                    "is_nullable": yes(column.is_nullable),
                }
            )
            yield row | _properties(context, of, column) if of is item or column.default else row


def _properties(context: VirtualContext, of: Table, column: Column) -> dict[str, object]:
    text = partial(definitions.default_text, context.catalog, of, column)
    row: dict[str, object] = (
        {"column_default": text}
        if column.generated is None
        else {"is_generated": "ALWAYS", "generation_expression": text}
    )
    collation = column.type.innermost.collation or Collation(0, 0, column.collation or "default", "")
    if not collation.is_default:
        row |= _collation(context, collation)
    if column.element_domain is not None:
        row |= type_names(context, user_oids.oid(column.element_domain, user_oids.ARRAY))
    if column.domain is not None:
        row |= named(context, "domain", context.catalog.domain(column.domain))
    if column.identity and column.sequence is not None:
        sequence = context.catalog.sequence(column.sequence)
        row |= {
            "is_identity": "YES",
            "identity_generation": column.identity.upper(),
            "identity_start": str(sequence.start),
            "identity_increment": str(sequence.increment),
            "identity_maximum": str(sequence.maximum),
            "identity_minimum": str(sequence.minimum),
            "identity_cycle": yes(sequence.is_cyclic),
        }
    return row


@table(
    "information_schema.views",
    f"""{_TABLE}, view_definition text, check_option text, is_updatable text,
    is_insertable_into text, is_trigger_updatable text=NO, is_trigger_deletable text=NO, is_trigger_insertable_into
    text=NO""",
    keys=own("table_name"),
)
def _views(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.all(View):
        can_change = yes(is_updatable(item.query))
        yield named(context, "table", item) | {
            "view_definition": partial(definitions.view_definition, context.catalog, item),
            "is_updatable": can_change,
            "check_option": item.check_option.upper() or "NONE",
            "is_insertable_into": can_change,
            "is_trigger_updatable": yes(item.has_trigger_instead("UPDATE")),
            "is_trigger_deletable": yes(item.has_trigger_instead("DELETE")),
            "is_trigger_insertable_into": yes(item.has_trigger_instead("INSERT")),
        }


def _used_by_views(context: VirtualContext) -> Iterator[tuple[View, Table | View, dict[str, object]]]:
    for _, view in context.selected.all(View):
        for used in map(context.catalog.get, view.depends_on):
            if isinstance(used, Table | View):
                yield view, used, named(context, "view", view) | named(context, "table", used)


@table("information_schema.view_table_usage", f"{_VIEW}, {_TABLE}", keys=own("view_name") | referring("table_name"))
def _view_tables(context: VirtualContext) -> Iterator[Row]:
    return (names for _, _, names in _used_by_views(context))


@table(
    "information_schema.view_column_usage",
    f"{_VIEW}, {_TABLE}, column_name name",
    keys=own("view_name") | referring("table_name"),
)
def _view_columns(context: VirtualContext) -> Iterator[Row]:
    return (
        names | {"column_name": column.name}
        for view, used, names in _used_by_views(context)
        if isinstance(used, Table)
        for named in [used_columns(view)]
        for column in used.columns
        if (used.id, column.id) in named
    )


@table(
    "information_schema.sequences",
    """sequence_catalog name, sequence_schema name, sequence_name name, data_type
    text, numeric_precision int, numeric_precision_radix int=2, numeric_scale int=0, start_value text, minimum_value
    text, maximum_value text, increment text, cycle_option text""",
    keys=own("sequence_name"),
)
def _sequences(context: VirtualContext) -> Iterator[Row]:
    """Without those of identity columns, which the standard counts as parts of their columns."""
    rights = current_rights(context.catalog)
    for _, item in context.selected.all(Sequence):
        stored = context.catalog.sequence(item.id)
        if not (rights.owns(stored) or any(rights.may(name, stored) for name in PRIVILEGES["sequence"])):
            continue
        columns = (column for of in context.catalog.sequence_users(item.id) for column in of.columns)
        if not any(column.identity and column.sequence == item.id for column in columns):
            yield named(context, "sequence", item) | {
                "data_type": str(Type(Kind.INT, item.bits)),
                "numeric_precision": item.bits,
                "start_value": str(item.start),
                "minimum_value": str(item.minimum),
                "maximum_value": str(item.maximum),
                "increment": str(item.increment),
                "cycle_option": yes(item.is_cyclic),
            }


# -------------------------------------------------------------------- types


@table(
    "information_schema.domains",
    f"""{_DOMAIN}, {_TYPE}, domain_default text, udt_catalog name, udt_schema name,
    udt_name name""",
    keys=own("domain_name"),
)
def _domains(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.all(Domain):
        yield (
            named(context, "domain", item)
            | _typed(context, item.type)
            | {"domain_default": item.default and partial(expression_text, context.catalog, item, item.default)}
        )


@table("information_schema.column_domain_usage", f"{_DOMAIN}, {_TABLE}, column_name name", keys=own("table_name"))
def _domain_columns(context: VirtualContext) -> Iterator[Row]:
    return (
        named(context, "domain", context.catalog.domain(column.domain))
        | named(context, "table", of)
        | {"column_name": column.name}
        for _, of in context.selected.all(Table)
        for column in of.columns
        if column.domain is not None
    )


@table(
    "information_schema.user_defined_types",
    """user_defined_type_catalog name, user_defined_type_schema name,
    user_defined_type_name name, user_defined_type_category text=STRUCTURED, is_instantiable text=YES""",
)
def _composites(context: VirtualContext) -> Iterator[Row]:
    return (named(context, "user_defined_type", item) for _, item in context.selected.all(Composite))


@table(
    "information_schema.attributes",
    f"""udt_catalog name, udt_schema name, udt_name name, attribute_name name,
    ordinal_position int, attribute_default text, is_nullable text=YES, {_TYPE}, attribute_udt_catalog name,
    attribute_udt_schema name, attribute_udt_name name""",
    keys=own("udt_name"),
)
def _attributes(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.all(Composite):
        for position, (name, type_) in enumerate(zip(item.names, item.types, strict=True), 1):
            yield (
                named(context, "udt", item)
                | _typed(context, type_, "attribute_udt")
                | {"attribute_name": name, "ordinal_position": position}
            )


@table(
    "information_schema.element_types",
    f"""object_catalog name, object_schema name, object_name name, object_type
    text=TABLE, collection_type_identifier text, {_TYPE}, udt_catalog name, udt_schema name, udt_name name""",
    keys=own("object_name"),
)
def _element_types(context: VirtualContext) -> Iterator[Row]:
    """Yields the element type of each column that is an array."""
    for _, of in context.selected.all(Table):
        for column in of.columns:
            if column.type.element is not None:
                yield (
                    named(context, "object", of)
                    | type_names(context, type_oid(column.type.element))
                    | {"collection_type_identifier": str(column.id)}
                )


@table(
    "information_schema.character_sets",
    """character_set_catalog name, character_set_schema name,
    character_set_name name=UTF8, character_repertoire name=UCS, form_of_use name=UTF8, default_collate_catalog name,
    default_collate_schema name=pg_catalog, default_collate_name name=C""",
)
def _character_sets(context: VirtualContext) -> Iterator[Row]:
    yield {"default_collate_catalog": context.database}


@table(
    "information_schema.collations",
    """collation_catalog name, collation_schema name=pg_catalog, collation_name
    name, pad_attribute text=NO PAD""",
)
def _collations(context: VirtualContext) -> Iterator[Row]:
    by_code_point = [Collation(0, 0, name, "") for name in oids.COLLATIONS]
    return (_collation(context, collation) for collation in by_code_point + context.directory.collations)


def _collation(context: VirtualContext, collation: Collation) -> dict[str, object]:
    schema = context.catalog.schema_by_id(collation.schema).name if collation.id else "pg_catalog"
    return {"collation_catalog": context.database, "collation_schema": schema, "collation_name": collation.name}
