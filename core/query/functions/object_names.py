"""Between the names and the oids of objects: regclass and its like, format_type(), and whether a name alone finds one.

A cast to regclass calls the function of that name twice: from the text to the oid, and from the oid to the name.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from phantomdb.core.catalog.extensions import ALWAYS_THERE
from phantomdb.core.catalog.objects import Function
from phantomdb.core.catalog.system import built_ins, lookup, oids, routines
from phantomdb.core.catalog.system.types import LISTED_TYPES
from phantomdb.core.errors.statements import AmbiguousFunction, UndefinedFunction, UndefinedObject
from phantomdb.core.functions.properties import Source
from phantomdb.core.functions.registry import Pattern, Volatility, scalar
from phantomdb.core.functions.text.quoting import parse_ident, quote_ident
from phantomdb.core.values import BOOL, INT, OID, TEXT, Kind, Type, array


def define(
    name: str, arguments: tuple[Pattern, ...], result: Type, python: Callable[..., Any], summary: str, **more: Any
) -> None:
    """A function that reads the catalog."""
    scalar(name, arguments, result, python, None, summary, volatility=Volatility.STABLE, **more)


# -------------------------------------------------------------------- functions


def _functions(text: str) -> list[int]:
    """The oids of the functions with this name, and with the types in parentheses if there are any."""
    written, has_types, rest = text.partition("(")
    *schemas, name = parse_ident(written.strip())
    catalog = lookup.catalog()
    found = [
        (oids.oid(item.id), routines.argument_oids(item))
        for schema in lookup.path(catalog, schemas)
        for item in catalog.functions(schema, name)
    ]
    is_system = schemas in ([], ["pg_catalog"])

    def is_reached(extension: str) -> bool:
        if is_system and extension in ("", *ALWAYS_THERE):
            return True
        return lookup.is_in_reach(catalog, extension, schemas)

    found = found or [
        (number, item.arguments)
        for number, item in built_ins.with_name(lookup.directory(), name).items()
        if is_reached(item.extension)
    ]
    types = [lookup.oid_of_type(part) for part in rest.strip().removesuffix(")").split(",") if part.strip()]
    return [number for number, arguments in found if not has_types or arguments == types]


def _find_function(text: str) -> int | None:
    if text.isdecimal() or text == "-":
        return int(text.replace("-", "0"))
    found = _functions(text)
    return found[0] if len(found) == 1 else None


def function_oid(text: str) -> int:
    """Raises UndefinedFunction if the text names none, and AmbiguousFunction if it names several."""
    if (number := _find_function(text)) is not None:
        return number
    if _functions(text):
        raise AmbiguousFunction(f'more than one function named "{text}"')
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


# -------------------------------------------------------------------- roles


def _roles() -> dict[str, int]:
    from phantomdb.core import context
    from phantomdb.core.catalog import system

    rows = system.all_tables()["pg_catalog.pg_roles"].make(
        system.VirtualContext(lookup.catalog(), context.current().database, context.current().user)
    )
    return {row["rolname"]: row.get("oid", oids.OWNER) for row in rows}


def _find_role(text: str) -> int | None:
    return int(text) if text.isdecimal() else _roles().get(parse_ident(text)[-1])


def _role_oid(text: str) -> int:
    if (number := _find_role(text)) is None:
        raise UndefinedObject(f'role "{text}" does not exist')
    return number


def _role_name(number: int) -> str:
    return next((quote_ident(name) for name, other in _roles().items() if other == number), str(number or "-"))


def _format_type(number: int | None, modifier: int | None = None) -> str | None:
    return None if number is None else lookup.type_name(lookup.catalog(), number, modifier)


for _form, _what, _to_oid, _to_name, _find in (
    ("regclass", "relation", lookup.relation_oid, lookup.relation_name, lookup.find_relation),
    ("regtype", "type", lookup.oid_of_type, _format_type, lookup.find_type),
    ("regnamespace", "schema", lookup.schema_oid, lookup.schema_name, lookup.find_schema),
    ("regrole", "role", _role_oid, _role_name, _find_role),
    ("regproc", "function", function_oid, partial(function_name, has_types=False), _find_function),
    ("regprocedure", "function with its types", function_oid, partial(function_name, has_types=True), _find_function),
):
    _look_up = partial(define, _form, depends_on=Source.CATALOG)
    _look_up((TEXT,), OID, _to_oid, f"the oid of a {_what}", names_relation=_form == "regclass")
    _look_up((OID,), Type(Kind.TEXT, name=_form), _to_name, f"the name of a {_what}")
    define(f"to_{_form}", (TEXT,), OID, _find, f"a {_what} by its name, NULL if it does not exist")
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
    if (item := lookup.relation(number) or catalog.composite(oids.id_of(number))) is not None:
        return lookup.is_visible(catalog, item.schema, item.name)
    entry = lookup.directory().index(number)
    return None if entry is None else lookup.is_visible(catalog, entry.table.schema, entry.index.name)


def _is_visible_type(number: int) -> bool | None:
    item = lookup.user_type(lookup.catalog(), number)
    return number in LISTED_TYPES or (
        None if item is None else lookup.is_visible(lookup.catalog(), item.schema, item.name)
    )


def _is_visible_function(number: int) -> bool:
    item: Function | None = lookup.function(number)
    return item is None or lookup.is_visible(lookup.catalog(), item.schema, item.signature)


define("pg_table_is_visible", (OID,), BOOL, _is_visible_relation, "whether its name alone finds a relation")
define("pg_type_is_visible", (OID,), BOOL, _is_visible_type, "whether its name alone finds a type")
define("pg_function_is_visible", (OID,), BOOL, _is_visible_function, "whether its name alone finds a function")
for _name in (
    "collation",
    "conversion",
    "opclass",
    "operator",
    "opfamily",
    "statistics_obj",
    "ts_config",
    "ts_dict",
    "ts_parser",
    "ts_template",
):
    define(f"pg_{_name}_is_visible", (OID,), BOOL, lambda _number: True, "true: all of this kind are in pg_catalog")
