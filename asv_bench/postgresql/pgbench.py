"""pgbench against PhantomDB and PostgreSQL, in turns: transactions a second, and the server's processor time for each.

    python -m asv_bench.postgresql.pgbench [--scale 10] [--seconds 10] [--runs 3] [--no-sync]

PostgreSQL (Debian: apt-get install postgresql) runs in a temporary folder. Both servers listen on 127.0.0.1, have their
default settings, and sync each commit unless --no-sync is given. A failed transaction ends the run.
"""

from __future__ import annotations

import re
import statistics
import subprocess
import tempfile
import time
from contextlib import ExitStack
from itertools import product
from pathlib import Path

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import PROGRAMS, Server, phantomdb, postgres

SCRIPTS = {"select-only": "`-S`", "tpcb-like": "TPC-B"}


def pgbench(server: Server, *arguments: str) -> str:
    done = subprocess.run(
        [PROGRAMS / "pgbench", *arguments, server.target], capture_output=True, text=True, check=False
    )
    if done.returncode or re.search(r"failed transactions: [1-9]", done.stdout):
        raise SystemExit(done.stdout + done.stderr)
    return done.stdout


def measure(server: Server, script: str, mode: str, clients: int, seconds: int) -> tuple[float, float]:
    """(transactions a second, microseconds of the server for each)"""
    before = processor_s(server.process)
    report = pgbench(server, "-n", "-b", script, "-M", mode, "-c", str(clients), "-T", str(seconds))
    time.sleep(0.1)  # for PostgreSQL to collect the processes of the clients
    count, rate = (float(re.findall(pattern, report)[0]) for pattern in (r"processed: (\d+)", r"tps = ([\d.]+)"))
    return rate, (processor_s(server.process) - before) / count * 1e6


def main() -> None:
    parser = Parser(__doc__, tiny="--scale 1 --seconds 1 --runs 1 --modes prepared")
    parser.add_argument("--modes", default="prepared,simple")
    for name, default in (("scale", 10), ("seconds", 10), ("runs", 3)):
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--no-sync", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        servers = [start(stack, Path(folder, start.__name__), not options.no_sync) for start in (postgres, phantomdb)]
        for server in servers:
            pgbench(server, "-i", "-s", str(options.scale))
        print("| pgbench | mode | clients | PostgreSQL | PhantomDB | ratio | CPU: PostgreSQL | CPU: PhantomDB |")
        print("|---|---|---|---|---|---|---|---|")
        for script, mode, clients in product(SCRIPTS, options.modes.split(","), (1, 8)):
            runs = [
                [measure(server, script, mode, clients, options.seconds) for server in servers]
                for _ in range(options.runs)
            ]
            (theirs, their_us), (ours, our_us) = (
                map(statistics.median, zip(*figures, strict=True)) for figures in zip(*runs, strict=True)
            )
            print(
                f"| {SCRIPTS[script]} | {mode} | {clients} | {theirs:,.0f}/s | {ours:,.0f}/s | {ours / theirs:.2f} | "
                f"{their_us:.0f} µs | {our_us:.0f} µs |",
                flush=True,
            )


if __name__ == "__main__":
    main()
