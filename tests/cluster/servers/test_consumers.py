"""Consumers of sharded tables miss no change through long pauses, restarts and the death of leaders."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from tests.support.cluster.servers import Server, are_equal, eventually, groups_are_whole, spread, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster, split

pytestmark = [pytest.mark.slow, pytest.mark.heavy]

APP = """
import os
import phantomdb

app = phantomdb.App()

@app.on_change("account")
def note(context, change):
    row = [change.key[0], change.new["money"], os.getpid()]
    context.sql("INSERT INTO handled VALUES (?, ?, ?, clock_timestamp())", row)
"""


def raise_all(db: Any, money: int) -> None:
    """In one commit across the groups, against the order of the keys, and then in one of a single group."""
    with db.transaction() as txn:
        for (key,) in txn.sql("SELECT id FROM account WHERE id > 1 ORDER BY id DESC").fetchall():
            txn.sql("UPDATE account SET money = ? WHERE id = ?", [money, key])
    db.sql("UPDATE account SET money = ? WHERE id = 1", [money])


def taken(feed: Any, count: int) -> Iterator[tuple[int, int, int]]:
    """(id, money before, money after) of so many changes, which it acknowledges."""
    while count > 0:
        batch = feed.next(120)
        yield from [(change.key[0], change.old[1], change.new[1]) for change in batch.changes]
        batch.ack()
        count -= len(batch.changes)


def test_groups_keep_versions_for_a_consumer_through_a_split_and_a_restart_of_all(tmp_path: Path) -> None:
    def compact_beyond(timestamp: int) -> list[int]:
        """Compacts each store once nothing but the consumer holds it back; returns the oldest readable timestamps."""
        floors = []
        for number in cluster.nodes:
            groups = cluster.groups(number)
            horizons = cluster.nodes[number].host.member.transactions.agent.horizons
            eventually(lambda: db.kv.put(b"tick", b"") or horizons.oldest > timestamp)  # noqa: B023
            for replica in [groups.node.root, *map(groups.replica, groups.refresh().by_number)]:
                replica.store.compact()
                floors.append(replica.store.control.gc_floor_ts())
        return floors

    with closing(Cluster(tmp_path, retention_s=0.5)) as cluster:
        cluster.begin(3).sharded_accounts()
        with cluster.connect() as db:
            position = db.sql("SELECT pg_create_consumer('mailer')").scalar()
            raise_all(db, 101)
            group = min(cluster.groups(1).refresh().groups, key=lambda group: group.number)
            split(cluster, group.number, group.hash_slot_count // 2)
            raise_all(db, 102)
        cluster.close()
        cluster.begin(3)
        eventually(lambda: groups_are_whole(cluster.any))
        with cluster.connect() as db:
            newest = db.timestamp
            assert max(compact_beyond(newest)) <= position
            with db.changes(["account"], consumer="mailer") as feed:
                changes = list(taken(feed, 2 * ACCOUNTS))
            assert changes == [(key, money, money + 1) for money in (100, 101) for key in range(ACCOUNTS, 0, -1)]
            eventually(lambda: min(compact_beyond(db.timestamp)) > position)


def test_a_consumer_and_a_handler_go_on_when_the_leader_is_killed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "notes.py").write_text(APP)
    monkeypatch.chdir(tmp_path)
    with ExitStack() as ends:
        servers: list[Server] = []
        for name in "123":
            joined = ("--join", servers[0].address) if servers else ()
            servers.append(Server(tmp_path / name, "--app", "notes:app", "--retention-s", "1", *joined))
            ends.callback(servers[-1].kill)
        eventually(lambda: are_equal(servers[0], 3))
        db = ends.enter_context(phantomdb.connect("phantomdb://" + ",".join(server.address for server in servers)))
        db.sql("""CREATE TABLE account (id int PRIMARY KEY, money int) PARTITION BY HASH (id);
            CREATE TABLE handled (id int, money int, process int, at timestamptz);
            INSERT INTO account SELECT n, 0 FROM generate_series(1, 8) n""")
        spread(servers[0])
        feed = ends.enter_context(db.changes(["account"], consumer="mailer"))
        raise_all(db, 1)
        changes = list(taken(feed, 7))
        raise_all(db, 2)
        (leader,) = [node["address"] for node in status(servers[0])["nodes"] if node["role"] == "leader"]
        next(server for server in servers if server.address == leader).process.kill()
        raise_all(db, 3)
        changes += taken(feed, 17)
        assert changes == [(key, money, money + 1) for money in range(3) for key in range(8, 0, -1)]
        firsts = "SELECT id, money FROM handled GROUP BY id, money ORDER BY id, min(at)"
        eventually(lambda: len(db.sql(firsts).fetchall()) == 32)
        assert db.sql(firsts).fetchall() == [(key, money) for key in range(1, 9) for money in range(4)]
        assert db.sql("SELECT count(DISTINCT process) FROM handled").scalar() == 2
        assert not db.sql("SELECT * FROM on_change.failure").fetchall()
