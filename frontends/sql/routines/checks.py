"""What INTO STRICT demands of a result, and the checks that `plpgsql.extra_errors` and `extra_warnings` switch on.

The settings are part of the session's Scope. So a change leads to other plans.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.query.errors import DatatypeMismatch, NoDataFound, QueryError, TooManyRows
from phantomdb.query.state.notices import Notice

if TYPE_CHECKING:
    from phantomdb.frontends.sql._ext import FrameFields

Parameters = Iterable[tuple[str, str | None]]  # the names and the texts of the values that a statement has got


def row_count_error(frame: FrameFields, count: int, parameters: Parameters, prints: bool | None) -> QueryError:
    """Returns the error for no row or several. `prints`: what #print_strict_params of the body says."""
    is_printed = frame.session.scope.plpgsql.prints_parameters if prints is None else prints
    shown = ", ".join([f"{name} = {_quoted(text)}" for name, text in parameters]) if is_printed else ""
    return (TooManyRows if count else NoDataFound)(detail=f"parameters: {shown}" if shown else None)


def _quoted(text: str | None) -> str:
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"


def report(frame: FrameFields, check: str, new_error: Callable[[], QueryError]) -> None:
    """Raises the error of a check that is on, or warns of it. No variable holds a raised one: that would be a cycle."""
    if check in frame.session.scope.plpgsql.errors:
        raise new_error()
    error = new_error()
    frame.session.call_stack.volatile_steps += 1
    frame.session.notices.append(Notice(str(error), "WARNING", error.sqlstate, error.detail))


def check_widths(frame: FrameFields, sources: int, targets: int) -> None:
    """Reports each target that a row has no value for, or once that values are left over."""
    options, check = frame.session.scope.plpgsql, "strict_multi_assignment"
    if check in options.checks:
        detail = f"{check} check of extra_{'errors' if check in options.errors else 'warnings'} is active."
        for _ in range(max(targets - sources, 1)):
            message = "number of source and target fields in assignment does not match"
            report(frame, check, partial(DatatypeMismatch, message, detail=detail))
