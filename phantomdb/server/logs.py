"""The log: one JSON document per line on standard error, or plain text on a terminal.

    {"time": "2026-01-31T12:00:00.123Z", "level": "info", "event": "request", "route": "/sql", "status": 200, ...}
    13:00:00 POST /sql 200 0.4 ms

The code that logs adds `facts`. They never include parameters, nor the constants of a statement. Of an unexpected error
only the class and the traceback are logged, since its message may quote data.
"""

from __future__ import annotations

import atexit
import logging
import os
import threading
import time
from collections import deque
from datetime import UTC, datetime
from types import TracebackType
from typing import TYPE_CHECKING

import msgspec

if TYPE_CHECKING:
    from phantomdb.server.admission.authentication import Caller

PLACES_MAX = 12  # the innermost frames of a traceback
WAITING_MAX = 10_000  # lines that nobody has read yet; more are dropped, and counted
END_TIMEOUT_S = 1.0  # for writing the waiting lines at exit
STDERR = 2


class Lines(logging.Handler):
    """Writes in its own thread, so that a full pipe or a stopped terminal blocks no request."""

    def __init__(self) -> None:
        super().__init__()
        self._waiting: deque[bytes] = deque()
        self._dropped = 0
        self._has_more = threading.Event()
        self._thread = threading.Thread(target=self._loop, name="phantomdb-log", daemon=True)
        self._thread.start()
        atexit.register(self._end)

    def emit(self, record: logging.LogRecord) -> None:
        if len(self._waiting) >= WAITING_MAX:
            self._dropped += 1
            return
        self._waiting.append(self.format(record).encode() + b"\n")
        self._has_more.set()

    def _loop(self) -> None:
        while True:
            self._has_more.wait()
            self._has_more.clear()
            while self._waiting:
                self._write(self._waiting[0])
                self._waiting.popleft()
                if self._dropped and len(self._waiting) < WAITING_MAX:
                    dropped, self._dropped = self._dropped, 0
                    self.handle(
                        logging.makeLogRecord(
                            {
                                "name": "phantomdb.server",
                                "levelno": logging.WARNING,
                                "levelname": "WARNING",
                                "msg": "lines of the log were dropped: nobody read it",
                                "facts": {"count": dropped},
                            }
                        )
                    )

    @staticmethod
    def _write(line: bytes) -> None:
        """Bypasses sys.stderr, whose lock would block the exit of the process."""
        try:
            while line:
                line = line[os.write(STDERR, line) :]
        except OSError:  # nobody will read it any more
            pass

    def _end(self) -> None:
        deadline = time.monotonic() + END_TIMEOUT_S
        while self._waiting and time.monotonic() < deadline:
            time.sleep(0.01)


class JsonLines(logging.Formatter):
    """A record as a line."""

    def format(self, record: logging.LogRecord) -> str:
        timestamp = datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds")
        line = {
            "time": timestamp.replace("+00:00", "Z"),
            "level": record.levelname.lower(),
            "event": record.getMessage().partition("\n")[0],  # asyncio's further lines may quote data
            **getattr(record, "facts", {}),
        }
        if record.exc_info and record.exc_info[0] is not None:
            line |= {"error": record.exc_info[0].__name__, "at": locations(record.exc_info[2])}
        return msgspec.json.encode(line).decode()


class PlainLines(JsonLines):
    """Formats records as lines of text for a terminal, in local time."""

    def format(self, record: logging.LogRecord) -> str:
        line = msgspec.json.decode(super().format(record))
        event, level = line.pop("event"), line.pop("level")
        del line["time"]
        if event == "request":
            event = "{0} {route} {status} {time_ms:.1f} ms".format(line.get("method") or line["protocol"], **line)
            line = {name: line[name] for name in ("caller", "user") if line.get(name)}
        facts = "".join(f" {name}={value}" for name, value in line.items())
        return f"{time.strftime('%H:%M:%S')} {'' if level == 'info' else f'{level}: '}{event}{facts}"


def caller_facts(caller: Caller | None) -> dict[str, str | None]:
    """Who has sent a request. The users of an application share the name of their role."""
    if caller is None or caller.user is None:
        return {"caller": None if caller is None else caller.name}
    return {"caller": caller.name, "user": caller.user.label}


def locations(traceback: TracebackType | None) -> list[str]:
    lines = []
    while traceback is not None:
        lines.append(f"{traceback.tb_frame.f_code.co_filename}:{traceback.tb_lineno}")
        traceback = traceback.tb_next
    return lines[-PLACES_MAX:]


def begin(level: str) -> None:
    """Set up the process's logging: ours, uvicorn's, and asyncio's, which reports uncaught errors."""
    handler = Lines()
    is_terminal = os.isatty(STDERR)
    handler.setFormatter(PlainLines() if is_terminal else JsonLines())
    for name in ("phantomdb", "uvicorn", "asyncio"):
        logger = logging.getLogger(name)
        logger.handlers, logger.propagate = [handler], False
        logger.setLevel(level.upper())
    if is_terminal and level == "info":
        logging.getLogger("uvicorn").setLevel(logging.WARNING)  # its progress messages are only noise
