"""Functions by which clients read the catalog: definitions as text, comments.

    pg_get_indexdef(oid)   pg_get_functiondef(oid)   obj_description(oid, 'pg_class')

They read the catalog of the statement (context.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from phantomdb.frontends.sql.functions.object_names import define as _define
from phantomdb.frontends.sql.functions.object_names import function_name
from phantomdb.frontends.sql.resolving.printer import shown_body
from phantomdb.frontends.sql.system import built_ins, definitions, lookup, oids, routines
from phantomdb.frontends.sql.system.expressions import expression_text
from phantomdb.frontends.sql.system.lookup import catalog as _catalog
from phantomdb.frontends.sql.system.lookup import relation as _relation
from phantomdb.frontends.sql.system.lookup import relation_oid as _regclass
from phantomdb.frontends.sql.system.table import changes_of
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.kinds import describe
from phantomdb.query.catalog.objects import Database, Function, IndexColumn, RoleDefinition, Table, View
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.catalog.partitions import bounds, tree
from phantomdb.query.catalog.views import is_updatable, shown_rows, view_below
from phantomdb.query.errors import DatatypeMismatch, UndefinedColumn, UndefinedTable
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Like, Overload, Volatility, register, scalar
from phantomdb.query.functions.text.quoting import KEYWORDS
from phantomdb.query.types import user_oids
from phantomdb.query.values import BIGINT, BOOL, INT, NAME, TEXT, Composite, Type, array
from phantomdb.query.values import OID as _OID

# -------------------------------------------------------------------- definitions as text


def _table(number: int) -> Table | None:
    return lookup.directory().table(user_oids.id_of(number))


def _expression(text: str, relation: int, is_pretty: bool = False) -> str:
    """pg_get_expr(). The system tables hold expressions as text already, so only the pretty text is left to make."""
    table = _table(relation) if is_pretty else None
    for stored in () if table is None else definitions.expressions_of(table):
        if table is not None and expression_text(_catalog(), table, stored) == text:
            return expression_text(_catalog(), table, stored, is_pretty=True)
    return text


def _index_definition(number: int, column: int = 0, is_pretty: bool = False) -> str | None:
    if (entry := lookup.directory().index(number)) is None:
        return None
    if column == 0:
        return definitions.index_definition(_catalog(), entry.table, entry.index, is_pretty=is_pretty)
    parts = (*entry.index.columns, *map(IndexColumn, entry.index.included))
    return (
        definitions.index_part(_catalog(), entry.table, parts[column - 1], is_pretty=is_pretty)
        if (0 < column <= len(parts))
        else ""
    )


def _constraint_definition(number: int, is_pretty: bool = False) -> str | None:
    constraint = lookup.directory().constraint(number)
    return (
        None if constraint is None else definitions.constraint_definition(_catalog(), constraint, is_pretty=is_pretty)
    )


def _trigger_definition(number: int, is_pretty: bool = False) -> str | None:
    entry = lookup.directory().trigger(number)
    return (
        None
        if entry is None
        else definitions.trigger_definition(_catalog(), entry.table, entry.trigger, is_pretty=is_pretty)
    )


def _view_definition(view: int | str, _is_pretty_or_width: bool | int = False) -> str | None:
    relation = _relation(_regclass(view) if isinstance(view, str) else view)
    query = relation.materialized if isinstance(relation, Table) else relation
    return (
        definitions.view_definition(_catalog(), query) if isinstance(query, View) and query.partition is None else None
    )


def _rule_definition(number: int, _is_pretty: bool = False) -> str | None:
    query = _view_definition(number)
    return query and f'CREATE RULE "_RETURN" AS\n    ON SELECT TO {lookup.relation_name(number)} DO INSTEAD {query}'


def _partition_key(number: int) -> str | None:
    table = _table(number)
    if table is None or table.partitioning is None:
        return None
    return definitions.partition_key(_catalog(), table, table.partitioning)


def _partition_condition(number: int) -> str | None:
    table = _table(number)
    if table is None or tree.partition_of(_catalog(), table.id) is None:
        return None
    return definitions.partition_condition(_catalog(), table, bounds.condition_of(_catalog(), table.id))


def _serial_sequence(table_name: str, column_name: str) -> str | None:
    from phantomdb.frontends.sql.system.pg.relations import has_attribute

    catalog, number = _catalog(), _regclass(table_name)
    if not has_attribute(lookup.directory(), number, column_name):
        raise UndefinedColumn(f'column "{column_name}" of relation "{table_name}" does not exist')
    if (table := _table(number)) is None or (column := table.column(column_name)) is None:
        return None
    return next(
        (
            lookup.with_schema(catalog, sequence.schema, sequence.name)
            for sequence in catalog.owned_sequences(table.id)
            if sequence.owner == (table.id, column.id)
        ),
        None,
    )


def _of_function(
    text_of: Callable[[Catalog, Function], str | None],
    of_built_in: Callable[[built_ins.BuiltIn], str] | None,
    number: int,
) -> str | None:
    if (function := lookup.function(number)) is not None:
        return text_of(_catalog(), function)
    item = of_built_in and built_ins.with_oid(lookup.directory(), number)
    return of_built_in(item) if of_built_in and item else None


def _built_in_parameters(item: built_ins.BuiltIn) -> str:
    written = [lookup.type_name(_catalog(), type_) for type_ in item.arguments]
    if item.overload is not None:
        written[-1:] = ["VARIADIC " * item.overload.is_variadic + last for last in written[-1:]]
        columns = built_ins.result_columns(item.overload)
        written += [f"OUT {name} {lookup.type_name(_catalog(), type_)}" for name, type_ in columns]
    return ", ".join(written)


def _built_in_result(item: built_ins.BuiltIn) -> str:
    is_set = item.overload is not None and item.overload.kind is FunctionKind.TABLE
    return "SETOF " * is_set + lookup.type_name(_catalog(), item.result)


_define("pg_get_expr", (TEXT, _OID, BOOL), TEXT, _expression, "an expression as text", optional=1)
_define(
    "pg_get_indexdef",
    (_OID, INT, BOOL),
    TEXT,
    _index_definition,
    "the CREATE INDEX statement, or one of its columns",
    optional=2,
)
for _name, _python, _what in (
    ("constraint", _constraint_definition, "the definition of a constraint in SQL"),
    ("trigger", _trigger_definition, "the CREATE TRIGGER statement"),
    ("rule", _rule_definition, "the query of a view as a rule"),
    ("view", _view_definition, "the query of a view"),
):
    _define(f"pg_get_{_name}def", (_OID, BOOL), TEXT, _python, _what, optional=1)
_define("pg_get_viewdef", (TEXT, BOOL), TEXT, _view_definition, "the query of a view", optional=1)
_define("pg_get_viewdef", (_OID, INT), TEXT, _view_definition, "the query of a view")
_define("pg_get_partkeydef", (_OID,), TEXT, _partition_key, "what follows PARTITION BY")
_define("pg_get_partition_constraintdef", (_OID,), TEXT, _partition_condition, "the condition for a partition's rows")
_define("pg_get_serial_sequence", (TEXT, TEXT), TEXT, _serial_sequence, "the sequence that a column owns")
for _name, _of, _what in (
    ("def", partial(_of_function, routines.definition, None), "the CREATE FUNCTION statement"),
    (
        "_arguments",
        partial(_of_function, routines.arguments_text, _built_in_parameters),
        "the parameters of a function",
    ),
    (
        "_identity_arguments",
        partial(_of_function, partial(routines.arguments_text, has_defaults=False), _built_in_parameters),
        "the parameters without their defaults",
    ),
    ("_result", partial(_of_function, routines.result_text, _built_in_result), "what follows RETURNS"),
    (
        "_sqlbody",
        partial(_of_function, shown_body, None),
        "BEGIN ATOMIC or RETURN; NULL for a body in quotes",
    ),
):
    _define(f"pg_get_function{_name}", (_OID,), TEXT, _of, _what)
for _name in ("pg_get_statisticsobjdef", "pg_get_statisticsobjdef_columns"):
    _define(_name, (_OID,), TEXT, lambda _number: None, "NULL: there are no such objects")
_define("pg_tablespace_location", (_OID,), TEXT, lambda _number: "", "empty, as for PostgreSQL's default tablespace")


def _argument_default(number: int, position: int) -> str | None:
    function = lookup.function(number)
    found = routines.parameters(function)[max(position, 1) - 1 : max(position, 0)] if function else []
    return routines.default_text(_catalog(), function, found[0]) if function and found else None


_define("pg_get_function_arg_default", (_OID, INT), TEXT, _argument_default, "the default of a function's parameter")


# -------------------------------------------------------------------- what can be changed

_EVENTS = {"UPDATE": 4, "INSERT": 8, "DELETE": 16}  # their bits


def _events(number: int, with_triggers: bool, column: int | None = None) -> int:
    """The changes that a relation takes; with `column`, those that may assign to it."""
    item = _table(number) or _relation(number)
    if not isinstance(item, View):
        return sum(_EVENTS.values()) * (isinstance(item, Table) and item.materialized is None)
    events = sum(bit for name, bit in _EVENTS.items() if with_triggers and item.has_trigger_instead(name))
    if not is_updatable(item.query):
        return events
    rows = shown_rows(item)
    stored = {scanned.column for scanned in rows.scan.columns}
    shown = rows.columns if column is None else rows.columns[column - 1 : column]
    below = _events(
        user_oids.oid((view_below(_catalog(), item) or _catalog().table(rows.scan.table)).id), with_triggers
    )
    return events | (below if any(value in stored for value in shown) else below & _EVENTS["DELETE"])


def _is_updatable_column(number: int, column: int, with_triggers: bool) -> bool:
    needed = _EVENTS["UPDATE"] | _EVENTS["DELETE"]
    return column > 0 and _events(number, with_triggers, column) & needed == needed


_define("pg_relation_is_updatable", (_OID, BOOL), INT, _events, "the sum of 4 for UPDATE, 8 for INSERT, 16 for DELETE")
_define(
    "pg_column_is_updatable", (_OID, INT, BOOL), BOOL, _is_updatable_column, "whether UPDATE can assign to a column"
)


# -------------------------------------------------------------------- comments


def _comment(number: int, system_table: str = "", column: int = 0) -> str | None:
    from phantomdb.frontends.sql.system.pg.dependencies import comments

    by_object = comments(lookup.directory(), number)
    tables = [oids.SYSTEM_TABLES.get(system_table, 0)] if system_table else oids.SYSTEM_TABLES.values()
    return next(filter(None, (by_object.get((table, number, column)) for table in tables)), None)


def _shared_comment(number: int, system_table: str) -> str | None:
    item = _catalog().get(user_oids.id_of(number))
    is_meant = system_table == ("pg_database" if isinstance(item, Database) else "pg_authid")
    return item.comment or None if is_meant and isinstance(item, Database | RoleDefinition) else None


_define("obj_description", (_OID, TEXT), TEXT, _comment, "the comment on an object", optional=1)
_define(
    "col_description",
    (_OID, INT),
    TEXT,
    lambda number, column: _comment(number, "pg_class", column),
    "the comment on a column",
)
_define("shobj_description", (_OID, TEXT), TEXT, _shared_comment, "the comment on a database or role")


# -------------------------------------------------------------------- what else drivers and dumps call


def _rows(
    name: str, arguments: tuple[Type | Like, ...], python: Callable[..., object], summary: str, **more: Any
) -> None:
    register(Overload(name, FunctionKind.TABLE, arguments, TEXT, python, summary=summary, **more))


def _description(system_table: int, number: int, column: int) -> str | None:
    from phantomdb.frontends.sql.system.pg.database import installed
    from phantomdb.frontends.sql.system.pg.dependencies import object_at

    catalog, directory = _catalog(), lookup.directory()
    kind = next((name for name, other in oids.SYSTEM_TABLES.items() if other == system_table), "")
    item = catalog.get(lookup.local_id(number))
    if kind == "pg_class" and isinstance(item, Table) and column:
        return next((f"column {part.name} of {describe(item)}" for part in item.columns if part.id == column), None)
    if kind != "pg_type" and (whole := object_at(catalog, system_table, number)) is not None:
        return describe(whole)
    if kind == "pg_class" and isinstance(item, Composite):
        return f"composite type {item.name}"
    if kind == "pg_proc" and built_ins.with_oid(directory, number):
        return f"function {function_name(number, has_types=True)}"
    if kind == "pg_extension":
        return next((f"extension {name}" for name, other in installed(directory).items() if other.oid == number), None)
    if kind == "pg_constraint" and (constraint := directory.constraint(number)):
        return f"constraint {constraint.name} on {describe(constraint.owner)}"
    if kind == "pg_trigger" and (entry := directory.trigger(number)):
        return f"trigger {entry.trigger.name} on {describe(entry.table)}"
    if kind == "pg_attrdef" and (default := directory.default(number)):
        return f"default value for column {default[1].name} of {describe(default[0])}"
    if kind == "pg_rewrite" and item is not None:
        return f"rule _RETURN on {describe(item)}"
    if kind == "pg_language":
        return next((f"language {name}" for name, other in oids.LANGUAGES.items() if other == number), None)
    return {
        "pg_class": f"index {lookup.relation_name(number)}",
        "pg_type": f"type {lookup.local_type_name(number)}",
        "pg_namespace": f"schema {lookup.schema_name(number)}",
    }.get(kind)


def _keywords() -> Iterator[tuple[str, str, str]]:
    meanings = {
        "C": "unreserved (cannot be function or type name)",
        "T": "reserved (can be function or type name)",
        "R": "reserved",
    }
    return ((word, kind, meanings[kind]) for word, kind in sorted(KEYWORDS.items()))


_rows(
    "pg_get_keywords",
    (),
    _keywords,
    "the words that need quotes as names",
    columns=(("word", TEXT), ("catcode", Type(TEXT.kind, name="char")), ("catdesc", TEXT)),
)
_rows(
    "pg_options_to_table",
    (array(TEXT),),
    lambda options: [option.partition("=")[::2] for option in options],
    "a row for each name=value",
    columns=(("option_name", TEXT), ("option_value", TEXT)),
)
_define(
    "pg_relation_is_publishable",
    (_OID,),
    BOOL,
    lambda number: _table(number) is not None,
    "whether the relation is a table",
)
_define("pg_describe_object", (_OID, _OID, INT), TEXT, _description, "the kind and the name of an object")
_define(
    "pg_my_temp_schema",
    (),
    _OID,
    lambda: lookup.find_schema("pg_temp") or 0,
    "the schema of the session's temporary objects, or 0",
)
_define("pg_encoding_max_length", (INT,), INT, {6: 4}.get, "the most bytes of a character in an encoding")
_define("pg_get_replica_identity_index", (_OID,), _OID, lambda _number: None, "NULL: the primary key identifies a row")
_define(
    "age",
    (BIGINT,),
    INT,
    lambda xmin: max(0, min(changes_of(_catalog()) - xmin, 2**31 - 1)),
    "the number of changes of the catalog since this xmin of a system table",
)
_define("pg_encoding_to_char", (INT,), NAME, lambda number: "UTF8" if number == 6 else "", "the name of an encoding")
_define(
    "pg_char_to_encoding",
    (TEXT,),
    INT,
    lambda name: 6 if name.upper() in ("UTF8", "UTF-8") else -1,
    "the number of an encoding",
)


# -------------------------------------------------------------------- sequences by id


def _sequence_name(oid: int) -> str:
    sequence = _relation(oid)
    if not isinstance(sequence, SequenceObject):
        raise UndefinedTable(f"sequence {oid} does not exist")
    return lookup.with_schema(_catalog(), sequence.schema, sequence.name)


def _last_value(oid: int) -> int | None:
    from phantomdb.frontends.sql.system.pg.views import last_value

    if not isinstance(sequence := _relation(oid), SequenceObject):
        raise UndefinedTable(f"sequence {oid} does not exist")
    return last_value(_catalog(), sequence)


scalar(
    "pg_sequence_last_value",
    (_OID,),
    BIGINT,
    _last_value,
    None,
    "the last number that a sequence has given, or NULL",
    volatility=Volatility.VOLATILE,
)


def _by_name(function: str, sequence: object, *more: object) -> int:
    if not isinstance(sequence, int | str):  # setval() takes any type
        raise DatatypeMismatch("a sequence is given by its name or its oid")
    name = sequence if isinstance(sequence, str) else _sequence_name(sequence)
    number: int = getattr(context.current().sequences, function)(name, *more)
    return number


scalar(
    "nextval",
    (_OID,),
    BIGINT,
    partial(_by_name, "next_value"),
    None,
    "the next number of a sequence",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_undoable=True,
    operation=Operation.NEXT_VALUE,
    names_relation=True,
)
scalar(
    "currval",
    (_OID,),
    BIGINT,
    partial(_by_name, "current_value"),
    None,
    "the last number that this session got from a sequence",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_undoable=True,
    names_relation=True,
)
# ANY: with (BIGINT, BIGINT) a name in quotes beside a number would be read as a number
scalar(
    "setval",
    (Like.ANY, BIGINT, BOOL),
    BIGINT,
    lambda oid, value, is_called=True: _by_name("set_value", oid, value, is_called),
    None,
    "sets the current number of a sequence",
    optional=1,
    volatility=Volatility.VOLATILE,
    names_relation=True,
)
