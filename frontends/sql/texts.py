"""Several statements in one text: one transaction, as in PostgreSQL, where the text has no BEGIN or COMMIT itself.

    a; b; c                   a, b and c, or nothing
    a; COMMIT; b; c           a; then b and c, or neither
    a; BEGIN; b; COMMIT; c    a and b; then c

A statement that cannot run inside a transaction, such as VACUUM, ends the one before it and runs alone.

The transaction of a program's block goes on after an error, so there the text is undone as by a savepoint.
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.core.errors import PhantomError, WriteSetFull
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.settings import set_modes
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.errors import NoActiveTransaction
from phantomdb.query.result import Result
from phantomdb.query.sessions.implicit import SessionTries, run_implicit
from phantomdb.query.sessions.runner import is_large
from phantomdb.query.state.partial_commits import note_partial_commit

_SEPARATE = ("BEGIN", "COMMIT", "ROLLBACK", "alone")  # these are no part of an implicit transaction
_ONE_BY_ONE = "the text writes more than a transaction may: its statements are committed one by one"


def run(sql: BaseSqlSession, statements: Sequence[Statement]) -> Result:
    """Runs the statements, and returns the result of the last one. Raises their errors."""
    state = sql.session.transaction_state
    transaction, is_outermost = state.transaction, sql.session.cancellation is None
    if statements and transaction is not None and transaction.is_programs and not state.is_owned and is_outermost:
        return _run_in_block(sql, statements)
    result, index, has_committed = Result(), 0, False
    while index < len(statements):
        isolation = sql.session.isolation
        try:
            result, index = _run_next(sql, statements, index)
        except PhantomError as error:
            if has_committed:
                note_partial_commit(error, isolation)
            raise
        if not (has_committed or sql.session.in_transaction):
            around = [statement.control for statement in statements[index - 1 : index + 1]]
            has_committed = result.tag == "COMMIT" or "ROLLBACK" not in around
    return result


def _run_in_block(sql: BaseSqlSession, statements: Sequence[Statement]) -> Result:
    """Runs all statements or none. A text with its own savepoints is undone back to the last statement about one."""
    session, result = sql.session, Result()
    transaction, savepoint = session.transaction_state.current()[0], session.mark()
    try:
        for statement in statements:
            result = sql.run_part(statement)
            if statement.control:
                savepoint = session.mark()
    except BaseException:
        if transaction.is_open:
            session.return_to(savepoint)
        raise
    return result


def _run_next(sql: BaseSqlSession, statements: Sequence[Statement], index: int) -> tuple[Result, int]:
    """Runs the statement at `index` with those that share its implicit transaction. Returns the last result, and where
    the text goes on."""
    end = index
    while not sql.session.in_transaction and end < len(statements) and statements[end].control not in _SEPARATE:
        end += 1
    after = statements[end].control if index < end < len(statements) else ""
    is_kept, is_undone = after == "BEGIN", after == "ROLLBACK"
    if end - index <= 1 and not is_kept and not is_undone:
        return sql.run_part(statements[index]), index + 1
    result = run_together(sql, statements[index:end], is_kept=is_kept, is_undone=is_undone)
    if not is_kept:
        return result, end
    try:
        set_modes(sql.session, statements[end].node["TransactionStmt"].get("options", []))
    except BaseException:
        sql.session.rollback()
        raise
    return Result(tag="BEGIN"), end + 1


def run_alone(sql: BaseSqlSession, statement: Statement, parameters: Parameters = ()) -> Result:
    """Runs DO or CALL outside a transaction. A conflict runs it again, unless its body has committed."""
    with sql.session.call_stack.allowing_ends():
        return run_together(sql, [statement], is_kept=False, is_undone=False, parameters=parameters)


def run_together(
    sql: BaseSqlSession, statements: Sequence[Statement], *, is_kept: bool, is_undone: bool, parameters: Parameters = ()
) -> Result:
    """Runs all statements or none; tries again after a conflict, as for a single statement. `is_kept`: BEGIN comes
    next, and continues the transaction. `is_undone`: ROLLBACK comes next."""
    session, notices, holds = sql.session, list(sql.notices), False
    tries = SessionTries(session, sql.configuration.text)

    def begin() -> None:
        nonlocal holds
        holds = session.has_row_work and not is_kept  # as for a single statement, the writers then wait
        session.begin("serializable" if holds else None)

    def work() -> Result:
        transaction, result = session.transaction_state.current()[0], Result()
        transaction.holder.is_implicit = not is_kept
        if holds:
            transaction._begin_holding()
            transaction.holder.age = 0
        for statement in statements:
            if statement.control:
                raise NoActiveTransaction(f"{statement.word} can only be used in transaction blocks")
            result = sql.run(statement, parameters) if parameters else sql.run_part(statement)
            tries.note_settings()
        session.has_row_work |= is_large(transaction)
        if is_undone:
            session.rollback()
        elif not is_kept:
            session.commit()
        return result

    session.has_row_work = False
    with session.attempts() as attempts:
        try:
            return run_implicit(session, attempts, begin, work, tries)
        except WriteSetFull:
            if is_kept or is_undone or len(statements) == 1:
                raise
            attempts.drop()
        sql.notices[:] = [*notices, _ONE_BY_ONE]
        result = sql.run_part(statements[0])
        try:
            for statement in statements[1:]:
                result = sql.run_part(statement)
        except PhantomError as error:
            note_partial_commit(error, session.isolation)
            raise
        return result
