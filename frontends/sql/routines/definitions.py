"""CREATE, ALTER and DROP of functions and procedures."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.datatypes import column_type, name_of_type, parameter_type
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written, only, option_flag, option_text
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.tables import is_in_temporary_schema, temporary_schema
from phantomdb.frontends.sql.resolving.bodies import with_body_resolved
from phantomdb.frontends.sql.routines.declarations import require_scalar
from phantomdb.frontends.sql.routines.embedded import unplaced
from phantomdb.frontends.sql.routines.inlining import inside, result_types
from phantomdb.frontends.sql.routines.overloads import functions_named, own_names
from phantomdb.frontends.sql.routines.replacing import with_replaced
from phantomdb.frontends.sql.routines.run import compiled
from phantomdb.frontends.sql.settings import stored_setting
from phantomdb.frontends.sql.syntax.parse import CHANGES, Statement, names_of, split
from phantomdb.query.basic_types.polymorphic import FAMILIES as POLYMORPHIC_FAMILIES
from phantomdb.query.basic_types.polymorphic import can_deduce, deduced, is_polymorphic, polymorphic, variadic_element
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.names import checked as checked_name
from phantomdb.query.catalog.objects import Function, FunctionParameter, StoredExpression
from phantomdb.query.catalog.signatures import Signature, current_type, signature_of
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    AmbiguousFunction,
    DatatypeMismatch,
    DuplicateAlias,
    DuplicateFunction,
    FeatureNotSupported,
    InsufficientPrivilege,
    InvalidFunctionDefinition,
    InvalidParameterValue,
    QueryError,
    SyntaxFailure,
    UndefinedFunction,
    UndefinedObject,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.state.notices import warning
from phantomdb.query.state.settings import checks_in
from phantomdb.query.values import (
    ANY,
    BIGINT,
    JSON_AS_JSONB,
    NULL,
    RECORD,
    REGCLASS,
    TEXT,
    VOID,
    Type,
    with_documents,
)
from phantomdb.query.values.numbers import read_float

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

KINDS = {
    "OBJECT_FUNCTION": "function",
    "OBJECT_PROCEDURE": "procedure",
    "OBJECT_AGGREGATE": "aggregate",
    "OBJECT_ROUTINE": "",
}
_NO_EFFECT = {"parallel", "leakproof", "support"}
_MODES = {"DEFAULT": "i", "IN": "i", "OUT": "o", "TABLE": "o", "INOUT": "b", "VARIADIC": "v"}
_PSEUDO_TYPES = {"any", "event_trigger", "internal"}


def bind_create_function(ddl: DdlContext, node: pg.CreateFunctionStmt) -> None:
    """Binds CREATE FUNCTION and CREATE PROCEDURE."""
    only(ddl, node, "is_procedure", "replace", "funcname", "parameters", "returnType", "options", "sql_body")
    name, options = (
        QualifiedName.joined(ddl.names, names_of(node["funcname"])),
        [item["DefElem"] for item in node.get("options", ())],
    )
    named = {option["defname"]: option for option in options}
    if len(named) - ("set" in named) != sum(option["defname"] != "set" for option in options):
        raise SyntaxFailure("conflicting or redundant options")
    if "language" not in named and "sql_body" not in node:
        raise InvalidFunctionDefinition("no language specified")
    language = option_text(named["language"]).lower() if "language" in named else "sql"
    if language in ("c", "internal"):  # install scripts catch this error, which hosted PostgreSQL gives, and do without
        raise InsufficientPrivilege(f"permission denied for language {language}: no role has it; use sql or plpgsql")
    if language not in ("sql", "plpgsql"):
        raise FeatureNotSupported(f"functions in LANGUAGE {language} are not supported; use sql or plpgsql")
    is_temporary = is_in_temporary_schema(ddl, name)
    schema = temporary_schema(ddl) if is_temporary else ddl.names.creation_schema(name.schema).id
    function = Function(
        0,
        schema,
        checked_name(name.name),
        (),
        VOID,
        _body(ddl, node, named),
        is_procedure="is_procedure" in node,
        language=language,
    )
    function = with_parameters(ddl, function, node.get("parameters", ()))
    function = with_generic_types(_with_result(ddl.names, function, node.get("returnType")))
    if "sql_body" in node and language != "sql":
        raise InvalidFunctionDefinition("inline SQL function body only valid for language SQL")
    if "sql_body" in node and any(is_polymorphic(parameter.type) for parameter in function.parameters):
        raise InvalidFunctionDefinition("SQL function with unquoted function body cannot have polymorphic arguments")
    function = _with_options(ddl, function, [item for item in options if item["defname"] not in ("as", "language")])
    ddl.add(partial(create_function, ddl=ddl, function=function, may_replace="replace" in node))


def _body(ddl: DdlContext, node: pg.CreateFunctionStmt, options: dict[str, pg.DefElem]) -> str:
    """Returns the text of AS, the statements of BEGIN ATOMIC, or the expression of RETURN as a query."""
    if "as" in options:
        if "sql_body" in node:
            raise InvalidFunctionDefinition("duplicate function body specified")
        text, *others = names_of(options["as"]["arg"]["List"]["items"])
        if others:
            raise InvalidFunctionDefinition("only one AS item is needed")
        return text
    if "sql_body" not in node:
        raise InvalidFunctionDefinition("no function body specified")
    if "ReturnStmt" not in node["sql_body"]:
        return _atomic_body(ddl.statement)
    start = next(stop for text, _, stop in ddl.statement.tokens if text.upper() == "RETURN")
    return f"SELECT {ddl.statement.between(start)}"


def _atomic_body(statement: Statement) -> str:
    """Returns the statements between BEGIN ATOMIC and END, in which RETURN becomes SELECT."""
    tokens = statement.tokens
    start = next(
        stop for (first, _, _), (second, _, stop) in pairwise(tokens) if f"{first} {second}".upper() == "BEGIN ATOMIC"
    )
    texts = []
    for inner in split(statement.between(start, tokens[-1][1])):
        if inner.word == "RETURN":
            texts.append(f"SELECT {inner.text[len(inner.word) :].lstrip()}")
        elif (inner.kind == "SelectStmt" and not inner.is_select_into) or inner.kind in CHANGES:
            texts.append(inner.text)
        else:
            raise FeatureNotSupported(f"{inner.word} is not supported in BEGIN ATOMIC")
    return ";\n".join(texts)


def declared_type(names: Names, type_name: pg.TypeName, *, is_of_aggregate: bool = False) -> tuple[Type, int | None]:
    """Returns the type of a parameter or result, and its domain."""
    name = name_of_type(type_name)
    if name in POLYMORPHIC_FAMILIES and "arrayBounds" not in type_name:
        return polymorphic(name), None
    if name == "record" and "arrayBounds" not in type_name:
        return RECORD, None
    if name == "any" and is_of_aggregate:
        return ANY, None
    if type_name.get("pct_type"):
        return column_type(names, names_of(type_name["names"]))
    if name in _PSEUDO_TYPES or name == "record":
        raise FeatureNotSupported(
            f"functions that take or return {name}{'[]' * ('arrayBounds' in type_name)} are not supported",
            position=type_name.get("location"),
        )
    return parameter_type({**type_name, "setof": False}, names)


def with_parameters(ddl: DdlContext, function: Function, nodes: Sequence[pg.Node]) -> Function:
    passed: list[FunctionParameter] = []
    outputs: list[tuple[str, Type, int | None]] = []
    modes, out_positions = "", []
    for item in nodes:
        body = item["FunctionParameter"]
        mode, name = _MODES[body["mode"].removeprefix("FUNC_PARAM_")], body.get("name", "")
        if mode == "o" and function.is_procedure:  # CALL passes these, too
            if "defexpr" in body:
                raise InvalidFunctionDefinition("only input parameters can have default values")
            mode = "b"
            out_positions.append(len(passed))
        type_, domain = declared_type(ddl.names, body["argType"], is_of_aggregate=function.language == "internal")
        if type_ == RECORD and mode != "o" and function.language == "sql":
            raise InvalidFunctionDefinition("SQL functions cannot have arguments of type record")
        repeats_input = mode != "o" and any(other.name == name for other in passed)
        repeats_output = mode in "ob" and any(other[0] == name for other in outputs)
        if name and (repeats_input or repeats_output):
            raise InvalidFunctionDefinition(f'parameter name "{name}" used more than once')
        if mode in "ob":
            outputs.append((name or f"column{len(outputs) + 1}", type_, domain))
        if mode != "o":
            if "v" in modes or (mode == "v" and variadic_element(type_) is None):
                raise InvalidFunctionDefinition("VARIADIC parameter must be an array, and the last input parameter")
            default = None
            if "defexpr" in body:
                default = _default(ddl, Written.behind_word(ddl.statement, body["defexpr"]), type_, name)
            elif passed and passed[-1].default is not None:
                raise InvalidFunctionDefinition(
                    "input parameters after one with a default value must also have defaults"
                )
            passed.append(FunctionParameter(name, type_, default, domain))
        modes += "t" if body["mode"] == "FUNC_PARAM_TABLE" else mode
    return replace(
        function,
        parameters=tuple(passed),
        modes=modes,
        out_positions=tuple(out_positions),
        has_outputs=bool(outputs),
        columns=tuple([(name, type_) for name, type_, _ in outputs]),
        domains=tuple([domain for _, _, domain in outputs]),
    )


def _default(ddl: DdlContext, written: Written, type_: Type, name: str) -> StoredExpression:
    """Binds the default of a parameter. That of a polymorphic parameter keeps its own type."""
    if not is_polymorphic(type_) and type_ != RECORD:
        return x.default(ddl.queries, written, type_, name, x.Columns("", ()))
    cast = written.node.get("TypeCast")
    is_unknown = cast is not None and name_of_type(cast["typeName"]) == "unknown"  # as pg_dump writes it
    if "isnull" in (cast["arg"] if cast and is_unknown else written.node).get("A_Const", ()):
        return StoredExpression("NULL", plan.Literal(NULL, None))
    own = x.converted(ddl.queries, written, x.Columns("", ()))
    if deduced([type_], [own.bound.type]) is None:
        raise DatatypeMismatch(f"argument of DEFAULT must be type {type_}, not type {own.bound.type}")
    return own


def with_generic_types(function: Function) -> Function:
    """Marks a function whose calls decide some of its types. Raises InvalidFunctionDefinition if they could not."""
    declared = [parameter.type for parameter in function.parameters]
    results = [function.result, *[type_ for _, type_ in function.columns]]
    for result in results:
        if not can_deduce(result, declared):
            raise InvalidFunctionDefinition(
                "cannot determine result data type",
                detail=f"A result of type {result} requires an input that tells what type that is.",
            )
    return replace(function, is_generic=any(is_polymorphic(type_) or type_ == RECORD for type_ in declared + results))


def _is_type_of_outputs(names: Names, function: Function, returned: pg.TypeName) -> bool:
    """Returns whether RETURNS names the type that the OUT parameters make: that of the only one, or else record."""
    name = name_of_type(returned)
    if len(function.columns) > 1:
        return name == "record"
    if name == "void":
        return False
    declared, _ = declared_type(names, returned)
    return current_type(declared, names.catalog) == current_type(function.columns[0][1], names.catalog)


def _with_result(names: Names, function: Function, returned: pg.TypeName | None) -> Function:
    if function.is_procedure:
        return function
    is_set, name = bool(returned and returned.get("setof")), "" if returned is None else name_of_type(returned)
    if function.columns:
        if returned is not None and not _is_type_of_outputs(names, function, returned):
            wanted = "record" if len(function.columns) > 1 else function.columns[0][1]
            raise InvalidFunctionDefinition(f"function result type must be {wanted} because of OUT parameters")
        return replace(function, result=function.columns[0][1], is_set=is_set)
    if returned is None:
        raise InvalidFunctionDefinition("function result type must be specified")
    if name == "trigger":
        if function.language == "sql" or function.parameters:
            raise InvalidFunctionDefinition("a trigger function is in LANGUAGE plpgsql, and declares no arguments")
        return replace(function, result=TEXT, is_trigger=True)
    result, domain = (VOID, None) if name == "void" else declared_type(names, returned)
    return replace(function, result=result, is_set=is_set, domains=() if domain is None else (domain,))


def _with_options(ddl: DdlContext, function: Function, options: Sequence[pg.DefElem]) -> Function:
    """Applies IMMUTABLE, STRICT, SET and so on."""
    for option in options:
        name = option["defname"]
        if name == "volatility":
            function = replace(function, volatility=option_text(option))
        elif name == "strict":
            function = replace(function, is_strict=option_text(option).lower() in ("true", "t", "1"))
        elif name == "security":
            function = replace(function, is_definer=option_flag(option))
        elif name == "set":
            body = option["arg"]["VariableSetStmt"]
            setting, value = stored_setting(body, ddl.queries.configuration)
            others = (
                [] if body["kind"] == "VAR_RESET_ALL" else [item for item in function.settings if item[0] != setting]
            )
            function = replace(function, settings=tuple(others if value is None else [*others, (setting, value)]))
        elif name in ("cost", "rows") and function.is_procedure:
            raise InvalidFunctionDefinition("invalid attribute in procedure definition")
        elif name == "cost":
            function = replace(function, cost=_estimate(option))
        elif name == "rows":
            if not function.is_set:
                raise InvalidParameterValue("ROWS is not applicable when function does not return a set")
            function = replace(function, rows=_estimate(option))
        elif name == "window":
            ddl.notice("WINDOW has no effect here")
        elif name not in _NO_EFFECT:
            raise FeatureNotSupported(f"{name.upper()} of a function is not supported")
    return function


def _estimate(option: pg.DefElem) -> float:
    """Returns the number of COST or ROWS. Raises InvalidParameterValue."""
    if (number := read_float(option_text(option), 32)) <= 0:
        raise InvalidParameterValue(f"{option['defname'].upper()} must be positive")
    return number


def create_function(catalog: Catalog, ddl: DdlContext, function: Function, may_replace: bool) -> Change:
    signature = signature_of(function, catalog)
    old = with_types(catalog, catalog.functions(function.schema, function.name), signature.arguments)
    if old is None:
        function = replace(function, id=catalog.new_id(), owned_by="" if ddl.rights is None else str(ddl.rights.role))
        function = _with_body_resolved(ddl, catalog, function)
        change = Change(catalog.with_object(function), created=function.id)
    elif may_replace:
        ddl.require_owner(old)
        if _has_documents_for_json(old):  # stored calls pass and expect documents
            function = _with_documents_for_json(function)
            signature = signature_of(function, catalog)
        _require_same_use(old, function, catalog)
        if not _has_declared(old, [(one.type, one.domain) for one in function.parameters]):
            raise FeatureNotSupported(
                f'function "{old.name}" exists with parameters that count as the same: a domain as its base type, and '
                "oid as bigint; drop it first, or use another name"
            )
        function = replace(
            function,
            comment=old.comment,
            id=old.id,
            grants=old.grants,
            is_revoked=old.is_revoked,
            owned_by=old.owned_by,
        )
        function = _with_body_resolved(ddl, catalog, function)
        change = with_replaced(ddl, catalog, function)
    else:
        raise DuplicateFunction(f'function "{function.name}" already exists with same argument types')
    try:
        if function.aggregate is None:
            _check_body(ddl, change.catalog, function, signature)
    except QueryError as error:
        unplaced(error)
        raise
    return change


def _with_body_resolved(ddl: DdlContext, catalog: Catalog, function: Function) -> Function:
    """Resolves BEGIN ATOMIC or RETURN, so the body must bind now."""
    if (body := ddl.statement.node.get("CreateFunctionStmt", {}).get("sql_body")) is None:
        return function
    names = ddl.names_in(catalog.with_object(function))
    names.fields = ddl.names.fields
    return with_body_resolved(names, function, is_return="ReturnStmt" in body)


def with_types(catalog: Catalog, functions: Sequence[Function], types: Sequence[Type]) -> Function | None:
    """Returns the function with these types of parameters. Release 799e944 did not store their own_names()."""
    for function in functions:
        if function.language and own_names([item.type for item in function.parameters]) != own_names(types):
            continue
        # release 799e944 stored a regclass as a bigint
        wanted = [BIGINT if type_ == REGCLASS and not function.language else type_ for type_ in types]
        with suppress(UndefinedObject):  # it takes the rows of a table that is gone
            declared = [current_type(parameter.type, catalog) for parameter in function.parameters]
            if list(map(with_documents, declared)) == list(map(with_documents, wanted)):
                return function
    return None


def _has_documents_for_json(function: Function) -> bool:
    """Returns whether an earlier release, or a cluster with its nodes, has declared the function with json."""
    types = [function.result, *[item.type for item in function.parameters], *[type_ for _, type_ in function.columns]]
    return not function.language or any(type_.innermost.name == JSON_AS_JSONB.name for type_ in types)


def _with_documents_for_json(function: Function) -> Function:
    def converted(parameter: FunctionParameter) -> FunctionParameter:
        type_, default = with_documents(parameter.type), parameter.default
        if default is not None and type_ != parameter.type:
            default = default.changed(partial(plan.Cast, type_))
        return replace(parameter, type=type_, default=default)

    return replace(
        function,
        parameters=tuple(map(converted, function.parameters)),
        result=with_documents(function.result),
        columns=tuple([(name, with_documents(type_)) for name, type_ in function.columns]),
    )


def _has_declared(function: Function, declared: Sequence[tuple[Type, int | None]]) -> bool:
    """Whether a function that with_types() has found also has these domains, and oid where they have it. Those tell
    overloads apart in PostgreSQL, so a statement that names others means another function."""

    def marks(parameters: Iterable[tuple[Type, int | None]]) -> list[tuple[int | None, bool]]:
        return [(domain, type_.innermost.name == "oid") for type_, domain in parameters]

    lists = [[(one.type, one.domain) for one in given] for given in (function.parameters, function.inputs)]
    return not function.language or marks(declared) in map(marks, lists)


def _kind(function: Function) -> str:
    return "procedure" if function.is_procedure else "function" if function.aggregate is None else "aggregate"


def _require_same_use(old: Function, new: Function, catalog: Catalog) -> None:
    """Calls that are stored must still fit. May raise WrongObjectType or InvalidFunctionDefinition."""
    if _kind(old) != _kind(new):
        raise WrongObjectType("cannot change routine kind", detail=f'The {_kind(old)} "{new.name}" exists.')

    def returned(function: Function) -> object:
        signature = signature_of(function, catalog)
        columns = signature.columns("") if signature.result.composite else [("", signature.result)]
        return [(name, current_type(type_, catalog)) for name, type_ in columns], function.is_set, function.is_trigger

    with suppress(UndefinedObject):
        if returned(old) != returned(new):
            raise InvalidFunctionDefinition("cannot change return type of existing function; drop it first")


def _check_shadowing(ddl: DdlContext, variables: Sequence[str]) -> None:
    if (configuration := ddl.queries.configuration) is None:
        return
    for name in variables:
        message = f'variable "{name}" shadows a previously defined variable'
        if "shadowed_variables" in checks_in(configuration.show("plpgsql.extra_errors") or ""):
            raise DuplicateAlias(message)
        if "shadowed_variables" in checks_in(configuration.show("plpgsql.extra_warnings") or ""):
            ddl.notice(warning(message, DuplicateAlias.sqlstate))


def _check_body(ddl: DdlContext, catalog: Catalog, function: Function, signature: Signature) -> None:
    """Raises what can be known without running it. The names in PL/pgSQL are looked up when they are reached."""
    program = compiled(function, signature)
    if ddl.queries.configuration is not None and ddl.queries.configuration.show("check_function_bodies") == "off":
        return
    _check_shadowing(ddl, program.shadowing)
    path = dict(function.settings).get("search_path")
    has_open_types = any(is_polymorphic(type_) or type_ == RECORD for type_ in signature.arguments)
    if path is not None or has_open_types:  # names and types are those of the call
        return
    names = ddl.names_in(catalog)
    given = [RECORD, RECORD] if function.is_trigger else [parameter.type for parameter in signature.parameters]
    by_slot: dict[int, Type | None] = dict(enumerate(given, 1))
    for slot, find_type in program.types.items():
        with suppress(UndefinedObject, UndefinedTable):  # a later statement of the migration may create it
            by_slot[slot], _ = find_type(names)
    for variable in program.scalars:
        require_scalar(variable, by_slot.get(variable.slot))
    statements = program.statements if function.language == "sql" else ()
    is_query = len(statements) == 1 and statements[0].kind == "SelectStmt"
    types: list[Type | None] = []
    for statement in statements:
        if statement.is_select_into or not (statement.kind == "SelectStmt" or statement.kind in CHANGES):
            return  # it may define what the next one names
        queries = QueryBinder(Builder(), names, may_have_effects=True)
        try:
            with inside(queries, function, list(map(queries.builder.column, signature.arguments)), statement):
                types = _types_of(queries, statement.node)
        except (UndefinedTable, UndefinedFunction):
            if is_query and signature.result != VOID:
                raise
            return
    if function.language == "sql" and signature.result != VOID:
        result_types(function, signature, types)


def _types_of(queries: QueryBinder, node: pg.Node) -> list[Type | None]:
    """Returns the types of a statement's columns; None for a constant without one."""
    tree = queries.bind(node) if "SelectStmt" in node else queries.change(node)
    if isinstance(tree, plan.Query):
        return [None if column.id in queries.untyped else column.type for column in tree.columns]
    returning = None if isinstance(tree, plan.Merge) else tree.returning
    return [
        None if isinstance(item.expression, plan.Literal) else item.column.type
        for item in (returning.items if returning else ())
    ]


# -------------------------------------------------------------------- ALTER


def bind_alter_function(ddl: DdlContext, node: pg.AlterFunctionStmt) -> None:
    """Binds ALTER FUNCTION and ALTER PROCEDURE with options."""
    function = existing_function(ddl, node["func"], node["objtype"])
    ddl.require_owner(function)
    if function.aggregate is not None:
        raise WrongObjectType(f'"{function.name}" is an aggregate function')
    function = _with_options(ddl, function, [item["DefElem"] for item in node["actions"]])
    ddl.add(lambda catalog: with_replaced(ddl, catalog, function))


def _with_outputs(ddl: DdlContext, functions: Sequence[Function], body: pg.ObjectWithArgs) -> Function | None:
    """Returns the procedure that is named with OUT parameters, as in a dump: p(IN a integer, OUT b text)."""
    procedures, written = [item for item in functions if item.is_procedure], body.get("objfuncargs", ())
    if not procedures or len(written) == len(body.get("objargs", ())):
        return None
    named = [declared_type(ddl.names, item["FunctionParameter"]["argType"]) for item in written]
    return with_types(ddl.names.catalog, procedures, [current_type(type_, ddl.names.catalog) for type_, _ in named])


def _with_inputs(catalog: Catalog, functions: Sequence[Function], types: Sequence[Type]) -> Function | None:
    """Returns the procedure that is named without its OUT parameters. May raise AmbiguousFunction."""
    found = [item for item in functions if with_types(catalog, [replace(item, parameters=item.inputs)], types)]
    if len(found) > 1 and found[0].schema == found[1].schema:
        raise AmbiguousFunction(f'procedure name "{found[0].name}" is not unique; add its OUT parameters')
    return next(iter(found), None)


def existing_function(ddl: DdlContext, body: pg.ObjectWithArgs, kind: str) -> Function:
    """Returns the routine that an ObjectWithArgs names; `kind`: one of KINDS. Raises UndefinedFunction,
    WrongObjectType, or AmbiguousFunction if several have the name."""
    path, catalog, word = names_of(body["objname"]), ddl.names.catalog, KINDS[kind]
    functions, shown = functions_named(ddl.names, path), ".".join(path)
    if body.get("args_unspecified"):
        functions = [item for item in functions if item.is_procedure is (word == "procedure") or not word]
        if len({item.signature for item in functions}) > 1:
            raise AmbiguousFunction(f'function name "{shown}" is not unique; add the types of its arguments')
        function = next(iter(functions), None)
    else:
        named = [declared_type(ddl.names, item["TypeName"], is_of_aggregate=True) for item in body.get("objargs", ())]
        types = [current_type(type_, catalog) for type_, _ in named]
        function = (
            _with_outputs(ddl, functions, body)
            or with_types(catalog, functions, types)
            or _with_inputs(catalog, functions, types)
        )
        if function is not None and not _has_declared(function, named):
            function = None
        shown = f"{shown}({', '.join(map(str, types))})"
    if function is None:
        raise UndefinedFunction(f"{word or 'function'} {shown} does not exist")
    if word not in ("", _kind(function)) and (word, _kind(function)) != ("function", "aggregate"):
        raise WrongObjectType(f"{shown} is not {'an' if word == 'aggregate' else 'a'} {word}")
    return function
