"""CREATE, ALTER and DROP of functions and procedures. functions.py and routines.py run them."""
from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Any

from phantomdb.core._ext.dataclass import replace
from phantomdb.core.catalog import names as catalog_names
from phantomdb.core.catalog import triggers
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Function, FunctionParameter, Table, View
from phantomdb.core.catalog.work import Change
from phantomdb.core.query.errors import (
    AmbiguousFunction, DuplicateFunction, FeatureNotSupported, InvalidFunctionDefinition, QueryError, SyntaxFailure,
    UndefinedFunction, WrongObjectType,
)
from phantomdb.core.values import TEXT, VOID, Type
from phantomdb.frontends.sql import definitions_expressions as x
from phantomdb.frontends.sql.block_statements import BlockReader
from phantomdb.frontends.sql.datatypes import name_of_type, type_of
from phantomdb.frontends.sql.definitions_nodes import QualifiedName, Written, only, option_text, options
from phantomdb.frontends.sql.definitions_steps import Work
from phantomdb.frontends.sql.function_blocks import as_query
from phantomdb.frontends.sql.functions import body_of, check_body, functions_named
from phantomdb.frontends.sql.names import Names
from phantomdb.frontends.sql.parse import Node, names_of, split

_NO_EFFECT = {"volatility", "parallel", "cost", "rows", "leakproof", "security", "support", "window"}


def bind_create_function(work: Work, node: Node) -> None:
    """CreateFunctionStmt."""
    only(work, node, "is_procedure", "replace", "funcname", "parameters", "returnType", "options", "sql_body")
    is_procedure = "is_procedure" in node
    settings = options(node.get("options", ()))
    if "language" not in settings and "sql_body" not in node:
        raise InvalidFunctionDefinition("no language specified")
    language = option_text(settings.pop("language")).lower() if "language" in settings else "sql"
    name = QualifiedName.joined(names_of(node["funcname"]))
    if language == "plpgsql" and "returnType" in node and name_of_type(node["returnType"]) == "trigger":
        text = _body(work, node, settings)
        BlockReader(text).whole()
        function = Function(0, work.names.creation_schema(name.schema).id, catalog_names.checked(name.name), (), TEXT,
                            text, is_trigger=True)
        work.add(lambda catalog: _create(catalog, function, "replace" in node, work))
        return
    if language not in ("sql", "plpgsql"):
        raise FeatureNotSupported(f"functions in LANGUAGE {language} are not supported; use LANGUAGE sql with one "
                                  "SELECT as the body, or LANGUAGE plpgsql for simple functions")
    parameters, columns = _parameters(work, node)
    has_outputs = bool(columns)
    result, columns, is_set = (VOID, columns, False) if is_procedure else _result(work.names, node, columns)
    text, block = _body(work, node, settings), ""
    if language == "plpgsql":
        text, block = "" if is_procedure else _as_query(text, result, is_set), text
    elif result == VOID or not _is_query(text):
        text, block = "", _as_block(text, result == VOID)
    if block:
        BlockReader(block).whole()
    volatility = option_text(settings["volatility"]) if "volatility" in settings else "volatile"
    is_strict = "strict" in settings and option_text(settings.pop("strict")).lower() in ("true", "t", "1")
    for option in settings:
        if option not in _NO_EFFECT:
            raise FeatureNotSupported(f"{option.upper()} of CREATE FUNCTION is not supported")
    function = Function(0, work.names.creation_schema(name.schema).id, catalog_names.checked(name.name), parameters,
                        result, text, columns, is_set, is_strict, block=block, is_procedure=is_procedure,
                        volatility=volatility, has_outputs=has_outputs)
    if block and text and not _can_be_query(work, function):
        function = replace(function, text="")
    if work.queries.checks_functions and not block:
        check_body(work.queries, function)
    work.add(lambda catalog: _create(catalog, function, "replace" in node, work))


def _as_query(text: str, result: Type, is_set: bool) -> str:
    """The query that computes the result of a PL/pgSQL block; "": the block does more than one query can."""
    with suppress(FeatureNotSupported, SyntaxFailure):
        query = as_query(text, result, is_set)
        body_of(query)
        return query
    return ""


def _can_be_query(work: Work, function: Function) -> bool:
    """Whether the function can run as a query. It cannot if it calls itself, or has variables of a table's type, for
    example."""
    try:
        check_body(work.queries, function)
    except QueryError:
        return False
    return True


def _is_query(text: str) -> bool:
    statements = split(text)
    return len(statements) == 1 and statements[0].kind == "SelectStmt" and not statements[0].is_select_into


def _as_block(text: str, is_void: bool) -> str:
    """The statements of LANGUAGE sql as a block in PL/pgSQL: the last one gives the result."""
    parts, statements = list[str](), split(text)
    for number, statement in enumerate(statements, 1):
        if number == len(statements) and not is_void:
            parts.append(f"RETURN QUERY {statement.text}")
        else:
            is_query = statement.kind == "SelectStmt"
            parts.append(f"PERFORM * FROM ({statement.text}) AS _" if is_query else statement.text)
    return f"BEGIN {' '.join([f'{part};' for part in parts])} RETURN; END"


def bind_alter_function(work: Work, node: Node) -> None:
    """AlterFunctionStmt: IMMUTABLE, STRICT and so on."""
    function = find_function(work, node["func"])
    assert function is not None
    changes = dict[str, Any]()
    for name, option in options(node["actions"]).items():
        if name == "volatility":
            changes["volatility"] = option_text(option)
        elif name == "strict":
            changes["is_strict"] = option_text(option).lower() in ("true", "t", "1")
        elif name not in _NO_EFFECT:
            raise FeatureNotSupported(f"{name.upper()} of ALTER FUNCTION is not supported")
    work.add(lambda catalog: Change(catalog.with_object(replace(function, **changes))))


def _create(catalog: Catalog, function: Function, may_replace: bool, work: Work) -> Change:
    old = next((item for item in catalog.functions(function.schema, function.name)
                if item.signature == function.signature), None)
    if old is None:
        stored = replace(function, id=catalog.new_id())
        return Change(catalog.with_object(stored), created=stored.id)
    if not may_replace:
        raise DuplicateFunction(f'function "{function.name}" already exists with same argument types')
    if old.is_procedure is not function.is_procedure:
        raise WrongObjectType(f'cannot change routine kind: "{function.name}" is a '
                              f"{'procedure' if old.is_procedure else 'function'}")
    if (old.result, old.columns, old.is_set, old.is_trigger) != (
            function.result, function.columns, function.is_set, function.is_trigger):
        raise InvalidFunctionDefinition("cannot change return type of existing function; drop it first")
    stored = replace(function, id=old.id)
    catalog = catalog.with_object(stored)
    if function.is_trigger:
        from phantomdb.frontends.sql.triggers import with_function
        catalog = triggers.with_steps_anew(catalog, stored, lambda table, function, trigger: with_function(
            work.queries, table, function, trigger))
    return Change(catalog)


def _parameters(work: Work, node: Node) -> tuple[tuple[FunctionParameter, ...], tuple[tuple[str, Type], ...]]:
    """(input parameters, columns of the result that OUT and TABLE name)"""
    taken: list[FunctionParameter] = []
    returned: list[tuple[str, Type]] = []
    for item in node.get("parameters", ()):
        body = item["FunctionParameter"]
        mode, name = body["mode"].removeprefix("FUNC_PARAM_"), body.get("name", "")
        if mode == "VARIADIC":
            raise FeatureNotSupported("VARIADIC parameters are not supported")
        type_ = type_of(body["argType"], work.names)
        if mode in ("OUT", "INOUT", "TABLE"):
            returned.append((name or f"column{len(returned) + 1}", type_))
        if mode == "TABLE" or (mode == "OUT" and "is_procedure" not in node):
            continue
        default = None
        if "defexpr" in body:
            written = Written(body["defexpr"], "")
            default = x.default(work.queries, written, type_, name, x.Columns("", ()))
        elif taken and taken[-1].default is not None:
            raise InvalidFunctionDefinition("input parameters after one with a default value must also have defaults")
        if name and any(parameter.name == name for parameter in taken):
            raise InvalidFunctionDefinition(f'parameter name "{name}" used more than once')
        taken.append(FunctionParameter(name, type_, default))
    return tuple(taken), tuple(returned)


def _result(names: Names, node: Node, columns: tuple[tuple[str, Type], ...]
            ) -> tuple[Type, tuple[tuple[str, Type], ...], bool]:
    """(type, columns, whether it gives any number of rows)"""
    returned = node.get("returnType")
    is_set = bool(returned and returned.get("setof"))
    if columns:
        return columns[0][1], columns, is_set
    if returned is None:
        raise InvalidFunctionDefinition("function result type must be specified")
    path = names_of(returned["names"])
    if name_of_type(returned) == "void":
        return VOID, (), False
    if name_of_type(returned) in ("trigger", "record"):
        raise FeatureNotSupported(f"functions that return {path[-1]} are not supported",
                                  position=returned.get("location"))
    relation = names.find(path[-1], path[-2] if len(path) == 2 and path[0] != "pg_catalog" else "")
    if isinstance(relation, Table | View) and path[0] != "pg_catalog":
        shown = tuple([(column.name, column.type) for column in relation.columns]) if isinstance(relation, Table) else \
            tuple(zip(relation.column_names, relation.column_types, strict=True))
        return shown[0][1], shown, is_set
    return type_of({name: value for name, value in returned.items() if name != "setof"}, names), (), is_set


def _body(work: Work, node: Node, settings: dict[str, Node]) -> str:
    """The text of AS, or the expression of RETURN as a query."""
    if "as" in settings:
        if "sql_body" in node:
            raise SyntaxFailure("conflicting or redundant options")
        return "".join(names_of(settings.pop("as")["arg"]["List"]["items"])).strip().rstrip(";")
    if "sql_body" not in node:
        raise InvalidFunctionDefinition("no function body specified")
    if "ReturnStmt" not in node["sql_body"]:
        raise FeatureNotSupported("BEGIN ATOMIC is not supported; write the body as a text behind AS")
    start = next(stop for text, _, stop in work.statement.tokens if text.upper() == "RETURN")
    return f"SELECT {work.statement.between(start)}"


# -------------------------------------------------------------------- DROP

def drop_functions(work: Work, nodes: list[Node], if_exists: bool, cascade: bool, kind: str = "") -> None:
    """`kind`: "function" or "procedure"; "": any."""
    for node in nodes:
        if (function := find_function(work, node["ObjectWithArgs"], if_exists, kind)) is not None:
            work.add(partial(triggers.drop_function, function=function.id, cascade=cascade))


def find_function(work: Work, body: Node, if_exists: bool = False, kind: str = "") -> Function | None:
    """The function that an ObjectWithArgs names. UndefinedFunction, AmbiguousFunction: several have the name."""
    path = names_of(body["objname"])
    functions = functions_named(work.names, path) if work.names.has_schema(path) or not if_exists else []
    shown = ".".join(path)
    if kind:
        functions = [item for item in functions if item.is_procedure is (kind == "procedure")]
    if not body.get("args_unspecified"):
        types = [str(type_of(item["TypeName"], work.names)) for item in body.get("objargs", ())]
        functions = [item for item in functions if [str(parameter.type) for parameter in item.parameters] == types]
        shown += f"({', '.join(types)})"
    if len(functions) > 1:
        raise AmbiguousFunction(f'function name "{shown}" is not unique; add the types of its arguments')
    if functions:
        return functions[0]
    if not if_exists:
        raise UndefinedFunction(f"{kind or 'function'} {shown} does not exist")
    work.notice(f"{kind or 'function'} {shown} does not exist, skipping")
    return None
