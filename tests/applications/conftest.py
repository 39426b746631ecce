"""A server for each test, and other people's programs as its clients: see tests/support/applications.py."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.applications import need
from tests.support.cluster.servers import Server
from tests.support.postgresql.server import PostgresServer, folder_of_programs


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    server = Server(tmp_path / "db", "--durability", "none")
    host, port = server.place
    try:
        yield f"postgresql://postgres@{host}:{port}/main"
    finally:
        server.kill()


@pytest.fixture
def postgresql_url() -> Iterator[str]:
    folder = folder_of_programs()
    need(folder is not None, "PostgreSQL")
    server = PostgresServer(folder, has_port=True, superuser="postgres", settings={"max_connections": "100"})
    try:
        yield f"postgresql://postgres@127.0.0.1:{server.port}/postgres"
    finally:
        server.stop()
