"""Statements that are neither queries, nor changes of rows, nor definitions: transactions, locks, maintenance.
COPY, EXPLAIN, SET, prepared statements and cursors have modules of their own.

A statement that PostgreSQL's parser knows, but no handler here, is refused by its first word.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.sql import settings
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.binding.names import Names, table_of
from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.settings.checks import is_true
from phantomdb.frontends.sql.syntax.parse import AFTER_FAILURE, OF_SAVEPOINTS, Statement, part, text_of
from phantomdb.frontends.sql.utility import prepared
from phantomdb.query.catalog.objects import ForeignKey, Index, Table, Trigger, View
from phantomdb.query.errors import (
    ActiveTransaction,
    FeatureNotSupported,
    NoActiveTransaction,
    UndefinedColumn,
    UndefinedObject,
    WrongObjectType,
)
from phantomdb.query.result import Result
from phantomdb.query.roles import Role
from phantomdb.query.state.notices import warning

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.tables.rows import RowTransaction

_ANALYZE_OPTIONS = {"verbose", "skip_locked", "buffer_usage_limit"}
_VACUUM_OPTIONS = _ANALYZE_OPTIONS | {
    "analyze",
    "full",
    "freeze",
    "disable_page_skipping",
    "index_cleanup",
    "process_main",
    "process_toast",
    "truncate",
    "parallel",
    "skip_database_stats",
    "only_database_stats",
}


def run(sql: BaseSqlSession, statement: Statement, parameters: Parameters) -> Result:
    """Runs a statement, and raises its errors. Raises FeatureNotSupported if it has no handler."""
    kind, fields = part(statement.node)
    handler = _HANDLERS.get(kind)
    if handler is None:
        raise FeatureNotSupported(f"{statement.word} is not supported", position=0)
    if sql.session.transaction_state.is_failed and statement.control not in AFTER_FAILURE:
        sql.session.transaction_state.refuse()
    return handler(sql, statement, fields, parameters)


# -------------------------------------------------------------------- transactions


def _transaction(
    sql: BaseSqlSession, statement: Statement, node: pg.TransactionStmt, _parameters: Parameters
) -> Result:
    session, name = sql.session, node.get("savepoint_name", "")
    if not session.in_transaction and statement.control in OF_SAVEPOINTS:
        raise NoActiveTransaction(f"{statement.word} can only be used in transaction blocks")
    match statement.control:
        case "BEGIN":
            if session.in_transaction:
                sql.notices.append(warning("there is already a transaction in progress", ActiveTransaction.sqlstate))
                if (
                    session.transaction_state.has_begun
                ):  # that of db.transaction() keeps the modes that the program has given it
                    with session.failing():
                        settings.set_modes(session, node.get("options", []))
            else:
                settings.begin(session, node.get("options", []))
            return Result(tag="BEGIN")
        case "COMMIT" | "ROLLBACK" as word:
            return _end(sql, word, is_chained="chain" in node)
        case "SAVEPOINT":
            session.savepoint(name)
        case "RELEASE":
            session.release(name)
        case "ROLLBACK TO":
            session.rollback_to(name)
            return Result(tag="ROLLBACK")
        case _:
            raise FeatureNotSupported(
                "two-phase commit: PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED",
                position=node.get("location"),
            )
    return Result(tag=statement.control)


def _end(sql: BaseSqlSession, word: str, *, is_chained: bool) -> Result:
    """Runs COMMIT and ROLLBACK. Chained: the next transaction begins at once, with the same modes."""
    session = sql.session
    if not session.in_transaction:
        if is_chained:
            raise NoActiveTransaction(f"{word} AND CHAIN can only be used in transaction blocks")
        sql.notices.append(warning("there is no transaction in progress", NoActiveTransaction.sqlstate))
    isolation, read_only = session.isolation, session.transaction_state.is_read_only
    deferrable = settings.value_of(session, "transaction_deferrable")
    if word == "COMMIT" and session.in_transaction:
        word = "ROLLBACK" if session.transaction_state.is_failed else word
        session.commit()
    else:
        session.rollback()
    if is_chained:
        session.begin(isolation, read_only=read_only)
        settings.set_value(session, "transaction_deferrable", deferrable)
    return Result(tag=word)


def _set_constraints(
    sql: BaseSqlSession, _statement: Statement, node: pg.ConstraintsSetStmt, _parameters: Parameters
) -> Result:
    names = node.get("constraints")
    if not sql.session.in_transaction:
        sql.notices.append(
            warning("SET CONSTRAINTS can only be used in transaction blocks", NoActiveTransaction.sqlstate)
        )
        return Result(tag="SET CONSTRAINTS")
    which = None if names is None else {item for name in names for item in _constraints(sql, name["RangeVar"])}
    sql.session.run_statement(
        lambda rows: rows.pending.set_mode(which, "deferred" in node), writes=False, is_query=False
    )
    return Result(tag="SET CONSTRAINTS")


def _constraints(sql: BaseSqlSession, relation: pg.RangeVar) -> list[tuple[int, str]]:
    """Returns (table, name) of the constraints with a name. Raises UndefinedObject, or WrongObjectType if one cannot be
    deferred."""
    names, name, position = sql.names(), relation["relname"], relation.get("location")
    matches = []
    for number in names.path(relation.get("schemaname", ""), position):
        for table in names.catalog.relations(number):
            if not isinstance(table, Table):
                continue
            constraints: list[ForeignKey | Index | Trigger] = [*table.foreign_keys]
            constraints += [trigger for trigger in table.triggers if trigger.is_constraint]
            constraints += [index for index in table.indexes if index.is_constraint]
            for item in constraints:
                if item.name == name:
                    if not item.is_deferrable:
                        raise WrongObjectType(
                            f'constraint "{name}" is not deferrable', position=position, constraint=name
                        )
                    matches.append((table.id, name))
    if not matches:
        raise UndefinedObject(f'constraint "{name}" does not exist', position=position)
    return matches


def _lock(sql: BaseSqlSession, _statement: Statement, node: pg.LockStmt, _parameters: Parameters) -> Result:
    """Runs LOCK TABLE. It is no query, so it does not fix the transaction's snapshot."""
    from phantomdb.query.sessions.table_locks import lock_table

    def work(rows: RowTransaction) -> None:
        names = Names(rows.catalog, sql.session.name, sql.session.search_path)
        for item in node["relations"]:
            name = item["RangeVar"]
            relation = names.relation(name["relname"], name.get("schemaname", ""), name.get("location"))
            if not isinstance(relation, Table | View):
                raise WrongObjectType(f'cannot lock relation "{relation.name}"', position=name.get("location"))
            lock_table(sql.session, rows, relation.id, waits="nowait" not in node, mode=node["mode"])

    if not sql.session.in_transaction:
        raise NoActiveTransaction("LOCK TABLE can only be used in transaction blocks")
    sql.session.run_statement(work, writes=False, is_query=False)
    return Result(tag="LOCK TABLE")


# -------------------------------------------------------------------- maintenance


def _require_alone(sql: BaseSqlSession, what: str) -> None:
    if sql.session.in_transaction:
        raise ActiveTransaction(f"{what} cannot run inside a transaction block")


def _discard(sql: BaseSqlSession, _statement: Statement, node: pg.DiscardStmt, _parameters: Parameters) -> Result:
    what = node["target"].removeprefix("DISCARD_")
    if what == "ALL":
        _require_alone(sql, "DISCARD ALL")
        settings.reset_all(sql.session, keeps_user=False)
        sql.prepared.clear()
        sql.session.cursors.clear()
        sql.session.settings.channels = frozenset()
        sql.session.release_locks()
    if what in ("ALL", "TEMP"):
        sql.session.discard_temporary()
    if what in ("ALL", "SEQUENCES"):
        sql.session.sequence_values.clear()
    return Result(tag=f"DISCARD {what}")


def _vacuum(sql: BaseSqlSession, _statement: Statement, node: pg.VacuumStmt, _parameters: Parameters) -> Result:
    """Runs VACUUM and ANALYZE of the tables named, or else of all of the database."""
    tag = "VACUUM" if "is_vacuumcmd" in node else "ANALYZE"
    is_vacuum = tag == "VACUUM"
    options = settings.options_of(node.get("options", []), _VACUUM_OPTIONS if is_vacuum else _ANALYZE_OPTIONS, tag)
    if is_vacuum:
        _require_alone(sql, "VACUUM")
        sql.notices.append("VACUUM has nothing to do: old versions go when tables are compacted in the background")
    names = sql.names()
    tables = [_vacuumed(names, item["VacuumRelation"]) for item in node.get("rels", ())]
    if not is_vacuum or is_true(options.get("analyze", "off"), "analyze"):
        from phantomdb.query.maintenance.analyze import analyze

        schemas = names.catalog.schemas(names.database.id)
        rights = sql.session.identity.limited_rights(names.catalog)
        every = [item for schema in schemas for item in names.catalog.tables(schema.id)]
        is_owner = rights is not None and rights.level is None and rights.is_application
        for table in tables or (filter(rights.owns, every) if rights is not None and is_owner else every):
            analyze(sql.session, table.id)
    return Result(tag=tag)


def _vacuumed(names: Names, item: pg.VacuumRelation) -> Table:
    """Returns the table of an item. ANALYZE always takes all columns, whichever are named."""
    table = table_of(names, item["relation"])
    for name in map(text_of, item.get("va_cols", ())):
        if table.column(name) is None:
            raise UndefinedColumn(f'column "{name}" of relation "{table.name}" does not exist', column=name)
    return table


def _checkpoint(
    sql: BaseSqlSession, _statement: Statement, _node: pg.CheckPointStmt, _parameters: Parameters
) -> Result:
    sql.session.identity.require(Role.ADMIN, "CHECKPOINT")
    sql.session.engine.store.flush()
    return Result(tag="CHECKPOINT")


def _copy(sql: BaseSqlSession, statement: Statement, node: pg.CopyStmt, parameters: Parameters) -> Result:
    from phantomdb.frontends.sql.utility import copy

    return copy.run(sql, statement, node, parameters)


def _explain(sql: BaseSqlSession, statement: Statement, node: pg.ExplainStmt, parameters: Parameters) -> Result:
    from phantomdb.frontends.sql.explain import statement as explain

    return explain.run(sql, statement, node, parameters)


def _cursor(sql: BaseSqlSession, statement: Statement, _node: object, parameters: Parameters) -> Result:
    from phantomdb.frontends.sql.utility import cursors

    return cursors.run(sql, statement, parameters)


def _notification(sql: BaseSqlSession, statement: Statement, _node: object, _parameters: Parameters) -> Result:
    from phantomdb.frontends.sql.utility import notifications

    return notifications.run(sql, statement)


def _do(sql: BaseSqlSession, statement: Statement, node: pg.DoStmt, _parameters: Parameters) -> Result:
    """Runs DO, in a transaction of its own if none is open."""
    options = {item["DefElem"]["defname"]: item["DefElem"]["arg"]["String"]["sval"] for item in node["args"]}
    if options.get("language", "plpgsql") != "plpgsql":
        raise FeatureNotSupported(f"DO in LANGUAGE {options['language']} is not supported")
    if not sql.session.in_transaction:
        from phantomdb.frontends.sql import texts

        return texts.run_alone(sql, statement)
    from phantomdb.frontends.sql.routines.run import run_block

    run_block(sql, options["as"])
    return Result(tag="DO")


def _call(sql: BaseSqlSession, statement: Statement, node: pg.CallStmt, parameters: Parameters) -> Result:
    """Runs CALL, in a transaction of its own if none is open."""
    from phantomdb.frontends.sql import texts
    from phantomdb.frontends.sql.routines.run import run_call

    if not sql.session.in_transaction:
        return texts.run_alone(sql, statement, parameters)
    return run_call(sql, statement, node, parameters)


def _set(sql: BaseSqlSession, _statement: Statement, node: pg.VariableSetStmt, _parameters: Parameters) -> Result:
    return settings.run_set(sql.session, node, sql.notices)


def _show(sql: BaseSqlSession, _statement: Statement, node: pg.VariableShowStmt, _parameters: Parameters) -> Result:
    return settings.run_show(sql.session, node)


_Handler = Callable[
    [BaseSqlSession, Statement, Any, Parameters], Result
]  # it takes the fields of its kind of statement
_HANDLERS: Mapping[str, _Handler] = {
    "DoStmt": _do,
    "CallStmt": _call,
    "TransactionStmt": _transaction,
    "ConstraintsSetStmt": _set_constraints,
    "LockStmt": _lock,
    "VariableSetStmt": _set,
    "VariableShowStmt": _show,
    "PrepareStmt": prepared.run_prepare,
    "ExecuteStmt": prepared.run_execute,
    "DeallocateStmt": prepared.run_deallocate,
    "DiscardStmt": _discard,
    "VacuumStmt": _vacuum,
    "CheckPointStmt": _checkpoint,
    "ListenStmt": _notification,
    "UnlistenStmt": _notification,
    "NotifyStmt": _notification,
    "CopyStmt": _copy,
    "ExplainStmt": _explain,
    "DeclareCursorStmt": _cursor,
    "FetchStmt": _cursor,
    "ClosePortalStmt": _cursor,
}
