"""A plugin for other people's tests: those that are known to fail are left out, and one that hangs fails.

A known failure does not run at all, since it may leave tables behind that fail its neighbours, too.
"""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path

import pytest

PATIENCE_S = int(os.environ.get("SUITE_PATIENCE_S", "600"))


def known_failures(file: Path) -> list[str]:
    """Patterns for Class.test. The lines that begin with # give the reasons."""
    return [name for line in file.read_text().splitlines() if not line.startswith("#") for name in line.split()]


def name_of(item: pytest.Item) -> str:
    """Class.test, without parameters and the name of SQLAlchemy's database."""
    *_, owner, test = item.nodeid.partition("[")[0].split("::")
    return f"{re.sub(r'_postgresql[+].*', '', owner)}.{test}"


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """SQLAlchemy's suite would not begin without citext and hstore. Its tests of them ask whether they are there."""
    if session.config.getoption("dburi", None):
        from sqlalchemy.dialects.postgresql import provision

        provision._extensions.clear()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    if file := os.environ.get("SUITE_KNOWN_FAILURES"):
        known = known_failures(Path(file))
        items[:] = [item for item in items if not any(fnmatchcase(name_of(item), pattern) for pattern in known)]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol() -> Iterator[None]:
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail("it hangs"))
    signal.setitimer(signal.ITIMER_REAL, PATIENCE_S, PATIENCE_S)
    try:
        return (yield)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
