"""What a node knows of its sessions, locks and past statements, in a form that can travel to another."""

from __future__ import annotations

from typing import Protocol

from msgspec import Struct


class Login(Struct, frozen=True):
    """The user and role to which a session or statement belongs. `is_user`: it is one of an application's users."""

    user: str
    role: str
    is_user: bool


class Tls(Struct, frozen=True):
    """The encryption of a connection, as SSLSocket.cipher() gives it. All is None for one without TLS."""

    cipher: str | None = None
    version: str | None = None
    bits: int | None = None


class SessionReport(Struct):
    """One session. Times are seconds since 1970, or 0 if there is none."""

    pid: int
    login: Login
    database: str
    application: str
    protocol: str
    address: str
    state: str
    started_s: float
    transaction_started_s: float
    statement_started_s: float = 0
    changed_s: float = 0
    language: str = ""
    text: str = ""
    node: int = 0
    sent: str = ""  # as Backend.sent
    tls: Tls | None = None
    exported: tuple[int, ...] = ()  # the snapshots that its open transaction offers


class LockReport(Struct):
    """A lock that is held or waited for. `target` is equal for the same lock, and tells nothing of a row's key. `owner`
    has a meaning only at the node that grants the lock. `pid` 0: it is no session's."""

    kind: str
    target: int
    owner: int
    pid: int
    is_granted: bool
    is_shared: bool = False
    relation: int = 0
    database: str = ""
    numbers: tuple[int, ...] = ()
    mode: int = 0  # a Mode. 0: from a node of release f251e1f, which tells only `is_shared`


class TrafficTotals(Struct):
    """Of the runs of one statement that have asked groups. `size` is in bytes."""

    calls: int = 0
    cross_group_calls: int = 0
    most_groups: int = 0
    trips: int = 0
    size: int = 0

    def add(self, other: TrafficTotals) -> None:
        self.calls, self.cross_group_calls = self.calls + other.calls, self.cross_group_calls + other.cross_group_calls
        self.most_groups = max(self.most_groups, other.most_groups)
        self.trips, self.size = self.trips + other.trips, self.size + other.size


class StatementReport(Struct):
    login: Login
    database: str
    language: str
    text: str
    calls: int
    errors: int
    rows: int
    total_s: float
    squares: float
    min_s: float
    max_s: float
    node: int = 0
    traffic: TrafficTotals | None = None
    is_inner: bool = False  # an App's function has run it, so its time is also in that of the request


class Counts(Struct):
    """What one process has counted since its start or a reset, of a table, or with `table` 0 of a whole database. The
    fields have the names of pg_stat_database."""

    database: str
    table: int = 0
    tup_inserted: int = 0
    tup_updated: int = 0
    tup_deleted: int = 0
    xact_commit: int = 0
    xact_rollback: int = 0


class Reset(Struct):
    """When the counts of a database were reset, and how many of its transactions had ended by then."""

    at_s: float = 0.0
    commits: int = 0
    rollbacks: int = 0


class Report(Struct):
    """The sessions, locks, counts and statements of one or more nodes. `silent`: the nodes that have not answered."""

    sessions: list[SessionReport] = []
    locks: list[LockReport] = []
    statements: list[StatementReport] = []
    silent: list[int] = []
    counts: list[Counts] = []

    def add(self, other: Report, source: int) -> None:
        """Adds the report of a node or process, each of which counts the targets of its locks by itself."""
        for lock in other.locks:
            lock.target += source << 32
        self.sessions += other.sessions
        self.locks += other.locks
        self.statements += other.statements
        self.counts += other.counts


class Nodes(Protocol):
    """The nodes of a cluster, with this one."""

    def report(self, *, of_statements: bool) -> Report: ...
    def signal(self, node: int, pid: int, *, ends: bool) -> bool: ...
    def reset(self) -> None: ...
    def reset_counts(self, database: int) -> None: ...
