"""What the tests of the Python client share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.support.server.relays import Relay, Served


@pytest.fixture
def served() -> Iterator[Served]:
    with closing(Served()) as served:
        yield served


@pytest.fixture
def relay(served: Served) -> Iterator[Relay]:
    with closing(Relay(served.port)) as relay:
        yield relay
