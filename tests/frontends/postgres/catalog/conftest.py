"""PostgreSQL and PhantomDB side by side, each on a port of 127.0.0.1, for tests that compare what clients get."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from tests.support.postgresql.both_servers import Both, Server
from tests.support.postgresql.server import PostgresServer, needed_programs
from tests.support.postgresql.wire import served


@pytest.fixture(scope="session")
def programs() -> Path:
    return needed_programs()


@pytest.fixture(scope="package")
def both(programs: Path) -> Iterator[Both]:
    theirs = PostgresServer(programs, has_port=True)
    try:
        with theirs.connect() as connection:
            connection.execute("CREATE ROLE phantomdb SUPERUSER LOGIN; CREATE ROLE member")
        with phantomdb.open(":memory:") as database, served(database) as port:
            database.sql("CREATE ROLE member")
            yield Both(Server(programs, theirs.port), Server(programs, port))
    finally:
        theirs.stop()
