"""Prepared statements: PREPARE, EXECUTE and DEALLOCATE."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.binding.datatypes import parameter_type
from phantomdb.frontends.sql.parameters import Parameters, used_values
from phantomdb.frontends.sql.settings import PreparedStatement
from phantomdb.frontends.sql.syntax.parse import Statement, query_of
from phantomdb.query.errors import DuplicateStatement, SyntaxFailure, UndefinedStatement
from phantomdb.query.result import Result
from phantomdb.query.values.casts import caster
from phantomdb.query.values.coercion import undeclared

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def run_prepare(sql: BaseSqlSession, statement: Statement, node: pg.PrepareStmt, _parameters: Parameters) -> Result:
    name = node["name"]
    sql.session.identity.require_unrestricted("execute PREPARE")
    if name in sql.prepared:
        raise DuplicateStatement(f'prepared statement "{name}" already exists')
    declared = [parameter_type(item["TypeName"], sql.names()) for item in node.get("argtypes", ())]
    types = tuple([type_ if domain else undeclared(type_) for type_, domain in declared])  # as those of a function
    domains = tuple([domain for _, domain in declared])
    sql.prepared[name] = PreparedStatement(statement.inner(node["query"]), types, domains)
    return Result(tag="PREPARE")


def prepared_call(
    sql: BaseSqlSession, statement: Statement, node: pg.ExecuteStmt, parameters: Parameters
) -> tuple[Statement, list[object]]:
    """Returns the statement EXECUTE means, and its values."""
    name, arguments = node["name"], node.get("params", [])
    prepared = sql.prepared.get(name)
    if prepared is None:
        raise UndefinedStatement(f'prepared statement "{name}" does not exist')
    given = sql.run(statement.inner(query_of(arguments)), parameters) if arguments else Result()
    values = list(given.fetchall()[0]) if arguments else []
    if not prepared.types:
        return prepared.statement, values
    if len(values) != len(prepared.types):
        raise SyntaxFailure(
            f'wrong number of parameters for prepared statement "{name}": expected '
            f"{len(prepared.types)} parameters but got {len(values)}"
        )
    values = [
        None if value is None else caster(source, type_, False)(value)
        for value, source, type_ in zip(values, given.types, prepared.types, strict=True)
    ]
    if any(prepared.domains):
        from phantomdb.query.catalog.types.domain_values import require_domains  # few statements need it

        for value, type_, domain in zip(values, prepared.types, prepared.domains, strict=True):
            require_domains(sql.names().catalog, value, type_, domain)
    return prepared.statement, used_values(prepared.statement.parameters, values, prepared.types)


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
