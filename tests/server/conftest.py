"""A server with all its protocols, and threads for requests that wait."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.server.protocols import Server, all_protocols


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(100) as threads:
        yield threads


@pytest.fixture
def serve(tmp_path: Path, pool: ThreadPoolExecutor) -> Iterator[Callable[..., Server]]:
    """Takes the server's options. It ends before the pool, and so ends the requests that the pool waits for."""
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(all_protocols(tmp_path, **options))
