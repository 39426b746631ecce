"""Blocks of PL/pgSQL that are kept in the database: procedures, functions that run statements, and triggers.

    CALL pay(5)                      runs the block, with the arguments as its variables
    SELECT next_number('a')          a function whose body is more than a query (functions.py has the others)
    INSERT INTO item ...             the triggers of the table, with NEW and OLD
"""
from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from phantomdb.core.catalog.objects import Function, Table, Trigger
from phantomdb.core.query import plan
from phantomdb.core.query.builder import Builder, type_of_value
from phantomdb.core.query.errors import (
    DatatypeMismatch, NoReturn, QueryError, UndefinedFunction, WrongObjectType,
)
from phantomdb.core.query.result import Result
from phantomdb.core.query.values.casts import cast
from phantomdb.core.values import TEXT, VOID, Type
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.block_runner import Return, Run, Runner
from phantomdb.frontends.sql.block_statements import BlockReader
from phantomdb.frontends.sql.block_texts import NullRecord, Record
from phantomdb.frontends.sql.clauses import SELECT
from phantomdb.frontends.sql.expressions import ExpressionBinder
from phantomdb.frontends.sql.functions import chosen, functions_named
from phantomdb.frontends.sql.parse import Node, names_of
from phantomdb.frontends.sql.queries import QueryBinder
from phantomdb.frontends.sql.scope import Scope

_read = lru_cache(maxsize=1024)(lambda text: BlockReader(text).whole())


def _run(runner: Runner, block: Run) -> bool:
    """Runs a block; returns whether it reached a RETURN."""
    try:
        block(runner)
    except Return:
        return True
    except QueryError as error:
        error.position = None                                # it points into a statement of the block
        raise
    finally:
        runner.close()
    return False


def run_block(sql: BaseSqlSession, text: str) -> None:
    """DO. Errors of the statements in it."""
    _run(Runner(sql), _read(text))


def _converted(value: Any, type_: Type) -> Any:
    return None if value is None else cast(value, type_of_value(value), type_)


# -------------------------------------------------------------------- functions and procedures

def call(sql: BaseSqlSession, function: Function, arguments: Sequence[Any]) -> Any:
    """The result of a function (a list of rows if it returns a set), or a procedure's row of OUT and INOUT values.
    NoReturn, DatatypeMismatch, and the errors of its statements."""
    if function.is_strict and None in arguments:
        return [] if function.is_set else None
    runner = Runner(sql)
    variables = runner.variables
    variables.labels.add(function.name)
    # definitions_functions.py writes the statements of LANGUAGE sql in this form
    variables.yields_to_columns = function.block.startswith("BEGIN ") and function.block.endswith("; RETURN; END")
    for position, (parameter, value) in enumerate(zip(function.parameters, arguments, strict=True), 1):
        for name in filter(None, (parameter.name, f"${position}")):
            variables[name], variables.types[name] = value, parameter.type
    outputs = function.columns if function.has_outputs else ()
    for name, type_ in outputs:
        if name not in variables:
            variables[name], variables.types[name] = None, type_
    runner.outputs = tuple([name for name, _ in outputs])
    has_returned = _run(runner, _read(function.block))
    types = [type_ for _, type_ in function.columns] or [function.result]
    if function.is_procedure:
        return tuple([variables[name] for name in runner.outputs])
    if function.is_set:
        if any(len(values) != len(types) for values in runner.rows):
            raise DatatypeMismatch("structure of query does not match function result type")
        return [tuple(map(_converted, values, types)) for values in runner.rows]
    if function.result == VOID:
        return ""
    if runner.rows:                                          # of LANGUAGE sql, by RETURN QUERY
        return _converted(runner.rows[0][0], function.result)
    if isinstance(runner.returned, Record):
        return [tuple(map(_converted, runner.returned.values(), types))]
    if len(function.columns) > 1:
        return [tuple([variables[name] for name in runner.outputs])]
    if function.columns and runner.returned is None:
        return variables[function.columns[0][0]]
    if not has_returned:
        raise NoReturn
    return _converted(runner.returned, function.result)


def call_by_id(sql: BaseSqlSession, function: int, arguments: Sequence[Any]) -> Any:
    """Like call(), with the function's id."""
    item = sql.session.catalog.get(function)
    assert isinstance(item, Function)
    return call(sql, item, arguments)


def run_call(sql: BaseSqlSession, node: Node, parameters: Sequence[Any], types: Sequence[Type]) -> Result:
    """CALL procedure(argument, ...). UndefinedFunction, WrongObjectType, and errors of the statements in it."""
    names, call_node = sql.names(), node["funccall"]
    path, position = names_of(call_node["funcname"]), call_node.get("location")
    binder = ExpressionBinder(QueryBinder(Builder(types), names), Scope([]), SELECT)
    candidates = functions_named(names, path)
    if not candidates:
        raise UndefinedFunction(f"procedure {'.'.join(path)} does not exist", position=position)
    function, arguments = chosen(binder, candidates, call_node.get("args", []), position)
    if not function.is_procedure:
        raise WrongObjectType(f"{function.name} is not a procedure; call it by SELECT", position=position)
    values: Sequence[Any] = ()
    if arguments:
        items = tuple([plan.Item(binder.builder.column(value.type), value) for value in arguments])
        query = plan.Query(plan.Project(plan.Values((), ((),)), items), ("",) * len(items),
                           tuple([item.column for item in items]))
        (values,) = sql.session.execute(query, parameters).fetchall()
    outputs = call(sql, function, values)
    if not function.columns:
        return Result(tag="CALL")
    return Result(tuple([name for name, _ in function.columns]), tuple([type_ for _, type_ in function.columns]),
                  [outputs], None, "CALL", 1)


# -------------------------------------------------------------------- triggers

def fire(sql: BaseSqlSession, table: Table, trigger: Trigger, operation: str,
         new: tuple[Any, ...] | None, old: tuple[Any, ...] | None) -> tuple[Any, ...] | None:
    """The row that the trigger's function returns; None: NULL. NoReturn, and errors of the statements in it."""
    function, runner = sql.session.catalog.get(trigger.function), Runner(sql)
    assert isinstance(function, Function)
    variables = runner.variables
    variables.labels.add(function.name)
    names, types = tuple([column.name for column in table.columns]), tuple([column.type for column in table.columns])
    for name, values in (("new", new), ("old", old)):
        is_there = values is not None and not trigger.for_statement
        variables[name] = Record(names, values or (), types) if is_there else NullRecord(names, types)
        variables.types[name] = None
    schema = sql.session.catalog.get(table.schema)
    for name, value in {
            "tg_op": operation, "tg_name": trigger.name, "tg_when": "AFTER" if trigger.is_after else "BEFORE",
            "tg_level": "STATEMENT" if trigger.for_statement else "ROW", "tg_relid": table.id,
            "tg_table_name": table.name, "tg_relname": table.name, "tg_table_schema": getattr(schema, "name", ""),
            "tg_nargs": len(trigger.arguments), "tg_argv": list(trigger.arguments),
            **{f"tg_argv[{position}]": value for position, value in enumerate(trigger.arguments)}}.items():
        variables[name], variables.types[name] = value, TEXT if isinstance(value, str) else None
    if not _run(runner, _read(function.text)):
        raise NoReturn("control reached end of trigger procedure without RETURN")
    returned = runner.returned
    if trigger.is_after or returned is None or isinstance(returned, NullRecord):
        return None
    if not isinstance(returned, Record) or len(returned) != len(types):
        raise DatatypeMismatch("a trigger's function must return NULL or a row of its table, such as NEW or OLD")
    return tuple([value if value is before else _converted(value, type_)
                  for value, before, type_ in zip(returned.values(), new or old or (), types, strict=True)])
