"""A cluster of three beside etcd: both on this machine, in turns, each answer on the disks of a majority.

    python -m asv_bench.clusters.etcd [--alone] [--seconds 4] [--rounds 3] [--only put] [--folder DIR]

Clients are one process for either: each has a request on its way, waits for the answer and sends the next. Ours have
a connection and a session each, whose writes take effect once; etcd's are etcd_load.go. Besides the median rate of all
rounds there is the processor time of a request, of three nodes and the clients together: that depends less on what else
the machine does. On Debian: apt-get install etcd-server golang-go golang-etcd-server-dev.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import resource
import select
import shutil
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import phantomdb
from asv_bench.support.clocks import own_s
from asv_bench.support.clusters import INSERT, Cluster, started
from asv_bench.support.options import Parser, this_script
from asv_bench.support.servers import running
from phantomdb.protocol.link import Link
from phantomdb.protocol.servers import host_of

KEYS = 100_000
VALUE = b"v" * 256
NODES = 3
IDLE_S = 10.0


class Line(NamedTuple):
    name: str
    clients: int
    ours: str  # what either is asked for
    theirs: str


Run = Callable[[Line, float], dict[str, float]]  # measures a line for so many seconds
LINES = (
    Line("put of 256 B", 1, "put", "put"),
    Line("put of 256 B", 64, "put", "put"),
    Line("put of 256 B", 256, "put", "put"),
    Line("strict read by key", 64, "get", "get"),
    Line("SQL insert of a row, and etcd's put", 64, "insert", "put"),
)


def key(client: int, number: int) -> bytes:
    """As etcd_load.go has it."""
    return b"k%08d" % ((client * 7919 + number) % KEYS)


class Client:
    """One with a request on its way."""

    def __init__(self, address: str, name: str, number: int) -> None:
        self.link = Link(host_of(address))
        self._calls, self._client = 0, number
        self.ask("hello", {"version": 3, "key": "", "database": "main", "session": os.urandom(16)})
        self.send = getattr(self, name)
        if name == "insert":
            self._statement = self.ask("sql", INSERT, [os.urandom(8).hex(), "first"])[-1]
        self.link.clear_timeout()

    def ask(self, *call: Any) -> list[Any]:
        self._calls += 1
        self.link.send([self._calls, *call])
        return self.answer()

    def answer(self) -> list[Any]:
        answer = self.link.answer(self._calls)
        if answer[1] == "error":
            raise RuntimeError(answer[2])
        return answer

    def put(self) -> None:
        self._calls += 1
        self.link.send([self._calls, "kv", "put", key(self._client, self._calls), VALUE])

    def get(self) -> None:
        self._calls += 1
        self.link.send([self._calls, "kv", "get", key(self._client, self._calls)])

    def insert(self) -> None:
        self._calls += 1
        self.link.send(
            [self._calls, "run", self._statement, [f"{self._client} {self._calls} {os.getpid()}", VALUE.decode()]]
        )


def load(address: str, name: str, count: int, seconds: float) -> dict[str, float]:
    """What etcd_load.go does, and says."""
    poller, clients, began = select.epoll(), {}, {}
    for number in range(count):
        client = Client(address, name, number)
        clients[client.link.socket.fileno()] = client
        poller.register(client.link.socket.fileno(), select.EPOLLIN)
    times: list[float] = []
    start, used = time.perf_counter(), time.process_time()
    now = start
    for handle, client in clients.items():
        began[handle] = now
        client.send()
    waiting = count
    while waiting:
        for handle, _ in poller.poll():
            client = clients[handle]
            client.answer()
            now = time.perf_counter()
            times.append(now - began[handle])
            if now - start < seconds:
                began[handle] = now
                client.send()
            else:
                waiting -= 1
    return {
        "ops": len(times),
        "ops_per_s": len(times) / (now - start),
        "used_s": time.process_time() - used,
        "p50_ms": statistics.median(times) * 1000,
        "p99_ms": sorted(times)[len(times) * 99 // 100] * 1000,
    }


# ------------------------------------------------------------------------ clusters


def time_of_children() -> float:
    """Processor time of those that have ended."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ended.ru_utime + ended.ru_stime


def measure(nodes: list[subprocess.Popen[str]], command: list[str]) -> dict[str, float]:
    """The figures of a process that makes the load, with the microseconds of processor time that a request takes."""
    before, ended = sum(own_s(node.pid) for node in nodes), time_of_children()
    figures: dict[str, float] = json.loads(subprocess.check_output(command))
    used_s = figures.get("used_s", time_of_children() - ended)  # Python says itself what it took after its start
    return {**figures, "us": (sum(own_s(node.pid) for node in nodes) - before + used_s) / figures["ops"] * 1e6}


def run_ours(cluster: Cluster, line: Line, seconds: float) -> dict[str, float]:
    options = f"--ask={line.ours} --clients={line.clients} --seconds={seconds} --at={cluster.leader}"
    return measure(cluster.processes, [*this_script(), *options.split()])


def lose_the_leader(cluster: Cluster) -> float:
    """How long a client waits that writes meanwhile; the node stays away."""
    times: list[float] = []
    with phantomdb.connect("phantomdb://" + ",".join(cluster.addresses)) as db:
        leader = cluster.processes[cluster.addresses.index(cluster.leader)]
        for number in range(200):
            if number == 100:
                leader.kill()
            db.kv.put(b"once more", b"%d" % number)
            times.append(time.monotonic())
    return max(after - before for before, after in zip(times, times[1:], strict=False))


def start_etcd(stack: contextlib.ExitStack, folder: Path) -> Run:
    """Compiles etcd's clients, and starts its nodes."""
    program, source = str(folder / "etcd_load"), Path(__file__).with_name("etcd_load.go")
    debian = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
    subprocess.run(["go", "build", "-o", program, source], check=True, env=os.environ | debian)
    urls = [f"http://127.0.0.1:{port}" for port in free_ports(2 * NODES)]
    peers, clients, nodes = urls[:NODES], urls[NODES:], []
    for number, (peer, client) in enumerate(zip(peers, clients, strict=True)):
        command = [
            "etcd",
            f"--name=n{number}",
            f"--data-dir={folder}/etcd{number}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}",
            "--initial-cluster=" + ",".join(f"n{other}={url}" for other, url in enumerate(peers)),
            f"--quota-backend-bytes={4 << 30}",
            "--log-level=error",
        ]
        nodes.append(stack.enter_context(running(command, stderr=subprocess.DEVNULL)))

    def run(line: Line, seconds: float) -> dict[str, float]:
        options = f"-endpoints={','.join(clients)} -clients={line.clients} -seconds={seconds} -op={line.theirs}"
        return measure(nodes, [program, *options.split()])

    time.sleep(3)
    run(Line("", 64, "", "put"), 3)
    return run


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for one in sockets:
            one.bind(("127.0.0.1", 0))
        return [one.getsockname()[1] for one in sockets]


# ------------------------------------------------------------------------ the table


def compare(options: argparse.Namespace, sides: dict[str, Run]) -> None:
    print(f"| | clients | {' / '.join(sides)}, per second | ratio | p50, ms | p99, ms | CPU, µs |\n{'|---' * 7}|")
    for line in LINES:
        if options.only not in line.name:
            continue
        rounds = [[run(line, options.seconds) for run in sides.values()] for _ in range(options.rounds)]
        rates, p50, p99, us = (
            [statistics.median(run[name] for run in runs) for runs in zip(*rounds, strict=True)]
            for name in ("ops_per_s", "p50_ms", "p99_ms", "us")
        )
        ratio = [rates[0] / theirs for theirs in rates[1:]]
        columns = (rates, 0), (ratio, 2), (p50, 1), (p99, 1), (us, 0)
        cells = (" / ".join(f"{figure:,.{digits}f}" for figure in figures) for figures, digits in columns)
        print(f"| {line.name} | {line.clients} | {' | '.join(cells)} |", flush=True)


def look(cluster: Cluster) -> None:
    before = cluster.used_s()
    time.sleep(IDLE_S)
    idle = max(end - start for end, start in zip(cluster.used_s(), before, strict=True)) / IDLE_S
    print(f"An idle node takes {idle:.1%} of a core.", flush=True)
    print(f"The leader is killed: a client that writes waits {lose_the_leader(cluster):.2f} s.", flush=True)


def main() -> None:
    parser = Parser(__doc__, tiny="--seconds 0.1 --rounds 1")
    parser.add_argument("--alone", action="store_true", help="without etcd")
    parser.add_argument("--seconds", type=float, default=4, help="of each measurement")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", default="", help="a part of what is to be measured")
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    parser.add_argument("--ask", help=argparse.SUPPRESS)  # of the process that makes the load
    parser.add_argument("--clients", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--at", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.ask:
        print(json.dumps(load(options.at, options.ask, options.clients, options.seconds)))
        return
    if not options.alone and not (shutil.which("etcd") and shutil.which("go")):
        parser.error("etcd or Go is missing: --help names their packages, and --alone does without them")
    with tempfile.TemporaryDirectory(dir=options.folder) as folder, contextlib.ExitStack() as stack:
        peer = {} if options.alone else {"etcd": start_etcd(stack, Path(folder))}
        ours = stack.enter_context(started(Path(folder, "nodes"), NODES, is_sharded=False))
        with phantomdb.connect(f"phantomdb://{ours.leader}") as db:
            for start in range(0, KEYS, 10_000):
                db.kv.write([(key(0, number), VALUE) for number in range(start, start + 10_000)])
        compare(options, {"PhantomDB": partial(run_ours, ours), **peer})
        if options.only in "idle, death of a leader":
            look(ours)


if __name__ == "__main__":
    main()
