"""A cluster on three hosts, with links that are slow, lose packets or work one way only."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable
from pathlib import Path
from random import Random

import httpx
import pytest

import phantomdb
from phantomdb.server.node.gate import SECRET_FILE, public_of, secret_of
from tests.support.cluster.faults import (
    all_lossy,
    cut_from_all,
    cut_from_nodes,
    deaf,
    hands_over,
    lossy,
    mute,
    one_link,
    renews_keys_and_dies,
    slow,
)
from tests.support.cluster.hosts import Host, Network, inside, run
from tests.support.cluster.isolation_checker import Workload

pytestmark = pytest.mark.long(split=True)


FAULTS: list[Callable[[Host], None]] = [
    slow,
    lossy,
    all_lossy,
    deaf,
    mute,
    one_link,
    cut_from_nodes,
    cut_from_all,
    hands_over,
    renews_keys_and_dies,
    Host.kill,
    Host.freeze,
]


def under_faults(folder: Path, seed: int, rounds: int, is_ipv6: bool) -> None:
    """In each round every fault comes once. The first round hits the leader, later ones any node."""
    random, network = Random(seed), Network(folder, is_ipv6=is_ipv6)
    network.join()
    workload = Workload(network.url, folder / "history")
    for number in range(rounds):
        for fault in random.sample(FAULTS, len(FAULTS)):
            host = network.leader() if number == 0 or random.random() < 0.5 else network.hosts[random.randint(1, 3)]
            print(f"{time.monotonic():.1f} {fault.__name__} on host {host.number}")
            fault(host)
            time.sleep(random.uniform(1.5, 3) if number == 0 else random.uniform(0.3, 7))
            workload.goes_on(3)  # two nodes of three are a majority
            for one in network.hosts.values():
                one.mend()
            network.settle()
    workload.check()
    network.command("renew-keys", "--timeout-s=100")
    network.command("verify")
    leaders = [change["term"] for change in network.role_changes() if change["role"] == "leader"]
    assert len(leaders) == len({*leaders}) > 5


@pytest.mark.parametrize(("seed", "rounds", "is_ipv6"), [(0, 1, False), (1, 4, False), (2, 4, True)])
def test_every_isolation_level_keeps_its_promises(tmp_path: Path, seed: int, rounds: int, is_ipv6: bool) -> None:
    inside(under_faults, tmp_path, seed, rounds, is_ipv6)


def large_and_slow(folder: Path, megabytes: int) -> None:
    """The others join with a checkpoint, and then get a large commit."""
    random, network = Random(0), Network(folder)
    with phantomdb.connect(network.url) as db:
        db.kv.put(b"old", old := random.randbytes(megabytes << 17))
    for host in network.hosts.values():
        host.slow_down("10mbit")
    network.join()
    term, values = network.status()["term"], [random.randbytes(1 << 16) for _ in range(megabytes << 4)]
    with phantomdb.connect(network.url) as db:
        began = time.monotonic()
        with db.transaction() as txn:
            for number, value in enumerate(values):
                txn.kv.put(b"%d" % number, value)
        print(f"{megabytes} MiB took {time.monotonic() - began:.0f} s")
        db.kv.put(b"small", b"1")
        assert db.kv.get(b"old") == old
    network.settle()
    network.command("verify")
    assert network.status()["term"] == term, network.role_changes()


@pytest.mark.parametrize("megabytes", [4, 32])
def test_a_large_commit_passes_slow_links_and_deposes_nobody(tmp_path: Path, megabytes: int) -> None:
    """The larger one takes longer than a commit waits without progress."""
    inside(large_and_slow, tmp_path, megabytes)


def on_ipv6(folder: Path) -> None:
    network = Network(folder, is_ipv6=True)
    network.join()
    nodes = network.status()["nodes"]
    assert [node["address"] for node in nodes] == [f"[fd77::{number}]:8643" for number in (1, 2, 3)]
    with httpx.Client(headers={"Authorization": f"Bearer {network.key}"}, trust_env=False, timeout=60) as http:
        for node in nodes:  # two of them forward it
            answer = http.post(f"{node['http']}/sql", json={"sql": f"CREATE TABLE t{node['node']} (id integer)"})
            assert answer.status_code == 200, answer.text
    with phantomdb.connect(network.hosts[3].url.replace("KEY@", f"{network.key}@")) as db:
        db.sql("INSERT INTO t3 VALUES (1)")
        network.leader().kill()
        assert db.sql("SELECT id FROM t3").fetchall() == [(1,)]


def test_an_ipv6_cluster_shows_its_addresses_forwards_requests_and_fails_over(tmp_path: Path) -> None:
    inside(on_ipv6, tmp_path)


def by_names(folder: Path) -> None:
    network, names = Network(folder, starts=False), folder / "hosts"
    hosts = network.hosts

    def publish() -> None:
        names.write_text("".join(f"{host.ip} db-{number}\n" for number, host in hosts.items()))

    publish()
    run("mount", "--bind", names, "/etc/hosts")  # only in this scenario's namespace
    public = public_of(secret_of(hosts[1].folder / SECRET_FILE))
    network.url = f"phantomdb://{network.key}@db-1,db-2,db-3?server={public}"
    for number in (2, 3):
        shutil.copytree(hosts[1].folder, hosts[number].folder)
    options = {number: ("--host=0.0.0.0", f"--advertise=db-{number}", f"--join={network.url}") for number in hosts}
    for number, host in hosts.items():
        host.launch(*options[number])
    network.settle()
    assert sorted(node["address"] for node in network.status()["nodes"]) == ["db-1:8643", "db-2:8643", "db-3:8643"]
    with phantomdb.connect(network.url) as db:
        db.sql("CREATE TABLE kept AS SELECT 7 AS n")
    for number, host in hosts.items():  # all at once
        host.kill()
        host.run("sh", "-ec", f"ip address flush dev eth0; ip address add {network.subnet(number + 20)} dev eth0")
        host.ip = network.ip(number + 20)
    publish()
    for number, host in hosts.items():
        host.launch(*options[number])
    network.settle()
    moved = network.leader()
    moved.run("sh", "-ec", f"ip address flush dev eth0; ip address add {network.subnet(30)} dev eth0")  # while it runs
    moved.ip = network.ip(30)
    publish()
    with phantomdb.connect(network.url) as db:
        db.sql("UPDATE kept SET n = n + 1")
        network.settle()
        assert db.sql("SELECT n FROM kept").fetchall() == [(8,)]


def test_nodes_with_one_command_line_form_a_cluster_and_are_found_by_name(tmp_path: Path) -> None:
    inside(by_names, tmp_path)
