"""The way of a request through the admission: its key, its turn and the counters."""

from collections.abc import Callable
from enum import Enum
from typing import TypeAlias, TypeVar

from phantomdb.core.support.cancellation import Cancellation
from phantomdb.protocol._ext.turn_taking import Turn
from phantomdb.server.admission.admission import Admission
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.admission.client import Origin
from phantomdb.server.admission.limits import Limits

_T = TypeVar("_T")
_Series: TypeAlias = tuple[str, str, str, str]  # protocol, route, HTTP's method or "", status

OK: str  # the status of a request without an error
BOUNDS_S: tuple[float, ...]

class Kind(Enum):
    """The kind of a request, which decides about its limits."""

    STATEMENT = "statement"  # needs a turn, and has the time limit of requests
    TRANSFER = "transfer"  # needs a turn, and has the time limit of files
    CONTROL = "control"  # has neither: it logs in, ends something, or only waits

class Counters:
    """The number and duration of a server's requests, for /metrics. Thread-safe.

    These are plain numbers because Prometheus' own counters take several microseconds for each request, and a folder's
    server would have to load them for nothing."""

    def __init__(self) -> None: ...
    def note(self, series: _Series, duration_s: float) -> None: ...
    def add(self, series: _Series, count: int) -> None:
        """Counts requests whose time was not measured."""
    def read(self) -> tuple[dict[_Series, int], dict[tuple[str, str], tuple[list[int], float]]]:
        """The counts, and by protocol and route a histogram with the total time. That has the requests between each of
        BOUNDS_S and the one before it, and then those beyond the last."""

class ClientFields:
    """The base of Client. `thread` is that of core/support/stopping.py."""

    _admission: Admission
    limits: Limits
    protocol: str
    origin: Origin
    caller: Caller | None  # None: it has not logged in
    is_closed: bool
    _requests: int
    _turn: Turn | None  # of the request that runs
    _awaits_login: tuple[Cancellation, Kind, Callable[[], bool]] | None  # it has no turn yet
    _is_late: bool
    def __init__(self, admission: Admission, limits: Limits, protocol: str, origin: Origin, thread: object) -> None: ...
    def run(
        self,
        route: str,
        work: Callable[[], _T],
        cancellation: Cancellation,
        kind: Kind = ...,
        may_hold_locks: Callable[[], bool] = ...,
    ) -> _T:
        """Runs a request, which `cancellation` ends. `route` names it in the log and the counters, so it must be one of
        a few fixed words. `may_hold_locks` is asked if it has to wait: it then goes first, and is not refused. Raises
        the errors of `work`, Unauthorized, Overloaded and StatementTimeout."""
    def _begin(self, cancellation: Cancellation, kind: Kind, may_hold_locks: Callable[[], bool]) -> None:
        """Waits for a turn, and starts the clock. Raises Overloaded or StatementCancelled."""
    def note(self, route: str, status: str, duration_s: float) -> None:
        """Counts and logs a request. run() does this itself."""
    def set_in_transaction(self, is_inside: bool) -> None:
        """Counts the connection's own transaction. Raises Overloaded; the caller must then roll it back."""
