"""One connection of a protocol other than HTTP, as the admission sees it: a login, then one request at a time.

    client = Client(admission, admission.programs, "mine", origin, hang_up)
    caller = client.log_in(key)
    client.run("query", work, cancellation)          waits for an admission slot, is timed, counted and logged
    client.close()

The log has a line when the client logs in and when it leaves, and one for each request that fails or is slow. A line
for every request would cost more than most of them do, so that is left to the level "debug".
"""

from __future__ import annotations

import hmac
import logging
import threading
from collections.abc import Callable
from enum import Enum
from time import monotonic
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from phantomdb.protocol.errors import ConnectionLost, Unauthorized, described
from phantomdb.query.errors import StatementCancelled, StatementTimeout
from phantomdb.query.support.budgets import Budget
from phantomdb.server.admission.authentication import LOCAL, Caller
from phantomdb.server.admission.budgets import run_budgeted
from phantomdb.server.admission.slots import AdmissionSlot
from phantomdb.server.requests.sessions import open_session

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.admission.limits import Limits
    from phantomdb.server.admission.quotas import Place
    from phantomdb.server.scram import Exchange

T = TypeVar("T")
OK = "ok"  # the status of a request without an error
SLOW_S = 0.1  # a request that takes longer is logged
_WAITING = ("item", "getMore")  # these routes wait for changes, so they are not slow
log = logging.getLogger("phantomdb.server")


class Kind(Enum):
    """The kind of a request, which decides about its limits."""

    STATEMENT = "statement"  # needs an admission slot, and has the time limit of requests
    TRANSFER = "transfer"  # needs an admission slot, and has the time limit of files
    CONTROL = "control"  # has neither: it logs in, ends something, or only waits


_STATEMENT, _CONTROL = Kind.STATEMENT, Kind.CONTROL  # members of enums are slow to look up


class Origin(NamedTuple):
    """Where a connection comes from."""

    address: str | None = None  # None: by the folder's socket
    is_trusted: bool = False  # the operating system has identified the folder's owner, who needs no key
    is_remote: bool = False  # from another machine
    is_own_user: bool = False  # a program of the server's user, who needs no key as long as the server has none
    password: str | None = None  # by the private port: whoever gives this is trusted, and keys do not count


class Client:
    """Its methods are for the thread that runs its request, unless they say otherwise. `hang_up` is called from another
    thread when its key is removed, and must end the connection and its request. `is_one_request`: it lasts for one
    request, so its login is no news."""

    def __init__(
        self,
        admission: Admission,
        limits: Limits,
        protocol: str,
        origin: Origin,
        hang_up: Callable[[], object],
        *,
        is_one_request: bool = False,
    ) -> None:
        self._admission, self.limits, self.protocol, self.origin = admission, limits, protocol, origin
        self.caller: Caller | None = None  # None: it has not logged in
        self._requests = 0
        self._slot: AdmissionSlot | None = None  # of the request that runs
        self._awaits_login: tuple[Cancellation, Kind, Callable[[], bool]] | None = None  # it has no slot yet
        self._stop_timer: Callable[[], None] | None = None
        self._is_late = self.is_closed = False
        self._transaction: Place | None = None
        self._hang_up, self._level = hang_up, logging.DEBUG if is_one_request else logging.INFO
        self._mutex = threading.Lock()  # guards `is_closed` and the next two, which close() ends
        self._place: Place | None = None  # among the connections
        self._watches: dict[Caller, Callable[[], None]] = {}

    # ---------------------------------------------------------------- who it is

    def identify(self, key: str | None) -> Caller:
        """The caller with this key, without a login. Raises Unauthorized or Overloaded."""
        if self.origin.is_trusted:
            return LOCAL
        if self.origin.password is not None:
            if not hmac.compare_digest((key or "").encode(errors="replace"), self.origin.password.encode()):
                raise Unauthorized("the password is wrong: this port is only for the admin, by phantomdb.url()")
            self.origin = self.origin._replace(is_trusted=True)
            return LOCAL
        return self._admission.keys.local_or_by_key(key or "", is_own_user=self.origin.is_own_user)

    def log_in(self, key: str | Exchange | None) -> Caller:
        """Raises Unauthorized, and Overloaded if there are too many connections. A request that began before the login
        waits for its slot here."""
        try:
            if key is None or isinstance(key, str):
                caller = self.identify(key)
            elif key.role is not None:
                caller = self._admission.keys.by_password(key, is_remote=self.origin.is_remote)
            else:
                caller = self._admission.keys.by_proof(key)
            self._enter(caller)
        except Exception as error:
            self._log(logging.INFO, "login", status=described(error)["code"])
            raise
        self._log(self._level, "login", status=OK)
        if (request := self._awaits_login) is not None:
            self._begin(*request)
        return caller

    def stand_in(self, caller: Caller, address: str | None) -> None:
        """Takes the place of a login, for a client that another node has admitted and counts among its connections."""
        self.caller, self.origin = caller, self.origin._replace(address=address)

    def _enter(self, caller: Caller) -> None:
        with self._mutex:
            if self.is_closed:
                raise ConnectionLost
            if self._place is None or self._place.is_reader != caller.is_reader:
                before, self._place = self._place, self.limits.connections.take(caller.is_reader)
                if before is not None:
                    before.release()
            if not self.origin.is_trusted and caller not in self._watches:
                self._watches[caller] = self._admission.watchdog.on_removal(caller, self._hang_up)
            self.caller = caller

    def open_session(self, database: Database, name: str = "main", claims: str | None = None) -> Session:
        """Returns a new session of the caller that has logged in."""
        assert self.caller is not None
        return open_session(database, self.caller._replace(claims=claims), name, self.protocol, self.origin.address)

    @property
    def needs_key(self) -> bool:
        """Whether it can do nothing yet but log in with a key."""
        if self.caller is not None or self.origin.is_trusted:
            return False
        return self.origin.password is not None or not (self.origin.is_own_user and self._admission.keys.knows(LOCAL))

    # ---------------------------------------------------------------- requests

    def run(
        self,
        route: str,
        work: Callable[[], T],
        cancellation: Cancellation,
        kind: Kind = Kind.STATEMENT,
        may_hold_locks: Callable[[], bool] = bool,
        is_key_checked: bool = False,
    ) -> T:
        """Runs a request, which `cancellation` ends. `route` names it in the log and the counters, so it must be one of
        a few fixed words. `may_hold_locks` is asked if it has to wait: it then goes first, and is not refused. Raises
        the errors of `work`, Unauthorized, Overloaded and StatementTimeout."""
        started_s, status, self._is_late = monotonic(), OK, False
        try:
            if not (is_key_checked or self.caller is None or self.origin.is_trusted):
                self._admission.keys.require(self.caller)
            if kind is not _CONTROL:
                self._begin(cancellation, kind, may_hold_locks)
            if (memory_bytes := self._admission.options.request_memory_bytes) is None or kind is not _STATEMENT:
                return work()
            return run_budgeted(self._admission.watchdog, Budget(memory_bytes), cancellation, work)
        except BaseException as error:
            if self._is_late and isinstance(error, StatementCancelled):
                status = StatementTimeout.code
                raise StatementTimeout(f"the request took longer than {self._limit_s(kind):g} s") from None
            status = str(described(error)["code"])
            raise
        finally:
            self._awaits_login = None
            if self._slot is not None:
                self._slot.release()
                self._slot = None
            if self._stop_timer is not None:
                self._stop_timer()
                self._stop_timer = None
            self.note(route, status, monotonic() - started_s)

    def _begin(self, cancellation: Cancellation, kind: Kind, may_hold_locks: Callable[[], bool]) -> None:
        """Waits for a slot, and starts the clock; before the login that is left to log_in(). Raises Overloaded or
        StatementCancelled."""
        if self.caller is None:
            self._awaits_login = cancellation, kind, may_hold_locks
            return
        slot = AdmissionSlot(self.limits.slots, self.caller.is_reader)
        self._slot, self._awaits_login = slot, None
        slot.acquire(self.limits, cancellation, may_hold_locks)
        if self.limits.request_timeout_s is not None:
            self._stop_timer = self._start_timer(slot, cancellation, kind)

    def _limit_s(self, kind: Kind) -> float | None:
        limit_s = self.limits.request_timeout_s
        return self._admission.options.file_timeout_s if kind is Kind.TRANSFER and limit_s is not None else limit_s

    def _start_timer(self, slot: AdmissionSlot, cancellation: Cancellation, kind: Kind) -> Callable[[], None] | None:
        """Returns the function that stops it."""

        def expire() -> None:
            if self._slot is slot:
                self._is_late = True
                cancellation.expire()

        return None if (limit_s := self._limit_s(kind)) is None else self._admission.watchdog.after(limit_s, expire)

    def note(self, route: str, status: str, duration_s: float) -> None:
        """Counts and logs a request. run() does this itself."""
        self._requests += 1
        self._admission.counters.note((self.protocol, route, "", status), duration_s)
        level = logging.INFO if status != OK or (duration_s >= SLOW_S and route not in _WAITING) else logging.DEBUG
        if log.isEnabledFor(level):
            self._log(level, "request", route=route, status=status, time_ms=round(duration_s * 1000, 3))

    def note_fast_calls(self, count: int) -> None:
        """Counts requests that were answered without a thread. Any thread may call this."""
        self._requests += count
        self._admission.counters.add((self.protocol, "fast", "", OK), count)

    # ---------------------------------------------------------------- transactions

    def set_in_transaction(self, is_inside: bool) -> None:
        """Counts the connection's own transaction. Raises Overloaded; the caller must then roll it back."""
        if (holders := self.limits.transactions.holders) is not None:
            if is_inside:
                holders.add(self)
            else:
                holders.discard(self)
        elif is_inside:
            if self._transaction is None:
                self._transaction = self.open_transaction()
        elif (place := self._transaction) is not None:
            self._transaction = None
            place.release()

    def open_transaction(self) -> Place:
        """Counts a transaction that may outlive the connection. Raises Overloaded."""
        return self.limits.transactions.take(self.caller is None or self.caller.is_reader)

    # ---------------------------------------------------------------- the end

    def close(self) -> None:
        """Called from any thread when the connection has ended. A transaction counts until set_in_transaction()."""
        with self._mutex:
            self.is_closed = True
            if self._place is None:
                return
            self._place.release()
            for forget in self._watches.values():
                forget()
        self._log(self._level, "logout", requests=self._requests)

    def _log(self, level: int, event: str, **facts: object) -> None:
        log.log(
            level,
            event,
            extra={
                "facts": {
                    "protocol": self.protocol,
                    **facts,
                    "client": self.origin.address,
                    "caller": None if self.caller is None else self.caller.name,
                }
            },
        )
