"""Between the names and the oids of objects: regclass and its like, format_type(), and whether a name alone finds one.

A cast to regclass calls the function of that name twice: from the text to the oid, and from the oid to the name.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from phantomdb.frontends.sql.system import built_ins, lookup, oids, routines
from phantomdb.frontends.sql.system.collations import built_in_collation, collation_oid
from phantomdb.frontends.sql.system.types import LISTED_TYPES
from phantomdb.query._ext.values import read_int
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.extensions import ALWAYS_THERE
from phantomdb.query.catalog.objects import Function, Operator
from phantomdb.query.errors import AmbiguousFunction, UndefinedFunction, UndefinedObject
from phantomdb.query.functions.properties import Source
from phantomdb.query.functions.registry import Pattern, Volatility, scalar
from phantomdb.query.functions.text.quoting import parse_ident, quote_ident
from phantomdb.query.types import Collation, user_oids
from phantomdb.query.values import BOOL, INT, OID, TEXT, Kind, Type, array


def define(
    name: str, arguments: tuple[Pattern, ...], result: Type, python: Callable[..., object], summary: str, **more: Any
) -> None:
    """A function that reads the catalog."""
    scalar(name, arguments, result, python, None, summary, volatility=Volatility.STABLE, **more)


# -------------------------------------------------------------------- functions


def _is_reached(catalog: Catalog, item: built_ins.BuiltIn, schemas: list[str]) -> bool:
    if schemas in ([], ["pg_catalog"]) and item.extension in ("", *ALWAYS_THERE):
        return True
    return lookup.is_in_reach(catalog, item.extension, schemas)


def _functions(text: str) -> list[int]:
    """The oids of the functions with this name, and with the types in parentheses if there are any."""
    written, has_types, rest = text.partition("(")
    *schemas, name = parse_ident(written.strip())
    catalog = lookup.catalog()
    found = [
        (user_oids.oid(item.id), routines.argument_oids(item))
        for schema in lookup.path(catalog, schemas)
        for item in catalog.functions(schema, name)
    ]
    found = found or [
        (number, item.arguments)
        for number, item in built_ins.with_name(lookup.directory(), name).items()
        if _is_reached(catalog, item, schemas)
    ]
    types = [lookup.oid_of_type(part) for part in rest.strip().removesuffix(")").split(",") if part.strip()]
    return [number for number, arguments in found if not has_types or arguments == types]


def _find_function(text: str) -> int | None:
    if text.isdecimal() or text == "-":
        return read_int(64, text.replace("-", "0"))
    found = _functions(text)
    return found[0] if len(found) == 1 else None


def function_oid(text: str) -> int:
    """Raises UndefinedFunction if the text names none, and AmbiguousFunction if it names several."""
    if (number := _find_function(text)) is not None:
        return number
    if _functions(text):
        raise AmbiguousFunction(f'more than one function named "{text}"')
    lookup.require_schema_of(text.partition("(")[0])
    raise UndefinedFunction(f'function "{text}" does not exist')


def function_name(number: int, *, has_types: bool) -> str:
    if number == 0:
        return "-"
    catalog = lookup.catalog()
    if (function := lookup.function(number)) is not None:
        name, types = lookup.name_of(catalog, function), routines.argument_oids(function)
    elif (item := built_ins.with_oid(lookup.directory(), number)) is not None:
        schema = lookup.schema_prefix(catalog, item.extension)
        name, types = schema + quote_ident(item.name), item.arguments
    else:
        return str(number)
    return name + f"({','.join(lookup.type_name(catalog, type_) for type_ in types)})" * has_types


# -------------------------------------------------------------------- operators and collations


def _all_operators() -> dict[int, built_ins.BuiltIn]:
    from phantomdb.frontends.sql.system.pg.operators import operators

    return {number: item for number, (item, _) in operators().items()}


def _with_oids(operator: Operator) -> built_ins.BuiltIn:
    from phantomdb.frontends.sql.system.pg.operators import with_oids

    return with_oids(lookup.catalog(), operator)


def _reached_operators(name: str, schemas: list[str]) -> dict[tuple[int, ...], int]:
    """The oids of users' operators, by those of their operands' types. An earlier schema hides a later one."""
    catalog = lookup.catalog()
    operators = [item for schema in lookup.path(catalog, schemas) for item in catalog.operators(schema, name)]
    return {tuple(_with_oids(item).arguments): user_oids.oid(item.id) for item in reversed(operators)}


def _is_visible_operator(number: int) -> bool:
    item = lookup.catalog().get(lookup.local_id(number))
    return not isinstance(item, Operator) or number in _reached_operators(item.name, []).values()


def _operators(text: str) -> list[int]:
    """As _functions(). NONE stands for the left operand that a prefix operator lacks."""
    written, has_types, rest = text.partition("(")
    schema, _, name = written.strip().rpartition(".")
    schemas = parse_ident(schema) if schema else []
    operands = [part for part in rest.strip().removesuffix(")").split(",") if part.strip().upper() not in ("", "NONE")]
    types, catalog = list(map(lookup.oid_of_type, operands)), lookup.catalog()
    own = _reached_operators(name, schemas)
    return [number for taken, number in own.items() if not has_types or list(taken) == types] + [
        number
        for number, item in _all_operators().items()
        if item.name == name and (not has_types or item.arguments == types) and _is_reached(catalog, item, schemas)
    ]


def _find_operator(text: str) -> int | None:
    found = [read_int(64, text)] if text.isdecimal() else _operators(text)
    return found[0] if len(found) == 1 else None


def _operator_oid(text: str) -> int:
    if (number := _find_operator(text)) is not None:
        return number
    if _operators(text):
        raise AmbiguousFunction(f"more than one operator named {text}")
    lookup.require_schema("" if "(" in text else text.rpartition(".")[0])
    raise UndefinedFunction(f"operator does not exist: {text}")


def _operator_name(number: int, *, has_types: bool) -> str:
    catalog, by_oid = lookup.catalog(), _all_operators()
    if isinstance(own := catalog.get(lookup.local_id(number)), Operator):
        item = _with_oids(own)
        is_found = _is_visible_operator(number) if has_types else _find_operator(own.name) == number
        name = own.name if is_found else f"{quote_ident(catalog.schema_by_id(own.schema).name)}.{own.name}"
    elif number in by_oid:
        item = by_oid[number]
        name = lookup.schema_prefix(catalog, item.extension) + item.name
        name = name if has_types or item.extension or _find_operator(name) is not None else f"pg_catalog.{name}"
    else:
        return str(number)
    if not has_types:
        return name
    types = ["NONE", *[lookup.type_name(catalog, type_) for type_ in item.arguments]]
    return f"{name}({','.join(types[-2:])})"


def _find_collation(text: str) -> int | None:
    if text.isdecimal():
        return read_int(64, text)
    *schemas, name = parse_ident(text)
    catalog = lookup.catalog()
    found = built_in_collation(name) if schemas in ([], ["pg_catalog"]) else None
    found = found or catalog.find_object((Collation,), lookup.path(catalog, schemas[-1:]), name)
    return None if found is None else collation_oid(found)


def _collation_oid(text: str) -> int:
    if (number := _find_collation(text)) is None:
        lookup.require_schema_of(text)
        raise UndefinedObject(f'collation "{text}" does not exist')
    return number


def _collation_name(number: int) -> str:
    for item in (*filter(None, map(built_in_collation, oids.COLLATIONS)), *lookup.directory().collations):
        if collation_oid(item) == number:
            return lookup.name_of(lookup.catalog(), item) if item.id else quote_ident(item.name)
    return str(number or "-")


# -------------------------------------------------------------------- roles


def _roles() -> dict[str, int]:
    from phantomdb.frontends.sql import system
    from phantomdb.query import context

    rows = system.all_tables()["pg_catalog.pg_roles"].make(
        system.VirtualContext(lookup.catalog(), context.current().database, context.current().user)
    )
    return {row["rolname"]: row.get("oid", oids.OWNER) for row in rows}


def _find_role(text: str) -> int | None:
    return read_int(64, text) if text.isdecimal() else _roles().get(lookup.single_name(text))


def _role_oid(text: str) -> int:
    if (number := _find_role(text)) is None:
        raise UndefinedObject(f'role "{text}" does not exist')
    return number


def _role_name(number: int) -> str:
    return next((quote_ident(name) for name, other in _roles().items() if other == number), str(number or "-"))


def _format_type(number: int | None, modifier: int | None = None) -> str | None:
    return None if number is None else lookup.local_type_name(number, modifier)


def _name_of_type(number: int) -> str:
    """Unlike format_type(), regtype shows the oid if no type has it."""
    name = lookup.local_type_name(number)
    return str(number) if name == "???" else name


for _type_name, _what, _to_oid, _to_name, _find in (
    ("regclass", "relation", lookup.relation_oid, lookup.relation_name, lookup.find_relation),
    ("regtype", "type", lookup.oid_of_type, _name_of_type, lookup.find_type),
    ("regnamespace", "schema", lookup.schema_oid, lookup.schema_name, lookup.find_schema),
    ("regrole", "role", _role_oid, _role_name, _find_role),
    ("regproc", "function", function_oid, partial(function_name, has_types=False), _find_function),
    ("regprocedure", "function with its types", function_oid, partial(function_name, has_types=True), _find_function),
    ("regoper", "named operator", _operator_oid, partial(_operator_name, has_types=False), _find_operator),
    ("regoperator", "typed operator", _operator_oid, partial(_operator_name, has_types=True), _find_operator),
    ("regcollation", "collation", _collation_oid, _collation_name, _find_collation),
):
    _look_up = partial(define, _type_name, depends_on=Source.CATALOG)
    _look_up((TEXT,), OID, _to_oid, f"the oid of a {_what}", names_relation=_type_name == "regclass")
    _look_up((OID,), Type(Kind.TEXT, name=_type_name), _to_name, f"the name of a {_what}")
    define(f"to_{_type_name}", (TEXT,), OID, _find, f"a {_what} by its name, NULL if it does not exist")
define("format_type", (OID, INT), TEXT, _format_type, "the name of a type as SQL writes it", is_strict=False)
define(
    "oidvectortypes",
    (array(OID),),
    TEXT,
    lambda types: ", ".join(_format_type(number) or "" for number in types),
    "the names of the types in a list such as proargtypes",
)


# -------------------------------------------------------------------- visible


def _is_visible_relation(number: int) -> bool | None:
    catalog = lookup.catalog()
    if (item := lookup.relation(number) or catalog.composite(lookup.local_id(number))) is not None:
        return lookup.is_visible(catalog, item.schema, item.name)
    if (entry := lookup.directory().index(number)) is not None:
        return lookup.is_visible(catalog, entry.table.schema, entry.index.name)
    name = lookup.system_relations().get(number)
    return None if name is None else name.startswith("pg_catalog.")


def _is_visible_type(number: int) -> bool | None:
    item = lookup.local_type(number)
    return number in LISTED_TYPES or (
        None if item is None else lookup.is_visible(lookup.catalog(), item.schema, item.name)
    )


def _is_visible_function(number: int) -> bool:
    item: Function | None = lookup.function(number)
    return item is None or lookup.is_visible(lookup.catalog(), item.schema, item.signature)


define("pg_table_is_visible", (OID,), BOOL, _is_visible_relation, "whether its name alone finds a relation")
define("pg_operator_is_visible", (OID,), BOOL, _is_visible_operator, "whether its name alone finds an operator")
define("pg_type_is_visible", (OID,), BOOL, _is_visible_type, "whether its name alone finds a type")
define("pg_function_is_visible", (OID,), BOOL, _is_visible_function, "whether its name alone finds a function")
for _name in (
    "collation",
    "conversion",
    "opclass",
    "opfamily",
    "statistics_obj",
    "ts_config",
    "ts_dict",
    "ts_parser",
    "ts_template",
):
    define(f"pg_{_name}_is_visible", (OID,), BOOL, lambda _number: True, "true: all of this kind are in pg_catalog")
