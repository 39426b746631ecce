"""Searches of a sharded table on running nodes, while its groups are split, move, and lose their leaders."""

from __future__ import annotations

from random import Random

import pytest

from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import eventually, spread, status
from tests.support.cluster.sharded_nodes import Cluster, begin_split, is_over
from tests.support.searches import IN_GROUPS, assert_searches, change, create, watch_methods


@pytest.fixture
def calls(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    calls = watch_methods(monkeypatch)
    with three.connect() as db:
        create(db, Random(0), "PARTITION BY HASH (id)")
        assert_searches(db, Random(0))
    spread(three.any)
    return calls


def search_on_each_node(cluster: Cluster, calls: list[str]) -> set[str]:
    """Always for the same words, whose lists are then cached. Returns where the methods have run."""
    calls.clear()
    for number in cluster.nodes:
        with cluster.connect(number) as db:
            assert_searches(db, Random(number))
    return set(calls)


@pytest.mark.slow
@pytest.mark.heavy
def test_no_row_counts_twice_during_a_split_or_after_it(
    three: Cluster, calls: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert search_on_each_node(three, calls) == IN_GROUPS
    with monkeypatch.context() as patch:
        patch.setattr("phantomdb.cluster.groups.splits.drop_hash_slots", lambda *_: None)
        begin_split(three, 8)
        eventually(lambda: search_on_each_node(three, calls) and len(status(three.any)["spread"]["groups"]) == 5)
        assert "bm25" in search_on_each_node(three, calls)
    eventually(lambda: is_over(three, 8, 4))
    eventually(lambda: search_on_each_node(three, calls) == IN_GROUPS)
    rng = Random(1)
    with three.connect(2) as db, db.transaction() as transaction:
        for _ in range(3):
            change(transaction, rng)
            assert_searches(transaction, rng)
    assert set(calls) == search_on_each_node(three, calls) == IN_GROUPS


@pytest.mark.long
def test_other_leaders_and_new_replicas_search(three: Cluster, calls: list[str]) -> None:
    rng = Random(2)

    def write_and_search() -> bool:
        with three.connect() as db:
            change(db, rng)
        return search_on_each_node(three, calls) == IN_GROUPS

    assert write_and_search()
    three.start(4)
    eventually(lambda: ask(nodes_at(three.any.address), "drain", 2) or True)
    eventually(lambda: write_and_search() and not any(three.groups(2).replica(group) for group in range(0, 32, 8)))
    three.stop(1)
    eventually(write_and_search)
