"""A server with keys and a bank, in this process."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.server.protocols import Server, all_protocols


@pytest.fixture
def serve(tmp_path: Path) -> Iterator[Callable[..., Server]]:
    """Takes the server's options."""
    from tests.support.server.flight import BANK

    with ExitStack() as stack:

        def start(**options: object) -> Server:
            server = stack.enter_context(all_protocols(tmp_path, **options))
            server.db.sql(BANK)
            return server

        yield start


@pytest.fixture
def server(serve: Callable[..., Server]) -> Server:
    return serve()
