"""Each node of a cluster searches its own copy of an index, whatever has become of its log."""

from __future__ import annotations

import os
from contextlib import closing
from random import Random

import pytest

import phantomdb
from phantomdb.cluster.members import Members
from tests.support import searches
from tests.support.cluster.servers import Nearby, are_equal, eventually
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.indexes import column
from tests.support.searches import RARE, SEARCHES, assert_searches, change
from tests.support.storage.replicas import Node
from tests.support.vectors import clustered, create, insert, recall


def test_a_follower_finds_each_row_once_it_is_committed(nodes: list[Nearby]) -> None:
    vectors = clustered(600, 40)
    with (
        phantomdb.connect(f"phantomdb://{nodes[0].address}") as leader,
        phantomdb.connect(f"phantomdb://{nodes[1].address}?read=nearest") as follower,
    ):
        leader.sql(create(leader, 40))
        insert(leader, vectors)
        assert recall(follower, vectors, vectors[:10] + 0.5) >= 0.97
        for number in range(5):
            leader.sql("UPDATE item SET v = ? WHERE id = ?", [vectors[number] + 9, number])
            assert (
                follower.sql("SELECT id FROM item ORDER BY v <-> ? LIMIT 1", [vectors[number] + 9]).scalar() == number
            )


@pytest.mark.slow
def test_no_cached_piece_has_entries_that_were_cut_from_the_log() -> None:
    members = Members(voters=(1, 2), newest_id=2)

    def commit(node: Node, *call: object) -> None:
        work = node.begin(*call)
        eventually(lambda: node.commit() or work.done())
        work.result()

    def found(node: Node) -> set[int]:
        assert_searches(node.db, Random(1))
        return {key for search in SEARCHES.values() for key in column(node.db, f"SELECT id FROM doc {search}")}

    with closing(Node(memtable_bytes=16 << 20)) as old, closing(Node(memtable_bytes=16 << 20)) as new:
        old.lead(1, members)
        old.commit()
        commit(old, searches.create, old.db, Random(0))
        new.follow(old)
        before, shared = found(old), new.log.last
        old.begin(old.db.sql, RARE)
        assert found(old) == before and old.log.last > shared
        old.log.follow()
        old.log.cut(shared)
        new.lead(2, members)
        new.commit()
        commit(new, new.db.sql, RARE.replace("-1", "-2"))
        old.follow(new)
        assert found(old) == before
        old.commit()
        assert found(old) == found(new) == {-2}


@pytest.mark.long
def test_each_node_after_a_checkpoint_and_a_failover(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    rng, log = Random(0), three.groups(3).node.log

    def write_and_search() -> bool:
        with three.connect() as db:
            change(db, rng)
        for node in three.nodes.values():
            with phantomdb.connect(f"phantomdb://{node.address}?read=nearest") as db:
                assert_searches(db, Random(1))
        return True

    with three.connect() as db:
        searches.create(db, rng)
        write_and_search()
        store, leader = log.store, three.groups(1).node.log
        assert store.engine.piece_cache is not None
        with monkeypatch.context() as patch:  # the third node falls behind, with its pieces cached
            patch.setattr(three.groups(3).node.root.raft, "step", lambda *_: None)
            while leader.read(log.last, leader.last, 1) is not None or log.last == leader.last:
                change(db, rng)
                db.kv.write({b"%d" % key: os.urandom(1000) for key in range(300)})
                leader.store.flush()
    eventually(lambda: are_equal(three.any, 3) and three.groups(3).node.log.store is not store)
    eventually(write_and_search)
    three.stop(1)
    eventually(write_and_search)
