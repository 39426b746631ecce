"""A cluster of the previous release is upgraded node by node while its programs go on, an older one all at once."""

from __future__ import annotations

import itertools
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path

import psycopg
import pytest

import phantomdb
from phantomdb.client.cluster import compared, compared_groups
from phantomdb.cluster import members
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.listening import reserve
from tests.support.cluster.isolation_checker import Workload
from tests.support.cluster.servers import Server, eventually, groups_are_whole, spread, status
from tests.support.indexes import column, plan_of
from tests.support.released import BEFORE_GROUPS, NEWEST, WITH_GROUPS, WITH_TYPES, Release, built

pytestmark = pytest.mark.long(split=True)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


def run_by(released: Release, *arguments: str) -> str:
    """What that release's Python prints. The present client refuses the nodes of all releases but the last."""
    return subprocess.run([*released.python, *arguments], capture_output=True, text=True, check=True).stdout


def fill(released: Release, url: str, program: str) -> None:
    """Runs a program with that release's client `db`."""
    run_by(released, "-c", f"import datetime, phantomdb\ndb = phantomdb.connect({url!r})\n{program}")


def has_three_voters(released: Release, server: Server) -> bool:
    found = json.loads(run_by(released, "-m", "phantomdb.cli", "cluster", "status", server.url, "--json"))
    return found["survives"] == 1 and all(node["lag_s"] == 0 for node in found["nodes"])


def three_nodes(released: Release, folder: Path, stack: ExitStack) -> tuple[dict[int, Server], str]:
    """The servers by their numbers, and the cluster's URL. Each keeps its ports when it starts again."""
    servers: dict[int, Server] = {}
    for number in (1, 2, 3):
        node, peer = (stack.enter_context(reserve("127.0.0.1")).getsockname()[1] for _ in range(2))
        join = [f"--join={servers[1].address}"] if servers else []
        servers[number] = Server(
            folder / str(number), f"--node-port={node}", f"--peer-port={peer}", *join, python=released.python
        )
        stack.callback(lambda server=servers[number]: server.process.stdout.closed or server.kill())
    eventually(lambda: has_three_voters(released, servers[1]))
    return servers, "phantomdb://" + ",".join(server.address for server in servers.values())


def let_lead(url: str, server: Server, number: int) -> None:
    eventually(lambda: status(server)["leader"] == number or ask(nodes_at(url), "transfer", number) == number)


def upgrade_all(servers: dict[int, Server]) -> None:
    for server in servers.values():
        assert server.stop() == 0
    for server in servers.values():
        server.start()
    eventually(lambda: status(servers[1])["survives"] == 1)


def assert_equal_groups(url: str) -> None:
    digests = compared_groups(url)
    assert len(digests) == 4
    for group in digests.values():
        assert len(group) == 3 and len({*group.values()}) == 1 and None not in group.values()


@pytest.mark.parametrize("order", [(3, 2, 1), (1, 2, 3)], ids=["the leader last", "the leader first"])
def test_a_rolling_upgrade_loses_no_acknowledged_write(
    tmp_path: Path, stack: ExitStack, order: tuple[int, ...]
) -> None:
    released = built(NEWEST)
    servers, url = three_nodes(released, tmp_path, stack)
    workload = Workload(url, tmp_path / "history", python=released.python)
    stack.callback(workload.close)
    large: dict[bytes, bytes] = {}

    def restart(number: int, **version: list[str]) -> None:
        assert servers[number].stop() == 0
        workload.goes_on()
        servers[number].start(**version)
        eventually(lambda: status(servers[number])["survives"] == 1)

    def each_leads() -> None:
        """And sends the others small entries and a large one."""
        for number, server in servers.items():
            let_lead(url, server, number)
            workload.goes_on()
            with phantomdb.connect(url) as db:
                db.kv.put(key := b"%d" % len(large), large.setdefault(key, os.urandom(3 << 20)))
        let_lead(url, servers[1], 1)

    restart(order[0])
    each_leads()
    restart(order[0], python=released.python)  # it can still be downgraded
    restart(order[0])
    restart(order[1])
    each_leads()
    restart(order[2])
    workload.goes_on()
    workload.check()
    with phantomdb.connect(url) as db:
        assert all(db.kv.get(key) == value for key, value in large.items())
    digests = compared(url)
    assert len(digests) == 3 and len({*digests.values()}) == 1 and None not in digests.values()


def test_an_upgraded_cluster_shards_tables_after_finalize(tmp_path: Path, stack: ExitStack) -> None:
    released = built(BEFORE_GROUPS)
    servers, url = three_nodes(released, tmp_path, stack)
    fill(released, url, "db.sql('CREATE TABLE note AS SELECT * FROM generate_series(1, 100) n')")
    upgrade_all(servers)
    eventually(lambda: status(servers[1])["format"] == members.FORMAT_OF_GROUPS)
    eventually(lambda: ask(nodes_at(url), "finalize") == members.FORMAT)
    workload = Workload(url, tmp_path / "history")
    stack.callback(workload.close)
    workload.goes_on()
    spread(servers[1])
    with phantomdb.connect(url) as db:
        eventually(lambda: db.sql("ALTER TABLE list PARTITION BY HASH (id)") is not None)
        assert column(db, "SELECT count(*) FROM note") == [100]
    workload.goes_on(30)
    assert servers[2].stop() == 0
    workload.goes_on(30)
    workload.check()
    refused = subprocess.run(
        [*released.python, "-m", "phantomdb.cli", "serve", str(tmp_path / "2"), "--port=0", *servers[2].more],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert refused.returncode and "format" in refused.stderr.lower()
    servers[2].start()
    eventually(lambda: groups_are_whole(servers[1]))
    assert_equal_groups(url)


def test_a_rolling_upgrade_keeps_sharded_tables_whole(tmp_path: Path, stack: ExitStack) -> None:
    """Old and new nodes coordinate commits over each other's groups, at all levels, under a root of either version."""
    released = built(NEWEST)
    servers, url = three_nodes(released, tmp_path, stack)
    spread(servers[1])
    workload = Workload(url, tmp_path / "history", python=released.python, is_sharded=True)
    stack.callback(workload.close)
    with phantomdb.connect(url) as db:
        db.sql("CREATE TABLE file (id integer PRIMARY KEY, body bytea) PARTITION BY HASH (id)")
        assert "Groups" in str(db.sql("EXPLAIN SELECT * FROM list").fetchall())
    files: dict[int, bytes] = {}

    def restart(number: int, **version: list[str]) -> None:
        assert servers[number].stop() == 0
        workload.goes_on()
        servers[number].start(**version)
        eventually(lambda: status(servers[number])["survives"] == 1 and groups_are_whole(servers[number]))
        let_lead(url, servers[number], number)
        workload.goes_on(30)
        for server in servers.values():  # large values, through a node of each version
            with phantomdb.connect(server.url) as db:
                key = len(files)
                files[key] = os.urandom(100_000)
                db.sql("INSERT INTO file VALUES (?, ?)", [key, files[key]])

    restart(3)
    restart(3, python=released.python)  # it can still be downgraded
    for number in servers:
        restart(number)
    workload.check()
    with phantomdb.connect(url) as db:
        assert dict(db.sql("SELECT id, body FROM file").fetchall()) == files
    assert_equal_groups(url)


def test_a_new_node_migrates_tables_whose_groups_old_nodes_lead(tmp_path: Path, stack: ExitStack) -> None:
    servers, _ = three_nodes(built(NEWEST), tmp_path, stack)
    spread(servers[1])
    assert servers[3].stop() == 0
    servers[3].start()
    eventually(lambda: status(servers[3])["survives"] == 1 and groups_are_whole(servers[3]))
    with psycopg.connect(f"postgresql://{servers[3].address}/main", autocommit=True) as link:
        link.execute("CREATE TABLE page (id int PRIMARY KEY, n int, body text)")
        link.execute("INSERT INTO page SELECT n, n, repeat('x', 100) FROM generate_series(1, 12000) n")
        link.execute("ALTER TABLE page PARTITION BY HASH (id)")
        link.execute("ALTER TABLE page ADD CHECK (n > 0), ALTER n SET NOT NULL, ADD FOREIGN KEY (n) REFERENCES page")
        with pytest.raises(psycopg.errors.CheckViolation):
            link.execute("ALTER TABLE page ADD CHECK (n <> 7)")
        link.execute("CREATE INDEX ON page (n)")
    with phantomdb.connect(servers[1].url) as db:
        assert "Groups" in str(db.sql("EXPLAIN SELECT * FROM page").fetchall())
        assert db.verify()["index_entries"] == 12_000


def test_nodes_of_both_versions_read_a_large_commit_of_each_others_shards(tmp_path: Path, stack: ExitStack) -> None:
    servers, url = three_nodes(built(NEWEST), tmp_path, stack)
    spread(servers[1])
    assert servers[3].stop() == 0
    servers[3].start()
    eventually(lambda: {group["leader"] for group in status(servers[3])["spread"]["groups"]} == {1, 2, 3}, 300)
    with phantomdb.connect(url) as db:
        db.sql("CREATE TABLE page (id int PRIMARY KEY, body text) PARTITION BY HASH (id)")
        since = db.timestamp
        db.sql("INSERT INTO page SELECT n, repeat('x', 4000) FROM generate_series(1, 4000) n")
    for number in (1, 3):
        let_lead(url, servers[number], number)
        with phantomdb.connect(servers[number].url) as db, db.changes(["page"], since, timeout_s=120) as feed:
            assert sorted(change.key[0] for change in next(feed).changes) == list(range(1, 4001))


@pytest.mark.parametrize("commit", [BEFORE_GROUPS, WITH_TYPES])
def test_a_rolling_upgrade_from_an_older_release_is_refused(commit: str, tmp_path: Path, stack: ExitStack) -> None:
    released = built(commit)
    servers, _ = three_nodes(released, tmp_path, stack)
    assert servers[3].stop() == 0
    command = [sys.executable, "-m", "phantomdb.cli", "serve", str(tmp_path / "3"), "--port=0", *servers[3].more]
    refused = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert refused.returncode and "must start from 0.4.0" in refused.stderr
    servers[3].start(python=released.python)
    eventually(lambda: has_three_voters(released, servers[1]))


def test_nodes_of_both_versions_see_each_others_locks(tmp_path: Path, stack: ExitStack) -> None:
    servers, url = three_nodes(built(NEWEST), tmp_path, stack)
    spread(servers[1])
    assert servers[3].stop() == 0
    servers[3].start()
    eventually(lambda: status(servers[3])["survives"] == 1 and groups_are_whole(servers[3]))
    with phantomdb.connect(url) as db:
        db.sql("""CREATE TABLE job (id int PRIMARY KEY, n int) PARTITION BY HASH (id); CREATE TABLE note (id int);
                  INSERT INTO job SELECT generate_series(1, 12), 0; INSERT INTO note VALUES (1)""")
    conflicts = [
        ("SELECT FROM job FOR UPDATE", "SELECT FROM job FOR UPDATE"),
        ("SELECT FROM job FOR SHARE", "DELETE FROM job"),
        ("SELECT FROM note FOR UPDATE", "DELETE FROM note"),
        ("UPDATE job SET n = n + 1", "SELECT FROM job FOR UPDATE"),
        ("UPDATE job SET n = n + 1", "ALTER TABLE job ADD more int"),
        ("LOCK job; UPDATE job SET n = n + 1", "LOCK job"),
        ("SELECT pg_advisory_xact_lock(1)", "SELECT pg_advisory_xact_lock_shared(1)"),
    ]
    for leader in (1, 3):
        let_lead(url, servers[leader], leader)
        old, new = (
            stack.enter_context(psycopg.connect(f"postgresql://any@{servers[number].address}/main", autocommit=True))
            for number in (2, 3)
        )
        for (holder, other), (held, asked) in itertools.product([(old, new), (new, old)], conflicts):
            for text in ("BEGIN", held, "SAVEPOINT s", "DELETE FROM note", "ROLLBACK TO s"):
                holder.execute(text)
            with pytest.raises(psycopg.errors.LockNotAvailable), other.transaction():
                other.execute("SET LOCAL lock_timeout = 50")
                other.execute(asked)
            holder.execute("COMMIT")
            with other.transaction(force_rollback=True):
                other.execute(asked)
        assert new.execute("SELECT DISTINCT n FROM job").fetchall() == [(6 if leader == 1 else 12,)]


def test_sessions_move_between_nodes_of_both_versions(tmp_path: Path, stack: ExitStack) -> None:
    servers, _ = three_nodes(built(NEWEST), tmp_path, stack)
    spread(servers[1])
    assert servers[3].stop() == 0
    servers[3].start()
    eventually(lambda: {group["leader"] for group in status(servers[1])["spread"]["groups"]} == {1, 2, 3})
    with phantomdb.connect(servers[1].url) as db:
        db.sql("CREATE TABLE job (id int PRIMARY KEY) PARTITION BY HASH (id)")
    for number in (2, 3):
        with psycopg.connect(f"postgresql://any@{servers[number].address}/main") as link:
            places = set()
            for key in range(100 * number, 100 * number + 40):
                link.execute("INSERT INTO job VALUES (%s)", [key])
                places |= {*link.execute("SELECT node FROM pg_stat_activity WHERE pid = pg_backend_pid()")}
                link.commit()
            assert len(places) == 3 and link.execute("SELECT pg_try_advisory_lock(%s)", [number]).fetchone() == (True,)


def test_outdated_indexes_are_built_again_after_finalize(tmp_path: Path, stack: ExitStack) -> None:
    released = built(WITH_GROUPS)
    servers, url = three_nodes(released, tmp_path, stack)
    run_by(released, "-m", "phantomdb.cli", "cluster", "spread", url)
    for text in (
        "CREATE TABLE host (ip inet PRIMARY KEY, doc jsonb) PARTITION BY HASH (ip)",
        "CREATE INDEX by_doc ON host USING gin (doc)",
        "INSERT INTO host SELECT ('1.1.1.' || n)::inet, to_jsonb(n) FROM generate_series(1, 250) n",
    ):
        fill(released, url, f"db.sql({text!r})")
    queries = {
        "SELECT host(ip) FROM host WHERE ip BETWEEN '1.1.1.9' AND '1.1.1.10' ORDER BY ip": ["1.1.1.9", "1.1.1.10"],
        "SELECT host(ip) FROM host WHERE doc @> '7'": ["1.1.1.7"],
    }
    upgrade_all(servers)
    eventually(lambda: groups_are_whole(servers[1]))
    for number, server in servers.items():
        with phantomdb.connect(f"phantomdb://{server.address}") as db:
            db.sql(f"INSERT INTO host VALUES ('2.2.2.{number}')")  # format 3 stays in use
            with pytest.raises(phantomdb.errors.FeatureNotSupported, match="finalize"):
                db.sql(f"CREATE ROLE role{number}")
            assert {query: column(db, query) for query in queries} == queries
            assert not any("Access: index" in plan_of(db, query) for query in queries)
    eventually(lambda: ask(nodes_at(url), "finalize") == members.FORMAT)
    with phantomdb.connect(url) as db:
        eventually(lambda: all("Access: index" in plan_of(db, query) for query in queries))
        assert {query: column(db, query) for query in queries} == queries
        assert column(db, "SELECT count(*) FROM host") == [253]


def test_an_index_over_the_text_of_a_time_stays_right_in_an_upgrade(tmp_path: Path, stack: ExitStack) -> None:
    """0.3.0 has stored the text with JSON's quotes."""
    released = built(WITH_TYPES)
    servers, url = three_nodes(released, tmp_path, stack)
    program = """db.sql("CREATE TABLE event (_id integer PRIMARY KEY, o jsonb)")
db.collection("event").insert_many([{"_id": n, "o": {"at": datetime.datetime(1800 + n, 1, 1)}} for n in range(200)])
db.sql("CREATE INDEX by_time ON event ((o ->> 'at'))")"""
    fill(released, url, program)
    query = "SELECT _id FROM event WHERE o ->> 'at' BETWEEN '1999' AND '2100' ORDER BY o ->> 'at'"
    upgrade_all(servers)
    for number, server in servers.items():
        with phantomdb.connect(server.url) as db:
            db.collection("event").update_one({"_id": number}, {"$set": {"o.at": datetime(2000 + number, 1, 1)}})
    with phantomdb.connect(url) as db:
        assert column(db, query) == [199, 1, 2, 3]
        eventually(lambda: ask(nodes_at(url), "finalize") == members.FORMAT)
        eventually(lambda: "Access: index" in plan_of(db, query))
        assert column(db, query) == [199, 1, 2, 3]


def test_large_values_leave_their_rows_only_after_finalize(tmp_path: Path, stack: ExitStack) -> None:
    """A cluster of 0.3.0 keeps its format until then."""
    released = built(WITH_TYPES)
    servers, url = three_nodes(released, tmp_path, stack)
    run_by(released, "-m", "phantomdb.cli", "cluster", "spread", url)
    columns, body = "(id integer PRIMARY KEY, n integer, body bytea)", os.urandom(20_000)
    tables = ["early", "plain"]
    fill(released, url, f"db.sql('CREATE TABLE early {columns} PARTITION BY HASH (id); CREATE TABLE plain {columns}')")

    def change_through_each() -> None:
        for server, table in itertools.product(servers.values(), tables):
            with phantomdb.connect(f"phantomdb://{server.address}") as db:
                db.sql(f"INSERT INTO {table} SELECT coalesce(max(id), 0) + 1, 0, $1 FROM {table}", [body])
                db.sql(f"UPDATE {table} SET n = n + 1")
                assert set(column(db, f"SELECT body FROM {table}")) == {body}

    upgrade_all(servers)
    eventually(lambda: groups_are_whole(servers[1]))
    change_through_each()
    formats = [tmp_path / str(number) / "FORMAT" for number in servers]
    assert not any(path.read_text().startswith(("7", "8")) for path in formats)
    eventually(lambda: ask(nodes_at(url), "finalize") == members.FORMAT)
    eventually(lambda: all(path.read_text().startswith("8") for path in formats))
    change_through_each()
    with phantomdb.connect(url) as db:
        db.sql("COMMENT ON TABLE early IS 'files'")
    change_through_each()
    assert_equal_groups(url)
