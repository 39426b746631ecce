"""The reports of all nodes as a session's role may see them, and its signals to other sessions."""

from __future__ import annotations

import math
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING

from msgspec.structs import asdict

from phantomdb.core.storage.locks.modes import CONFLICTS, Mode
from phantomdb.core.support import stopping
from phantomdb.core.support.clock import started
from phantomdb.frontends.sql.system.ownership import role_oids
from phantomdb.query import context
from phantomdb.query.activity import texts
from phantomdb.query.activity.messages import LockReport, Login, Report, SessionReport, StatementReport
from phantomdb.query.catalog.objects import Schema
from phantomdb.query.catalog.rights import memberships
from phantomdb.query.errors import InsufficientPrivilege, InvalidParameterValue, ObjectInUse
from phantomdb.query.monitoring import memory, reports
from phantomdb.query.roles import BUILT_IN, Role
from phantomdb.query.state.notices import warning
from phantomdb.query.types.user_oids import oid

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.execution.session_state import SessionState

Row = dict[str, object]
HIDDEN = "<insufficient privilege>"
LOOK_S = 0.05  # between two looks whether a terminated session has let go
LEAVING_S = 5.0  # how long DROP DATABASE waits for other sessions to end, as in PostgreSQL


class Viewer:
    """Shows the activity to one statement of `session`. All that the statement sees of sessions and locks comes from
    one report."""

    def __init__(self, session: SessionState, catalog: Catalog) -> None:
        self._session, self._catalog, self._nodes = session, catalog, session.backend.all.nodes
        self._statement = session.backend.statement
        self._is_admin = session.identity.role is Role.ADMIN
        self._is_blind = session.backend.is_user and not self._is_admin
        self._roles = (
            memberships(catalog, session.identity.role, only_inherited=True).keys() - BUILT_IN.keys()
            if isinstance(session.identity.role, str)
            else set()
        )

    def _ask(self, *, of_statements: bool = False) -> Report:
        if self._is_blind:
            return Report()
        report = reports.of_all_nodes(self._session.engine, of_statements=of_statements)
        self._session.notices += [warning(f"node {node} has not answered, and is left out") for node in report.silent]
        return report

    def _now(self) -> Report:
        """Returns the statement's report. A routine gets a new one each time, since it may be waiting for a change."""
        if self._statement is None or self._session.call_stack.depth:
            return self._ask()
        if self._statement.report is None:
            self._statement.report = self._ask()
        return self._statement.report

    def _owns(self, login: Login) -> bool:
        """Whether a session or statement is the viewer's own. The users of an application share a role, but not their
        statements."""
        session = self._session
        return self._is_admin or (
            not login.is_user
            and (
                login.role in self._roles
                or (login.user, login.role) == (session.identity.user, str(session.identity.role))
            )
        )

    def _sees(self, login: Login) -> bool:
        return self._owns(login) or ("pg_read_all_stats" in self._roles and not login.is_user)

    def _may_signal(self, login: Login) -> bool:
        is_protected = login.is_user or login.role == str(Role.ADMIN)
        return self._owns(login) or ("pg_signal_backend" in self._roles and not is_protected)

    def _database(self, name: str) -> int | None:
        database = self._catalog.database(name)
        return None if database is None else oid(database.id)

    def _database_of(self, relation: int) -> int | None:
        """Returns the oid of a relation's database, or None if this session does not see the relation."""
        schema = self._catalog.get(getattr(self._catalog.get(relation), "schema", 0))
        return oid(schema.database) if isinstance(schema, Schema) else None

    @cached_property
    def _role_oids(self) -> dict[str, int]:
        return role_oids(self._catalog)

    def _role(self, login: Login) -> int | None:
        """Returns the oid of a login's role. An API key has no row in pg_roles, so its role stands for it."""
        return self._role_oids.get(login.role)

    # ---------------------------------------------------------------- tables

    def activity(self) -> Iterator[Row]:
        report = self._now()
        waits = {lock.pid: lock.kind for lock in report.locks if not lock.is_granted}
        for one in report.sessions:
            if one.login.is_user and not self._is_admin:  # even its name is the application's data
                continue
            row: Row = {
                "datid": self._database(one.database),
                "datname": one.database,
                "pid": one.pid,
                "usename": one.login.user,
                "application_name": one.application,
                "query": HIDDEN,
                "usesysid": self._role(one.login),
                "node": one.node or None,
            }
            if self._sees(one.login):
                wait: tuple[str | None, str | None] = (None, None)
                if one.pid in waits:
                    wait = "Lock", waits[one.pid]
                elif one.state != "active":
                    wait = "Client", "ClientRead"
                row |= {
                    "client_addr": one.address or None,
                    "backend_start": _datetime_of(one.started_s),
                    "xact_start": _datetime_of(one.transaction_started_s),
                    "state": one.state,
                    "query": one.sent or one.text,
                    "query_start": _datetime_of(one.statement_started_s),
                    "state_change": _datetime_of(one.changed_s),
                    "query_id": texts.query_id(texts.normalized(one.language, one.text)) if one.text else None,
                    "wait_event_type": wait[0],
                    "wait_event": wait[1],
                    "role": one.login.role,
                    "protocol": one.protocol,
                    "language": one.language or None,
                }
            yield row

    def encryption(self) -> Iterator[Row]:
        for one in self._now().sessions:
            if self._sees(one.login) and (tls := one.tls) is not None:
                yield {"pid": one.pid, "ssl": tls.cipher is not None, **asdict(tls)}
            elif self._is_admin or not one.login.is_user:
                yield {"pid": one.pid}

    def locks(self) -> Iterator[Row]:
        for lock in self._now().locks:
            row: Row = {
                "locktype": lock.kind,
                "pid": lock.pid or None,
                "granted": lock.is_granted,
                "mode": _mode_of(lock).label,
            }
            if lock.kind == "advisory":
                high, low = lock.numbers if len(lock.numbers) == 2 else divmod(lock.numbers[0], 1 << 32)
                row |= {
                    "database": self._database(lock.database),
                    "classid": high % (1 << 32),
                    "objid": low % (1 << 32),
                    "objsubid": len(lock.numbers),
                }
            elif lock.relation:
                row |= {"database": self._database_of(lock.relation), "relation": oid(lock.relation)}
                row["tuple"] = lock.target if lock.kind == "tuple" else None
            elif lock.kind != "object":
                row["transactionid"] = lock.target
            yield row

    def statements(self) -> Iterator[Row]:
        for one in self._ask(of_statements=True).statements:
            mean_s = one.total_s / (one.calls or 1)
            yield self._identified(one) | {
                "toplevel": not one.is_inner,
                "calls": one.calls,
                "errors": one.errors,
                "rows": one.rows,
                "total_exec_time": one.total_s * 1000,
                "min_exec_time": one.min_s * 1000 if one.calls else 0.0,
                "max_exec_time": one.max_s * 1000,
                "mean_exec_time": mean_s * 1000,
                "stddev_exec_time": math.sqrt(max(one.squares / (one.calls or 1) - mean_s**2, 0)) * 1000,
            }

    def sharded_statements(self) -> Iterator[Row]:
        """The end of a transaction is listed only if it has crossed groups, which no other statement may show."""
        for one in self._ask(of_statements=True).statements:
            if (traffic := one.traffic) and (traffic.cross_group_calls or not texts.ends_transaction(one.text)):
                yield self._identified(one) | {
                    "calls": traffic.calls,
                    "cross_group_calls": traffic.cross_group_calls,
                    "max_groups": traffic.most_groups,
                    "trips": traffic.trips,
                    "bytes": traffic.size,
                }

    def counts(self) -> Iterator[Row]:
        """The sums over all nodes: a row for each database, with `table` 0, and for each table that was written."""
        report, sums = self._now(), defaultdict[tuple[str, int], Counter[str]](Counter)
        for one in report.counts:
            figures = asdict(one)
            sums[figures.pop("database"), figures.pop("table")].update(figures)
        sessions = Counter([one.database for one in report.sessions])
        for (database, table), total in sums.items():
            reset = self._session.backend.all.resets.get(getattr(self._catalog.database(database), "id", 0))
            since = _datetime_of(reset.at_s) if reset else started()
            yield {
                "database": database,
                "table": table,
                "numbackends": sessions[database],
                "stats_reset": since,
                **total,
            }

    def memory(self) -> Iterator[Row]:
        """Of this process alone. A role that may not see all statements gets only the rows of its own session."""
        sees_all = self._is_admin or ("pg_read_all_stats" in self._roles and not self._is_blind)
        for one in (*(memory.shares(self._session.engine) if sees_all else ()), *memory.collections()):
            if sees_all or (one.pid == self._session.backend.number and not self._is_blind):
                yield one._asdict()

    def _identified(self, one: StatementReport) -> Row:
        is_own = self._sees(one.login)
        return {
            "dbid": self._database(one.database),
            "usename": one.login.user,
            "node": one.node or None,
            "queryid": texts.query_id(one.text) if is_own else None,
            "query": one.text if is_own else HIDDEN,
            "userid": self._role(one.login),
            "language": one.language,
        }

    # ---------------------------------------------------------------- functions

    def blocking(self, pid: int) -> list[int]:
        """Returns the sessions that hold the lock for which `pid` waits, or that are ahead of it in the queue."""
        locks = self._now().locks
        place = next((place for place, lock in enumerate(locks) if lock.pid == pid and not lock.is_granted), None)
        if place is None:
            return []
        wanted = locks[place]
        conflicts = CONFLICTS[_mode_of(wanted)]
        return list(
            dict.fromkeys(
                lock.pid
                for lock in locks[:place]
                if lock.target == wanted.target and lock.pid != pid and _mode_of(lock) in conflicts
            )
        )

    def signal(self, pid: int, *, ends: bool, timeout_ms: int = 0) -> bool:
        """Cancels or terminates a session, and returns whether it exists; with `timeout_ms`, whether it has become idle
        and released its locks by then. May raise InsufficientPrivilege."""
        session = self._session
        if timeout_ms < 0:
            raise InvalidParameterValue('"timeout" must not be negative')
        if self._is_blind:
            raise InsufficientPrivilege("permission denied: the users of an application may not signal sessions")
        found = next((one for one in self._now().sessions if one.pid == pid), None)
        if found is None:
            session.notices.append(warning(f"PID {pid} is not a backend of this server"))
            return False
        if pid != session.backend.number and not self._may_signal(found.login):
            raise InsufficientPrivilege("permission denied: only an admin may end the statements of another role")
        is_sent = self._send(found, ends=ends)
        stopping.check()  # it may be its own
        return is_sent and (not timeout_ms or self._wait_for(pid, timeout_ms))

    def _send(self, target: SessionReport, *, ends: bool) -> bool:
        is_away = (own := self._session.backend.all.get(target.pid)) is not None and own.is_away
        return (not is_away and reports.signal(self._session.engine, target.pid, ends=ends)) or (
            self._nodes is not None and self._nodes.signal(target.node, target.pid, ends=ends)
        )

    def _others_in(self, database: str) -> list[SessionReport]:
        return [
            one for one in self._ask().sessions if one.database == database and one.pid != self._session.backend.number
        ]

    def require_unused(self, database: str) -> None:
        """Raises ObjectInUse if the database has other sessions. It waits a little, since a client that has just closed
        its connection may still be listed."""
        deadline = time.monotonic() + LEAVING_S
        with stopping.waiting():
            while others := self._others_in(database):
                if time.monotonic() >= deadline:
                    count = "is 1 other session" if len(others) == 1 else f"are {len(others)} other sessions"
                    raise ObjectInUse(
                        f'database "{database}" is being accessed by other users',
                        detail=f"There {count} using the database. WITH (FORCE) ends the sessions.",
                    )
                stopping.check()
                time.sleep(LOOK_S)

    def terminate_all_in(self, database: str) -> None:
        """Ends the other sessions of a database. Raises InsufficientPrivilege, and ends none, unless it may end all."""
        others = self._others_in(database)
        if not all(self._may_signal(one.login) for one in others):
            raise InsufficientPrivilege(
                f'permission denied to end the sessions of other roles in database "{database}"'
            )
        for one in others:
            self._send(one, ends=True)

    def _wait_for(self, pid: int, timeout_ms: int) -> bool:
        deadline = time.monotonic() + timeout_ms / 1000
        with stopping.waiting():
            while _is_busy(self._ask(), pid):
                if time.monotonic() >= deadline:
                    self._session.notices.append(
                        warning(f"backend with PID {pid} did not terminate within {timeout_ms} milliseconds")
                    )
                    return False
                stopping.check()
                time.sleep(LOOK_S)
        return True

    def reset(self) -> None:
        """Raises InsufficientPrivilege if the role may not reset the statistics."""
        self._session.identity.require(Role.ADMIN, "reset pg_stat_statements")
        if self._nodes is None:
            self._session.backend.all.history.reset()
        else:
            self._nodes.reset()

    def reset_counts(self) -> None:
        """Resets the counts of the session's database. Raises InsufficientPrivilege."""
        self._session.identity.require(Role.ADMIN, "reset the counters")
        if (database := self._catalog.database(self._session.name)) is None:
            return
        if self._nodes is None:
            reports.reset_counts(self._session.engine, database.id)
        else:
            self._nodes.reset_counts(database.id)


def _mode_of(lock: LockReport) -> Mode:
    return Mode(lock.mode or (Mode.SHARE if lock.is_shared else Mode.EXCLUSIVE))


def _is_busy(report: Report, pid: int) -> bool:
    return any(one.pid == pid and one.state != "idle" for one in report.sessions) or any(
        lock.pid == pid for lock in report.locks
    )


def _datetime_of(seconds: float) -> datetime | None:
    return datetime.fromtimestamp(seconds, UTC) if seconds else None


def rows_of(view: Callable[[Viewer], Iterable[Row]], catalog: Catalog) -> Iterable[Row]:
    """What the running statement may see of a view; nothing outside of a session."""
    caller = context.caller()
    return () if caller is None else view(Viewer(caller[0], catalog))
