"""What concerns all groups at once: feeds, backups, comparison, recovery."""

from __future__ import annotations

import itertools
import random
import tarfile
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

import phantomdb
from phantomdb.cli.app import app
from phantomdb.client.cluster import compared_groups
from phantomdb.cluster import members, recovery
from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.cluster import comparison
from phantomdb.server.cluster.groups import restoring
from tests.support.cluster.servers import eventually, groups_are_whole, spread, status
from tests.support.cluster.sharded_nodes import ACCOUNTS, Cluster
from tests.support.paths import TESTS

pytestmark = pytest.mark.slow

TOTALS = ACCOUNTS, 100 * ACCOUNTS


def command(*words: object) -> Result:
    return CliRunner().invoke(app, [str(word) for word in words])


def backlog(db: phantomdb.Database, consumer: str, table: str) -> list[list[object]]:
    with db.changes([table], consumer=consumer, timeout_s=0) as feed:
        return [[change[2:] for change in batch.changes] for batch in feed if batch.changes]


@contextmanager
def transfers(cluster: Cluster, node: int) -> Iterator[list[int]]:
    """Yields a list that grows with each commit."""
    done: list[int] = []
    is_over = threading.Event()

    def transfer(transaction: phantomdb.Transaction) -> None:
        for account, amount in zip(choose.sample(range(1, ACCOUNTS + 1), 2), (-1, 1), strict=True):
            transaction.sql("UPDATE account SET money = money + ? WHERE id = ?", [amount, account])

    def work() -> None:
        while not is_over.wait(0.01):
            db.run(transfer, timeout_s=120)
            done.append(len(done))

    choose = random.Random(node)
    with cluster.connect(node) as db:
        thread = threading.Thread(target=work)
        thread.start()
        try:
            yield done
        finally:
            is_over.set()
            thread.join()


@pytest.mark.heavy
def test_a_feed_has_each_transfer_whole_and_in_order_while_leaders_change(three: Cluster) -> None:
    three.sharded_accounts()
    money = dict.fromkeys(range(1, ACCOUNTS + 1), 100)
    with (
        three.connect(2) as db,
        db.changes(["account"], timeout_s=120) as stream,
        db.live("SELECT count(*) FROM account") as query,
    ):
        next(query)
        with transfers(three, 1) as done:
            eventually(lambda: len(done) > 20)
            three.stop(3)
            count = len(done)
            eventually(lambda: len(done) > count + 20)
        batches = [*itertools.islice(stream, len(done))]
        for batch in batches:
            assert len(batch.changes) == 2
            for change in batch.changes:
                assert money[change.key[0]] == change.old[1]
                money[change.key[0]] = change.new[1]
        assert money == dict(db.sql("SELECT id, money FROM account").fetchall())
        with three.connect(1) as other, other.changes(["account"], batches[9].timestamp, timeout_s=120) as resumed:
            assert [batch.timestamp for batch in itertools.islice(resumed, len(done) - 10)] == sorted(
                batch.timestamp for batch in batches[10:]
            )
            other.sql("INSERT INTO account VALUES (99, 0)")
        assert [step.row for step in query.next(120).steps if step.row] == [(ACCOUNTS + 1,)]


@pytest.mark.heavy
def test_a_backup_under_transfers_goes_into_a_folder_and_into_a_new_cluster(
    three: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    three.sharded_accounts()
    with three.connect() as db:
        db.sql(
            "CREATE TABLE visit (id serial PRIMARY KEY, name text UNIQUE, body text) PARTITION BY HASH (id); "
            "CREATE TABLE small (id int PRIMARY KEY); INSERT INTO small VALUES (1)"
        )
        db.sql("INSERT INTO visit (name) SELECT 'n' || n FROM generate_series(1, 300) n")
        db.sql("UPDATE visit SET body = repeat(name, 5000) WHERE id <= 9")
        db.kv.put(b"key", b"value")
        db.sql("SELECT pg_create_consumer('mailer'), pg_create_consumer('early')")
        db.sql("CREATE TABLE late (id int PRIMARY KEY) PARTITION BY HASH (id); INSERT INTO late VALUES (3), (1), (2)")
        db.sql("SELECT pg_create_consumer('later')")
        db.sql("INSERT INTO late VALUES (6), (5), (4); DELETE FROM late WHERE id = 5")
    with transfers(three, 1) as done:
        eventually(lambda: done)
        assert command("backup", f"phantomdb://{three.any.address}", tmp_path / "backup").exit_code == 0
    assert "a new one" in str(command("restore", tmp_path / "backup", f"phantomdb://{three.any.address}").exception)
    three.close()
    assert "only a share" in str(command("restore", tmp_path / "1", tmp_path / "part").exception)
    assert command("restore", tmp_path / "backup", tmp_path / "folder").exit_code == 0
    with phantomdb.open(tmp_path / "folder") as db:
        assert db.sql("SELECT count(*), sum(money) FROM account").fetchone() == TOTALS
        db.verify()
        transferred, late = backlog(db, "mailer", "account"), backlog(db, "later", "late")
        assert transferred and late == [[(None, (6,)), (None, (5,)), (None, (4,)), ((5,), None)]]
        assert backlog(db, "early", "late") == [[(None, (3,)), (None, (1,)), (None, (2,))], *late]
    with closing(Cluster(tmp_path / "new")) as new:
        spread(new.begin(3).any)
        for name in "123":
            (tmp_path / "new" / name).chmod(0o755)
        with monkeypatch.context() as patch:
            patch.setattr(restoring, "_redo", lambda *_: Path("/").read_bytes())  # any failure, after the catalog
            assert command("restore", tmp_path / "backup", f"phantomdb://{new.any.address}").exit_code
        assert command("restore", tmp_path / "backup", f"phantomdb://{new.nodes[2].address}").exit_code == 0
        eventually(new.is_whole)
        assert {(tmp_path / "new" / name).stat().st_mode & 0o777 for name in "123"} == {0o700}
        assert len({digests[1] for digests in compared_groups(new.any.address).values()}) == 4
        with new.connect(3) as db:
            assert db.sql("INSERT INTO visit (name) VALUES ('new') RETURNING id").fetchone()[0] > 300
            assert db.sql("SELECT count(*) FROM visit, small WHERE name LIKE 'n%'").fetchone() == (301,)
            assert db.sql("SELECT count(*) FROM visit WHERE body = repeat(name, 5000)").fetchone() == (9,)
            assert db.kv.get(b"key") == b"value"
            assert (backlog(db, "mailer", "account"), backlog(db, "later", "late")) == (transferred, late)
            db.verify()


@pytest.mark.heavy
def test_large_values_are_not_restored_before_finalize(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("CREATE TABLE file AS SELECT repeat('x', 9000) AS body")
    assert command("backup", tmp_path / "db", tmp_path / "backup").exit_code == 0
    for name in ("FORMAT", "OLDEST_PEER_FORMAT"):  # a cluster that has kept an earlier format
        monkeypatch.setattr(members, name, members.FORMAT_OF_DEFINITIONS)
    with closing(Cluster(tmp_path / "new")) as new:
        result = command("restore", tmp_path / "backup", f"phantomdb://{new.begin(3).any.address}")
    assert "cluster finalize" in str(result.exception)


@pytest.mark.heavy
def test_a_replica_that_differs_is_shown_by_verify_and_rebuilt(three: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    three.sharded_accounts()
    with transfers(three, 2) as done:
        for _ in range(3):
            assert (shown := command("cluster", "verify", three.any.address)).exit_code == 0
            assert shown.output.count("the same") == 3 + 4 * 3
        eventually(lambda: done)
    eventually(three.leaders_are_as_mapped)
    wrong = three.leader(8)
    node, own_rows = wrong.raft.replica % 10, comparison.slice_digest.__globals__["own_rows"]
    monkeypatch.setattr(
        "phantomdb.server.cluster.digest.own_rows",
        lambda engine, *more: itertools.islice(own_rows(engine, *more), int(engine is wrong.store.engine), None),
    )
    shown = command("cluster", "verify", three.any.address)
    assert shown.exit_code == 1 and shown.output.count("something else") == 1
    comparing = three.nodes[node].host.member.comparison
    eventually(lambda: comparing.turn() or three.groups(node).rebuilds)
    eventually(lambda: wrong.raft.replica not in three.leader(8).raft.members.all and three.is_whole())


@pytest.mark.long
def test_groups_go_on_from_one_replica_while_the_root_has_its_majority(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path)) as five:
        five.begin(5).sharded_accounts()
        eventually(five.is_whole)
        stopped = [group for group in five.groups(1).map.groups if {4, 5} <= {*group.nodes}]
        five.stop(4)
        five.stop(5)
        eventually(
            lambda: (
                [group["group"] for group in status(five.any)["spread"]["groups"] if not group["leader"]]
                == [group.number for group in stopped]
            )
        )
        with pytest.raises(InvalidArgument, match="cluster recover"):
            ask(nodes_at(five.any.address), "remove", 4)
        for node in sorted({node for group in stopped for node in group.nodes} - {4, 5}):
            five.stop(node)
            assert "only replica" in command("cluster", "recover", tmp_path / str(node), "--without", "4,5").output
            five.start(node)
        for node in (4, 5):
            eventually(lambda node=node: ask(nodes_at(five.any.address), "remove", node) is None)
        eventually(five.is_whole)


@pytest.mark.long
def test_two_survivors_of_five_have_all_groups_or_say_which_are_missing(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path)) as five:
        five.begin(5).sharded_accounts()
        eventually(five.is_whole)
        groups = five.groups(1).map.groups
        other = next(node for node in (2, 3, 4, 5) if all({1, node} & {*group.nodes} for group in groups))
        five.close()
        with pytest.raises(InvalidArgument, match="not in this folder: shard"):
            recovery.recover(str(tmp_path / "1"), {2, 3, 4, 5})
        done = command("cluster", "recover", tmp_path / "1", "--without", "2,3,4,5", "--with", tmp_path / str(other))
        assert "a cluster of its own" in done.output
        five.start(1)
        assert eventually(five.totals) == TOTALS
        five.start(6)
        five.start(7)
        eventually(five.is_whole)


@pytest.mark.long
def test_one_survivor_of_three_has_all_rows(three: Cluster) -> None:
    three.sharded_accounts()
    eventually(lambda: groups_are_whole(three.any) and three.is_whole())
    three.close()
    assert "shard 24" in command("cluster", "recover", three.folder / "2").output
    with pytest.raises(InvalidArgument, match="not for shard 8"):
        recovery.recover(str(three.folder / "2"), {1, 3}, empty={8})
    assert "a cluster of its own" in command("cluster", "recover", three.folder / "2", "--without", "1,3").output
    three.start(2)
    assert eventually(three.totals) == TOTALS


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("name", "groups"), [("spread", [0, 8, 16, 24]), ("moving", [0, 8, 16, 24]), ("split", [0, 4, 8, 12, 16, 24])]
)
def test_a_stored_sharded_cluster_starts_with_its_groups_and_rows(tmp_path: Path, name: str, groups: list[int]) -> None:
    with tarfile.open(TESTS / "samples" / f"{name}-nodes.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    with closing(Cluster(tmp_path / "nodes")) as stored:
        eventually(stored.begin(3).is_whole)
        assert [group["group"] for group in status(stored.any)["spread"]["groups"]] == groups
        with stored.connect() as db:
            eventually(lambda: "Groups: all" in str(db.sql("EXPLAIN SELECT * FROM line").fetchall()))
            assert db.sql("SELECT money, count(*) FROM account GROUP BY 1 ORDER BY 1").fetchall() == [
                (99, 20),
                (101, 20),
            ]
            assert db.sql("SELECT account, id FROM line WHERE name = 'line 9'").fetchall() == [(3, 9)]
            assert db.sql("SELECT count(*) FROM line WHERE account = 3").fetchone() == (5,)
            db.verify()
