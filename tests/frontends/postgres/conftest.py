"""A database with a node port, clients for it, and a real PostgreSQL to compare with."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.server.admission.admission import Admission
from tests.support.postgresql.server import PostgresServer, needed_programs
from tests.support.postgresql.wire import Wire, query, served


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database


@pytest.fixture
def port(db: phantomdb.Database) -> Iterator[int]:
    with served(db) as number:
        yield number


@pytest.fixture
def admission() -> Iterator[Admission]:
    with closing(Admission()) as own:
        yield own


@pytest.fixture
def shortcuts(db: phantomdb.Database) -> None:
    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")


@pytest.fixture
def connect(port: int) -> Iterator[Callable[..., psycopg.Connection[Any]]]:
    """Connections of psycopg, by default in autocommit mode."""
    with ExitStack() as stack:
        yield lambda **more: stack.enter_context(
            closing(
                psycopg.connect(
                    **{
                        "host": "127.0.0.1",
                        "port": port,
                        "dbname": "main",
                        "user": "phantomdb",
                        "autocommit": True,
                        **more,
                    }
                )
            )
        )


@pytest.fixture
def wire(port: int) -> Iterator[Wire]:
    """A client that has logged in."""
    with closing(Wire(port)) as client:
        client.start()
        yield client


@pytest.fixture(scope="session")
def programs() -> Path:
    """The folder of psql and pgbench."""
    return needed_programs()


@pytest.fixture(scope="session")
def postgresql(programs: Path) -> Iterator[PostgresServer]:
    server = PostgresServer(programs)
    yield server
    server.stop()


@pytest.fixture
def judge(postgresql: PostgresServer) -> Iterator[Wire]:
    with closing(Wire(str(next(Path(postgresql.folder).glob(".s.PGSQL.*[0-9]"))))) as client:
        client.start(user="judge", database="postgres")
        client.ask(query("DROP SCHEMA public CASCADE; CREATE SCHEMA public"))
        yield client
