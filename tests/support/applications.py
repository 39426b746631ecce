"""Runs other people's programs, installed from their packages, against a server.

A script in tests/applications/programs/ uses one such program as its manual says. It gets the URL of the database and
one of three words:

    migrate       creates the program's tables
    work NAME     prints "ready", and works until its input ends
    day           gives the workers work, waits for it, and checks what has become of it

Programs catch errors of the database and try again, so whatever a script prints to its error stream fails the test.

tests/applications/programs.toml lists the programs for PostgreSQL. Each has a history, a file of SQL that fills its
tables between the migrations and the day, as years of use would have.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import psycopg

from tests.support import installing
from tests.support.needs import missing, need
from tests.support.paths import TESTS

ENVIRONMENTS = installing.BUILD / "applications"
PROGRAMS = TESTS / "applications" / "programs"
INSTALL_S = 1200
RUN_S = 900
LEAST_ROWS = 2000  # of a history: the shop gets a tenth as many customers, of whom 200 buy in a day


class Program(NamedTuple):
    name: str
    title: str
    packages: list[str]
    history: str
    database: str = ""
    has_vectors: bool = False

    @property
    def script(self) -> str:
        (path,) = PROGRAMS.glob(f"with_{self.name}.*")
        return path.name

    @property
    def version(self) -> str:
        return re.split("==|@|:", self.packages[0])[-1]

    def database_at(self, url: str) -> str:
        """The URL that the program gets: this one, or that of a new database with the options that it asks for."""
        if not self.database:
            return url
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {self.name} {self.database}")
        return f"{url.rpartition('/')[0]}/{self.name}"

    def fill(self, url: str, rows: int) -> None:
        """Gives its largest tables so many rows, and the planner its statistics."""
        history = (TESTS / "applications" / "history" / f"{self.history}.sql").read_text()
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute(history.replace(":rows", str(rows)))
            connection.execute("VACUUM ANALYZE")


def programs() -> list[Program]:
    listed = tomllib.loads((TESTS / "applications" / "programs.toml").read_text())
    return [Program(name, **{"history": name, **entry}) for name, entry in listed.items()]


def installed(script: str, packages: Sequence[str]) -> list[str | Path]:
    """The command that runs the script with these packages: of npm for JavaScript, of pip for Python, of the system for
    Ruby. An environment is kept for later runs with the same packages."""
    need("installation")
    source = PROGRAMS / script
    if source.suffix == ".rb":
        if not _has_gems(packages):
            missing(f"Ruby with {', '.join(packages)} (Debian 12: ruby-activerecord, ruby-pg)")
        return ["ruby", source]
    digest = hashlib.sha256(" ".join([sys.version, *packages]).encode()).hexdigest()[:12]
    folder, is_python = ENVIRONMENTS / f"{source.stem}-{digest}", source.suffix == ".py"
    if not is_python:
        need("node")

    def install(folder: Path) -> None:
        folder.mkdir()
        for command in _pip(folder, packages) if is_python else _npm(folder, packages):
            subprocess.run(command, check=True, timeout=INSTALL_S)

    installing.installed(folder, install)
    if is_python:
        return [folder / "bin" / "python", "-E", source]
    with installing.locked(folder):
        shutil.copy(PROGRAMS / "common.mjs", folder)
        return ["node", shutil.copy(source, folder)]  # Node looks for packages beside the script


def _has_gems(packages: Sequence[str]) -> bool:
    command = ["ruby", "-e", "ARGV.each { |package| gem(*package.split(':')) }", *packages]
    return shutil.which("ruby") is not None and not subprocess.run(command, capture_output=True, check=False).returncode


def _pip(folder: Path, packages: Sequence[str]) -> list[list[str | Path]]:
    install = ["install", "--quiet", "--no-compile", *packages]
    return [
        [sys.executable, "-m", "venv", "--without-pip", folder],
        [sys.executable, "-m", "pip", "--python", folder / "bin" / "python", *install],
    ]


def _npm(folder: Path, packages: Sequence[str]) -> list[list[str | Path]]:
    return [
        ["npm", "install", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", folder, *packages]
    ]


class Application:
    """A script and the database that it uses. `home`: where it runs, and keeps the files that a user's home has."""

    def __init__(self, command: Sequence[str | Path], url: str, home: Path | None = None) -> None:
        self._command = [*command, url]
        environment = os.environ | {"DO_NOT_TRACK": "1"} | ({"HOME": str(home)} if home else {})
        self._options: dict[str, Any] = {"cwd": home, "env": environment, "text": True}
        self._workers: list[subprocess.Popen[str]] = []

    def run(self, *words: str) -> None:
        """Gives up when a worker ends, since the script would wait for it in vain."""
        with tempfile.TemporaryFile("w+") as errors:
            command, deadline = [*self._command, *words], time.monotonic() + RUN_S
            with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=errors, **self._options) as process:
                try:
                    while time.monotonic() < deadline and all(one.poll() is None for one in [process, *self._workers]):
                        time.sleep(0.1)
                finally:
                    process.kill()
            errors.seek(0)
            complaints = errors.read()
        assert (process.returncode, complaints) == (0, ""), f"{' '.join(words)}: {complaints[-6000:]}"

    @contextmanager
    def worker(self, name: str) -> Iterator[None]:
        """A worker that is ready when the block begins, and must end without a complaint after it."""
        with tempfile.TemporaryFile("w+") as errors:
            command, pipe = [*self._command, "work", name], subprocess.PIPE
            with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=errors, **self._options) as process:
                self._workers.append(process)
                try:
                    assert process.stdout is not None and process.stdout.readline() == "ready\n"
                    yield
                    process.communicate(timeout=RUN_S)
                finally:
                    self._workers.remove(process)
                    process.kill()
                    errors.seek(0)
                    complaints = errors.read()
                    if complaints:
                        print(f"worker {name}: {complaints[-6000:]}")  # shown if the test fails
        assert (process.returncode, complaints) == (0, ""), f"worker {name}"

    def migrate(self) -> None:
        """The second migration meets the tables of the first, as at each start of a program."""
        self.run("migrate")
        self.run("migrate")

    def day(self, workers: Sequence[str] = ("a", "b")) -> None:
        with ExitStack() as stack:
            for name in workers:
                stack.enter_context(self.worker(name))
            self.run("day")

    def work_a_day(self, workers: Sequence[str] = ("a", "b")) -> None:
        self.migrate()
        self.day(workers)
