"""TPC-H beside DuckDB, with memory and disk: `python -m asv_bench.analytics.tpch [--scale 10]`. It needs tpchgen-cli.

tpchgen-cli writes the tables as Parquet. Each engine then has a process of its own, which loads them into a new
database and runs each query five times, or three with --answers-only. All answers must be DuckDB's: the first three
may read rows or wait for copies. A run counts by the processor time of all threads, so a busy machine will do. Memory
is the peak resident size of the whole process. Disk is sampled twice a second, and includes temporary files that have
no name. It needs Linux, and about 1.6 GB of disk for each unit of the scale.
"""

from __future__ import annotations

import contextlib
import math
import multiprocessing
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path
from typing import Any

from asv_bench.analytics.tpch_queries import QUERIES, TABLES, query
from asv_bench.support.options import Parser

MB = 1_000_000
RUNS, RUNS_FOR_ANSWERS = 5, 3
Rows = list[tuple[Any, ...]]


class DuckDB:
    def __init__(self, folder: Path, options: dict[str, int]) -> None:
        import duckdb

        self._db = duckdb.connect(folder / "db", config={"threads": len(os.sched_getaffinity(0))})

    def run(self, sql: str) -> Rows:
        return self._db.execute(sql).fetchall()

    def load(self, table: str, file: Path) -> None:
        self._db.execute(f"INSERT INTO {table} SELECT * FROM read_parquet(?)", [str(file)]).fetchall()

    def close(self) -> None:
        self._db.close()


class PhantomDB:
    def __init__(self, folder: Path, options: dict[str, int]) -> None:
        import phantomdb

        self._db = phantomdb.open(folder / "db", temporary_folder=str(folder), **options)

    def run(self, sql: str) -> Rows:
        return [tuple(row) for row in self._db.sql(sql)]

    def load(self, table: str, file: Path) -> None:
        self._db.load(table, file)

    def close(self) -> None:
        stats = self._db.stats()
        print(
            f"  {stats['column_copies_made']} copies were made, and {stats['column_copy_bytes'] / MB:,.0f} MB "
            f"of them remain; last error: {stats['column_copy_error']}",
            flush=True,
        )
        self._db.close()


class DuckDBOnFiles(DuckDB):
    """Gives the answers without the cost of a load."""

    def load(self, table: str, file: Path) -> None:
        self.run(f"DROP TABLE {table}")
        self._db.read_parquet(str(file)).create_view(table)


@dataclass
class Outcome:
    answers: dict[int, list[Rows]] = field(default_factory=dict)
    runs_s: dict[int, list[float]] = field(default_factory=dict)
    memory: int = 0
    disk: int = 0

    @property
    def best_s(self) -> dict[int, float]:
        return {number: min(runs) for number, runs in self.runs_s.items()}


def peak_memory() -> int:
    """Since the last call."""
    lines = Path("/proc/self/status").read_text().splitlines()
    Path("/proc/self/clear_refs").write_text("5")
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) * 1024


def disk_bytes(folder: Path) -> int:
    """Of the files in the folder, and of the deleted ones that this process holds open."""
    total = 0
    for path in [os.path.join(parent, name) for parent, _, names in os.walk(folder) for name in names]:
        with contextlib.suppress(OSError):
            total += os.stat(path).st_blocks * 512
    for path in Path("/proc/self/fd").iterdir():
        with contextlib.suppress(OSError):
            status = path.stat()
            total += 0 if status.st_nlink else status.st_blocks * 512
    return total


@contextlib.contextmanager
def step(label: str, folder: Path, outcome: Outcome) -> Iterator[None]:
    """Prints what the block took."""
    is_over, sizes = threading.Event(), [disk_bytes(folder)]

    def sample() -> None:
        while not is_over.wait(0.5):
            sizes.append(disk_bytes(folder))

    threading.Thread(target=sample, daemon=True).start()
    began, processor = time.perf_counter(), time.process_time()
    yield
    is_over.set()
    memory, disk = peak_memory(), max(*sizes, disk_bytes(folder))
    outcome.memory, outcome.disk = max(outcome.memory, memory), max(outcome.disk, disk)
    print(
        f"  {label:<16}{time.perf_counter() - began:9.1f}{time.process_time() - processor:13.1f}{memory / MB:12,.0f}"
        f"{disk / MB:10,.0f}",
        flush=True,
    )


def answer(engine: DuckDB | PhantomDB, sql: str) -> Rows:
    """An error counts as a wrong answer, and does not end a long run."""
    try:
        return engine.run(sql)
    except Exception as error:  # noqa: BLE001 - of either engine
        print(f"  {type(error).__name__}: {error}", flush=True)
        return [(object(),)]


def measure(
    kind: type[DuckDB | PhantomDB], data: Path, folder: Path, scale: float, options: dict[str, int], runs: int
) -> Outcome:
    print(f"{kind.__name__:<18}{'seconds':>9}{'processor s':>13}{'memory, MB':>12}{'disk, MB':>10}", flush=True)
    folder.mkdir()
    engine, outcome = kind(folder, options), Outcome()
    for table, columns in TABLES.items():
        with step(f"load {table}", folder, outcome):
            engine.run(f"CREATE TABLE {table} ({columns})")
            engine.load(table, data / f"{table}.parquet")
    for number in QUERIES:
        with step(f"query {number}", folder, outcome):
            for _ in range(runs):
                began = time.process_time()
                outcome.answers.setdefault(number, []).append(answer(engine, query(number, scale)))
                outcome.runs_s.setdefault(number, []).append(time.process_time() - began)
    engine.close()
    print(
        f"  peak memory {outcome.memory / MB:,.0f} MB, peak disk {outcome.disk / MB:,.0f} MB, disk after closing "
        f"{disk_bytes(folder) / MB:,.0f} MB; sum of the best runs {sum(outcome.best_s.values()):.3f} s",
        flush=True,
    )
    shutil.rmtree(folder)
    return outcome


def is_same(ours: Rows, theirs: Rows, *, is_ordered: bool) -> bool:
    """DuckDB divides numerics as floats; all other values must be equal."""

    def is_equal(one: Any, other: Any) -> bool:
        if isinstance(other, float) and isinstance(one, Decimal | float):
            return math.isclose(one, other, rel_tol=1e-9)
        return bool(one == other)

    if not is_ordered:
        ours, theirs = sorted(ours), sorted(theirs)
    return len(ours) == len(theirs) and all(
        len(row) == len(other) and all(map(is_equal, row, other)) for row, other in zip(ours, theirs, strict=True)
    )


def in_process(*arguments: Any) -> Outcome:
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(measure, *arguments).result()


def main() -> int:
    parser = Parser(__doc__, tiny="--scale 0.01")
    parser.add_argument("--scale", type=float, default=1.0)
    parser.add_argument("--data", type=Path, help="a folder that has the Parquet files of this scale already")
    parser.add_argument("--option", action="append", default=[], metavar="NAME=NUMBER", help="for phantomdb.open()")
    parser.add_argument("--answers-only", action="store_true", help="DuckDB loads nothing, and only gives answers")
    arguments = parser.parse_args()
    options = {name: int(value) for name, value in (option.split("=") for option in arguments.option)}
    with tempfile.TemporaryDirectory(prefix="tpch-") as name:
        folder = Path(name)
        data = arguments.data or folder / "data"
        if arguments.data is None:
            tool = shutil.which("tpchgen-cli", path=os.path.dirname(sys.executable)) or "tpchgen-cli"
            subprocess.run([tool, "parquet", "-s", str(arguments.scale), "--output-dir", data], check=True)
        ours = in_process(
            PhantomDB,
            data,
            folder / "ours",
            arguments.scale,
            options,
            RUNS_FOR_ANSWERS if arguments.answers_only else RUNS,
        )
        peer, runs = (DuckDBOnFiles, 1) if arguments.answers_only else (DuckDB, RUNS)
        theirs = in_process(peer, data, folder / "theirs", arguments.scale, {}, runs)
    if not arguments.answers_only:
        worst = max(QUERIES, key=lambda number: ours.best_s[number] / theirs.best_s[number])
        later = {number: max(ours.runs_s[number][1:]) / max(theirs.runs_s[number][1:]) for number in QUERIES}
        slowest = max(later, key=later.__getitem__)
        print(f"from the second run on, query {slowest} has the worst ratio: {later[slowest]:.2f}")
        print("| | DuckDB | PhantomDB | ratio |\n|---|---|---|---|")
        for name, unit, figure in (
            ("sum of 22 queries", "ms", lambda outcome: 1000 * sum(outcome.best_s.values())),
            (f"the worst ratio, of query {worst}", "ms", lambda outcome: 1000 * outcome.best_s[worst]),
            ("peak memory", "MB", lambda outcome: outcome.memory / MB),
        ):
            own, other = figure(ours), figure(theirs)
            print(f"| {name} | {other:,.0f} {unit} | {own:,.0f} {unit} | {own / other:.2f} |")
    # The ORDER BY of query 11 leaves ties.
    wrong = [
        number
        for number in QUERIES
        if not all(is_same(rows, theirs.answers[number][0], is_ordered=number != 11) for rows in ours.answers[number])
    ]
    print(f"answers that differ from DuckDB's: {wrong or 'none'}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
