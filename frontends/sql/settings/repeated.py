"""Repeats SET, SHOW and `SELECT set_config(...)` without parsing them, for a caller that must not wait.

Applications with policies, or with a schema for each tenant, send these in every transaction. A run gives up after any
error, which the general path then reports. It may do so halfway, since setting a value twice does no harm.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple, cast

from phantomdb.core._ext.support import GiveUp
from phantomdb.frontends.sql import settings
from phantomdb.query.changes.programs import over_row
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.result import Result
from phantomdb.query.values import Kind

if TYPE_CHECKING:
    from phantomdb.frontends.sql.plan_cache import BoundStatement
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.frontends.sql.syntax.parse import Statement
    from phantomdb.query.sessions.session import Session

_SHOWN_ALIKE = (Kind.TEXT, Kind.INT, Kind.UUID)  # whose texts no setting changes


class Repeated(NamedTuple):
    """`run` takes the session and values, and may raise GiveUp and the errors of the statement. `places`: which of the
    statement's parameters, or else of its constants, are the values."""

    run: Callable[[Session, Sequence[object]], Result]
    places: tuple[int, ...] = ()


def of_utility(statement: Statement, constants: Sequence[object] = ()) -> Repeated | None:
    """Returns how a SET, RESET or SHOW is repeated, or None for another statement. `constants`: those of its text, if
    they may vary."""
    if statement.word not in ("SET", "RESET", "SHOW"):
        return None
    if (shown := statement.node.get("VariableShowStmt")) is not None:
        return (
            None if shown["name"].lower() == "all" else Repeated(lambda session, _: settings.run_show(session, shown))
        )
    if (node := statement.node.get("VariableSetStmt")) is None:
        return None
    if node["kind"] == "VAR_SET_MULTI":
        return _of_modes(node["args"]) if node["name"] == "TRANSACTION" else None
    return None if node["kind"] == "VAR_RESET_ALL" else _of_value(node, Result(tag=statement.word), constants)


def _of_modes(modes: list[pg.Node]) -> Repeated:
    result = Result(tag="SET")

    def run(session: Session, _values: Sequence[object]) -> Result:
        transaction = session.transaction_state.transaction
        if transaction is None or transaction.holder.held or not transaction.holder.ends_without_request:
            raise GiveUp("it has to warn, or to hand locks over")
        settings.set_modes(session, modes)
        return result

    return Repeated(run)


def _of_value(node: pg.VariableSetStmt, result: Result, constants: Sequence[object]) -> Repeated:
    name, is_local, arguments = node["name"].lower(), node.get("is_local", False), node.get("args", [])
    written = settings.written_value(name, arguments) if arguments else None
    may_vary = (
        len(constants) == len(arguments)
        and all("A_Const" in argument for argument in arguments)
        and all(type(constant) in (str, int) for constant in constants)
    )

    def run(session: Session, values: Sequence[object]) -> Result:
        if any(type(value) is int and abs(value) >> 31 for value in values):
            raise GiveUp("a long number is taken as it is written")
        _set(session, name, settings.joined_value(name, map(str, values)) if values else written, is_local)
        return result

    return Repeated(run, tuple(range(len(constants))) if may_vary else ())


def is_plain_query(statement: Statement) -> bool:
    """Whether a text does nothing but call set_config() with constants as they are written."""
    if statement.word != "SELECT" or "set_config" not in statement.text.lower():
        return False
    select = statement.node["SelectStmt"]
    calls = [target["ResTarget"]["val"].get("FuncCall") for target in select.get("targetList", [])]
    return select.keys() <= {"targetList", "limitOption", "op"} and all(
        call
        and call["funcname"][-1]["String"]["sval"] == "set_config"
        and all("A_Const" in one for one in call.get("args", []))
        for call in calls
    )


def of_query(bound: BoundStatement, constants: Sequence[object] = ()) -> Repeated | None:
    """Returns how a query is repeated that does nothing but call set_config() with constants and parameters, or None
    for another statement. `constants` as for of_utility()."""
    query = bound.statement
    if not isinstance(query, plan.Query) or not (arguments := _arguments(query)):
        return None
    places = tuple(map(int, bound.keys))
    texts = [at for at, one in enumerate(arguments) if isinstance(one, plan.Literal) and type(one.value) is str]
    if constants and [cast("plan.Literal", arguments[at]).value for at in texts] == list(constants):
        places = tuple(range(len(texts)))
        for place, at in enumerate(texts):
            arguments[at] = plan.Parameter(arguments[at].type, place)
    computed, types = list(map(over_row, arguments)), tuple([column.type for column in query.columns])

    def run(session: Session, values: Sequence[object]) -> Result:
        rows, shown = session.transaction_state.rows, []
        if session.catalog.version != bound.version or "pg_catalog" in session.search_path[1:]:
            raise GiveUp("the name may be that of a user's function")
        if rows is None and len(types) > 1:
            raise GiveUp("only a transaction can undo the calls before one that fails")
        given = iter([argument(values) for argument in computed])
        for name, value, is_local in zip(given, given, given, strict=True):
            if name is None:
                raise GiveUp("there is no setting")
            _set(session, name.lower(), value, bool(is_local))
            shown.append(session.configuration and (session.configuration.show(name.lower()) or value or ""))
        if rows is not None:
            rows.awaits_snapshot, session.transaction_state.has_queried = False, True  # as after any query
        return Result(query.names, types, [tuple(shown)], None, bound.tag, 1)

    return Repeated(run, places)


def _arguments(query: plan.Query) -> list[plan.Expression]:
    """The arguments of all calls in turn; none if the query does anything else."""
    root, arguments = query.plan, list[plan.Expression]()
    if not (isinstance(root, plan.Project) and isinstance(root.input, plan.Values) and root.input.rows == ((),)):
        return []
    for item in root.items:
        if not (isinstance(call := item.expression, plan.Call) and call.operation is Operation.CHANGE_SETTING):
            return []
        arguments += call.arguments
    is_whole = tuple([item.column for item in root.items]) == tuple(query.columns)
    return arguments if is_whole and all(map(_is_given, arguments)) else []


def _is_given(argument: plan.Expression) -> bool:
    if isinstance(argument, plan.Cast) and (source := argument.argument.type).kind in _SHOWN_ALIKE:
        return not source.names_object and isinstance(argument.argument, plan.Literal | plan.Parameter)
    return isinstance(argument, plan.Literal | plan.Parameter)


def _set(session: Session, name: str, value: str | None, is_local: bool) -> None:
    if name == "client_encoding" or name.startswith("transaction_") or (is_local and not session.in_transaction):
        raise GiveUp("it does more than change a value")
    settings.set_value(session, name, value, is_local=is_local, is_tried=True)
