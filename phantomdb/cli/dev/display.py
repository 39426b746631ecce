"""The terminal of a developer. Unlike a server's log it has messages, constants and whole tracebacks.

12:00:01    1.9 ms  member  mutation { buy(productId: 1) { id } }
            0.2 ms    shop.py:14  UPDATE product SET stock = stock - 1 WHERE id = ?  (1 row)
"""

from __future__ import annotations

import logging
import os
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

import typer

from phantomdb.cli.drawing import shown
from phantomdb.core.errors import MigrationFailed, PhantomError
from phantomdb.query.activity.places import calling_place, is_programs, raising_place

if TYPE_CHECKING:
    from phantomdb.query.activity.history import Origin, Statement, Watched

TEXT_MAX, INNER_MAX = 160, 50  # characters of a statement; lines below a request
_INDENT = " " * len("12:00:01 ")


def say(text: str, colour: str | None = None) -> None:
    """Clients choose parts of the text, so the terminal gets no control character of it."""
    with suppress(OSError):  # nobody reads it, which must fail no request
        typer.secho(f"{time.strftime('%H:%M:%S')} {shown(text)}", fg=colour)


def show_error(error: BaseException, title: str = "") -> None:
    """With the program's own frames of the traceback, or all if the fault is not the program's."""
    if isinstance(error, MigrationFailed) or (isinstance(error, PhantomError) and not raising_place(error)):
        say(f"{title}{error} [{error.code}]", "red")
        return
    report = traceback.TracebackException.from_exception(error)
    frames = zip(report.stack, traceback.walk_tb(error.__traceback__), strict=False)
    own = [shown for shown, (frame, _) in frames if is_programs(str(frame.f_globals.get("__name__")))]
    if own or isinstance(error, SyntaxError):
        report.stack = traceback.StackSummary(own)
    say(title + "".join(report.format()).rstrip(), "red")


class Requests:
    """A trace that shows each statement of a client or of the program, with its inner statements. `further` is the
    trace of --traces."""

    def __init__(self, further: Callable[[Statement, Watched, Origin], None] | None) -> None:
        self._further = further

    def __call__(self, statement: Statement, session: Watched, backend: Origin) -> None:
        if self._further is not None:
            self._further(statement, session, backend)
        if backend.protocol in ("embedded", "job"):
            statement.place = statement.place or calling_place()
            if not statement.place:  # the server's own work
                return
        elif backend.statement is not None:  # beyond those that the request keeps
            return
        inner = statement.inner or []
        lines = [_line(statement, f"{session.identity.role}  ")]
        lines += [_INDENT + _line(one, "  ") for one in inner[:INNER_MAX]]
        if rest := inner[INNER_MAX:]:
            lines.append(f"{_INDENT}{_time(sum(one.duration_s for one in rest))}    at least {len(rest)} more")
        say("\n".join(lines), "yellow" if statement.error else None)


def _line(statement: Statement, head: str) -> str:
    text = " ".join(statement.text.split())
    text = text if len(text) <= TEXT_MAX else text[:TEXT_MAX] + "..."
    place = f"{os.path.relpath(statement.place)}  " if statement.place else ""
    rows = f"{statement.rows} row{'s' * (statement.rows != 1)}" * (statement.language == "sql" and statement.rows >= 0)
    outcome = statement.error or rows
    return f"{_time(statement.duration_s)}  {head}{place}{text}{outcome and f'  ({outcome})'}"


def _time(duration_s: float) -> str:
    return f"{duration_s * 1000:6.1f} ms"


class _Log(logging.Handler):
    """Warnings, errors, and the requests of HTTP that no statement stands for."""

    def emit(self, record: logging.LogRecord) -> None:
        facts, text = getattr(record, "facts", {}), record.getMessage().replace("\n", "; ")
        if record.exc_info and (error := record.exc_info[1]) is not None:
            show_error(error, f"{text}\n")
        elif record.levelno >= logging.WARNING:
            say(text + "".join(f" {name}={value}" for name, value in facts.items()), "yellow")
        elif text == "request" and "method" in facts and (facts["route"], facts["status"]) != ("/graphql", 200):
            say(f"{_time(facts['time_ms'] / 1000)}  {facts['method']} {vars(record)['path']} {facts['status']}")


def show_log() -> None:
    for name in "phantomdb", "uvicorn", "asyncio":
        logger = logging.getLogger(name)
        logger.handlers, logger.propagate = [_Log()], False
        logger.setLevel(logging.WARNING)
    logging.getLogger("phantomdb.server").setLevel(logging.DEBUG)
