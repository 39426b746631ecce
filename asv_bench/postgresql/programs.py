"""Other people's programs against PhantomDB and PostgreSQL: the servers' processor time for the same scripts.

    python -m asv_bench.postgresql.programs [NAME ...] [--rows 100000] [--statements 10]

The programs are those of tests/applications/programs.toml. Each gets two new servers with their default settings, and
runs its migrations twice. Then its largest tables are filled, and it works a day with two workers. The ratio is that of
migrations and day together: below 1, PhantomDB needs less. Filling is not the program's work, and is shown apart.

--statements shows the day's statements that took PhantomDB longest, beside PostgreSQL's. These are times by the clock,
with waits for locks, and counting them costs PostgreSQL a little.
"""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import psycopg

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server, phantomdb, postgres
from tests.support.applications import LEAST_ROWS, Application, Program, installed, programs

IDLE_S = 0.02  # of processor time in half a second
SETTLE_S = 60
LONGEST = "SELECT total_exec_time, calls, query FROM pg_stat_statements ORDER BY total_exec_time DESC LIMIT %s"


class Times(NamedTuple):
    migrations: float
    filling: float
    day: float

    @property
    def work(self) -> float:
        return self.migrations + self.day


def settled_s(server: Server) -> float:
    """Its processor time once it is idle, so that work in the background counts for what has caused it."""
    deadline, now = time.monotonic() + SETTLE_S, processor_s(server.process)
    while True:
        time.sleep(0.5)
        before, now = now, processor_s(server.process)
        if now - before < IDLE_S or time.monotonic() > deadline:
            return now


def measure(program: Program, start: Callable[..., Server], rows: int, statements: int) -> Times:
    command = installed(program.script, program.packages)
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        counts = {"settings": ["shared_preload_libraries=pg_stat_statements"]} if start is postgres else {}
        server = start(stack, Path(folder, "data"), True, **(counts if statements else {}))
        url = program.database_at(server.target)
        application = Application(command, url, Path(folder))
        started = settled_s(server)
        application.migrate()
        migrated = settled_s(server)
        program.fill(url, rows)
        if statements:
            with psycopg.connect(url) as connection:
                connection.execute("CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()")
        filled = settled_s(server)
        application.day()
        times = Times(migrated - started, filled - migrated, settled_s(server) - filled)
        if statements:
            with psycopg.connect(url) as connection:
                for time_ms, calls, text in connection.execute(LONGEST, [statements]):
                    print(f"{start.__name__:>9} {time_ms:7.0f} ms {calls:6} calls  {' '.join(text.split())}")
        return times


def main() -> None:
    known = {program.name: program for program in programs() if not program.has_vectors}  # the peer lacks pgvector
    parser = Parser(__doc__, tiny="--rows 2000")
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(known))
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--statements", type=int, default=0)
    options = parser.parse_args()
    if options.rows < LEAST_ROWS:
        parser.error(f"--rows must be at least {LEAST_ROWS}, since the programs look up rows of their history")
    if unknown := set(options.names) - set(known):
        parser.error(f"no such program: {', '.join(sorted(unknown))}")
    print("| seconds: PhantomDB / PostgreSQL | migrations | filling | day | ratio |\n|---|---|---|---|---|")
    ratios = {}
    for program in map(known.get, options.names or (["peewee"] if options.tiny else known)):
        ours, theirs = (measure(program, start, options.rows, options.statements) for start in (phantomdb, postgres))
        ratios[program.title] = ours.work / theirs.work
        pairs = " | ".join(f"{our_s:.2f} / {their_s:.2f}" for our_s, their_s in zip(ours, theirs, strict=True))
        print(f"| {program.title} | {pairs} | {ratios[program.title]:.1f} |", flush=True)
    worst = max(ratios, key=ratios.get)
    print(f"\nmedian {statistics.median(ratios.values()):.1f}, worst {ratios[worst]:.1f} ({worst})")


if __name__ == "__main__":
    main()
