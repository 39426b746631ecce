"""A private PostgreSQL, for tests that compare its answers with ours."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from tests.support.postgresql.server import PostgresServer, folder_of_programs


@pytest.fixture(scope="session")
def postgresql() -> Iterator[PostgresServer]:
    programs = folder_of_programs()
    if programs is None:
        reason = (
            "no PostgreSQL here: neither /usr/lib/postgresql/*/bin nor PATH has initdb and postgres "
            "(on Debian: apt-get install postgresql)"
        )
        if os.environ.get("CI"):
            pytest.fail(reason)
        pytest.skip(reason)
    server = PostgresServer(programs)
    yield server
    server.stop()
