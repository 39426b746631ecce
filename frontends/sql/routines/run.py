"""Runs functions, procedures, triggers and DO. A body is compiled once, and all sessions of a database share that.

The session is already inside the statement that calls it (query/state/routines.py).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from itertools import takewhile
from operator import attrgetter, itemgetter
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec.structs import replace

from phantomdb.frontends.sql._ext import FunctionRuns
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.routines.bodies import body_of
from phantomdb.frontends.sql.routines.calls import bind_procedure
from phantomdb.frontends.sql.routines.declarations import Declared
from phantomdb.frontends.sql.routines.embedded import embedded, unplaced
from phantomdb.frontends.sql.routines.frame import (
    FOUND,
    Frame,
    Namespace,
    Variable,
    converted,
    first_as,
    held_value,
    sql_value,
)
from phantomdb.frontends.sql.routines.inlining import result_types
from phantomdb.frontends.sql.routines.origins import calls_at
from phantomdb.frontends.sql.routines.overloads import Invocation
from phantomdb.frontends.sql.routines.parse import parse_body
from phantomdb.frontends.sql.routines.statements import Compiler, Returns, Run
from phantomdb.frontends.sql.settings import joined_value, overridden
from phantomdb.frontends.sql.syntax.parse import Statement, split
from phantomdb.query.basic_types.polymorphic import is_polymorphic
from phantomdb.query.catalog.catalog import Catalog, Relation
from phantomdb.query.catalog.objects import Function, Table, Trigger
from phantomdb.query.catalog.signatures import Signature, signature_of
from phantomdb.query.catalog.types.domain_values import has_domains_inside
from phantomdb.query.errors import (
    DatatypeMismatch,
    InvalidFunctionDefinition,
    NoReturn,
    QueryError,
    StatementTooComplex,
    UndefinedFunction,
)
from phantomdb.query.plans import plan
from phantomdb.query.result import PART_ROWS, Result
from phantomdb.query.roles import Role
from phantomdb.query.sessions.session import Session
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.types.user_oids import oid
from phantomdb.query.values import BOOL, INT, OID, RECORD, TEXT, VOID, Composite, Type, array
from phantomdb.query.values.coercion import FROM_ZERO

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.result import Row

_KIND = attrgetter("kind")
CACHED_PROGRAMS = 1000
CACHED_BLOCKS, LONGEST_CACHED_BLOCK = 64, 10_000  # most blocks run once, and the long ones are migrations
_OF_TRIGGERS = {
    "tg_op": TEXT,
    "tg_name": TEXT,
    "tg_when": TEXT,
    "tg_level": TEXT,
    "tg_relid": OID,
    "tg_table_name": TEXT,
    "tg_relname": TEXT,
    "tg_table_schema": TEXT,
    "tg_nargs": INT,
    "tg_argv": replace(array(TEXT), name=FROM_ZERO),
}
_NOTHING = Signature((), (), VOID, None)
_NO_RESULT = Result(), TEXT  # of a body without statements


class Program(NamedTuple):
    """A compiled body. `width`: of its frames. The last four are for CREATE FUNCTION, as Compiler has them."""

    run: Run
    width: int
    outputs: tuple[Variable, ...] = ()
    types: Mapping[int, Callable[[Names], Declared]] = {}
    shadowing: Sequence[str] = ()
    scalars: Sequence[Variable] = ()
    statements: Sequence[Statement] = ()  # of a body in SQL


class Entry(FunctionRuns):
    """What all calls of a function with one catalog have in common."""

    __slots__ = ("_guarded", "function", "program", "signature", "version")
    PLACED = QueryError  # the errors that _place() gets

    def __init__(self, function: Function, catalog: Catalog, signature: Signature, program: Program) -> None:
        self.function, self.version, self.signature, self.program = function, catalog.version, signature, program
        parameters, result = signature.parameters, signature.result
        self._frame_class, self._result, self._body = Frame, result, program.run
        self._stored = function if function.id else None
        self._has_own_terms = bool(function.settings or function.is_definer or function.owned_by)
        self._is_strict, self._is_set, self._is_scalar = function.is_strict, function.is_set, result.composite is None
        self._declared = [None] * (program.width - 1 - len(parameters))
        self._types = [BOOL, *[item.type for item in parameters], *self._declared]
        if function.is_generic:
            self._types[1 + len(parameters)] = result
        self._takes_as_passed = all(
            item.passed == place and item.type.composite is None for place, item in enumerate(parameters)
        )
        self._guarded = [
            (slot, item)
            for slot, item in enumerate(parameters, 1)
            if item.domain is not None or has_domains_inside(catalog, item.type)
        ]
        self._has_domains = (
            bool(self._guarded) or signature.result_domain is not None or has_domains_inside(catalog, result)
        )

    def _held(self, arguments: Sequence[object]) -> list[object]:
        """Returns the first values of the parameters."""
        return [
            None if item.passed is None else held_value(arguments[item.passed], item.type)
            for item in self.signature.parameters
        ]

    def _guard(self, frame: Frame) -> None:
        for slot, parameter in self._guarded:
            frame.guard(slot, parameter.domain)
            if parameter.passed is not None:
                frame.require_domains(frame.values[slot], parameter.type, parameter.domain)

    def _run_on_terms(self, frame: Frame, author: str) -> None:
        function = self.function
        author = function.owned_by or author
        if function.settings or function.is_definer or _is_admins(frame):
            _run_as_defined(function, self.program, frame, author)
        else:
            self._body(frame)

    def _place(self, error: QueryError, frame: Frame) -> None:
        unplaced(error)
        calls_at(error, frame)

    def _complete(self, frame: Frame) -> None:
        """Makes the result of a body that has returned none, and tests its domains. May raise NoReturn."""
        signature, outputs = self.signature, self.program.outputs
        if not self._is_set and not frame.returned:
            if not outputs and signature.result != VOID:
                raise NoReturn
            frame.returned.append(frame.outputs(outputs) if outputs else "")
        if self._has_domains:
            for value in frame.returned:
                frame.require_domains(value, signature.result, signature.result_domain)

    def _shaped(self, values: Sequence[Any], columns: Sequence[Type] | None) -> object:
        """Returns the results of a call as one value of SQL, or as rows of these columns."""
        result = self._result
        if columns is None:
            return sql_value(values[0], result)
        if result.composite is None:
            return zip(values)
        count = len(columns)  # a view keeps the columns that a table had
        if list(map(_KIND, result.composite.types[:count])) != list(map(_KIND, columns)):
            raise DatatypeMismatch(
                f"the rows of function {self.function.name} have other columns now; create the view again"
            )
        if count == len(result.composite.types) and None not in values:
            return values
        return ((None,) * count if value is None else value[:count] for value in values)


class Programs(Bounded[Hashable, Entry]):
    """By function, and by what else the plans in a program are made for: a trigger's table and the names of its
    transition tables, or the types of a generic function's call."""

    def __init__(self) -> None:
        super().__init__(CACHED_PROGRAMS)

    def of(self, function: Function, catalog: Catalog, table: int = 0, transition: tuple[str, ...] = ()) -> Entry:
        # the entry keeps the instance of a generic function alive, and a block that has no id
        key = id(function) if function.is_generic or not function.id else (function.id, table, transition)
        entry = self.get(key)
        if entry is not None and entry.version == catalog.version:
            return entry
        signature = signature_of(function, catalog)
        if table and (row := catalog.composite(table)) is not None:
            signature = signature._replace(result=row.type)
        is_same = entry is not None and (entry.function, entry.signature) == (function, signature)
        program = entry.program if entry is not None and is_same else compiled(function, signature)
        return self.put(key, Entry(function, catalog, signature, program))


class Blocks(Bounded[tuple[int, str], Program]):
    """The last blocks of DO, by database and text."""

    def __init__(self) -> None:
        super().__init__(CACHED_BLOCKS)


class Calls(Bounded[Hashable, tuple[Invocation, plan.Statement]]):
    """The procedures of the last statements of CALL, each with the query for its arguments."""

    def __init__(self) -> None:
        super().__init__(CACHED_PROGRAMS)


def compiled(function: Function, signature: Signature) -> Program:
    """Raises the errors of the body's syntax, and FeatureNotSupported."""
    language, text = body_of(function)
    try:
        return _of_sql(function, signature, text) if language == "sql" else _of_plpgsql(function, signature, text)
    except QueryError as error:
        unplaced(error)
        raise
    except RecursionError:
        raise StatementTooComplex("blocks are nested too deep") from None


def _of_plpgsql(function: Function, signature: Signature, text: str) -> Program:
    variables, rows = {"found": Variable("found", FOUND)}, set[str]()
    given = (
        [("new", True), ("old", True), *[(name, False) for name in _OF_TRIGGERS]]
        if function.is_trigger
        else [(parameter.name, _may_be_row(parameter.type)) for parameter in signature.parameters]
    )
    for slot, (name, is_row) in enumerate(given, 1):
        own = [name] if function.is_trigger else [*filter(None, [name]), f"${slot}"]
        variables |= dict.fromkeys(own, Variable(own[0], slot))
        rows.update(own if is_row else ())
    if function.is_generic:  # a variable with the type of the result
        variables["$0"] = Variable("$0", 1 + len(given))
        given.append(("$0", False))
    outputs = tuple(
        [variables[f"${slot}"] for slot, parameter in enumerate(signature.parameters, 1) if parameter.is_output]
    )
    nothing = "a procedure" if function.is_procedure else "function returning void" if signature.result == VOID else ""
    slots = {slot for slot, parameter in enumerate(signature.parameters, 1) if parameter.type.name == "refcursor"}
    cursors = [name for name, variable in variables.items() if variable.slot in slots]
    body = parse_body(text, function.name, {name: name in rows for name in variables}, cursors)
    compiler = Compiler(body, 1 + len(given), Returns(function.is_set, outputs, nothing))
    run = compiler.outermost(Namespace(function.name, variables, None, body.conflict))
    return Program(run, compiler.width, outputs, compiler.types, compiler.shadowing, compiler.scalars)


def _may_be_row(type_: Type) -> bool:
    return type_.name == RECORD.name or is_polymorphic(type_)


def _of_sql(function: Function, signature: Signature, text: str) -> Program:
    """Compiles a body in SQL. The last statement gives the result. Only the parameters that are passed have names and
    numbers."""
    variables: dict[str, Variable] = {}
    for slot, parameter in enumerate(signature.parameters, 1):
        if parameter.passed is not None:
            variables |= dict.fromkeys([f"${parameter.passed + 1}", parameter.name], Variable(parameter.name, slot))
    namespace, texts = Namespace(function.name, variables, None, "column"), split(text)
    has_result = signature.result != VOID
    most_rows = (lambda _: 1) if has_result and not function.is_set else None
    statements = [embedded(item.text, namespace, most_rows if item is texts[-1] else None) for item in texts]
    fitting: tuple[Type | None, Callable[[Row], object]] = None, tuple

    def run(frame: Frame) -> None:
        nonlocal fitting
        result, row = _NO_RESULT
        for statement in statements:
            result, row = statement.run(frame)
        if not has_result:
            frame.returned = [] if function.is_set or function.is_procedure else [None]  # as in PostgreSQL
            return
        if (cached := fitting)[0] is not row:
            cached = fitting = row, _result_of_row(function, signature, result, row)
        convert = cached[1]
        if function.is_set:
            for part in result.parts(PART_ROWS):
                for value in map(convert, part):
                    frame.returned.append(value)
        else:
            frame.returned = [convert(rows[0]) if (rows := result.fetchall()) else None]

    width = 1 + len(signature.parameters) + function.is_generic
    return Program(run, width, statements=[one.statement for one in statements])


def _result_of_row(function: Function, signature: Signature, last: Result, row: Type) -> Callable[[Row], object]:
    """Returns what makes a function's result of a row of its last statement. Raises InvalidFunctionDefinition."""
    wanted = signature.result
    if not last.has_rows:
        raise InvalidFunctionDefinition(f"return type mismatch in function declared to return {wanted}")
    if tuple(result_types(function, signature, [None if type_ == TEXT else type_ for type_ in last.types])) != (
        wanted,
    ):
        return lambda values: converted(values, row, wanted)
    first = last.types[0]
    if first == wanted and wanted.composite is None:
        return itemgetter(0)
    return first_as(first, wanted)


def _run_as_defined(function: Function, program: Program, frame: Frame, author: str) -> None:
    """Gives the session the rights and settings of a function. A role's function changes settings with these rights."""
    session = frame.session
    settings = (*_guarded_path(session, function), *function.settings)
    if author:
        with _with_rights(function, author, session), overridden(session, settings):
            program.run(frame)
    else:
        with overridden(session, settings), _with_rights(function, author, session):
            program.run(frame)


def _guarded_path(session: Session, function: Function) -> tuple[tuple[str, str], ...]:
    """Returns the setting search_path for a definer in SQL whose body is not resolved. Up to 0.3.0, BEGIN ATOMIC was
    stored like a body in quotes, and its author had no reason to write SET search_path. So the function's own schema
    comes before those that the caller may not use: else he could point it at another tenant's tables."""
    if not function.is_definer or function.language != "sql" or function.resolved is not None:
        return ()
    is_surely_quoted = function.text != function.text.strip().removesuffix(";")
    if is_surely_quoted or any(name == "search_path" for name, _ in function.settings):
        return ()
    catalog = session.catalog
    own = catalog.schema_by_id(function.schema).name
    first = tuple(takewhile(session.usable_path(catalog).__contains__, session.search_path))
    if own not in first and session.search_path[len(first) : len(first) + 1] not in ((), (own,)):
        session.warn(
            f"{function.name} looks in its own schema before those closed to its caller; give it SET search_path"
        )
    path = tuple(dict.fromkeys((*first, own, *session.search_path)))
    return () if path == session.search_path else (("search_path", joined_value("search_path", path)),)


def _is_admins(frame: Frame) -> bool:
    """Returns whether the body would have the admin's rights, or could take them by SET ROLE."""
    return frame.session.scope.role is Role.ADMIN or frame.session.identity.login[1] is Role.ADMIN


def _with_rights(function: Function, author: str, session: Session) -> AbstractContextManager[None]:
    """Returns the context in which a function has its rights. SECURITY DEFINER gives the rights of the owner. Besides,
    what a role has written never runs with the admin's."""
    if function.is_definer:
        return session.identity.as_definer(function.owned_by)
    if author and session.identity.role is Role.ADMIN:
        return session.identity.as_definer(author, session.identity.user)
    return session.identity.keeping_role() if author and session.identity.login[1] is Role.ADMIN else nullcontext()


# -------------------------------------------------------------------- functions and procedures


def call_procedure(sql: BaseSqlSession, procedure: Function, arguments: Sequence[object]) -> Sequence[object]:
    """Runs a procedure as a statement; returns the values of its outputs."""
    columns = [type_ for _, type_ in procedure.columns]

    def work() -> list[Row]:
        entry = sql.session.engine.shared(Programs).of(procedure, sql.session.transaction_state.current()[1].catalog)
        return list(entry.call(sql, arguments, columns))

    (outputs,) = sql.session.run_routine(work)
    return outputs if columns else ()


def run_call(sql: BaseSqlSession, statement: Statement, node: pg.CallStmt, parameters: Parameters) -> Result:
    """Runs CALL procedure(argument, ...). Raises UndefinedFunction, WrongObjectType, and errors of the statements in
    it."""
    values, types = sql.bindings(statement, parameters)
    with sql.session.failing():
        invocation, query = _bound_call(sql, statement, node, types)
    (arguments,) = sql.session.execute(query, values).fetchall()
    outputs, row = call_procedure(sql, invocation.function, arguments), invocation.signature.result.composite
    return Result(tag="CALL") if row is None else Result(row.names, row.types, [tuple(outputs)], None, "CALL", 1)


def _bound_call(
    sql: BaseSqlSession, statement: Statement, node: pg.CallStmt, types: Sequence[Type]
) -> tuple[Invocation, plan.Statement]:
    session = sql.session
    calls, catalog = session.engine.shared(Calls), session.catalog
    key = statement.text, session.name, session.scope, catalog.version, *[(type_, type_.full_name) for type_ in types]
    if (cached := calls.get(key)) is not None:
        return cached
    queries = sql.binder(statement, types, catalog=catalog)
    with sql.binding(queries.names):
        invocation, query = bind_procedure(ExpressionBinder(queries, Scope(), c.SELECT), node["funccall"])
        bound = sql.planned(queries, query, "SELECT")
    if len(statement.text) <= LONGEST_CACHED_BLOCK and not (bound.fields or bound.frames):
        calls.put(key, (invocation, bound.statement))
    return invocation, bound.statement


def run_block(sql: BaseSqlSession, text: str) -> None:
    """Runs DO. Raises the errors of the statements in the block."""
    function = Function(0, 0, "inline_code_block", (), VOID, text, language="plpgsql")

    def work() -> None:
        database = sql.names().database
        if database.usages:
            from phantomdb.query.access.usages import language_usage

            sql.session.identity.rights.require("usage", language_usage(database, function.language))
        blocks, key = sql.session.engine.shared(Blocks), (database.id, text)
        program = blocks.get(key) or compiled(function, _NOTHING)
        if len(text) <= LONGEST_CACHED_BLOCK:
            blocks.put(key, program)
        Entry(function, sql.session.transaction_state.current()[1].catalog, _NOTHING, program).call(sql, (), None)

    sql.session.run_routine(work)


# -------------------------------------------------------------------- triggers


class _Fired(NamedTuple):
    """What all calls of one trigger have in common. `values`: those of a frame after TG_OP; `types`: all of a frame."""

    version: int  # of the catalog
    entry: Entry
    row: Type
    values: list[object]
    types: list[Type | None]
    tables: dict[str, tuple[bool, Composite]]


class Triggers(Bounded[tuple[int, str, int | None], _Fired]):
    """By table, name, and the partition that declares it."""

    def __init__(self) -> None:
        super().__init__(CACHED_PROGRAMS)


def _fired(programs: Programs, catalog: Catalog, table: Table, trigger: Trigger, shown: Relation) -> _Fired:
    """Returns what all calls of a trigger have in common. `shown`: the table, or the partition of the row."""
    function = catalog.get(trigger.function)
    if not isinstance(function, Function):
        raise UndefinedFunction(f"the function of trigger {trigger.name} does not exist")
    entry = programs.of(function, catalog, table.id, (trigger.old_table, trigger.new_table))
    program, row = entry.program, entry.signature.result
    declared = [None] * (program.width - 3 - len(_OF_TRIGGERS))
    fields, names = row.composite, ((trigger.old_table, False), (trigger.new_table, True))
    assert fields is not None
    given = _OF_TRIGGERS if trigger.arguments else _OF_TRIGGERS | {"tg_argv": array(TEXT)}  # NULL has no bounds
    return _Fired(
        catalog.version,
        entry,
        row,
        [
            trigger.name,
            "AFTER" if trigger.is_after else "INSTEAD OF" if trigger.is_instead else "BEFORE",
            "STATEMENT" if trigger.for_statement else "ROW",
            oid(shown.id),
            shown.name,
            shown.name,
            catalog.objects[shown.schema].name,
            len(trigger.arguments),
            list(trigger.arguments) or None,
            *declared,
        ],
        [BOOL, row, row, *given.values(), *declared],
        {name: (are_new, fields) for name, are_new in names if name},
    )


class Interpreter:
    """The service "interpreter": runs functions and triggers in one session. Its methods raise NoReturn, and the errors
    of the statements in a body."""

    def __init__(self, session: Session) -> None:
        self._sql: BaseSqlSession = session.frontend("sql")
        self._programs, self._triggers = session.engine.shared(Programs), session.engine.shared(Triggers)

    def call(self, function: Function, arguments: Sequence[object], columns: Sequence[Type] | None) -> Any:
        """Returns the value of a function; with `columns`, its rows."""
        return self.prepared(function, self._sql.session.transaction_state.current()[1].catalog)(arguments, columns)

    def prepared(self, function: Function, catalog: Catalog) -> Callable[[Sequence[Any], Sequence[Type] | None], Any]:
        """Returns call() for one function of this catalog."""
        if function.aggregate is not None:
            from phantomdb.frontends.sql.routines.aggregates.folding import fold

            return lambda arguments, _columns: fold(self._sql, function, arguments)
        return partial(self._programs.of(function, catalog).call, self._sql)

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Row | None, old: Row | None) -> Row | None:
        """Returns the row that the trigger's function returns, or None for NULL."""
        rows = self._sql.session.transaction_state.rows
        assert rows is not None
        shown: Relation = table
        if table.partitioning is not None and not trigger.for_statement:
            from phantomdb.frontends.sql.partitions.rows import partition_holding

            shown = partition_holding(rows.catalog, table, old or new or ())
        key = shown.id, trigger.name, trigger.partition
        fired = self._triggers.get(key)
        if fired is None or fired.version != rows.catalog.version:
            fired = self._triggers.put(key, _fired(self._programs, rows.catalog, table, trigger, shown))
        _, entry, row, values, types, tables = fired
        frame = Frame(self._sql, [False, new, old, operation, *values], types.copy(), row)
        frame.tables = tables
        entry.run(frame, table.owned_by)
        if not frame.returned:
            raise NoReturn("control reached end of trigger procedure without RETURN")
        returned: Row | None = None if trigger.is_after or trigger.for_statement else frame.returned[0]
        return returned
