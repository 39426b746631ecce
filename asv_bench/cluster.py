"""A cluster of three beside etcd: both on this machine, in turns, each answer on the disks of a majority.

    python asv_bench/cluster.py --load ETCD_LOAD [--etcd ETCD] [--seconds 4] [--rounds 3] [--only put] [--folder DIR]

Clients are one process for either: each has a request on its way, waits for the answer and sends the next. Ours have
a connection and a session each, whose writes take effect once; etcd's are asv_bench/etcd_load.go, which says how it is
built. Besides the median rate of all rounds there is the processor time of a request, of three nodes and the clients
together: that depends less on what else the machine does.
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
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import phantomdb
from phantomdb.client.cluster import ask, nodes_at
from phantomdb.core.errors import PhantomError
from phantomdb.protocol.link import Link

KEYS = 100_000
VALUE = b"v" * 256
TICKS = os.sysconf("SC_CLK_TCK")
NODES = 3
INSERT = "INSERT INTO bench_item VALUES (?, ?)"
IDLE_S = 10.0


class Line(NamedTuple):
    name: str
    clients: int
    ours: str  # what either is asked for
    theirs: str
    bar: float  # how many times etcd's rate it shall be


LINES = (
    Line("put of 256 B", 1, "put", "put", 1.0),
    Line("put of 256 B", 64, "put", "put", 1.8),
    Line("put of 256 B", 256, "put", "put", 2.2),
    Line("strict read by key", 64, "get", "get", 1.5),
    Line("SQL insert of a row, and etcd's put", 64, "insert", "put", 1.5),
)


def key(client: int, number: int) -> bytes:
    """As etcd_load.go has it."""
    return b"k%08d" % ((client * 7919 + number) % KEYS)


class Client:
    """One with a request on its way."""

    def __init__(self, address: str, name: str, number: int) -> None:
        self.link = Link(_host_and_port(address))
        self._calls, self._client = 0, number
        self.ask("hello", {"version": 1, "key": "", "database": "main", "session": os.urandom(16)})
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


def _host_and_port(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host, int(port)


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


class Cluster:
    """Of processes that are there until the end."""

    def __init__(self) -> None:
        self.processes: list[subprocess.Popen[str]] = []

    def measure(self, command: list[str]) -> dict[str, float]:
        """Of a process that makes the load; with the microseconds of processor time that a request takes."""
        before, ended = sum(map(processor_time, self.processes)), time_of_children()
        figures: dict[str, float] = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
        used_s = figures.get("used_s", time_of_children() - ended)  # Python says itself what it took after its start
        return {**figures, "us": (sum(map(processor_time, self.processes)) - before + used_s) / figures["ops"] * 1e6}

    def end(self) -> None:
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            process.wait()


def time_of_children() -> float:
    """Processor time of those that have ended."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ended.ru_utime + ended.ru_stime


def processor_time(process: subprocess.Popen[str]) -> float:
    fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:13])) / TICKS


class Phantom(Cluster):
    def __init__(self) -> None:
        super().__init__()
        self.addresses: list[str] = []

    def start(self, folder: Path) -> None:
        for number in range(NODES):
            join = ["--join", self.addresses[0]] if self.addresses else []
            process = subprocess.Popen(
                [
                    sys.executable,
                    "-m",
                    "phantomdb.cli",
                    "serve",
                    str(folder / str(number)),
                    "--port",
                    "0",
                    "--node-port",
                    "0",
                    "--log-level",
                    "error",
                    *join,
                ],
                stdout=subprocess.PIPE,
                text=True,
            )
            assert process.stdout
            self.processes.append(process)
            lines = [process.stdout.readline() for _ in range(2)]
            if not lines[1]:
                sys.exit("a server of ours has ended")
            self.addresses.append(lines[1].strip().rpartition("//")[2])
        while not self._is_complete():
            time.sleep(0.1)
        with phantomdb.connect(f"phantomdb://{self.addresses[0]}") as db:
            db.sql("CREATE TABLE bench_item (id text PRIMARY KEY, value text)")
            for start in range(0, KEYS, 10_000):
                db.kv.write([(key(0, number), VALUE) for number in range(start, start + 10_000)])

    def _status(self) -> dict[str, Any]:
        status: dict[str, Any] = ask(nodes_at(",".join(self.addresses)), "status")
        return status

    def _is_complete(self) -> bool:
        with contextlib.suppress(PhantomError):
            nodes = self._status()["nodes"]
            return (
                [node["role"] for node in nodes].count("learner") == 0
                and len(nodes) == NODES
                and all(node["lag_s"] == 0 for node in nodes)
            )
        return False

    def leader(self) -> str:
        address: str = next(node["address"] for node in self._status()["nodes"] if node["role"] == "leader")
        return address

    def run(self, line: Line, seconds: float) -> dict[str, float]:
        return self.measure(
            [
                sys.executable,
                __file__,
                "--ask",
                line.ours,
                "--clients",
                str(line.clients),
                "--seconds",
                str(seconds),
                "--at",
                self.leader(),
            ]
        )

    def lose_the_leader(self) -> float:
        """How long a client waits that writes meanwhile; the node stays away."""
        times: list[float] = []
        with phantomdb.connect("phantomdb://" + ",".join(self.addresses)) as db:
            killed = self.addresses.index(self.leader())
            for number in range(200):
                if number == 100:
                    self.processes[killed].kill()
                db.kv.put(b"once more", b"%d" % number)
                times.append(time.monotonic())
        return max(after - before for before, after in zip(times, times[1:], strict=False))


class Etcd(Cluster):
    def __init__(self, load: str) -> None:
        super().__init__()
        self._load = load

    def start(self, folder: Path, binary: str) -> None:
        ports = free_ports(2 * NODES)
        peers, self._clients = ports[:NODES], ports[NODES:]
        cluster = ",".join(f"n{number}=http://127.0.0.1:{port}" for number, port in enumerate(peers))
        for number, (peer, client) in enumerate(zip(peers, self._clients, strict=True)):
            self.processes.append(
                subprocess.Popen(
                    [
                        binary,
                        "--name",
                        f"n{number}",
                        "--data-dir",
                        str(folder / f"etcd{number}"),
                        "--listen-peer-urls",
                        f"http://127.0.0.1:{peer}",
                        "--initial-advertise-peer-urls",
                        f"http://127.0.0.1:{peer}",
                        "--listen-client-urls",
                        f"http://127.0.0.1:{client}",
                        "--advertise-client-urls",
                        f"http://127.0.0.1:{client}",
                        "--initial-cluster",
                        cluster,
                        "--quota-backend-bytes",
                        str(4 << 30),
                        "--log-level",
                        "error",
                    ],
                    stderr=subprocess.DEVNULL,
                    text=True,
                )
            )
        time.sleep(3)
        self.run(Line("", 64, "", "put", 0), 3)

    def run(self, line: Line, seconds: float) -> dict[str, float]:
        return self.measure(
            [
                self._load,
                "-endpoints",
                ",".join(f"127.0.0.1:{port}" for port in self._clients),
                "-clients",
                str(line.clients),
                "-seconds",
                str(seconds),
                "-op",
                line.theirs,
            ]
        )


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for one in sockets:
            one.bind(("127.0.0.1", 0))
        return [one.getsockname()[1] for one in sockets]


# ------------------------------------------------------------------------ the table


def compare(options: argparse.Namespace, ours: Phantom, theirs: Etcd | None) -> None:
    print("| | clients | etcd | PhantomDB | ratio | bar | p50, p99 of etcd | of PhantomDB | processor time | | ratio |")
    print("|---|---|---|---|---|---|---|---|---|---|---|")
    for line in LINES:
        if options.only not in line.name:
            continue
        results: list[list[dict[str, float]]] = [[], []]
        for _ in range(options.rounds):
            for side, cluster in enumerate((theirs, ours)):
                results[side] += [cluster.run(line, options.seconds)] if cluster else []
        rates, p50, p99, us = (
            [statistics.median([run[name] for run in runs] or [0]) for runs in results]
            for name in ("ops_per_s", "p50_ms", "p99_ms", "us")
        )
        ratio = _ratio(rates[1], rates[0])
        print(
            f"| {line.name} | {line.clients} | {rates[0]:,.0f}/s | {rates[1]:,.0f}/s | {ratio} | "
            f"{line.bar} | {p50[0]:.1f}, {p99[0]:.1f} ms | {p50[1]:.1f}, {p99[1]:.1f} ms | {us[0]:.0f} us | "
            f"{us[1]:.0f} us | {_ratio(us[0], us[1])} |",
            flush=True,
        )


def _ratio(more: float, less: float) -> str:
    return f"{more / less:.2f}" if less else "-"


def look(ours: Phantom) -> None:
    before = [processor_time(process) for process in ours.processes]
    time.sleep(IDLE_S)
    idle = [(processor_time(process) - start) / IDLE_S for process, start in zip(ours.processes, before, strict=True)]
    print(f"An idle node takes {max(idle):.1%} of a core.", flush=True)
    print(f"The leader is killed: a client that writes waits {ours.lose_the_leader():.2f} s.", flush=True)


@contextlib.contextmanager
def running(options: argparse.Namespace) -> Iterator[tuple[Phantom, Etcd | None]]:
    with tempfile.TemporaryDirectory(dir=options.folder) as folder, contextlib.ExitStack() as stack:
        ours, theirs = Phantom(), Etcd(options.load) if options.load else None
        stack.callback(ours.end)
        if theirs:
            stack.callback(theirs.end)
            theirs.start(Path(folder), options.etcd)
        ours.start(Path(folder))
        yield ours, theirs


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--etcd", default=shutil.which("etcd"), help="the program; the one on PATH")
    parser.add_argument("--load", help="etcd_load.go, built; without it PhantomDB runs alone")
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
    with running(options) as (ours, theirs):
        compare(options, ours, theirs)
        if options.only in "idle, death of a leader":
            look(ours)


if __name__ == "__main__":
    main()
