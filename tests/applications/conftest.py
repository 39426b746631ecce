"""A server for each test, and other people's programs as its clients: see tests/support/applications.py."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.applications import Program
from tests.support.cluster.servers import Server, are_equal, eventually, spread
from tests.support.needs import missing
from tests.support.postgresql.server import PostgresServer, folder_with_pgvector, needed_programs


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    server = Server(tmp_path / "db", "--durability", "none")
    host, port = server.place
    try:
        yield f"postgresql://postgres@{host}:{port}/main"
    finally:
        server.kill()


@pytest.fixture
def cluster_url(tmp_path: Path) -> Iterator[str]:
    """The last of three nodes that have groups."""
    servers = [first := Server(tmp_path / "1")]
    try:
        for name in "23":
            servers.append(Server(tmp_path / name, "--join", first.address))
        eventually(lambda: are_equal(first, 3))
        spread(first)
        yield f"postgresql://postgres@{servers[-1].address}/main"
    finally:
        for server in servers:
            server.kill()


@pytest.fixture
def postgresql_url(program: Program) -> Iterator[str]:
    folder = folder_with_pgvector() if program.has_vectors else needed_programs()
    if folder is None:
        missing("micromamba, to install pgvector")
    server = PostgresServer(folder, has_port=True, superuser="postgres", settings={"max_connections": "100"})
    try:
        yield f"postgresql://postgres@127.0.0.1:{server.port}/postgres"
    finally:
        server.stop()
