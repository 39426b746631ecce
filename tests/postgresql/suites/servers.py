"""The servers that the suites run on: PostgreSQL, and `phantomdb serve` in a process that may hang or die."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from phantomdb.server.listening import reserve
from tests.postgresql.suites.link import HANG, LOST, USER, Answer, Link
from tests.postgresql.suites.sources import PROGRAMS
from tests.support.postgresql.server import PostgresServer
from tests.support.waiting import until

DATABASE = "regression"
HANG_S = 10  # of the server's processor time, so that a busy machine makes no hang
IDLE_HANG_S = 100  # of the clock
_SETTINGS = {
    "autovacuum": "off",
    "max_connections": "100",
    "max_parallel_workers_per_gather": "0",
    "max_prepared_transactions": "9",
    "shared_buffers": "128MB",
}


class Server:
    """`admin` is connected to another database than the one of the tests."""

    port: int
    admin: Link

    def connect(self) -> Link:
        return Link(self.port, DATABASE)

    def ask(self, link: Link, sql: str, data: str = "") -> Answer:
        return link.ask(sql, data)

    def emptied(self) -> Link:
        """A connection to a new database. Nothing of the last script is left."""
        self._remove_leftovers()
        self.admin.ask(f"CREATE DATABASE {DATABASE}")
        return self.connect()

    def _remove_leftovers(self) -> bool:
        """Returns whether that has succeeded."""
        answers = [self.admin.ask(f"DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)")]
        for (role,) in self.admin.ask("SELECT rolname FROM pg_roles WHERE rolname LIKE 'regress%'").rows:
            answers.append(self.admin.ask(f'DROP ROLE "{role}"'))
        return not any(answer.state for answer in answers)


class Postgres(Server):
    def __init__(self) -> None:
        self._server = PostgresServer(PROGRAMS, has_port=True, superuser=USER, locale="C", settings=_SETTINGS)
        self.port = self._server.port
        self.admin = Link(self.port, "postgres")

    def close(self) -> None:
        self.admin.close()
        self._server.stop()

    def _remove_leftovers(self) -> bool:
        for (name,) in self.admin.ask("SELECT gid FROM pg_prepared_xacts").rows:
            link = self.connect()
            link.ask(f"ROLLBACK PREPARED '{name}'")
            link.close()
        return super()._remove_leftovers()


class Phantom(Server):
    """After a hang or a crash it is started again."""

    def __init__(self, workers: int = 0) -> None:
        self._workers = workers
        self._folder = Path(tempfile.mkdtemp(prefix="phantomdb-suite-"))
        self._reserved = reserve("127.0.0.1")  # also between two starts
        self.port = self._reserved.getsockname()[1]
        try:
            self._start()
        except BaseException:
            self._process.kill()
            self._reserved.close()
            shutil.rmtree(self._folder)
            raise

    def close(self) -> None:
        self._stop()
        self._reserved.close()
        shutil.rmtree(self._folder, ignore_errors=True)

    def restart(self) -> None:
        self._stop()
        self._start()

    def _start(self) -> None:
        options = ["--port=0", f"--postgres-port={self.port}", "--durability=none", f"--workers={self._workers}"]
        command = [sys.executable, "-m", "phantomdb.cli", "serve", str(self._folder / "db"), *options]
        with open(self._folder / "log", "a") as log:
            self._process = subprocess.Popen(command, cwd=self._folder, stdout=log, stderr=log)
        until(self._has_connected)

    def _has_connected(self) -> bool:
        if self._process.poll() is not None:
            raise RuntimeError(f"the server has ended: {(self._folder / 'log').read_text()[-2000:]}")
        try:
            self.admin = Link(self.port, "postgres")
        except OSError:
            return False
        return True

    def _stop(self) -> None:
        self.admin.close()
        self._process.kill()
        self._process.wait()

    def _remove_leftovers(self) -> bool:
        if not super()._remove_leftovers():
            self._stop()
            shutil.rmtree(self._folder / "db")
            self._start()
        return True

    def ask(self, link: Link, sql: str, data: str = "") -> Answer:
        """The answer. After a hang or a crash, `link` has a new session."""
        link.start(sql, data)
        answer = link.wait(1) or self._late_answer(link)
        if answer is None:
            link.cancel()
            if link.wait(HANG_S) is not None:
                return Answer(HANG, "cancelled")
            self.restart()
            answer = Answer(LOST, "a hang that cannot be cancelled")
        if answer.state == LOST:
            try:
                link.reopen()
            except OSError:
                self.restart()
                link.reopen()
        return answer

    def _late_answer(self, link: Link) -> Answer | None:
        began, used = time.monotonic(), self._processor_s()
        while self._processor_s() - used < HANG_S and time.monotonic() - began < IDLE_HANG_S:
            if (answer := link.wait(0.5)) is not None:
                return answer
        return None

    def _processor_s(self) -> float:
        fields = Path(f"/proc/{self._process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
