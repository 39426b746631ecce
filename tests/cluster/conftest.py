"""What the tests of this folder share; they can import mutants.py, servers.py and steps.py."""
from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

sys.path.insert(0, str(Path(__file__).parent))

if TYPE_CHECKING:
    from servers import Nearby
    from spread_nodes import Cluster


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Nearby]]:
    """Three that vote; the first leads."""
    from servers import Nearby, are_equal, eventually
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
    from spread_nodes import Cluster
    monkeypatch.setattr("phantomdb.cluster.groups.keeper.STAY_S", 0.5)
    with closing(Cluster(tmp_path)) as cluster:
        yield cluster.begin(3)
