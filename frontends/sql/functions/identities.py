"""pg_identify_object(): the kind of an object, and a name for it that does not depend on the search path."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from phantomdb.frontends.sql.system import built_ins, lookup, oids, routines
from phantomdb.frontends.sql.system.pg.database import installed
from phantomdb.frontends.sql.system.pg.dependencies import object_at
from phantomdb.frontends.sql.system.pg.operators import with_oids
from phantomdb.frontends.sql.system.types import LISTED_TYPES, format_type
from phantomdb.query.catalog.extensions import EXTENSION_OF_TYPE, schemas_of_extensions
from phantomdb.query.catalog.kinds import KINDS, describe
from phantomdb.query.catalog.objects import Operator, SchemaObject, Table
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.registry import FunctionKind, Overload, Volatility, register
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.types import user_oids
from phantomdb.query.values import INT, OID, TEXT

# The types that SQL names by keywords, which take no schema.
_KEYWORDS = """
    bit bool bpchar float4 float8 int2 int4 int8 interval numeric time timestamp timestamptz timetz
    varbit varchar""".split()


class Identity(NamedTuple):
    """The function's row. `name` is given only if it is unique in its schema. A missing object has only a `type`."""

    type: str
    schema: str | None = None
    name: str | None = None
    identity: str | None = None


def _named(kind: str, schema: str | None, name: str | None) -> Identity:
    if name is None:
        return Identity(kind)
    name = quote_ident(name)
    return Identity(kind, schema, name, name if schema is None else f"{schema}.{name}")


def _schema(item: SchemaObject) -> str:
    return lookup.schema_name(user_oids.oid(item.schema))


def _qualified(item: SchemaObject) -> str:
    return lookup.with_schema(lookup.catalog(), item.schema, item.name)


def _schema_of_built_in(extension: str) -> str:
    database = lookup.directory().database
    homes = {} if database is None else schemas_of_extensions(lookup.catalog(), database.id)
    return quote_ident(homes.get(extension, "pg_catalog"))


def _relation(number: int) -> Identity:
    if (item := lookup.relation(number)) is not None:
        return _named(describe(item).removesuffix(f" {item.name}"), _schema(item), item.name)
    if (composite := lookup.catalog().composite(lookup.local_id(number))) is not None:
        return _named("composite type", _schema(composite), composite.name)
    if (entry := lookup.directory().index(number)) is not None:
        return _named("index", _schema(entry.table), entry.index.name)
    if number in lookup.system_relations():
        raise FeatureNotSupported("pg_identify_object() of a system table is not supported")
    return Identity("relation")


def _column(number: int, column: int) -> Identity:
    whole, table = _relation(number), lookup.directory().table(user_oids.id_of(number))
    if whole.identity is None:
        return whole
    if table is None:
        raise FeatureNotSupported(f"pg_identify_object() of a column of {whole.type} {whole.name} is not supported")
    for part in table.columns:
        if part.id == column:
            return whole._replace(type=f"{whole.type} column", identity=f"{whole.identity}.{quote_ident(part.name)}")
    return Identity(f"{whole.type} column")


def _type(number: int) -> Identity:
    if (item := lookup.local_type(number)) is not None:
        is_array = bool(user_oids.id_of(number, user_oids.ARRAY))
        return Identity(
            "type", _schema(item), quote_ident("_" * is_array + item.name), _qualified(item) + "[]" * is_array
        )
    if (row := LISTED_TYPES.get(number)) is None:
        return Identity("type")
    element, spelled = row.name.removeprefix("_"), format_type(number, None)
    schema = _schema_of_built_in(EXTENSION_OF_TYPE.get(element, ""))
    return Identity("type", schema, quote_ident(row.name), spelled if element in _KEYWORDS else f"{schema}.{spelled}")


def _routine(number: int) -> Identity:
    if (function := lookup.function(number)) is not None:
        kind = "procedure" if function.is_procedure else "aggregate" if function.aggregate else "function"
        schema, name, types = _schema(function), function.name, routines.argument_oids(function)
    elif (item := built_ins.with_oid(lookup.directory(), number)) is not None:
        kind = "aggregate" if item.overload and item.overload.kind is FunctionKind.AGGREGATE else "function"
        schema, name, types = _schema_of_built_in(item.extension), item.name, item.arguments
    else:
        return Identity("routine")
    arguments = ",".join([_type(type_).identity or "-" for type_ in types])
    return Identity(kind, schema, None, f"{schema}.{quote_ident(name)}({arguments})")


def _constraint(number: int) -> Identity:
    if (constraint := lookup.directory().constraint(number)) is None:
        return Identity("constraint")
    owner = constraint.owner
    kind = "table constraint" if isinstance(owner, Table) else "domain constraint"
    return Identity(kind, _schema(owner), None, f"{quote_ident(constraint.name)} on {_qualified(owner)}")


def _trigger(number: int) -> Identity:
    entry = lookup.directory().trigger(number)
    text = None if entry is None else f"{quote_ident(entry.trigger.name)} on {_qualified(entry.table)}"
    return Identity("trigger", identity=text)


def _default(number: int) -> Identity:
    default = lookup.directory().default(number)
    text = None if default is None else f"for {_qualified(default[0])}.{quote_ident(default[1].name)}"
    return Identity("default value", identity=text)


def _rule(number: int) -> Identity:
    view = lookup.relation(number)
    return Identity("rule", identity=None if view is None else f'"_RETURN" on {_qualified(view)}')


def _namespace(number: int) -> Identity:
    name = lookup.schema_name(number)
    return Identity("schema") if name.isdecimal() else Identity("schema", None, name, name)


def _extension(number: int) -> Identity:
    return _named(
        "extension", None, {item.oid: name for name, item in installed(lookup.directory()).items()}.get(number)
    )


def _language(number: int) -> Identity:
    return _named("language", None, {other: name for name, other in oids.LANGUAGES.items()}.get(number))


_BY_TABLE: dict[str, Callable[[int], Identity]] = {
    "pg_attrdef": _default,
    "pg_class": _relation,
    "pg_constraint": _constraint,
    "pg_extension": _extension,
    "pg_language": _language,
    "pg_namespace": _namespace,
    "pg_proc": _routine,
    "pg_rewrite": _rule,
    "pg_trigger": _trigger,
    "pg_type": _type,
}


def _identify(system_table: int, number: int, column: int) -> list[Identity]:
    table = lookup.relation_name(system_table)
    if table in _BY_TABLE:
        return [_column(number, column) if table == "pg_class" and column else _BY_TABLE[table](number)]
    if (item := object_at(lookup.catalog(), system_table, number)) is None:
        raise FeatureNotSupported(f"pg_identify_object() of object {number} in {table} is not supported")
    schema = _schema(item) if isinstance(item, SchemaObject) else None
    if isinstance(item, Operator):
        types = ["NONE", *[_type(type_).identity or "-" for type_ in with_oids(lookup.catalog(), item).arguments]]
        return [Identity("operator", schema, None, f"{schema}.{item.name}({','.join(types[-2:])})")]
    return [_named(KINDS[type(item)].word, schema, item.name)]


register(
    Overload(
        "pg_identify_object",
        FunctionKind.TABLE,
        (OID, OID, INT),
        TEXT,
        _identify,
        summary="the kind, schema and names of an object; not of policies, operators, system tables or views' columns",
        columns=tuple([(name, TEXT) for name in Identity._fields]),
        volatility=Volatility.STABLE,
    )
)
