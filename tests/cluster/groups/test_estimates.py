"""The planner's sample of a sharded table on running nodes, while a group is split."""

from __future__ import annotations

from typing import Any

import pytest

from phantomdb.cluster.fragments import samples
from tests.support.cluster.servers import eventually, spread, status
from tests.support.cluster.sharded_nodes import Cluster, begin_split, is_over


@pytest.mark.slow
def test_no_row_counts_twice_during_a_split_or_after_it(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    with three.connect() as db:
        db.sql("CREATE TABLE sale (id int PRIMARY KEY) PARTITION BY HASH (id)")
        db.sql("INSERT INTO sale SELECT generate_series(1, 3000)")
    spread(three.any)
    in_groups, sample_in_groups = list[bool](), samples.sample_in_groups

    def watched(*arguments: Any) -> Any:
        found = sample_in_groups(*arguments)
        in_groups.append(found is not None)
        return found

    def is_sampled_in_groups() -> bool:
        in_groups.clear()
        for node in three.nodes.values():
            queries = node.host.database.queries
            table = next(one for one in queries.tables.catalogs.as_of(0).objects.values() if one.name == "sale")
            assert queries.statistics.size_of(table)[0] == 3000
        return all(in_groups)

    monkeypatch.setattr(samples, "sample_in_groups", watched)
    eventually(is_sampled_in_groups)
    with monkeypatch.context() as patch:
        patch.setattr("phantomdb.cluster.groups.splits.drop_hash_slots", lambda *_: None)
        begin_split(three, 8)
        eventually(lambda: (is_sampled_in_groups(), len(status(three.any)["spread"]["groups"]))[1] == 5)
        assert not is_sampled_in_groups()
    eventually(lambda: is_over(three, 8, 4))
    eventually(is_sampled_in_groups)
