"""Prepared statements: PREPARE, EXECUTE and DEALLOCATE."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.errors.statements import DuplicateStatement, SyntaxFailure, UndefinedStatement
from phantomdb.core.plans.builder import type_of_value
from phantomdb.core.query.result import Result
from phantomdb.core.values.casts import caster
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.binding.datatypes import type_of
from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.settings import PreparedStatement
from phantomdb.frontends.sql.syntax.parse import Statement, query_of

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def run_prepare(sql: BaseSqlSession, statement: Statement, node: pg.PrepareStmt, _parameters: Parameters) -> Result:
    name = node["name"]
    sql.session.identity.require_unrestricted("execute PREPARE")
    if name in sql.prepared:
        raise DuplicateStatement(f'prepared statement "{name}" already exists')
    types = tuple([type_of(item["TypeName"], sql.names()) for item in node.get("argtypes", ())])
    sql.prepared[name] = PreparedStatement(statement.inner(node["query"]), types)
    return Result(tag="PREPARE")


def prepared_call(
    sql: BaseSqlSession, statement: Statement, node: pg.ExecuteStmt, parameters: Parameters
) -> tuple[Statement, list[object]]:
    """Returns the statement EXECUTE means, and its values."""
    name, arguments = node["name"], node.get("params", [])
    prepared = sql.prepared.get(name)
    if prepared is None:
        raise UndefinedStatement(f'prepared statement "{name}" does not exist')
    values = list(sql.run(statement.inner(query_of(arguments)), parameters).fetchall()[0]) if arguments else []
    if prepared.types:
        if len(values) != len(prepared.types):
            raise SyntaxFailure(
                f'wrong number of parameters for prepared statement "{name}": expected '
                f"{len(prepared.types)} parameters but got {len(values)}"
            )
        values = [
            caster(type_of_value(value), type_, False)(value)
            for value, type_ in zip(values, prepared.types, strict=True)
        ]
    return prepared.statement, values


def run_execute(sql: BaseSqlSession, statement: Statement, node: pg.ExecuteStmt, parameters: Parameters) -> Result:
    return sql.run(*prepared_call(sql, statement, node, parameters))


def run_deallocate(
    sql: BaseSqlSession, _statement: Statement, node: pg.DeallocateStmt, _parameters: Parameters
) -> Result:
    if "isall" in node:
        sql.prepared.clear()
        return Result(tag="DEALLOCATE ALL")
    if sql.prepared.pop(node["name"], None) is None:
        raise UndefinedStatement(f'prepared statement "{node["name"]}" does not exist', position=node.get("location"))
    return Result(tag="DEALLOCATE")
