"""A server with keys and a bank, in this process. Tests can import flight_tools.py, and servers.py of the cluster."""
from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from protocols import Server, all_protocols

sys.path[:0] = [str(Path(__file__).parent), str(Path(__file__).parents[1] / "cluster")]


@pytest.fixture
def serve(tmp_path: Path) -> Iterator[Callable[..., Server]]:
    """Takes the server's options."""
    from flight_tools import BANK
    with ExitStack() as stack:
        def start(**options: object) -> Server:
            server = stack.enter_context(all_protocols(tmp_path, **options))
            server.db.sql(BANK)
            return server

        yield start


@pytest.fixture
def server(serve: Callable[..., Server]) -> Server:
    return serve()
