"""Five servers with the sample data of serve.py, and the flights sharded over them. One is killed in the middle of
transfers between groups, and comes back.

    python docs/examples/cluster.py [FOLDER] [--port N] [--ends]
"""

from __future__ import annotations

import argparse
import random
import shutil
import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path

import serve

import phantomdb
from phantomdb.client.cluster import ask, nodes_at

NODES = 5
ACCOUNTS = 1000
STEP = 10  # between the ports of two servers


class Server:
    """HTTP at `port`, clients at the next one, other nodes at the one after that."""

    def __init__(self, folder: Path, port: int, join: int | None = None) -> None:
        self.port, self.address = port, f"127.0.0.1:{port + 1}"
        self._command = [
            sys.executable,
            "-m",
            "phantomdb.cli",
            "serve",
            str(folder),
            "--port",
            str(port),
            "--node-port",
            str(port + 1),
            "--log-level",
            "error",
        ]
        if join is not None:
            self._command += ["--join", f"127.0.0.1:{join + 1}"]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self._command, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        if not self.process.stdout.readline():  # it prints its URL once it is ready
            sys.exit(f"{' '.join(self._command[1:])} has ended")


def wait_for_all(server: Server) -> None:
    """Wait until all nodes vote and have caught up, also in their groups."""
    while True:
        status = ask(nodes_at(server.address), "status")
        ready = sum(node["role"] != "learner" and node["is_alive"] and node["lag_s"] == 0 for node in status["nodes"])
        if ready == NODES and (not status["spread"] or status["spread"]["survives"] == 1):
            return
        time.sleep(0.1)


def command(*words: str) -> None:
    print(f"\n$ phantomdb {' '.join(words)}", flush=True)
    subprocess.run([sys.executable, "-m", "phantomdb.cli", *words], check=True)


def transfer(transaction: phantomdb.Transaction) -> None:
    """Most pairs of accounts lie in two groups."""
    for account, amount in zip(random.sample(range(ACCOUNTS), 2), (-1, 1), strict=True):
        transaction.sql(
            "UPDATE account SET money = money + ?, transfers = transfers + 1 WHERE id = ?", [amount, account]
        )


def kill_a_node(servers: list[Server]) -> None:
    status = ask(nodes_at(servers[0].address), "status")
    number = Counter(group["leader"] for group in status["spread"]["groups"]).most_common(1)[0][0]
    address = next(node["address"] for node in status["nodes"] if node["node"] == number)
    victim = next(server for server in servers if server.address == address)
    times: list[float] = []
    is_over = threading.Event()

    def work() -> None:
        while not is_over.is_set():
            db.run(transfer)
            times.append(time.perf_counter())

    with phantomdb.connect("phantomdb://" + ",".join(server.address for server in servers)) as db:
        db.sql("CREATE TABLE account (id integer PRIMARY KEY, money bigint, transfers bigint) PARTITION BY HASH (id)")
        db.sql("INSERT INTO account SELECT n, 100, 0 FROM generate_series(0, ?) n", [ACCOUNTS - 1])
        worker = threading.Thread(target=work)
        worker.start()
        time.sleep(2)
        print(f"\nA program transfers money between groups; node {number}, which leads some, is killed.", flush=True)
        victim.process.kill()
        victim.process.wait()
        time.sleep(4)
        is_over.set()
        worker.join()
        pause_s = max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
        [(money, count)] = db.sql("SELECT sum(money), sum(transfers)::bigint / 2 FROM account").fetchall()
        [(flights,)] = db.sql("SELECT count(*) FROM flights").fetchall()
        print(
            f"It waited for {pause_s:.1f} s and went on. Of {len(times):,} transfers that were acknowledged "
            f"{count:,} are there.\nThe accounts had {100 * ACCOUNTS:,} and have {money:,}. Four nodes count "
            f"{flights:,} flights."
        )
    victim.start()
    wait_for_all(servers[0])
    print("The killed node is back, and has caught up.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path, nargs="?", default=Path("build/cluster"))
    parser.add_argument("--sample", type=Path, default=Path("build/sample"), help="a database to begin with")
    parser.add_argument("--port", type=int, default=8642)
    parser.add_argument("--ends", action="store_true", help="do not wait for Ctrl-C")
    options = parser.parse_args()
    if not serve.is_loaded(options.sample):
        serve.load(options.sample)
    shutil.rmtree(options.folder, ignore_errors=True)
    options.folder.mkdir(parents=True)
    with phantomdb.open(options.sample) as db:
        db.checkpoint(options.folder / "1")
    with phantomdb.open(options.folder / "1") as db:  # without groups this only records the clause
        db.sql("ALTER TABLE flights PARTITION BY HASH (year, month, day)")
    servers = [Server(options.folder / "1", options.port)]
    try:
        print("Four servers join a fifth one, and copy its database ...", flush=True)
        servers += [
            Server(options.folder / str(index + 1), options.port + index * STEP, options.port)
            for index in range(1, NODES)
        ]
        wait_for_all(servers[0])
        command("cluster", "shard", servers[0].address)
        kill_a_node(servers)
        command("cluster", "status", servers[0].address)
        urls = "\n".join(f"  http://127.0.0.1:{server.port}   phantomdb://{server.address}" for server in servers)
        print(f"\nFive nodes:\n\n{urls}\n\n  http://127.0.0.1:{options.port}/#/nodes", flush=True)
        if not options.ends:
            print("\nCtrl-C ends them.", flush=True)
            threading.Event().wait()
    except KeyboardInterrupt:
        pass
    finally:
        for server in servers:
            server.process.terminate()
        for server in servers:
            server.process.wait()


if __name__ == "__main__":
    main()
