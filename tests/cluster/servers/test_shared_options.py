"""The options that belong to the data are the same on all nodes, whoever has named them."""

from __future__ import annotations

from contextlib import ExitStack, closing
from pathlib import Path

import pytest

import phantomdb
from tests.support.cluster.servers import Nearby, are_equal, eventually


def have(nodes: list[Nearby], **options: object) -> bool:
    return all(getattr(node.host.database.options, name) == value for node in nodes for name, value in options.items())


@pytest.mark.slow
def test_an_option_named_at_one_node_holds_on_all(tmp_path: Path) -> None:
    phantomdb.open(tmp_path / "a", retention_s=86400).close()
    with ExitStack() as stack:
        nodes = [stack.enter_context(closing(Nearby(tmp_path / "a")))]
        nodes.append(stack.enter_context(closing(Nearby(tmp_path / "b", nodes[0].address))))
        nodes.append(stack.enter_context(closing(Nearby(tmp_path / "c", nodes[0].address, level_ratio=5))))
        eventually(lambda: are_equal(nodes[0], 3) and have(nodes, retention_s=86400, level_ratio=5))
        nodes[1].close()
        nodes[1] = stack.enter_context(closing(Nearby(tmp_path / "b", retention_s=3600)))
        eventually(lambda: have(nodes, retention_s=3600, level_ratio=5))
        nodes[2].host.database.checkpoint(tmp_path / "backup")
    for name in ("a", "c", "backup"):
        with phantomdb.open(tmp_path / name, read_only=True) as db:
            assert (db.options.retention_s, db.options.level_ratio) == (3600, 5)
