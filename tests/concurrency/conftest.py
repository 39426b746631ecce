"""Threads take turns often in the tests of this folder."""

from __future__ import annotations

import sys
from collections.abc import Iterator

import pytest

SWITCH_INTERVAL_S = 0.0002


@pytest.fixture(autouse=True)
def _frequent_switches() -> Iterator[None]:
    before = sys.getswitchinterval()
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    yield
    sys.setswitchinterval(before)
