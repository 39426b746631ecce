"""A shell's session, settings and output: what its backslash commands and its terminal work on.

Each statement runs in a thread of its own, so that Ctrl-C reaches the main thread, which interrupts the session.
"""

from __future__ import annotations

import contextlib
import re
import shlex
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, TextIO, TypeVar

import phantomdb
from phantomdb.cli import script_rights
from phantomdb.cli.copying import Collected, standard_copy
from phantomdb.cli.drawing import Rows, drawer, shown
from phantomdb.cli.failures import described
from phantomdb.cli.statements import StatementScanner
from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import FeatureNotSupported, UndefinedDatabase, UndefinedFunction
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.result.converted import as_stored

if TYPE_CHECKING:
    from phantomdb.cli.catalog import Names
    from phantomdb.cli.script_grants import GrantOrder
    from phantomdb.client.database import RemoteDatabase

T = TypeVar("T")
INTERRUPT_INTERVAL_S = 0.1  # between checks for Ctrl-C
# These statements may change which names exist.
_DEFINING = ("CREATE", "ALTER", "DROP", "SET", "ROLLBACK", "IMPORT")
_SETTING = re.compile(r"\s*(?:--[^\n]*\n\s*)*(?:SET|RESET|BEGIN|COMMIT|SELECT pg_catalog\.set_config)\b", re.IGNORECASE)
_SKIPPING = "`phantomdb import --skip-unsupported` goes on all the same"
_DUMPED_FROM = re.compile(r"^-- Dumped from database version (\d+)", re.MULTILINE)
DUMP_HEADER_CHARACTERS = 1000
FIRST_WITH_OTHER_STEMS = 18
_STORED_LEXEMES = re.compile(
    r"\s*(?:--[^\n]*\n\s*)*CREATE (?:UNLOGGED )?TABLE (\S+) .*?\n {4}(\S+) tsvector(?! GENERATED)", re.DOTALL
)
_ENCODING = re.compile(r"\s*(?:--[^\n]*\n\s*)*SET client_encoding = '\w+';")
# Server-side programs, which a PostgreSQL dump defines before the rows.
_PROGRAMS = re.compile(
    r"\s*(?:--[^\n]*\n\s*)*((?:CREATE|ALTER)\s+(?:OR\s+REPLACE\s+)?(?:CONSTRAINT\s+|EVENT\s+)?"
    r"(?:FUNCTION|PROCEDURE|TRIGGER|AGGREGATE|RULE|POLICY))\b",
    re.IGNORECASE,
)


class Leave(Exception):
    """\\q"""


class CommandError(PhantomError):
    """A backslash command that cannot be done as it is written."""

    code = "shell_command"


class ShellState:
    """The state of one shell. Results go to `output`, errors and notices to `errors`. COPY FROM STDIN reads `data`, or
    if that is None, the lines that follow it. `may_skip`: a script goes on without a rule or an owner that cannot
    be kept."""

    def __init__(
        self,
        db: phantomdb.Database | RemoteDatabase,
        output: TextIO,
        errors: TextIO,
        *,
        format_name: str = "table",
        is_interactive: bool = False,
        data: IO[bytes] | None = None,
        is_read_only: bool = False,
        may_skip: bool = False,
    ) -> None:
        self.db, self.errors, self.is_interactive, self.data = db, errors, is_interactive, data
        self._is_read_only, self._may_skip = is_read_only, may_skip
        self.sql = self._session_on(db.name)
        self.standard_output = self.output = output
        self.format_name = format_name
        self.is_timed = self.is_expanded = False
        self.scanner = StatementScanner()
        self.last = ""  # statement, for \explain
        self.include_depth = 0
        self._grantor: str | None = None  # of a script's SET SESSION AUTHORIZATION
        self._grants: GrantOrder | None = None  # while a script grants
        self._has_other_stems = False  # whether the script is a dump of a newer PostgreSQL
        self.skipped_count = 0  # statements of a script that are not supported, and were passed over with a warning
        self.is_script = not is_interactive and data is None
        self.collected: Collected | None = None  # while a COPY FROM STDIN gets its lines
        self._names: Names | None = None  # for cached_names()

    def _session_on(self, name: str) -> Any:
        sql = sql_session(self.db, name)
        if self._is_read_only:
            sql.execute("SET default_transaction_read_only = on")
        return sql

    def connect(self, name: str) -> None:
        """\\c: goes on in a new session on that database. After an error the old session is as it was."""
        if self.state:
            raise CommandError("\\c: a transaction is open; end it with COMMIT or ROLLBACK first")
        if not self.query("SELECT 1 FROM pg_catalog.pg_database WHERE datname = ?", [name]).rows:
            raise UndefinedDatabase(f'database "{name}" does not exist; \\l lists the databases')
        before, self.sql, self._names = self.sql, self._session_on(name), None
        before.session.close()

    def include(self, path: str) -> None:
        """Run the lines of a file. Shell implements it, because they may have commands."""
        raise NotImplementedError

    # ---------------------------------------------------------------- statements

    def begin(self, text: str) -> None:
        """Execute the statement now, or once its COPY data has been read."""
        if self.collected is not None:
            self.forget_data()
            raise CommandError("COPY FROM STDIN reads its data from the next lines; nothing may follow it")
        copy = standard_copy(text) if self.data is None else None
        if copy is not None and copy.is_read:
            self.collected = Collected(text)
        else:
            self.execute(text)

    def forget_data(self) -> None:
        if self.collected is not None:
            self.collected.file.close()
        self.collected = None

    def end_data(self) -> None:
        collected, self.collected = self.collected, None
        assert collected is not None
        with collected.file as file:
            file.seek(0)
            self.execute(collected.text, file)

    def execute(self, text: str, data: IO[bytes] | None = None) -> None:
        """Runs a statement and shows its result. `data` is what COPY FROM STDIN reads. A PhantomError is shown and then
        raised."""
        self.last = text
        if self.is_script and script_rights.OWNER.match(text):
            with suppress(PhantomError):
                self._grantor = script_rights.authorized_in(text)
            return
        if self.is_script and (script_rights.RIGHTS.match(text) or script_rights.OWNER_TO.match(text)):
            from phantomdb.cli.script_grants import GrantOrder

            grants, self._grants = self._grants or GrantOrder(), None  # none waits beyond an error
            self._create_roles(text)
            self._grant(grants.due_with(text, self._grantor))
            self._grants = grants
            return
        self.end_grants()
        if self.is_script:
            self._check_losses(text)
        if not (self.is_script and _ENCODING.match(text)):  # the script has been decoded already
            self._execute_now(text, data)

    def _check_losses(self, text: str) -> None:
        """Refuses a statement of a script that would succeed, but not mean what it did where it was dumped."""
        if version := _DUMPED_FROM.search(text, 0, DUMP_HEADER_CHARACTERS):
            self._has_other_stems = int(version[1]) >= FIRST_WITH_OTHER_STEMS
        if self._grantor not in (None, "postgres") and not _SETTING.match(text):
            role, self._grantor = self._grantor, None  # which may lack the right to create what it owns
            self._lose(
                f'SET SESSION AUTHORIZATION only names the grantor of GRANT in a script, so "{role}" would own '
                "nothing; OWNER TO gives an object an owner, and SET ROLE takes the rights of a role"
            )
        if self._has_other_stems and (column := _STORED_LEXEMES.match(text)):
            self._lose(
                f"column {column[2]} of {column[1]} has the stems of PostgreSQL {FIRST_WITH_OTHER_STEMS} or later, so "
                "searches would miss some words until its values are computed again from their texts"
            )

    def _lose(self, loss: str) -> None:
        if not self._may_skip:
            raise FeatureNotSupported(f"{loss}. {_SKIPPING}")
        self.complain(f"WARNING:  {loss}")
        self.skipped_count += 1

    def end_grants(self) -> None:
        """Runs the grants of a script that still wait for their grantors' options."""
        grants, self._grants = self._grants, None
        if grants is not None:
            self._grant(grants.rest())

    def _grant(self, due: Iterator[tuple[str, str | None]]) -> None:
        for text, grantor in due:
            as_run = text
            with suppress(PhantomError):  # the statement itself reports what is wrong
                if grantor is not None and self._has_role(grantor):
                    as_run = script_rights.with_grantor(text, quote_ident(grantor))
            self._execute_now(as_run)

    def _execute_now(self, text: str, data: IO[bytes] | None = None) -> None:
        copy = standard_copy(text)
        files: list[Any] = []
        if copy is not None:
            self.output.flush()
            files = [data or self.data if copy.is_read else getattr(self.output, "buffer", None)]
        started = time.perf_counter()
        try:
            tag, result, count, notices = self.run(lambda: self._executed(copy.text if copy else text, files))
        except PhantomError as error:
            skippable = self._skippable(text, error)
            if skippable and self._may_skip:
                self.complain(f"WARNING:  {skippable} is skipped: {error}")
                self.skipped_count += 1
                return
            names = self.names() if isinstance(error, UndefinedFunction) else None
            self.complain(described(error, text, names.functions if names else ()))
            if skippable:
                self.complain(f"HINT:  {_SKIPPING}")
            error.is_described = True  # type: ignore[attr-defined]
            raise
        finally:
            elapsed_ms = (time.perf_counter() - started) * 1000
        for notice in notices:
            self.complain(f"NOTICE:  {notice}")
        if result is not None:
            self.show(result)
        elif self.format_name == "table" and tag and (copy is None or copy.is_read):
            self.write(f"{tag} {count}" if count >= 0 else tag)
        if self.is_timed:
            self.write(f"Time: {elapsed_ms:,.3f} ms")
        if self._names is not None and text.lstrip()[:8].upper().startswith(_DEFINING):
            self._names = None

    def _skippable(self, text: str, error: PhantomError) -> str | None:
        """What a statement of a script defines, if the later ones can run without it."""
        is_of_role = 'role "pg_' in str(error) or "can own nothing" in str(error)
        if (
            not self.is_script
            or self.sql.session.transaction_state.is_failed
            or not (isinstance(error, FeatureNotSupported | UndefinedFunction) or is_of_role)
            or not script_rights.may_be_skipped(text)
        ):
            return None
        if match := _PROGRAMS.match(text) or script_rights.RIGHTS.match(text):
            return " ".join(match[1].upper().split())
        return "OWNER TO" if script_rights.OWNER_TO.match(text) else None

    def _create_roles(self, text: str) -> None:
        """Creates the roles that a statement of a script names."""
        with suppress(PhantomError):  # the statement itself reports what is wrong
            for name in script_rights.grantees_of(text):
                if not self._has_role(name) and not name.startswith("pg_"):
                    self.run(partial(self.sql.execute, f"CREATE ROLE {quote_ident(name)}"))
                    self.complain(f'NOTICE:  role "{name}" is created; it has no password, key or token yet')

    def _has_role(self, name: str) -> bool:
        return bool(self.query("SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = ?", [name]).rows)

    def _executed(self, text: str, parameters: Sequence[Any]) -> tuple[str, Rows | None, int, list[str]]:
        result = as_stored(self.sql.execute_stored(text, parameters))
        rows = Rows(result.names, result.types, result.fetchall()) if result.has_rows else None
        return result.tag, rows, result.row_count, list(self.sql.notices)

    def query(self, text: str, parameters: Sequence[Any] = ()) -> Rows:
        """Rows for the shell's own use. In a failed transaction it uses another session."""
        sql = self.sql
        if sql.session.transaction_state.is_failed:
            sql = sql_session(self.db, sql.session.name)
        result = self.run(lambda: sql.execute(text, parameters))
        return Rows(result.names, result.types, result.fetchall())

    def run(self, function: Callable[[], T]) -> T:
        """Calls the function in a thread; Ctrl-C meanwhile interrupts the statement."""
        values: list[T] = []
        failures: list[BaseException] = []
        ended = threading.Event()

        def work() -> None:
            try:
                values.append(function())
            except BaseException as error:  # noqa: BLE001 - raised below
                failures.append(error)
            ended.set()

        with _interrupts() as pressed:
            threading.Thread(target=work, name="phantomdb-shell-statement", daemon=True).start()
            while not ended.wait(INTERRUPT_INTERVAL_S):
                if pressed.is_set():  # repeatedly, as the statement may not have begun
                    self.sql.session.interrupt()
        if failures:
            raise failures[0]
        return values[0]

    def names(self) -> Names | None:
        """The names of tables, columns and functions, for completion and hints; None if they cannot be read now."""
        from phantomdb.cli.catalog import names

        with contextlib.suppress(PhantomError):
            return names(self.query)
        return None

    def cached_names(self) -> Names | None:
        """names(), read again only after a statement that may have changed them."""
        if self._names is None:
            self._names = self.names()
        return self._names

    # ---------------------------------------------------------------- output

    def show(self, result: Rows) -> None:
        draw = drawer(self.format_name, is_boxed=self.is_on_terminal, is_expanded=self.is_expanded)
        text = draw(result)
        self.write(shown(text) if self.format_name == "csv" and self.output.isatty() else text)

    @property
    def is_on_terminal(self) -> bool:
        return self.is_interactive and self.output is self.standard_output

    def write(self, text: str) -> None:
        """Write text, through the pager if it does not fit the terminal."""
        if self.is_on_terminal and _is_long(text):
            page(text, self.output)
        else:
            self.output.write(text + "\n")
            self.output.flush()

    def complain(self, text: str) -> None:
        self.output.flush()
        self.errors.write(shown(text) + "\n")
        self.errors.flush()

    def redirect(self, path: str) -> None:
        """\\o: results go to a file; "": to standard output again."""
        if self.output is not self.standard_output:
            self.output.close()
        self.output = self.standard_output
        if path:
            self.output = open(Path(path).expanduser(), "w", encoding="utf-8")  # noqa: SIM115 - closed by the next one

    @property
    def state(self) -> str:
        """For the prompt: "" outside of a transaction, "*" in one, "!" in one that failed."""
        session = self.sql.session
        return "!" if session.transaction_state.is_failed else "*" if session.in_transaction else ""


@contextlib.contextmanager
def _interrupts() -> Iterator[threading.Event]:
    """Ctrl-C sets the event and raises nothing."""
    pressed = threading.Event()
    if threading.current_thread() is not threading.main_thread():  # only that one gets signals
        yield pressed
        return
    before = signal.signal(signal.SIGINT, lambda _number, _frame: pressed.set())
    try:
        yield pressed
    finally:
        signal.signal(signal.SIGINT, before or signal.SIG_DFL)


def _is_long(text: str) -> bool:
    size = shutil.get_terminal_size()
    lines = text.split("\n")
    return len(lines) + 2 > size.lines or (len(lines) > 1 and max(map(len, lines)) > size.columns)


def page(text: str, output: TextIO) -> None:
    """Through $PAGER, or `less` without folded lines; straight out where there is none."""
    import os

    command = shlex.split(os.environ.get("PAGER", "")) or ["less", "-SRFX"]
    if shutil.which(command[0]) is None:
        output.write(text + "\n")
        return
    with contextlib.suppress(KeyboardInterrupt, BrokenPipeError):
        subprocess.run(command, input=text + "\n", text=True, check=False, env=os.environ | {"LESSCHARSET": "utf-8"})


def sql_session(db: phantomdb.Database | RemoteDatabase, name: str | None = None) -> Any:
    if isinstance(db, phantomdb.Database):
        from phantomdb.query.plugins import frontend

        return frontend("sql").session(db.session(name))
    from phantomdb.client.pool import Pool
    from phantomdb.client.session import RemoteSession

    return RemoteSession(Pool(db._pool.target.on(name), db._pool.driver), "serializable")
