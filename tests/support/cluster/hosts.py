"""Three hosts or more on one switch, each a network namespace with a server, and what can go wrong between them.

    inside() --> new namespaces: the switch and the clients --veth--> host 1, host 2, host 3

They have no route to anywhere else, need no privileges where user namespaces are allowed, and end with the test.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.query.roles import Role
from phantomdb.server.keys import add
from tests.support.cluster.servers import eventually
from tests.support.needs import missing, need
from tests.support.paths import environment

UNSHARE = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
NODE_PORT, PEER_PORT = 8643, 8644
SWITCH = 9  # the clients' address, where hosts have 1, 2, ...
_FILTER = "add table inet faults; add chain inet faults in { type filter hook input priority 0; }"
_SHAPE = "root tbf rate {} burst 32k latency {}"


def inside(scenario: Callable[..., None], folder: Path, *arguments: object) -> None:
    """Call scenario(folder, *arguments) in new namespaces, or skip the test where there are none."""
    need("namespaces")
    needs = (
        "ip link add name switch type bridge; ip link add type veth; "
        f"tc qdisc add dev switch {_SHAPE.format('1mbit', '1ms')}; nft '{_FILTER}'"
    )
    probe = subprocess.run([*UNSHARE, "sh", "-ec", needs], capture_output=True, text=True, check=False)
    if probe.returncode:
        missing(f"the right to make a network of namespaces: {probe.stderr.strip()}")
    program = (
        f"import pathlib, {scenario.__module__} as module\n"
        f"module.{scenario.__name__}(pathlib.Path({str(folder)!r}), *{arguments!r})"
    )
    done = subprocess.run([*UNSHARE, sys.executable, "-uPc", program], timeout=1800, check=False, env=environment())
    assert done.returncode == 0, f"see its output, and the servers' logs in {folder}"


def run(*command: object) -> None:
    subprocess.run([str(word) for word in command], check=True)


class Host:
    def __init__(self, network: Network, number: int) -> None:
        self.network, self.number, self.ip = network, number, network.ip(number)
        self.folder = network.folder / str(number)
        self._holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep 1d"], stdout=subprocess.PIPE)
        self._holder.stdout.readline()
        self.enter = ["nsenter", "--net", f"--target={self._holder.pid}"]
        self._port = f"port{number}"
        run("ip", "link", "add", self._port, "type", "veth", "peer", "name", "eth0", "netns", self._holder.pid)
        run("ip", "link", "set", self._port, "master", "switch", "up")
        self.run(
            "sh", "-ec", f"ip link set lo up; ip link set eth0 up; ip address add {network.subnet(number)} dev eth0"
        )
        self.run("nft", _FILTER)

    def run(self, *command: object) -> None:
        run(*self.enter, *command)

    def start(self, *options: str) -> None:
        self.launch(*options)
        self.read_url()

    def launch(self, *options: str) -> None:
        with self.folder.with_suffix(".log").open("a") as log:
            self.server = subprocess.Popen(
                [
                    *self.enter,
                    sys.executable,
                    "-m",
                    "phantomdb.cli",
                    "serve",
                    "--no-warm-up",
                    self.folder,
                    f"--host={self.ip}",
                    f"--node-port={NODE_PORT}",
                    *self.network.options,
                    *options,
                ],
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )

    def read_url(self) -> None:
        self.url = [self.server.stdout.readline() for _ in range(2)][1].split()[-1]

    def kill(self) -> None:
        self.server.kill()
        self.server.communicate()

    def freeze(self) -> None:
        self.server.send_signal(signal.SIGSTOP)

    def slow_down(self, rate: str, queue: str = "100ms") -> None:
        """In both directions. `queue`: how long a packet may wait before it is dropped."""
        run("tc", "qdisc", "replace", "dev", self._port, *_SHAPE.format(rate, queue).split())
        self.run("tc", "qdisc", "replace", "dev", "eth0", *_SHAPE.format(rate, queue).split())

    def lose(self, percent: int) -> None:
        self._drop(f"iifname eth0 numgen random mod 100 < {percent}")

    def ignore(self, *numbers: int, port: int | None = None) -> None:
        """Drop what comes from these. With a port they cannot reach that one, while this host still reaches them."""
        for number in numbers:
            self._drop(
                f"{'ip6' if self.network.is_ipv6 else 'ip'} saddr {self.network.ip(number)} "
                + (f"tcp dport {port}" if port else "")
            )

    def _drop(self, packets: str) -> None:
        self.run("nft", f"add rule inet faults in {packets} drop")

    def mend(self) -> None:
        self.run("nft", "flush chain inet faults in")
        run("tc", "qdisc", "replace", "dev", self._port, "root", "pfifo")
        self.run("tc", "qdisc", "replace", "dev", "eth0", "root", "pfifo")
        if self.server.returncode is None:
            assert self.server.poll() is None, f"the server of host {self.number} has ended by itself"
            self.server.send_signal(signal.SIGCONT)
        else:
            self.start()


class Network:
    """Only for a scenario of inside(). Node 1 `starts`; join() adds the others. `options` are those of all servers."""

    def __init__(
        self, folder: Path, *, is_ipv6: bool = False, count: int = 3, options: Sequence[str] = (), starts: bool = True
    ) -> None:
        assert os.getpid() == 1, "this is not a namespace of the test"
        self.folder, self.is_ipv6, self.options = folder, is_ipv6, options
        run(
            "sh",
            "-ec",
            "ip link set lo up; ip link add name switch type bridge mcast_snooping 0; "
            f"ip link set switch up; ip address add {self.subnet(SWITCH)} dev switch",
        )
        self.hosts = {number: Host(self, number) for number in range(1, count + 1)}
        self.hosts[1].folder.mkdir()
        self.key = add(self.hosts[1].folder, "ops", Role.ADMIN)
        if starts:
            self.hosts[1].start()
            self.url = self.hosts[1].url.replace("KEY@", f"{self.key}@")

    def ip(self, number: int) -> str:
        return f"fd77::{number}" if self.is_ipv6 else f"10.77.0.{number}"

    def subnet(self, number: int) -> str:
        return self.ip(number) + ("/64 nodad" if self.is_ipv6 else "/24")

    def join(self) -> None:
        """Afterwards `url` names all."""
        for number in list(self.hosts)[1:]:
            self.hosts[number].start(f"--join={self.url}")
        self.settle()
        addresses = [node["address"] for node in self.status()["nodes"]]
        self.url = self.url.replace(addresses[0], ",".join(addresses))

    def status(self) -> dict[str, Any]:
        return ask(nodes_at(self.url), "status")

    def leader(self) -> Host:
        return self.hosts[eventually(lambda: self.status()["leader"])]

    def settle(self, seconds: float = 120) -> None:
        """Wait until all vote, and answer."""

        def all_answer() -> bool:
            found = self.status()
            return found["survives"] and sum(
                node["is_alive"] and node["role"] != "learner" for node in found["nodes"]
            ) == len(self.hosts)

        eventually(all_answer, seconds)

    def command(self, name: str, *words: str) -> None:
        run(sys.executable, "-m", "phantomdb.cli", "cluster", name, self.url, *words)

    def role_changes(self) -> list[dict[str, Any]]:
        """From the logs of all servers."""
        lines = [line for log in sorted(self.folder.glob("*.log")) for line in log.read_text().splitlines()]
        return [json.loads(line) for line in lines if '"reason"' in line and '"role"' in line]
