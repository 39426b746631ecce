"""Five processes with sharded tables, under kill -9, SIGSTOP and cut links: what clients see keeps every promise."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from phantomdb.protocol.questions import ask, nodes_at
from tests.support.certificates import certificate_in
from tests.support.cluster.bank import Bank
from tests.support.cluster.faults import cut_from_all, cut_from_nodes, deaf, hands_over, lossy, one_link
from tests.support.cluster.hosts import Host, Network, inside
from tests.support.cluster.isolation_checker import Workload
from tests.support.cluster.servers import eventually, is_whole

pytestmark = pytest.mark.long(split=True)

FAULTS: list[Callable[[Host], None]] = [
    Host.kill,
    Host.freeze,
    cut_from_nodes,
    one_link,
    deaf,
    lossy,
    cut_from_all,
    hands_over,
]


def under_faults(folder: Path, seed: int, kinds: int, rounds: int) -> None:
    """One node at a time, since a group has three replicas. Each node leads a group, and coordinates transactions."""
    certificate, key = certificate_in(folder)  # for the clients of PostgreSQL
    random = Random(seed)
    network = Network(folder, count=5, options=[f"--certificate={certificate}", f"--certificate-key={key}"])
    network.join()
    eventually(lambda: ask(nodes_at(network.url), "spread", None)["phase"] == "spread")
    eventually(lambda: is_whole(network.status()["spread"]))
    bank = Bank([host.url.replace("KEY@", f"{network.key}@") for host in network.hosts.values()])
    lists = Workload(network.url, folder / "history", is_sharded=True)
    tenants = Workload(network.url, folder / "tenants", program="tenant_workload")
    for fault in (fault for _ in range(rounds) for fault in random.sample(FAULTS[:kinds], kinds)):
        host = network.leader() if random.random() < 0.4 else network.hosts[random.randint(1, 5)]
        print(f"{time.monotonic():.1f} {fault.__name__} on host {host.number}")
        fault(host)
        time.sleep(random.uniform(0.3, 2 if rounds == 1 else 7))
        lists.goes_on(3)
        tenants.goes_on(3)
        bank.goes_on()
        host.mend()
        network.settle()
        eventually(lambda: is_whole(network.status()["spread"]))
    bank.check()
    lists.check()
    tenants.check()
    network.command("verify")
    errors = [line for log in folder.glob("*.log") for line in log.read_text().splitlines() if "Traceback" in line]
    assert not errors


@pytest.mark.parametrize(
    ("seed", "kinds", "rounds"),
    [(0, 3, 1), (2, len(FAULTS), 3)],
)
def test_every_isolation_level_keeps_its_promises(tmp_path: Path, seed: int, kinds: int, rounds: int) -> None:
    inside(under_faults, tmp_path, seed, kinds, rounds)
