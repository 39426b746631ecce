"""The StatefulSet of docs/operations/deployment.md, with a network namespace in place of each pod."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import httpx
import pytest

from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.node.gate import SECRET_FILE, public_of, secret_of
from tests.support.cluster.hosts import Host, Network, inside, run
from tests.support.cluster.servers import eventually
from tests.support.needs import need
from tests.support.paths import ROOT

pytestmark = pytest.mark.long

PAGE = (ROOT / "docs" / "operations" / "deployment.md").read_text("utf-8")


def pod(host: Host) -> str:
    return f"db-{host.number - 1}"


def volume(host: Host) -> Path:
    return host.network.folder / f"data-{pod(host)}"


def start(host: Host) -> None:
    script = textwrap.dedent(re.search(r"- \|\n(.*?)\n +env:", PAGE, re.DOTALL)[1])
    script = re.sub(r" /(data|seed)/", r" $\1/", script)
    variables = {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "HOSTNAME": pod(host),
        "PHANTOMDB_JOIN": host.network.url,
        "data": str(volume(host)),
        "seed": str(host.network.folder / "1"),
    }
    volume(host).mkdir(exist_ok=True)
    with host.folder.with_suffix(".log").open("a") as log:
        host.server = subprocess.Popen(
            [*host.enter, "sh", "-ec", script], env=os.environ | variables, stdout=log, stderr=log
        )


def is_ready(host: Host) -> bool:
    """Like the kubelet, which checks no certificate."""
    path, port, scheme = re.search(r"httpGet: \{path: (\S+), port: (\d+), scheme: (\w+)\}", PAGE).groups()
    try:
        return httpx.get(f"{scheme.lower()}://{host.ip}:{port}{path}", verify=False, trust_env=False).is_success
    except httpx.TransportError:
        return False


def key_names(host: Host) -> list[str]:
    return [key.name for key in keys.read(volume(host) / "db" / keys.FILE_NAME)]


def scaled_down_and_up(folder: Path) -> None:
    network = Network(folder, count=4, starts=False)
    *first, last = hosts = list(network.hosts.values())
    (folder / "hosts").write_text("".join(f"{host.ip} {pod(host)}.db\n" for host in hosts))
    run("mount", "--bind", folder / "hosts", "/etc/hosts")  # only in this scenario's namespace
    seed = first[0].folder
    keys.add(seed, "stolen", Role.WRITER)
    run("sh", "-ec", re.search(r"^openssl .*\n.*", PAGE, re.MULTILINE)[0].replace("seed/", f"{seed}/"))
    public = public_of(secret_of(seed / SECRET_FILE))
    network.url = f"phantomdb://{network.key}@db-0.db,db-1.db,db-2.db?server={public}"

    for host in first:
        start(host)
    eventually(lambda: all(map(is_ready, first)), 120)
    for host in first:  # followers forward this to the leader, by HTTPS
        headers = {"Authorization": f"Bearer {network.key}"}
        httpx.post(
            f"https://{host.ip}:8642/transactions", headers=headers, verify=False, trust_env=False
        ).raise_for_status()
    keys.add(volume(first[0]) / "db", "web", Role.WRITER)
    keys.remove(volume(first[0]) / "db", "stolen")
    eventually(lambda: all(key_names(host) == ["ops", "web"] for host in first))

    start(last)
    eventually(lambda: is_ready(last), 120)
    eventually(lambda: all(key_names(host) == ["ops", "web"] for host in hosts))

    (node,) = (node for node in network.status()["nodes"] if node["address"].startswith(pod(last)))
    network.command("remove", str(node["node"]))
    assert last.server.wait() == 0
    start(last)
    assert last.server.wait() == 1 and "node_removed" in last.folder.with_suffix(".log").read_text()
    shutil.rmtree(volume(last))
    start(last)
    eventually(lambda: is_ready(last), 120)
    eventually(lambda: all(key_names(host) == ["ops", "web"] for host in hosts))


def test_pods_become_ready_with_tls_and_scale_without_losing_later_changes_of_keys(tmp_path: Path) -> None:
    need("openssl")
    inside(scaled_down_and_up, tmp_path)
