"""A cluster in this process, for tests of groups."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

import phantomdb
from phantomdb.client.cluster import compared_groups
from phantomdb.client.database import RemoteDatabase
from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.groups.map import GroupMap
from phantomdb.cluster.members import node_of
from phantomdb.cluster.replica import LocalReplica
from phantomdb.core.storage.sharding.splits import committed_split
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import Nearby, are_equal, eventually, groups_are_whole, spread, status

SMALL_LOG = {"log_kept_bytes": 0, "log_segment_bytes": 256 << 10}
ACCOUNTS = 40


class Cluster:
    def __init__(self, folder: Path, **options: float) -> None:
        folder.mkdir(exist_ok=True)
        self.folder, self._options = folder, SMALL_LOG | options
        self.nodes: dict[int, Nearby] = {}

    def begin(self, count: int) -> Cluster:
        for number in range(1, count + 1):
            self.start(number)
        eventually(lambda: are_equal(self.any, count))
        return self

    def start(self, number: int) -> Nearby:
        join = self.any.address if self.nodes else None  # after a restart all have new ports
        self.nodes[number] = Nearby(self.folder / str(number), join, **self._options)
        return self.nodes[number]

    def stop(self, number: int) -> None:
        self.nodes.pop(number).close()

    def close(self) -> None:
        for number in sorted(self.nodes, reverse=True):
            self.stop(number)

    @property
    def any(self) -> Nearby:
        return next(iter(self.nodes.values()))

    def connect(self, number: int = 0) -> RemoteDatabase:
        return phantomdb.connect(f"phantomdb://{(self.nodes[number] if number else self.any).address}")

    def sharded_accounts(self) -> None:
        """Each has 100."""
        with self.connect() as db:
            db.sql("CREATE TABLE account (id int PRIMARY KEY, money int, note bytea) PARTITION BY HASH (id)")
            db.sql(f"INSERT INTO account SELECT n, 100 FROM generate_series(1, {ACCOUNTS}) n")
        spread(self.any)

    def totals(self) -> tuple[int, int]:
        with self.connect() as db:
            return tuple(db.sql("SELECT count(*), sum(money) FROM account").fetchone())

    def is_whole(self) -> bool:
        """Whether each group has all its replicas, with the same rows, and no account is missing."""
        return (
            groups_are_whole(self.any)
            and self.totals() == (ACCOUNTS, 100 * ACCOUNTS)
            and all(
                len({*digests.values()}) == 1 and None not in digests.values()
                for digests in compared_groups(self.any.address).values()
            )
        )

    def groups(self, number: int) -> GroupManager:
        return self.nodes[number].host.member.groups

    def replicas(self, group: int) -> list[LocalReplica]:
        return [replica for number in self.nodes if (replica := self.groups(number).replica(group))]

    def leader(self, group: int) -> LocalReplica:
        return eventually(lambda: next((replica for replica in self.replicas(group) if replica.is_leading), None))

    def change_map(self, change: Callable[[GroupMap], GroupMap]) -> None:
        def attempt() -> bool:
            groups = self.groups(status(self.any)["leader"])
            return bool(groups.change(change(groups.refresh())))

        eventually(attempt)

    def lead_all_groups(self, number: int) -> None:
        """The node, which must hold all groups, leads them from now on."""

        def with_leader(known: GroupMap) -> GroupMap:
            for group in known.groups:
                known = known.with_group(replace(group, leader=number))
            return known

        ask(nodes_at(self.any.address), "balance", True, None)  # pauses the balancer
        self.change_map(with_leader)
        eventually(
            lambda: all(
                node_of(self.leader(group).raft.replica) == number for group in self.groups(number).refresh().by_number
            )
        )

    def leaders_are_as_mapped(self) -> bool:
        group_map = self.groups(min(self.nodes)).refresh()
        return all(
            self.groups(number).leader(group.number) == group.leader
            for group in group_map.groups
            for number in self.nodes
        )


def begin_split(cluster: Cluster, number: int) -> None:
    cluster.change_map(lambda group_map: group_map.with_group(replace(group_map.by_number[number], is_splitting=True)))


def is_over(cluster: Cluster, number: int, hash_slot_count: int) -> bool:
    """Whether each replica has dropped the upper half."""
    replicas = cluster.replicas(number)
    splits = [committed_split(replica.store, number) for replica in replicas]
    return all(split and split[1:] == (hash_slot_count, False) for split in splits) and not any(
        table.entry_count
        for replica in replicas
        for table in replica.store.tree.tables()
        if table.partition >= number + hash_slot_count
    )


def split(cluster: Cluster, number: int, hash_slot_count: int) -> None:
    """`hash_slot_count`: of each half."""
    begin_split(cluster, number)
    eventually(lambda: is_over(cluster, number, hash_slot_count))
