"""Reads the sessions, locks and past statements of this node."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from phantomdb.core.storage.locks import Mode, Target
from phantomdb.core.storage.locks.modes import is_definition
from phantomdb.query.activity.backends import Backend, Backends
from phantomdb.query.activity.history import TEXT_MAX
from phantomdb.query.activity.messages import Counts, LockReport, Login, Report, Reset, SessionReport, StatementReport
from phantomdb.query.activity.texts import printable
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.engine import QueryEngine


def report(engine: QueryEngine, *, of_statements: bool) -> Report:
    """This node's sessions, locks and counts, or else its statements."""
    backends = engine.shared(Backends)
    if of_statements:
        entries, traffic = backends.history.entries(), backends.history.traffic()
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
                    traffic=traffic.get(((user, role, is_user, database, is_inner, language), text)),
                    is_inner=is_inner,
                )
                for ((user, role, is_user, database, is_inner, language), text), one in entries.items()
            ]
        )
    return Report(list(filter(None, map(_session, backends.all()))), _locks(engine), counts=_counts(engine))


def of_all_nodes(engine: QueryEngine, *, of_statements: bool = False) -> Report:
    """The same of all nodes or processes, whatever a role may see of it."""
    nodes = engine.shared(Backends).nodes
    return report(engine, of_statements=of_statements) if nodes is None else nodes.report(of_statements=of_statements)


def signal(engine: QueryEngine, pid: int, *, ends: bool) -> bool:
    """Signals the session `pid`, and returns whether this node has it."""
    if (backend := engine.shared(Backends).get(pid)) is not None:
        backend.signal(ends=ends)
    return backend is not None


def reset_counts(engine: QueryEngine, database: int) -> None:
    """Lets this process count the transactions and rows of a database from zero."""
    backends = engine.shared(Backends)
    ended = backends.history.transactions.get(database) or Reset()
    backends.resets[database] = Reset(time.time(), ended.commits, ended.rollbacks)
    for rows in list(engine.tables.layouts.counts.values()):
        if rows.database == database:
            rows.inserted = rows.updated = rows.deleted = 0


def _session(backend: Backend) -> SessionReport | None:
    """Returns the report of a session, or None if it has no client, does nothing and holds nothing. Such a session may
    only be waiting for the garbage collector."""
    sessions, running, last = backend.sessions, backend.statement, backend.last
    is_inside = any(session.in_transaction for session in sessions)
    is_present = backend.is_connected and not backend.is_away
    if not sessions or not (is_present or running or is_inside or sessions[0].advisory_holder.holds_any):
        return None
    session = sessions[0]
    state = "active" if running else "idle in transaction" if is_inside else "idle"
    if not running and any(one.transaction_state.is_failed for one in sessions):
        state += " (aborted)"
    found = SessionReport(
        backend.number,
        Login(session.identity.login[0], str(session.identity.login[1]), backend.is_user),
        session.name,
        session.settings.values.get("application_name", "") or backend.subject,
        backend.protocol,
        backend.address,
        state,
        backend.started_s,
        backend.transaction_started_s if is_inside else running.started_s if running else 0,
        sent=printable(backend.sent[:TEXT_MAX]),
        tls=backend.tls,
    )
    for one in sessions:
        if (transaction := one.transaction_state.transaction) is not None and transaction.is_open:
            found.exported += transaction.exported
    if not running and (text := backend.fast_text) is not None:
        found.statement_started_s = found.changed_s = max(backend.fast_ended_s, found.transaction_started_s)
        found.language, found.text = backend.fast_language, printable(text[:TEXT_MAX])
    elif statement := running or last:
        found.statement_started_s, found.changed_s = statement.started_s, statement.started_s + statement.duration_s
        found.language, found.text = statement.language, printable(statement.text)
    return found


def _counts(engine: QueryEngine) -> list[Counts]:
    """Returns the counts of each database, and of each of its tables that this process has written."""
    catalog, backends = engine.tables.catalogs.local(), engine.shared(Backends)
    of_databases, of_tables = {one.id: Counts(one.name) for one in catalog.databases()}, []
    for number, total in of_databases.items():
        if (ended := backends.history.transactions.get(number)) is not None:
            reset = backends.resets.get(number) or Reset()
            total.xact_commit, total.xact_rollback = ended.commits - reset.commits, ended.rollbacks - reset.rollbacks
    for table, rows in list(engine.tables.layouts.counts.items()):
        if rows.database in of_databases:
            total = of_databases[rows.database]
            total.tup_inserted += rows.inserted
            total.tup_updated += rows.updated
            total.tup_deleted += rows.deleted
            if table != rows.database and catalog.get(table) is not None:
                of_tables.append(Counts(total.database, table, rows.inserted, rows.updated, rows.deleted))
    return [*of_databases.values(), *of_tables]


def _locks(engine: QueryEngine) -> list[LockReport]:
    """Returns this node's locks. The waiters for a lock follow its holders, in the order of their turns."""
    term = engine.store.term
    if term.is_over or not (entries := term.locks.listed()):
        return []
    catalog, found = engine.tables.catalogs.as_of(0), []
    targets: dict[Target, int] = {}
    awaited = {entry.target for entry in entries if not entry.is_granted}
    for target, owner, mode, is_granted in entries:
        if is_definition(target) and target not in awaited:  # PostgreSQL has no such lock
            continue
        number = targets.setdefault(target, len(targets))
        lock = LockReport("", number, id(owner), owner.pid, is_granted, mode <= Mode.SHARE, mode=int(mode))
        _describe(lock, target, catalog)
        found.append(lock)
    return found


def _describe(lock: LockReport, target: Target, catalog: Catalog) -> None:
    """Fills in what pg_locks shows of the target."""
    match target:
        case "transaction", _:
            lock.kind = "transactionid"
        case _ if is_definition(target):
            lock.kind = "object"
        case "relation", int(relation):
            lock.kind, lock.relation = "relation", relation
        case "advisory", (str(database), tuple(numbers)):
            lock.kind, lock.database, lock.numbers = "advisory", database, numbers
        case "catalog", _:
            lock.kind = "object"
        case _, bytes(key):
            relation = int.from_bytes(key[1 : 1 + ID_BYTES])
            is_row = key[:1] == bytes([ROWS_PREFIX]) and catalog.get(relation) is not None  # other keys begin alike
            lock.kind, lock.relation = ("tuple", relation) if is_row else ("userlock", 0)
