"""COMMIT and ROLLBACK in DO blocks and procedures.

    DO --> CALL a() --> CALL b() --> COMMIT       ends the transaction, and all three go on in the next one
    DO --> SELECT f() --> CALL b() --> COMMIT     refused: the query needs its transaction

As in PostgreSQL, the outermost statement must not be in a transaction block. CallStack.ending_depth counts the running
routines that have only DO and CALL around them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from phantomdb.frontends.sql.routines.frame import Frame
from phantomdb.frontends.sql.utility.cursors import Cursor
from phantomdb.query.errors import InvalidTransactionTermination

T = TypeVar("T")


def _obstacle(frame: Frame) -> str:
    """Returns where the body stands if it cannot end its transaction there, and else nothing."""
    function, call_stack = frame.function, frame.session.call_stack
    if function is not None and not function.is_procedure:
        return "in a function"
    if function is not None and (function.is_definer or function.settings):
        return "in a procedure with SECURITY DEFINER or SET"
    if not call_stack.ending_depth:
        return "inside a transaction block, a query or a text of several statements"
    if frame.session.transaction_state.savepoints:
        return "in a block with EXCEPTION"
    return "" if call_stack.depth == call_stack.ending_depth else "here, since a caller needs it"


def end_transaction(frame: Frame, *, commits: bool, is_chained: bool) -> None:
    """Runs COMMIT or ROLLBACK. Raises InvalidTransactionTermination, and the errors of the commit."""
    if obstacle := _obstacle(frame):
        raise InvalidTransactionTermination(detail=f"A transaction cannot be ended {obstacle}.")
    session = frame.session
    transaction, _ = session.transaction_state.current()
    isolation, read_only = session.isolation, session.transaction_state.is_read_only
    if transaction.is_holding:  # the level is that of a repeated block, and not the user's choice
        isolation = session.settings.default_isolation
    _complete_loops(frame)
    with session.outside_routines():
        try:
            (session.commit if commits else session.rollback)()
        finally:  # an index that is built after the commit may fail, too
            session.call_stack.has_committed |= transaction.core.commit_timestamp is not None
        session.call_stack.has_committed |= commits
        session.begin(isolation if is_chained else None, read_only=read_only if is_chained else None)
    _follow(frame)


def _complete_loops(frame: Frame) -> None:
    """Computes the rows that running loops have yet to get, while their transaction is open."""
    for rows in frame.sql.loop_rows:
        rows.complete()
    for cursor in frame.session.cursors.values():
        if isinstance(cursor, Cursor) and cursor.is_in_loop:
            cursor.complete()


def set_modes(run: Callable[[Frame], object], frame: Frame) -> None:
    """Runs SET TRANSACTION, which may choose the level of a transaction that the body has begun."""
    if _obstacle(frame):
        run(frame)
        return
    with frame.session.outside_routines():
        run(frame)
    _follow(frame)


def passing_on(run: Callable[[Frame], T], frame: Frame) -> T:
    """Runs DO or CALL, which may end the transaction if the body itself may."""
    if _obstacle(frame):
        return run(frame)
    call_stack = frame.session.call_stack
    call_stack.ending_depth += 1
    try:
        result = run(frame)
    finally:
        call_stack.ending_depth -= 1
    _follow(frame)
    return result


def _follow(frame: Frame) -> None:
    """Lets the body go on in the session's present transaction."""
    _, rows = frame.session.transaction_state.current()
    frame.session.call_stack.isolation = frame.session.isolation
    if rows is not frame.rows:
        frame.rows = rows
        frame.session.renew_context(rows)
