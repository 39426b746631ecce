"""Between names and oids, in the catalog and the search path of the running statement."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from itertools import pairwise

from phantomdb.frontends.sql.system import objects, oids
from phantomdb.frontends.sql.system.types import (
    NAMED_ALONE,
    TYPES,
    UserType,
    format_type,
    oid_of_name,
    type_modifier,
    type_oid,
)
from phantomdb.query import context
from phantomdb.query._ext.values import read_int
from phantomdb.query.catalog.catalog import Catalog, Relation
from phantomdb.query.catalog.extensions import EXTENSION_OF_TYPE, schemas_of_extensions
from phantomdb.query.catalog.kinds import TYPE_CLASSES
from phantomdb.query.catalog.objects import (
    TEMPORARY_SCHEMA,
    CatalogObject,
    Database,
    Function,
    Operator,
    RoleDefinition,
    Schema,
    Sequence,
    Table,
    View,
)
from phantomdb.query.catalog.rights import require_connect, usable_schemas
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidNameSyntax,
    UndefinedObject,
    UndefinedSchema,
    UndefinedTable,
)
from phantomdb.query.functions.registry import overloads
from phantomdb.query.functions.text.quoting import parse_ident, quote_ident
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types.user_oids import ARRAY, TYPE, id_of, oid
from phantomdb.query.values import Type

_TYPE_TOKEN = pattern(r'(?s)(?:"[^"]*")+|/\*.*?(?:\*/|$)|--[^\n]*|\[[\s\d]*\]|[^\s".\[/-]+|\S')


def catalog() -> Catalog:
    current = context.current().catalog
    if not isinstance(current, Catalog):
        raise FeatureNotSupported("there is no catalog outside of a database")
    return current


def directory() -> objects.Directory:
    return objects.directory(catalog(), _database(catalog()))


def _database(of: Catalog) -> str:
    """The name of the statement's database. Raises InsufficientPrivilege if the session may not connect to it."""
    require_connect(of, name := context.current().database)
    return name


def local_id(number: int, part: int = 0) -> int:
    """id_of() for an oid that a user has given: 0 if its object is in another database. All databases share one
    catalog, but none may show the definitions of another."""
    of, found = catalog(), id_of(number, part)
    if not found or isinstance(of.get(found), Database | RoleDefinition):
        return found
    return of.id_within(_database(of), found)


def path(of: Catalog, schemas: list[str] | None = None) -> list[int]:
    """The ids of the schemas of these names, or of the search path."""
    now = context.current()
    database = of.database(_database(of))
    names = schemas or usable_schemas(of, now.role, now.database, now.search_path)
    found = (database and of.schema(database.id, name) for name in names)
    return [schema.id for schema in found if schema]


def is_visible(of: Catalog, schema: int, name: str) -> bool:
    """Whether the name alone finds the object."""
    for other in path(of):
        if other == schema or of.is_taken(other, name):
            return other == schema
    return False


def with_schema(of: Catalog, schema: int, name: str) -> str:
    return f"{quote_ident(of.schema_by_id(schema).name)}.{quote_ident(name)}"


def operator_text(of: Catalog, operator: Operator) -> str:
    """A user's operator as an expression has it under any search path."""
    return f"OPERATOR({quote_ident(of.schema_by_id(operator.schema).name)}.{operator.name})"


def shortest(of: Catalog, schema: int, name: str) -> str:
    """The name in SQL, with its schema unless the search path finds it."""
    return quote_ident(name) if is_visible(of, schema, name) else with_schema(of, schema, name)


def _schema_of_extension(of: Catalog, extension: str) -> str | None:
    database = of.database(context.current().database)
    return None if database is None else schemas_of_extensions(of, database.id).get(extension)


def is_in_reach(of: Catalog, extension: str, schemas: list[str] | None = None) -> bool:
    """Whether the extension is in one of the schemas, or else in the search path."""
    return _schema_of_extension(of, extension) in (schemas or ("pg_catalog", *context.current().search_path))


def schema_prefix(of: Catalog, extension: str) -> str:
    """What must stand before the name of something that an extension brings: its schema and a dot, unless the search
    path has that schema. It is empty without an extension."""
    home = _schema_of_extension(of, extension) if extension else None
    return "" if home is None or is_in_reach(of, extension) else f"{quote_ident(home)}."


def schemas_with_function(of: Catalog, name: str) -> set[int]:
    """The schemas of the search path that have a user's function of this name."""
    return {schema for schema in path(of) if of.functions(schema, name)} if of.has_functions else set()


def is_found_by_name(of: Catalog, called: Function) -> bool:
    """Whether a call without a schema is sure to find no built-in function instead, and none of another schema."""
    return schemas_with_function(of, called.name) == {called.schema} and not overloads(called.name)


def name_of(of: Catalog, item: CatalogObject) -> str:
    return (
        quote_ident(item.name)
        if isinstance(item, Database | Schema | RoleDefinition)
        else shortest(of, item.schema, item.name)
    )


# -------------------------------------------------------------------- relations


def relation(number: int) -> Relation | None:
    item = catalog().get(local_id(number))
    return item if isinstance(item, Table | View | Sequence) else None


@cache
def system_relations() -> Mapping[int, str]:
    """The names of the system tables with their schemas, by oid."""
    from phantomdb.frontends.sql.system import all_tables

    return {table.oid: name for name, table in all_tables().items()}


def find_relation(text: str) -> int | None:
    """The oid of a relation, an index or a system table; a number is an oid already."""
    if text.strip().isdecimal():
        return read_int(64, text)
    *schemas, name = parse_ident(text)
    if schemas[-1:] in ([], ["pg_catalog"]) and name in oids.SYSTEM_TABLES:
        return oids.SYSTEM_TABLES[name]
    of = catalog()
    where = path(of, schemas[-1:])
    if (item := of.find(where, name) or of.find_composite(where, name)) is not None:
        return oid(item.id)
    entries = [entry for entry in directory().select(directory().owners(name)).indexes if entry.index.name == name]
    for schema in where:
        for entry in entries:
            if entry.table.schema == schema:
                return entry.oid
    whole = f"{schemas[-1] if schemas else 'pg_catalog'}.{name}"
    return next((number for number, other in system_relations().items() if other == whole), None)


def relation_oid(text: str) -> int:
    """Raises UndefinedTable if the text names none."""
    number = 0 if text == "-" else find_relation(text)
    if number is None:
        require_schema_of(text)
        raise UndefinedTable(f'relation "{".".join(parse_ident(text))}" does not exist')
    return number


def relation_name(number: int) -> str:
    """The name of a relation or index; the number if there is none."""
    of = catalog()
    if (item := relation(number) or of.composite(local_id(number))) is not None:
        return name_of(of, item)
    if (entry := directory().index(number)) is not None:
        return shortest(of, entry.table.schema, entry.index.name)
    return system_relations().get(number, str(number) if number else "-").removeprefix("pg_catalog.")


# -------------------------------------------------------------------- schemas and types


def single_name(text: str) -> str:
    """The name of a schema or role. Raises InvalidNameSyntax if it is qualified."""
    *qualifiers, name = parse_ident(text)
    if qualifiers:
        raise InvalidNameSyntax(f'invalid name syntax: "{text}"')
    return name


def require_schema(text: str) -> None:
    """Raises UndefinedSchema unless the text is empty or names a schema."""
    if text and parse_ident(text)[-1] != TEMPORARY_SCHEMA:
        schema_oid(quote_ident(parse_ident(text)[-1]))


def require_schema_of(text: str) -> None:
    """Calls require_schema() for the schema in a name that may be qualified."""
    for schema in parse_ident(text.strip().removesuffix("[]"))[-2:-1]:
        require_schema(quote_ident(schema))


def find_schema(text: str) -> int | None:
    if text.strip().isdecimal():
        return read_int(64, text)
    name = single_name(text)
    return oids.SYSTEM_SCHEMAS.get(name) or next(map(oid, path(catalog(), [name])), None)


def schema_oid(text: str) -> int:
    """Raises UndefinedSchema if the text names none."""
    if (number := find_schema(text)) is None:
        raise UndefinedSchema(f'schema "{parse_ident(text)[-1]}" does not exist')
    return number


def schema_name(number: int) -> str:
    if isinstance(schema := catalog().get(local_id(number)), Schema):
        return quote_ident(schema.name)
    return next((name for name, other in oids.SYSTEM_SCHEMAS.items() if other == number), str(number))


def user_type(of: Catalog, number: int) -> UserType | None:
    """The type with this oid, or the type of the elements if it is that of an array."""
    item = of.get(id_of(number, TYPE) or id_of(number, ARRAY))
    return item if isinstance(item, UserType) else None


def local_type(number: int) -> UserType | None:
    """user_type() for an oid that a user has given: see local_id()."""
    return user_type(catalog(), number) if local_id(number, TYPE) or local_id(number, ARRAY) else None


def local_type_name(number: int, modifier: int | None = None) -> str:
    """type_name() for an oid that a user has given."""
    is_foreign = user_type(catalog(), number) is not None and local_type(number) is None
    return "???" if is_foreign else type_name(catalog(), number, modifier)


def _plain_type_name(text: str) -> str:
    """A type's name without comments, blanks around its dots, and its database; an array's with one pair of
    brackets."""
    words = [word for word in _TYPE_TOKEN.findall(text) if not word.startswith(("/*", "--"))]
    is_array = False
    while len(words) > 1 and (words[-1].lower() == "array" or (words[-1][0] == "[" and words[-1][-1] == "]")):
        is_array = True
        words.pop()
    if words[1:4:2] == [".", "."] and parse_ident(words[0]) == [context.current().database]:
        del words[:2]
    spaced = [word if "." in (before, word) else f" {word}" for before, word in pairwise([".", *words])]
    return "".join(spaced) + "[]" * is_array


def find_type(text: str) -> int | None:
    if text.strip().isdecimal():
        return read_int(64, text)
    text = _plain_type_name(text)
    number = oid_of_name(text)
    if (
        number is not None
        and number not in NAMED_ALONE
        and TYPES[number].name.removeprefix("_") not in EXTENSION_OF_TYPE
    ):
        return number
    *schemas, name = parse_ident(text.strip().removesuffix("[]"))
    of = catalog()
    where = path(of, schemas[-1:])
    for plain, part in ((name, ARRAY if text.strip().endswith("[]") else TYPE), (name.removeprefix("_"), ARRAY)):
        if item := of.find_object(TYPE_CLASSES, where, plain) or of.find_composite(where, plain):
            return oid(item.id, part)
    extension = EXTENSION_OF_TYPE.get(name.removeprefix("_"))
    if extension is not None and is_in_reach(of, extension, schemas[-1:]):
        return oid_of_name(name + "[]" * text.strip().endswith("[]"))
    return number if number in NAMED_ALONE else None  # a user's type may have such a name


def oid_of_type(text: str) -> int:
    """Raises UndefinedObject if the text names no type."""
    if (number := 0 if text == "-" else find_type(text)) is None:
        require_schema_of(text)
        raise UndefinedObject(f'type "{text}" does not exist')
    return number


def type_name(of: Catalog, number: int, modifier: int | None = None) -> str:
    """PostgreSQL's format_type()."""
    item = user_type(of, number)
    if item is None:
        name = format_type(number, modifier) or ""
        return schema_prefix(of, EXTENSION_OF_TYPE.get(name.removesuffix("[]").partition("(")[0], "")) + name
    return name_of(of, item) + "[]" * bool(id_of(number, ARRAY))


def declared_oid(type_: Type, domain: int | None) -> int:
    """The type of a column or parameter, which may be a domain."""
    return type_oid(type_) if domain is None else oid(domain, TYPE)


def type_text(of: Catalog, type_: Type, domain: int | None = None, *, is_sized: bool = True) -> str:
    """Returns the name of a type as SQL writes it. `is_sized`: with its length or precision."""
    return type_name(of, declared_oid(type_, domain), type_modifier(type_) if is_sized else -1)


def function(number: int) -> Function | None:
    item = catalog().get(local_id(number))
    return item if isinstance(item, Function) else None
