"""A private PostgreSQL, for tests that compare its answers with ours."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.postgresql.server import PostgresServer, needed_programs


@pytest.fixture(scope="session")
def postgresql() -> Iterator[PostgresServer]:
    server = PostgresServer(needed_programs())
    yield server
    server.stop()
