"""The same rows in a database with four groups, and in one without."""

from __future__ import annotations

import logging
from collections.abc import Iterator

import pytest

from phantomdb.cluster.fragments import asking
from tests.support.cluster.fragments import SHOP, Twins, twins_of


@pytest.fixture(scope="session")
def shop() -> Iterator[Twins]:
    with twins_of(SHOP) as twins:
        yield twins


@pytest.fixture
def eager(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every query that asks all groups runs as fragments, however small it is."""
    monkeypatch.setattr(asking, "LEAST_COST", 0.0)
    monkeypatch.setattr(asking, "COST_FACTOR", 1e9)


@pytest.fixture(autouse=True)
def no_failed_fragments(caplog: pytest.LogCaptureFixture) -> Iterator[None]:
    """A fault in a group only makes it decline, so the answers would not show it."""
    yield
    assert not [record.exc_text for record in caplog.get_records("call") if record.levelno >= logging.ERROR]
