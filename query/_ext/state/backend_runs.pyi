"""Shows a statement of the general path to other sessions while it runs, and counts it when it has ended."""

from collections.abc import Callable
from typing import ParamSpec, TypeVar

from phantomdb.query.activity.history import History, Watched
from phantomdb.query.activity.messages import Report
from phantomdb.query.support.cancellation import Cancellation

from .statement_statistics import BackendFields

_P = ParamSpec("_P")
_T = TypeVar("_T")

TEXT_MAX: int
"""The characters that are kept of a statement."""

class Statement:
    """One run of a statement."""

    language: str
    text: str
    cancellation: Cancellation
    request: Cancellation | None  # the cancellation that the session had before
    started_s: float
    clock_s: float  # the same by time.perf_counter()
    duration_s: float
    rows: int
    error: str  # the code of its error
    changes_definitions: bool
    is_repeated: bool  # it stands for the attempts after a conflict
    is_transaction: bool  # it counts as one, unless it ends inside of one
    inner_definitions: set[str] | None  # the texts of those that its routines have run
    report: Report | None  # what it has seen of other sessions
    inner: list[Statement] | None  # its inner statements, while there is a trace to pass them to
    place: str | None  # FILE:LINE of the program's call; only for the log and the trace
    def __init__(self, language: str, text: str, cancellation: Cancellation, request: Cancellation | None) -> None: ...

class BackendRuns(BackendFields):
    """The base of Backend."""

    last: Statement | None  # of the general path
    program_depth: int  # of the session's call stack, while a program's function runs and no statement of its; else -1
    def __init__(self, history: History, cancellation_class: type[Cancellation]) -> None: ...
    def run(
        self,
        session: Watched,
        language: str,
        text: str,
        function: Callable[_P, _T],
        *arguments: _P.args,
        **named: _P.kwargs,
    ) -> _T:
        """Calls `function` as a statement, or as a part of the one that runs. May raise SessionTerminated."""
    def note_inner(self, session: Watched, language: str, text: str, duration_s: float, rows: int) -> int:
        """Counts an inner statement that has succeeded."""
    def begin(self, session: Watched, language: str, text: str) -> Statement:
        """Begins a statement, for a frontend that cannot use run(). The frontend must call finish()."""
    def finish(self, session: Watched, statement: Statement) -> None: ...
