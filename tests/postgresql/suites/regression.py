"""Runs a script of src/test/regress.

Each statement goes to three servers: ours, a PostgreSQL that runs the script as it is (the reference), and a second
PostgreSQL that keeps only what ours has taken (the shadow). So the shadow has our state. A difference from the shadow
is the statement's own, while a difference from the reference alone follows from an earlier failure.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

from tests.postgresql.suites.comparison import BROKEN, SAME, UNCOUNTED, WRONG, Verdict, compare
from tests.postgresql.suites.link import FAILED, HANG, IDLE, IN_TRANSACTION, LOST, Answer
from tests.postgresql.suites.scripts import Statement, expanded, statements
from tests.postgresql.suites.servers import Server
from tests.postgresql.suites.sources import read

_VOLATILE = re.compile(
    r"""\b(now|random|current_(time|timestamp)|localtime(stamp)?|\w+_timestamp\(\)|timeofday|\w*oid|\w*relid|ctid
    |[xc]m(in|ax)|relfilenode|pg_backend_pid|\w*txid\w*|gen_random_uuid|pg_\w*_size|tablesample)\b""",
    re.IGNORECASE | re.VERBOSE,
)
_OF_CATALOG = re.compile(r"\b(pg_(?!typeof|temp|catalog\.(?!pg_))|information_schema)", re.IGNORECASE)
# Statements around which no transaction or savepoint can be put.
_CONTROL = re.compile(
    r"""(begin|start|commit|end|rollback|abort|savepoint|release|prepare\s+transaction|set\s+transaction|vacuum|discard
    |(create|drop)\s+database)\b | (create|drop|reindex|alter)\b[^(]*\bconcurrently\b""",
    re.IGNORECASE | re.VERBOSE,
)
_ENDING = re.compile("commit|end|rollback|abort", re.IGNORECASE)
_NO_DEFINITION = re.compile(r"select|call|do\b|declare|lock", re.IGNORECASE)
_STATES_OF_TRANSACTIONS = ("25", "2D")
_COPY_WITH_FILE = re.compile(r"(copy\b.*\b(from|to)\s+)'(/[^']*)'(.*)", re.IGNORECASE | re.DOTALL)
# In PostgreSQL's schedule another script makes these for all that follow.
_INDEXES = "CREATE INDEX tenk1_thous_tenthous ON tenk1 (thousand, tenthous);" + "".join(
    f"CREATE INDEX {table}_{column} ON {table} ({column});"
    for table in ("onek", "tenk1", "tenk2")
    for column in ("unique1", "unique2", "hundred")
)


class _Guard(NamedTuple):
    """The statements with which one statement is tried, and then kept or undone."""

    begin: str
    keep: str
    undo: str


_SAVEPOINT = _Guard("SAVEPOINT runner", "RELEASE runner", "ROLLBACK TO runner; RELEASE runner")
_TRANSACTION = _Guard("BEGIN", "COMMIT", "ROLLBACK")


class _Client:
    """What psql is to one server. The files of COPY pass through it. `folder`: src/test/regress."""

    def __init__(self, server: Server, folder: Path) -> None:
        self._server, self.link, self._data_folder = server, server.emptied(), folder / "data"
        self.variables: dict[str, str | None] = dict.fromkeys(("abs_builddir", "libdir", "dlsuffix"), "")
        self.variables["abs_srcdir"] = str(folder)
        self._written: dict[str, str] = {}  # by the path that COPY TO has named

    def close(self) -> None:
        self.link.close()

    def obey(self, command: str) -> None:
        """Runs \\connect or \\set. Other commands of psql only change what it prints."""
        name, *words = re.findall(r"'(?:[^']|'')*'|\S+", command)
        if name in ("\\c", "\\connect"):
            self.link.reopen()
        elif name == "\\set" and words:
            self.variables[words[0]] = "".join(
                word[1:-1].replace("''", "'") if word[0] == "'" else expanded([word], self.variables)
                for word in words[1:]
            )

    def ask(self, statement: Statement) -> Answer:
        sql = expanded(statement.tokens, self.variables)
        if copy := _COPY_WITH_FILE.match(sql):
            return self._copy(*copy.groups())
        answer = self._server.ask(self.link, sql, statement.data)
        if statement.command.startswith("\\gset") and len(answer.rows) == 1:
            prefix = statement.command.removeprefix("\\gset").strip()
            self.variables.update(zip([prefix + name for name in answer.names], answer.rows[0], strict=False))
        return answer

    def _copy(self, before: str, direction: str, path: str, after: str) -> Answer:
        if direction.lower() == "to":
            answer = self._server.ask(self.link, f"{before}STDOUT{after}")
            self._written[path] = "".join(row[0] or "" for row in answer.rows)
            return answer
        data = read(Path(path)) if Path(path).parent == self._data_folder else self._written.get(path, "")
        return self._server.ask(self.link, f"{before}STDIN{after}", data)

    def try_out(self, statement: Statement, guard: _Guard) -> Answer:
        """Leaves the guard open. The answer includes the checks that a commit would make."""
        self.link.ask(guard.begin)
        answer = self.ask(statement)
        if guard is _TRANSACTION and not answer.state:
            checked = self.link.ask("SET CONSTRAINTS ALL IMMEDIATE")
            return checked if checked.state else answer
        return answer

    def follow(self, status: str) -> None:
        """Brings the transaction into the status that the script expects."""
        own = self.link.status
        if status == IDLE and own != IDLE:
            self.link.ask("ROLLBACK")
        elif (status != IDLE and own == IDLE) or (status == IN_TRANSACTION and own == FAILED):
            self.link.ask("ROLLBACK")
            self.link.ask("BEGIN")
        if status == FAILED and self.link.status == IN_TRANSACTION:
            self.link.ask("SELECT 1 / 0")


def run_script(path: Path, reference: Server, shadow: Server, ours: Server) -> list[Verdict]:
    """A verdict for each statement that counts."""
    folder, text = path.parents[1].resolve(), read(path)
    verdicts = []
    with ExitStack() as stack:
        clients = [stack.enter_context(closing(_Client(server, folder))) for server in (reference, shadow, ours)]
        for is_counted, part in ((False, _setup(folder, text)), (True, statements(text))):
            for statement in part:
                if not statement.tokens:
                    for client in clients:
                        client.obey(statement.command)
                    continue
                sql = expanded(statement.tokens, clients[0].variables)
                answers = _ask_all(statement, sql, *clients)
                if is_counted and not UNCOUNTED.match(sql):
                    details = (
                        f"line {statement.line}: {sql:.600}\n  PostgreSQL: {answers[1]}\n  PhantomDB:  {answers[2]}"
                    )
                    verdicts.append(Verdict(_judge(sql, *answers), details))
    return verdicts


def _setup(folder: Path, script: str) -> Sequence[Statement]:
    """The statements that make those of the common tables which the script names."""
    wanted, needed = set(re.findall(r"\w+", script.lower())), []
    for statement in reversed([*statements(read(folder / "sql/test_setup.sql") + _INDEXES)]):
        sql = statement.text.lower()
        target = re.search(r"\b(?:table|into|copy|type|function|class|analyze|on) (\w+)", sql)
        if statement.command or sql.startswith("grant") or (target and target[1] in wanted):
            needed.append(statement)
            wanted.update(re.findall(r"\w+", sql))
    return needed[::-1]


def _ask_all(
    statement: Statement, sql: str, reference: _Client, shadow: _Client, ours: _Client
) -> tuple[Answer, Answer, Answer]:
    """The answers of the three. What only the shadow or only ours takes is undone there, and what only ours refuses
    does not end its transaction."""
    right = reference.ask(statement)
    is_control = bool(_CONTROL.match(sql)) or ";" in statement.tokens or right.state[:2] in _STATES_OF_TRANSACTIONS
    guard = _TRANSACTION if ours.link.status == IDLE else _SAVEPOINT
    must_not_fail = ours.link.status == IN_TRANSACTION and not right.state
    must_not_last = ours.link.status == IDLE and bool(right.state) and not _NO_DEFINITION.match(sql)
    is_ours_guarded = not is_control and (must_not_fail or must_not_last)
    own = ours.try_out(statement, guard) if is_ours_guarded else ours.ask(statement)

    only_ours_refuses = bool(own.state) and not right.state
    is_shadow_guarded = not is_control and shadow.link.status != FAILED and (is_ours_guarded or only_ours_refuses)
    if is_control and only_ours_refuses and not _ENDING.match(sql):
        in_our_state = right
    else:
        in_our_state = shadow.try_out(statement, guard) if is_shadow_guarded else shadow.ask(statement)

    ending = guard.undo if own.state or in_our_state.state else guard.keep
    if is_shadow_guarded:
        shadow.link.ask(ending)
    if own.state == LOST:
        shadow.link.reopen()
    elif is_ours_guarded:
        ours.link.ask(ending)
    ours.follow(reference.link.status)
    shadow.follow(reference.link.status)
    return right, in_our_state, own


def _judge(sql: str, reference: Answer, shadow: Answer, ours: Answer) -> str:
    """The kind of a verdict; docs/reference/conformance.md explains each."""
    if ours.state in (LOST, HANG) or (ours.state.startswith("XX") and ours.state != shadow.state):
        return BROKEN
    kind = _against(sql, reference, ours)
    if kind == SAME:
        return kind
    has_as_many_rows = not shadow.state and len(shadow.rows) == len(reference.rows) == len(ours.rows)
    if kind == WRONG and _VOLATILE.search(sql) and has_as_many_rows and shadow.rows != reference.rows:
        return SAME if reference.types == ours.types else "form"  # the two PostgreSQLs differ, too
    kind = _against(sql, shadow, ours)
    if kind == SAME or shadow.state not in ("", reference.state):
        return "follows"
    return "catalog" if kind == WRONG and _OF_CATALOG.search(sql) else kind


def _against(sql: str, right: Answer, ours: Answer) -> str:
    if right.state == ours.state:
        return SAME if right.state else compare(sql, right, ours)
    if not ours.state:
        return "accepted"
    if ours.state == "0A000":
        return "refused"
    return "state" if right.state else "error"
