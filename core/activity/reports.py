"""Reads the sessions, locks and past statements of this node."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.core.activity.advisory_locks import AdvisoryLocks
from phantomdb.core.activity.backends import Backend, Backends
from phantomdb.core.activity.history import TEXT_MAX
from phantomdb.core.activity.messages import LockReport, Login, Report, SessionReport, StatementReport
from phantomdb.core.activity.texts import printable
from phantomdb.core.catalog.keys import ID_BYTES, ROWS_PREFIX
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.locks import LockTable
from phantomdb.core.storage.transactions import END_OF, LockHolder

if TYPE_CHECKING:
    from phantomdb.core.query.engine import QueryEngine


def report(engine: QueryEngine, *, of_statements: bool) -> Report:
    """This node's sessions and locks, or else its statements."""
    backends = engine.shared(Backends)
    if of_statements:
        return Report(
            statements=[
                StatementReport(
                    Login(user or str(role), str(role), is_user),
                    database,
                    language,
                    text,
                    one.calls,
                    one.errors,
                    one.rows,
                    one.total_s,
                    one.squares,
                    one.min_s,
                    one.max_s,
                )
                for ((user, role, is_user, database, language), text), one in backends.history.entries().items()
            ]
        )
    return Report(list(filter(None, map(_session, backends.all()))), _locks(engine))


def signal(engine: QueryEngine, pid: int, *, ends: bool) -> bool:
    """Whether this node has such a session."""
    if (backend := engine.shared(Backends).get(pid)) is not None:
        backend.signal(ends=ends)
    return backend is not None


def advisory_pids(engine: QueryEngine) -> dict[int, int]:
    """By the numbers that sessions have as holders of advisory locks."""
    return {
        session.advisory_holder.number: backend.number
        for backend in engine.shared(Backends).all()
        for session in backend.sessions
    }


def _session(backend: Backend) -> SessionReport | None:
    """None: it has no client, does nothing and holds nothing, and may only be waiting for the garbage collector."""
    sessions, running, last = backend.sessions, backend.statement, backend.last
    is_inside = any(session.in_transaction and not session.has_ended for session in sessions)
    if not sessions or not (backend.is_connected or running or is_inside or sessions[0].advisory_holder.holds_any):
        return None
    session, state = sessions[0], "active" if running else "idle in transaction" if is_inside else "idle"
    if not running and any(one.is_failed for one in sessions):
        state += " (aborted)"
    found = SessionReport(
        backend.number,
        Login(session.login[0], str(session.login[1]), backend.is_user),
        session.name,
        session.settings.get("application_name", "") or backend.subject,
        backend.protocol,
        backend.address,
        state,
        backend.started_s,
        backend.transaction_started_s if is_inside else running.started_s if running else 0,
    )
    if not running and (text := backend.fast_text) is not None:
        found.statement_started_s = found.changed_s = max(backend.fast_ended_s, found.transaction_started_s)
        found.language, found.text = backend.fast_language, printable(text[:TEXT_MAX])
    elif statement := running or last:
        found.statement_started_s, found.changed_s = statement.started_s, statement.started_s + statement.duration_s
        found.language, found.text = statement.language, printable(statement.text)
    return found


def _locks(engine: QueryEngine) -> list[LockReport]:
    """In a cluster only the leader has any. Those who wait for one follow its holders, in the order of their turns."""
    term, found = engine.store.term, []
    if not isinstance(term.locks, LockTable):
        return []
    catalog = engine.tables.catalogs.as_of(0)
    for target, (key, owners) in enumerate(term.locks.listed()):
        relation = int.from_bytes(key[1 : 1 + ID_BYTES])
        is_row = key[:1] == bytes([ROWS_PREFIX]) and catalog.get(relation) is not None  # other keys begin alike
        kind = "tuple" if is_row else "transactionid" if key.startswith(END_OF) else "userlock"
        found += [
            LockReport(
                kind,
                target,
                id(owner),
                owner.pid if isinstance(owner, LockHolder) else 0,
                not place,
                relation=relation if is_row else 0,
            )
            for place, owner in enumerate(owners)
        ]
    targets: dict[object, int] = {}
    pids = advisory_pids(engine)
    with suppress(NotLeader):
        found += [
            LockReport(
                "advisory",
                targets.setdefault(name, -1 - len(targets)),
                holder,
                pids.get(holder, 0),
                is_granted,
                is_shared,
                database=name[0],
                numbers=name[1],
            )
            for name, holder, is_shared, is_granted in term.part(AdvisoryLocks).listed()
        ]
    return found
