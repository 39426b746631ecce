"""A request that the server's loop would answer itself gets a thread when it needs another node, and only then."""

from __future__ import annotations

import itertools
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

import psycopg
import pymongo
import pytest

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Coro
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.server.node.hosting import NodeHost
from tests.support.cluster.servers import eventually, spread, status
from tests.support.cluster.sharded_nodes import Cluster

KEYS = range(20)  # some lie in each group


@pytest.mark.slow
def test_repeated_reads_of_all_protocols_reach_groups_on_other_nodes(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path)) as cluster:
        leader = status(cluster.begin(3).any)["leader"]
        address = cluster.nodes[leader].address
        with (
            cluster.connect(leader) as db,
            pymongo.MongoClient(f"mongodb://{address}/?retryReads=false&directConnection=true") as mongo,
            psycopg.connect(f"postgresql://{address}/main", autocommit=True, prepare_threshold=0) as postgres,
        ):
            db.sql("CREATE TABLE item (id int PRIMARY KEY) PARTITION BY HASH (id)")
            db.sql("CREATE COLLECTION person PARTITION BY HASH (_id)")
            db.sql("INSERT INTO item SELECT generate_series(0, ?)", [KEYS[-1]])
            people = db.collection("person")
            people.insert_many([{"_id": key} for key in KEYS])

            def read_all() -> None:
                for key in KEYS:
                    assert mongo.main.person.find_one({"_id": key}) == people.find_one({"_id": key}) == {"_id": key}
                    assert postgres.execute("SELECT id FROM item WHERE id = %s", [key]).fetchall() == [(key,)]
                    assert db.sql("SELECT id FROM item WHERE id = ?", [key]).scalar() == key

            read_all()  # the connections learn these reads while all rows are near
            spread(cluster.any)
            read_all()


@pytest.mark.slow
def test_without_leases_a_repeated_transaction_at_its_rows_needs_no_thread_and_no_round_of_their_group(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    slow_steps, run, confirm = list[object](), NodeHost.run, Leadership.confirm

    def noting_confirm(leadership: Leadership) -> Coro[None]:
        slow_steps.extend([leadership] * (leadership.group != ROOT))
        return confirm(leadership)

    def is_quick(link: psycopg.Connection, key: int) -> bool:
        other.execute("UPDATE stock SET amount = %s WHERE id = %s", [amount := next(amounts), key])
        slow_steps.clear()
        link.execute("BEGIN")
        link.execute("UPDATE stock SET amount = amount + 1 WHERE id = %s", [key])
        assert link.execute("SELECT amount FROM stock WHERE id = %s", [key]).fetchall() == [(amount + 1,)]
        link.execute("COMMIT")
        return not slow_steps

    def connected(node: int) -> psycopg.Connection:
        url = f"postgresql://{cluster.nodes[node].address}/main"
        return stack.enter_context(psycopg.connect(url, autocommit=True, prepare_threshold=0))

    with closing(Cluster(tmp_path)) as cluster, ExitStack() as stack:
        spread(cluster.begin(3).any)
        eventually(cluster.leaders_are_as_mapped)
        other, amounts = connected(1), itertools.count(0, 10)
        other.execute("CREATE TABLE stock (id int PRIMARY KEY, amount int) PARTITION BY HASH (id)")
        other.execute("INSERT INTO stock SELECT generate_series(0, %s), 0", [KEYS[-1]])
        plans = [str(other.execute(f"EXPLAIN SELECT * FROM stock WHERE id = {key}").fetchall()) for key in KEYS]
        monkeypatch.setattr(NodeHost, "run", lambda *given: (slow_steps.append(given[1]), run(*given))[1])
        monkeypatch.setattr(Leadership, "confirm", noting_confirm)
        for group in cluster.groups(1).refresh().groups:  # led by the root's leader, and by its followers
            key = next(key for key in KEYS if f"(group {group.number})" in plans[key])
            eventually(partial(is_quick, connected(group.leader), key))
