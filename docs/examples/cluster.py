"""Three servers with the sample data of serve.py. The leader is killed while a program writes, and comes back.

    python docs/examples/cluster.py [FOLDER] [--port N] [--ends]
"""
from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

import serve

import phantomdb
from phantomdb.client.cluster import ask, nodes_at

STEP = 10                                # between the ports of two servers


class Server:
    """HTTP at `port`, clients at the next one, other nodes at the one after that."""

    def __init__(self, folder: Path, port: int, join: int | None = None) -> None:
        self.port, self.address = port, f"127.0.0.1:{port + 1}"
        self._command = [sys.executable, "-m", "phantomdb.cli", "serve", str(folder), "--port", str(port),
                         "--node-port", str(port + 1), "--log-level", "error"]
        if join is not None:
            self._command += ["--join", f"127.0.0.1:{join + 1}"]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self._command, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        if not self.process.stdout.readline():               # it prints its URL once it is ready
            sys.exit(f"{' '.join(self._command[1:])} has ended")


def wait_for_all(server: Server) -> None:
    """Wait until three nodes vote and have caught up."""
    while True:
        nodes = ask(nodes_at(server.address), "status")["nodes"]
        if sum(node["role"] != "learner" and node["is_alive"] and node["lag_s"] == 0 for node in nodes) == 3:
            return
        time.sleep(0.1)


def kill_the_leader(servers: list[Server]) -> None:
    nodes = ask(nodes_at(servers[0].address), "status")["nodes"]
    address = next(node["address"] for node in nodes if node["role"] == "leader")
    leader = next(server for server in servers if server.address == address)
    times: list[float] = []
    is_over = threading.Event()

    def write() -> None:
        while not is_over.is_set():
            db.sql("INSERT INTO visit VALUES (?, now())", [len(times)])
            times.append(time.perf_counter())

    with phantomdb.connect("phantomdb://" + ",".join(server.address for server in servers)) as db:
        db.sql("CREATE TABLE visit (id integer PRIMARY KEY, moment timestamptz)")
        writer = threading.Thread(target=write)
        writer.start()
        time.sleep(2)
        print(f"\nA program writes; the leader, {address}, is killed.", flush=True)
        leader.process.kill()
        leader.process.wait()
        time.sleep(4)
        is_over.set()
        writer.join()
        pause_s = max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
        count = db.sql("SELECT count(*) FROM visit").fetchone()
        print(f"It waited for {pause_s:.1f} s and went on. Of {len(times)} rows that were acknowledged {count[0]} are "
              "there.")
        db.sql("DROP TABLE visit")
    leader.start()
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
    servers = [Server(options.folder / "1", options.port)]
    try:
        print("Two servers join a third one, and copy its database ...", flush=True)
        servers += [Server(options.folder / str(index + 1), options.port + index * STEP, options.port)
                    for index in (1, 2)]
        wait_for_all(servers[0])
        kill_the_leader(servers)
        urls = "\n".join(f"  http://127.0.0.1:{server.port}   phantomdb://{server.address}" for server in servers)
        print(f"\nThree nodes:\n\n{urls}\n\n  phantomdb cluster status {servers[0].address}\n"
              f"  http://127.0.0.1:{options.port}/#/nodes", flush=True)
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
