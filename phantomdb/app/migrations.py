"""Applies versioned migrations, each once and in a transaction of its own (docs/guides/migrations.md).

    BEGIN --> advisory lock --> is it still pending? --> the file --> its row in migration.applied --> COMMIT

The row commits with the file's work, so a crash or a failover leaves both or neither. The level is READ COMMITTED,
whose locks make writers wait: an optimistic transaction of this length would lose against them for ever. All goes
through SQL, so that a database of connect() serves as well as an open one.
"""

from __future__ import annotations

import logging
import sys
import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib.abc import ExecutionLoader
from types import ModuleType
from typing import TYPE_CHECKING

from phantomdb.client.texts import Effect, effects_of
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import MigrationFailed, PhantomError, RetryableConflict
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.query.catalog.keys import ROWS_PREFIX, id_range
from phantomdb.query.errors import LockNotAvailable, QueryError, UndefinedTable, WrongObjectType
from phantomdb.query.python_functions.results import require_finished
from phantomdb.query.state.settings import IN_MIGRATION
from phantomdb.server.apps import FAILOVER_ERRORS
from phantomdb.server.ending import Terminated

if TYPE_CHECKING:
    from phantomdb.app.migration_files import Migration
    from phantomdb.interface import AnyDatabase, AnySession
    from phantomdb.query.sessions.session import Session

HISTORY = "migration.applied"
# Row security without a policy keeps the rows from all but the admin.
CREATE_HISTORY = f"""CREATE SCHEMA IF NOT EXISTS migration;
    CREATE TABLE {HISTORY} (number bigint PRIMARY KEY, name text NOT NULL, digest text NOT NULL,
        applied_at timestamptz NOT NULL DEFAULT now());
    ALTER TABLE {HISTORY} ENABLE ROW LEVEL SECURITY"""
RECORD = f"""INSERT INTO {HISTORY} (number, name, digest) VALUES (?, ?, ?)
    ON CONFLICT (number) DO UPDATE SET name = excluded.name, digest = excluded.digest"""
LOCK = int.from_bytes(b"migrates", "big")
# How long each attempt waits for a table. Later writers queue behind it, and give up after ten seconds by default.
LOCK_TIMEOUTS_S = 1, 1, 2, 2, 4, 4, 8, 8, 8, 8
PAUSE_S = 0.5  # after an attempt, for the writers that it has held up
log = logging.getLogger("phantomdb.app")


def pending(session: AnySession, migrations: Sequence[Migration]) -> list[Migration]:
    """Those that have not run. The database may be ahead of the files, since the release before has to start during a
    rolling one. Raises MigrationFailed if the files contradict what has run."""
    rows = session.sql(f"SELECT number, name, digest FROM {HISTORY} ORDER BY 1") if _has_history(session) else ()
    applied = {number: (name, digest) for number, name, digest in rows}
    files = {migration.number: migration for migration in migrations}
    for number, (name, digest) in applied.items():
        if number not in files and number < max(files, default=0):
            raise MigrationFailed(f"{name} has run, but its file is missing; restore it")
        if (file := files.get(number)) is not None and file.digest != digest:
            cause = "has changed since it ran" if file.name == name else f"has the number of {name}, which has run"
            raise MigrationFailed(f"{file.name} {cause}; restore {name}, and put the change into a new file")
    left = [migration for migration in migrations if migration.number not in applied]
    if left and left[0].number < (last := max(applied, default=0)):
        raise MigrationFailed(f"{left[0].name} has not run, but {applied[last][0]} has; give it a higher number")
    return left


def migrate(database: AnyDatabase, migrations: Sequence[Migration]) -> Iterator[Migration]:
    """Applies what is pending, and yields each file that this call has applied. Raises MigrationFailed, and the errors
    of a cluster without a leader, after which it may be called again."""
    with database.session() as session:
        left = pending(session, migrations)  # without the lock, so that a usual start waits for nobody
    for migration in left:
        began_s = time.monotonic()
        if _apply(database, migrations, migration):
            log.info("the migration %s has taken %.2f s", migration.name, time.monotonic() - began_s)
            yield migration


def mark_applied(database: AnyDatabase, migrations: Sequence[Migration], number: int) -> list[Migration]:
    """Records the files up to `number` as the history so far, without running any: the baseline of a schema that
    exists. Returns them. Raises MigrationFailed."""
    marked = [migration for migration in migrations if migration.number <= number]
    if not marked or marked[-1].number != number:
        raise MigrationFailed(f"no migration has the number {number}")
    with _locked(database) as session:
        session.sql(
            f"DELETE FROM {HISTORY} WHERE number <= ? AND number <> ALL (?)", [number, [m.number for m in marked]]
        )
        session.executemany(RECORD, [(one.number, one.name, one.digest) for one in marked])
        session.sql("COMMIT")
    return marked


def is_migration(session: Session, timestamp: int) -> bool:
    """Whether the commit at `timestamp` has added to the history. A consumer before it keeps both snapshots readable,
    however far it lags."""
    try:
        (table,) = session.engine.table_ids([HISTORY], session.name, as_of=timestamp)
    except (UndefinedTable, WrongObjectType):
        return False
    rows = KeySpace(session.engine.store.engine, ROWS_PREFIX)
    with rows.snapshot_at(timestamp - 1) as before, rows.snapshot_at(timestamp) as after:
        return any(before.get(key) is None for key, _ in after.scan(*id_range(table), True, 1))


def _has_history(session: AnySession) -> bool:
    return session.sql("SELECT pg_catalog.to_regclass(?)", [HISTORY]).scalar() is not None


@contextmanager
def _locked(database: AnyDatabase) -> Iterator[AnySession]:
    """A transaction that alone may change the history. Its session is new, so that no SET of a file reaches another."""
    with database.session() as session:
        session.sql("SET statement_timeout = 0; SET lock_timeout = 0; SET idle_in_transaction_session_timeout = 0")
        session.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
        session.sql("SELECT pg_catalog.pg_advisory_xact_lock(?)", [LOCK])
        if not _has_history(session):
            session.sql(CREATE_HISTORY)
        yield session


def _apply(database: AnyDatabase, migrations: Sequence[Migration], migration: Migration) -> bool:
    """Returns False if another process has been quicker."""
    for timeout_s in LOCK_TIMEOUTS_S:
        try:
            with _locked(database) as session:
                if migration not in pending(session, migrations):
                    return False
                session.sql(f"SET lock_timeout = '{timeout_s}s'; SET LOCAL {IN_MIGRATION} = on")
                (_run_sql if migration.path.suffix.lower() == ".sql" else _run_python)(session, migration)
                _commit(session, migrations, migration)
                return True
        except (RetryableConflict, LockNotAvailable) as error:
            cause = error
        log.warning("the migration %s begins again: %s", migration.name, cause)
        time.sleep(PAUSE_S)
    raise MigrationFailed(
        f"{migration.name} has not got its locks in {len(LOCK_TIMEOUTS_S)} attempts: {cause}; pg_stat_activity shows"
        " the open transactions"
    ) from cause


def _run_sql(session: AnySession, migration: Migration) -> None:
    """Statement by statement, so that an error has its line."""
    data = migration.text.encode()
    statements = [(start, data[start:stop].decode()) for start, stop in sql_text.statements(migration.text)]
    if statements and effects_of(f"{statements[0][1]};{statements[-1][1]}") == [Effect.BEGINS, Effect.COMMITS]:
        statements = statements[1:-1]
    if not statements:  # it would be refused as changed once somebody has written it
        raise MigrationFailed(f"{migration.name} has no statement yet")
    line, counted = 1, 0
    for start, text in statements:
        line, counted = line + data.count(b"\n", counted, start), start
        if effects_of(text)[0] in (Effect.BEGINS, Effect.COMMITS, Effect.ROLLS_BACK):
            raise MigrationFailed(f"{migration.name}, line {line}: a file is one transaction; split it into two here")
        try:
            session.sql(text)
        except PhantomError as error:
            position = error.position if isinstance(error, QueryError) else None
            _fail(migration, line + text.count("\n", 0, position or 0), error)


class _Loader(ExecutionLoader):
    """Imports the text that has the digest. The file, or its cached bytecode, may be another by now."""

    def __init__(self, migration: Migration) -> None:
        self._migration = migration

    def get_filename(self, fullname: str) -> str:
        return str(self._migration.path)

    def get_source(self, fullname: str) -> str:
        return self._migration.text


def _run_python(session: AnySession, migration: Migration) -> None:
    module, path = ModuleType(f"migration_{migration.number}"), str(migration.path)
    module.__file__ = path
    sys.modules[module.__name__] = module  # where dataclasses and pydantic look for a class's module
    try:
        _Loader(migration).exec_module(module)
        if not callable(function := getattr(module, "migrate", None)):
            raise MigrationFailed(f"{migration.name} needs a function migrate(db)")
        require_finished(function(session), "migrate()")
    except Terminated:
        raise
    except (Exception, SystemExit) as error:  # noqa: BLE001 - whatever the program's code raises
        try:
            _require_transaction(session, migration)
        except MigrationFailed as failure:
            raise failure from error
        except PhantomError:  # the transaction has failed, so it is still open
            pass
        lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == path]
        _fail(migration, lines[-1] if lines else None, error)


def _require_transaction(session: AnySession, migration: Migration) -> None:
    if session.sql("SELECT pg_catalog.current_setting(?, true)", [IN_MIGRATION]).scalar() != "on":
        raise MigrationFailed(f"{migration.name} has ended its transaction, so parts of it may be committed")


def _commit(session: AnySession, migrations: Sequence[Migration], migration: Migration) -> None:
    try:
        _require_transaction(session, migration)
        session.sql("SET SESSION AUTHORIZATION DEFAULT; RESET ROLE")
        session.sql(RECORD, [migration.number, migration.name, migration.digest])
        session.sql("COMMIT")
    except PhantomError as error:
        is_committed = False
        with suppress(PhantomError):  # a transaction that has failed is still open
            is_committed = isinstance(error, QueryError) and migration not in pending(session, migrations)
        if is_committed:
            raise MigrationFailed(
                f"{migration.name} is committed, but an index that it builds CONCURRENTLY is not: {error}"
            ) from error
        _fail(migration, None, error)


def _fail(migration: Migration, line: int | None, error: BaseException) -> None:
    """Raises the error with its place, unless the file is not its cause."""
    if isinstance(error, (MigrationFailed, LockNotAvailable, *FAILOVER_ERRORS)):
        raise error
    place = migration.name if line is None else f"{migration.name}, line {line}"
    cause = str(error) if isinstance(error, PhantomError) else f"{type(error).__name__}: {error}"
    raise MigrationFailed(f"{place}: {cause}; nothing of this file is applied") from error
