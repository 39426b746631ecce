"""Clusters of three nodes in this process."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from tests.support.cluster.servers import Nearby
    from tests.support.cluster.sharded_nodes import Cluster


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Nearby]]:
    """Three that vote; the first leads."""
    from tests.support.cluster.servers import Nearby, are_equal, eventually

    started: list[Nearby] = []
    try:
        for number in (1, 2, 3):
            started.append(Nearby(tmp_path / str(number), started[0].address if started else None))
        eventually(lambda: are_equal(started[0], 3))
        yield started
    finally:
        for node in reversed(started):
            node.close()


@pytest.fixture
def three(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """The same, with what tests of groups need."""
    from tests.support.cluster.sharded_nodes import Cluster

    monkeypatch.setattr("phantomdb.cluster.groups.manager.STAY_S", 0.5)
    with closing(Cluster(tmp_path)) as cluster:
        yield cluster.begin(3)
