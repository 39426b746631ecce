"""Runs scripts and specs on one set of servers."""

from __future__ import annotations

from contextlib import ExitStack, closing
from pathlib import Path

from tests.postgresql.suites.comparison import Verdict
from tests.postgresql.suites.isolation import run_spec
from tests.postgresql.suites.regression import run_script
from tests.postgresql.suites.servers import Phantom, Postgres


class Runner:
    """Has its servers until close(). For one thread at a time."""

    def __init__(self, workers: int = 0) -> None:
        with ExitStack() as stack:
            self._reference = stack.enter_context(closing(Postgres()))
            self._shadow = stack.enter_context(closing(Postgres()))
            self._ours = stack.enter_context(closing(Phantom(workers)))
            # Answers in which the two PostgreSQLs differ are not compared. So their oids differ from the start.
            self._reference.admin.ask("SELECT lo_unlink(lo_create(0)) FROM generate_series(1, 1000)")
            self._servers = stack.pop_all()

    def close(self) -> None:
        self._servers.close()

    def run(self, path: Path) -> list[Verdict]:
        if path.suffix == ".spec":
            return run_spec(path, self._reference, self._ours)
        return run_script(path, self._reference, self._shadow, self._ours)
