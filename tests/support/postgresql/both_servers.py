"""Runs PostgreSQL's programs and psycopg against either server."""

from __future__ import annotations

import os
import subprocess
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

import psycopg

from tests.support.paths import TESTS

SCRIPTS = TESTS / "frontends" / "postgres" / "catalog"
_NUMBERS = count()


class Server(NamedTuple):
    programs: Path
    port: int

    def run(self, program: str, database: str, *arguments: str, text: str = "") -> str:
        """The output of a program, which must not fail."""
        done = subprocess.run(
            [self.programs / program, "-h", "127.0.0.1", "-p", str(self.port), "-U", "phantomdb", *arguments, database],
            input=text,
            capture_output=True,
            encoding="utf-8",
            timeout=300,
            env=os.environ | {"LC_ALL": "C.UTF-8"},
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def psql(self, database: str, text: str) -> str:
        return self.run("psql", database, "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", text=text)

    def connect(self, database: str) -> psycopg.Connection[Any]:
        return psycopg.connect(host="127.0.0.1", port=self.port, user="phantomdb", dbname=database, autocommit=True)

    def answers(self, database: str, statements: list[str]) -> list[tuple[str, object]]:
        """Of each statement its rows in any order, the number of changed rows, or the SQLSTATE."""
        found: list[tuple[str, object]] = []
        with self.connect(database) as connection:
            for text in statements:
                try:
                    cursor = connection.execute(text)
                    found.append((text, sorted(cursor.fetchall(), key=repr) if cursor.description else cursor.rowcount))
                except psycopg.Error as error:
                    found.append((text, error.sqlstate))
        return found


class Both(NamedTuple):
    theirs: Server
    ours: Server

    def database(self, script: str = "") -> str:
        """The name of a new database on both, in which the script has run."""
        name = f"d{next(_NUMBERS)}"
        for server in self:
            server.psql("postgres", f"CREATE DATABASE {name};\n\\connect {name}\n{script}")
        return name

    def compare(self, database: str, script: str) -> None:
        """Runs statements, one for each line and what is indented below it, and requires equal answers."""
        statements = script.strip().replace("\n    ", " ").splitlines()
        theirs, ours = (server.answers(database, statements) for server in self)
        wrong = [
            f"{text}\n  is {got}\n  not {wanted}"
            for (text, got), (_, wanted) in zip(ours, theirs, strict=True)
            if got != wanted
        ]
        assert not wrong, "\n".join(wrong)


def script(name: str) -> str:
    return (SCRIPTS / f"{name}.sql").read_text("utf-8")
