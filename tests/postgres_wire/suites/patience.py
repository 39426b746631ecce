"""A plugin for other people's tests: one that hangs fails, and the others still run."""
from __future__ import annotations

import os
import signal
from collections.abc import Iterator

import pytest

PATIENCE_S = int(os.environ.get("SUITE_PATIENCE_S", "300"))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol() -> Iterator[None]:
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail("it hangs"))
    signal.setitimer(signal.ITIMER_REAL, PATIENCE_S, PATIENCE_S)
    try:
        return (yield)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
