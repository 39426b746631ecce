"""RAISE, ASSERT, EXCEPTION and GET DIAGNOSTICS."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

from phantomdb.frontends.sql.routines.conditions import matches, sqlstate_of
from phantomdb.frontends.sql.routines.embedded import EmbeddedExpression
from phantomdb.frontends.sql.routines.frame import Frame, sql_value
from phantomdb.frontends.sql.routines.origins import calls_at, calls_of, context_text, subject_of
from phantomdb.query.errors import (
    AssertFailure,
    FeatureNotSupported,
    NoActiveHandler,
    NullValueNotAllowed,
    QueryError,
    RaisedException,
    StatementCancelled,
    SyntaxFailure,
)
from phantomdb.query.state.notices import Notice
from phantomdb.query.values import BIGINT, TEXT, Type
from phantomdb.query.values.casts import output_text

T = TypeVar("T")
_INFO, _ERROR = 17, 21  # levels, as PostgreSQL's elog.h numbers them
_SEVERITIES = {15: "LOG", 17: "INFO", 18: "NOTICE", 19: "WARNING"}
OPTIONS = ("errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema")
_STACKED: Mapping[str, Callable[[QueryError, Frame], str | None]] = {
    "MESSAGE_TEXT": lambda error, _: str(error),
    "RETURNED_SQLSTATE": lambda error, _: error.sqlstate,
    "CONSTRAINT_NAME": lambda error, _: error.constraint,
    "TABLE_NAME": lambda error, _: error.table,
    "COLUMN_NAME": lambda error, _: error.column,
    "PG_EXCEPTION_DETAIL": lambda error, _: error.detail,
    "PG_EXCEPTION_HINT": lambda error, _: getattr(error, "hint", None),
    "PG_EXCEPTION_CONTEXT": lambda error, frame: context_text(calls_at(error, frame)),
    "PG_DATATYPE_NAME": lambda error, frame: subject_of(error, frame.session).datatype,
    "SCHEMA_NAME": lambda error, frame: subject_of(error, frame.session).schema,
}


def raising(
    level: int,
    condition: str | None,
    message: str | None,
    values: Sequence[EmbeddedExpression],
    options: Sequence[tuple[str, EmbeddedExpression]],
) -> Callable[[Frame], None]:
    """Compiles RAISE level ['text with %', value, ... | condition] [USING option = value, ...]."""
    if condition is None and message is None and not options:
        return _raise_again
    pieces = re.split("(%%?)", message or "")

    def run(frame: Frame) -> None:
        shown = iter([_shown(frame, value) for value in values])
        given: dict[str, str] = {} if condition is None else {"errcode": condition}
        if message is not None:
            given["message"] = "".join(
                [next(shown) if piece == "%" else "%" if piece == "%%" else piece for piece in pieces]
            )
        for name, option in options:
            if name in given:
                raise SyntaxFailure(f"RAISE option already specified: {name.upper()}")
            if (text := option.value_as(frame, TEXT)) is None:
                raise NullValueNotAllowed("RAISE statement option cannot be null")
            given[name] = text
        code = given.get("errcode", "P0001")
        if level < _ERROR:
            severity = _SEVERITIES.get(level, "DEBUG")
            if level >= _INFO or frame.session.settings.values.get("client_min_messages", "").startswith(
                ("debug", "log")
            ):
                state = sqlstate_of(code) if "errcode" in given else "01000" if severity == "WARNING" else "00000"
                frame.session.call_stack.volatile_steps += 1
                frame.session.notices.append(
                    Notice(given.get("message", code), severity, state, given.get("detail"), given.get("hint"))
                )
            return
        error = RaisedException(
            given.get("message", code),
            detail=given.get("detail"),
            table=given.get("table"),
            constraint=given.get("constraint"),
            column=given.get("column"),
        )
        error.sqlstate, error.hint = sqlstate_of(code), given.get("hint")  # type: ignore[misc]
        vars(error).update({name: given[name] for name in ("schema", "datatype") if name in given})
        error.args = (given.get("message", code),)  # whole, however long: programs pass documents in it
        raise error

    return run


def _shown(frame: Frame, expression: EmbeddedExpression) -> str:
    value, type_ = expression.value(frame)
    return "<NULL>" if value is None else output_text(sql_value(value, type_), type_)


def _raise_again(frame: Frame) -> None:
    if not frame.errors:
        raise NoActiveHandler("RAISE without parameters cannot be used outside an exception handler")
    raise frame.errors[-1]


def asserting(condition: EmbeddedExpression, message: EmbeddedExpression | None) -> Callable[[Frame], None]:
    def run(frame: Frame) -> None:
        if frame.session.scope.plpgsql.tests_asserts and not condition.holds(frame):
            raise AssertFailure(None if message is None else message.value_as(frame, TEXT))

    return run


def diagnostic(kind: str) -> Callable[[Frame], tuple[object, Type]]:
    """Compiles an item of GET DIAGNOSTICS. Raises FeatureNotSupported."""
    if kind == "ROW_COUNT":
        return lambda frame: (frame.row_count, BIGINT)
    if kind == "PG_CONTEXT":
        return _context
    if kind not in _STACKED:
        raise FeatureNotSupported(f"{kind} of GET DIAGNOSTICS is not supported")

    def of_error(frame: Frame) -> tuple[object, Type]:
        if not frame.errors:
            raise NoActiveHandler("GET STACKED DIAGNOSTICS cannot be used outside an exception handler")
        return _STACKED[kind](frame.errors[-1], frame) or "", TEXT

    return of_error


def _context(frame: Frame) -> tuple[object, Type]:
    frame.session.call_stack.volatile_steps += 1  # a call from elsewhere must not reuse the result
    return context_text(calls_of(frame)), TEXT


def guarded(
    body: Callable[[Frame], T],
    handlers: Sequence[tuple[Sequence[str], Callable[[Frame], T]]],
    sqlstate: int,
    sqlerrm: int,
) -> Callable[[Frame], T]:
    """Returns a body with the handlers of EXCEPTION, each for some conditions. An error undoes what the body has done
    to the database, but not to variables. `sqlstate` and `sqlerrm`: the slots of those variables."""
    name = f"block {id(body)}"

    def handler_of(error: QueryError) -> Callable[[Frame], T] | None:
        for conditions, handler in handlers:
            for condition in conditions:
                if matches(condition, error.sqlstate):
                    return handler
        return None

    def run(frame: Frame) -> T:
        session, place = frame.session, frame.place
        session.savepoint(name)
        try:
            return body(frame)
        except QueryError as caught:
            error = caught
            calls_at(error, frame)
            if (handler := handler_of(error)) is None:
                raise
            if isinstance(error, StatementCancelled) and session.cancellation is not None:
                session.cancellation.note_caught()
            session.rollback_to(name)
        finally:
            session.release(name)
        frame.values[sqlstate], frame.values[sqlerrm] = error.sqlstate, str(error)
        frame.types[sqlstate] = frame.types[sqlerrm] = TEXT
        frame.errors.append(error)
        frame.place = place
        try:
            return handler(frame)
        finally:
            frame.errors.pop()
            del error  # its traceback has this call: no cycle may remain

    return run
