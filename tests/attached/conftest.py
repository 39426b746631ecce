"""An owner with small options, and two of its workers."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from phantomdb.attached.database import AttachedDatabase
from tests.support.attached import Owned, owned


@pytest.fixture(params=["none"])
def one(request: pytest.FixtureRequest, tmp_path: Path, small: dict[str, Any]) -> Iterator[Owned]:
    with owned(tmp_path / "db", **{**small, "durability": request.param}) as made:
        yield made


@pytest.fixture
def first(one: Owned) -> AttachedDatabase:
    return one.worker()


@pytest.fixture
def second(one: Owned) -> AttachedDatabase:
    return one.worker()
