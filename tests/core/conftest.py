"""The tests below this folder use nothing but core/, as tests/test_store_alone.py checks. So their `db` is a Store."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store


@pytest.fixture
def opened(tmp_path: Path, small: dict[str, Any]) -> Iterator[Callable[..., Store]]:
    """Opens the test's store with small options, and closes what is open at the end."""
    with ExitStack() as stores:
        yield lambda **options: stores.enter_context(Store.open(tmp_path / "db", Options(**{**small, **options})))
