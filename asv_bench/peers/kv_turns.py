"""The workloads of kv.py by processor time, in short turns, so that a busy machine slows all engines alike.

    python -m asv_bench.peers.kv_turns --scale 0.2
    CACHE_MB=32 python -m asv_bench.peers.kv_turns big

Each engine is a process, which does a slice of a workload and then waits for the others. A rate counts the time of the
calling thread, and the ratio is the median over the turns, against the peer with the highest rate. The last column
counts all threads, so flushes and compactions too. Time spent waiting is not counted: kv_writes.py measures that.
A store at rest merges its tables after a minute, so in a slower run the lines without `_compacted` flatter PhantomDB.
"""

from __future__ import annotations

import argparse
import gc
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from itertools import chain, islice
from typing import Any, NamedTuple, NoReturn

from asv_bench.peers import kv
from asv_bench.peers.harness import ENGINES, human
from asv_bench.peers.kv_engines import Engine
from asv_bench.support.options import Parser, this_script

TURNS = 20  # of a workload
PASSES = 3  # over the workloads that only read

# The name of a workload, the operations of one turn, and what does them.
Turn = tuple[str, int, Callable[[], object]]


class Cost(NamedTuple):
    """Of a turn."""

    operations: int
    thread_s: float
    process_s: float  # since the turn before, because the background goes on between turns


def turns(name: str, items: Sequence[Any], body: Callable[[Any], object], weight: int = 1) -> Iterator[Turn]:
    for number in range(TURNS):
        part = items[len(items) * number // TURNS : len(items) * (number + 1) // TURNS]
        yield name, len(part) * weight, partial(body, part)


def each(call: Callable[[Any], object], items: Sequence[Any]) -> None:
    for item in items:
        call(item)


def scan_turns(name: str, rows: Iterator[object], count: int) -> Iterator[Turn]:
    return turns(name, range(count), lambda part: kv.exhaust(islice(rows, len(part))))


def filled(engine: Any, path: str, name: str, count: int) -> Iterator[Turn]:
    """Leaves the engine reopened, as kv.py does."""
    keys, values = [kv.key(number) for number in kv.shuffled(count, 1)], kv.Values().cycle()
    gc.freeze()
    engine.open(path)
    yield from turns(name, keys, lambda part: kv.fill(engine, part, values))
    engine.close()
    engine.open(path)


def phase_main(engine: Any, path: str, scale: float) -> Iterator[Turn]:
    count, values = int(1_000_000 * scale), kv.Values().cycle()
    hits = kv.random_keys(count, count, 11)
    misses = [key[:-1] + b"x" for key in kv.random_keys(count // 2, count, 12)]
    many = [kv.random_keys(100, count, 1000 + number) for number in range(count // 200)]
    starts = kv.random_keys(count // 100, count - 200, 13)
    deletes = [kv.key(number) for number in kv.shuffled(count, 15)[: count // 4]]
    mixes, top = {}, count
    for letter in "abcfde":
        mixes[letter], top = kv.ycsb_ops(letter, count // (50 if letter == "e" else 5), top, 100 + ord(letter))
    yield from filled(engine, path, "fill_random", count)
    for suffix in ("", "_compacted"):
        if suffix and engine.compact is not None:
            engine.compact()
        with engine.reader() as reader:
            assert kv.count_missing(reader.get, hits[: count // 4]) == 0
            for _ in range(PASSES):
                yield from turns("get_hit" + suffix, hits, partial(kv.count_missing, reader.get))
                yield from turns("get_miss" + suffix, misses, partial(kv.count_missing, reader.get))
                yield from turns("multi_get" + suffix, many, partial(each, reader.multi_get), 100)
                scan = scan_turns("scan_fwd" + suffix, reader.scan(), count)
                yield from chain(*zip(scan, scan_turns("scan_floor", kv.floor_scan(count), count), strict=True))
                ranges = turns("range100" + suffix, starts, partial(kv.read_ranges, reader.range_scan))
                floor = turns("range100_floor", starts, partial(kv.read_ranges, kv.floor_range))
                yield from chain(*zip(ranges, floor, strict=True))
            with engine.reader() as backward:  # LMDB's reader has one cursor, which must not have moved
                yield from scan_turns("scan_rev" + suffix, backward.scan(reverse=True), count)
    for letter, operations in mixes.items():
        yield from turns("ycsb_" + letter, operations, lambda part: kv.run_ycsb(engine, part, values, 1e9))
    yield from turns("overwrite", hits[: count // 2], lambda part: kv.fill(engine, part, values))
    yield from turns("delete", deletes, partial(each, engine.delete))


def phase_big(engine: Any, path: str, scale: float) -> Iterator[Turn]:
    count = int(5_000_000 * scale)
    hits = kv.random_keys(count // 5, count, 22)
    yield from filled(engine, path, "big_fill", count)
    with engine.reader() as reader:
        assert kv.count_missing(reader.get, hits[: count // 10]) == 0
        yield from turns("big_get_hit", hits, partial(kv.count_missing, reader.get))


PHASES = {"main": phase_main, "big": phase_big}


def child(engine: Engine, arguments: argparse.Namespace) -> NoReturn:
    """Prints an empty line when it is ready for a turn, and takes the turn when it reads a line."""
    last_name, processors = "", os.sched_getaffinity(0)
    for name, operations, work in PHASES[arguments.phase](engine, arguments.path, arguments.scale):
        if name != last_name:
            last_name, process_s = name, time.process_time()
        print(flush=True)
        sys.stdin.readline()
        os.sched_setaffinity(0, {min(processors)})  # of this thread: virtual processors can differ in speed by half
        began = time.thread_time()
        work()
        thread_s, before_s, process_s = time.thread_time() - began, process_s, time.process_time()
        os.sched_setaffinity(0, processors)
        print(json.dumps([name, operations, thread_s, process_s - before_s]), flush=True)
    os._exit(0)


def measure(arguments: argparse.Namespace) -> dict[str, dict[str, list[Cost]]]:
    """For each workload and engine, the costs of its turns."""
    costs: dict[str, dict[str, list[Cost]]] = defaultdict(lambda: defaultdict(list))
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        children: dict[str, Any] = {}
        for number, engine in enumerate(arguments.engines.split(",")):
            name, _, checkout = engine.partition("@")
            command = [*this_script(), *sys.argv[1:], "--child", name, "--path", os.path.join(folder, str(number))]
            children[engine] = stack.enter_context(
                subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=checkout or None
                )
            )
            stack.callback(children[engine].kill)
        while all(process.stdout.readline() for process in children.values()):
            for engine, process in children.items():
                print(file=process.stdin, flush=True)
                workload, *cost = json.loads(process.stdout.readline())
                costs[workload][engine].append(Cost(*cost))
        for engine, process in children.items():
            if process.communicate()[0] or process.returncode:
                sys.exit(f"{engine} did not end in step with the others")
    return costs


def main() -> None:
    parser = Parser(__doc__, tiny="--scale 0.002")
    parser.add_argument("phase", nargs="?", default="main", choices=list(PHASES))
    parser.add_argument("--engines", default=",".join(ENGINES), help="phantomdb@FOLDER is that of another checkout")
    parser.add_argument("--scale", type=float, default=1.0, help="factor on all counts")
    parser.add_argument("--child", help=argparse.SUPPRESS)
    parser.add_argument("--path", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.child:
        child(ENGINES[arguments.child](), arguments)
    columns = ["per second", *arguments.engines.split(","), "ratio", "quartiles", "all threads"]
    print(f"| {' | '.join(columns)} |\n{'|---' * len(columns)}|")
    for workload, by_engine in measure(arguments).items():
        totals = {engine: Cost(*map(sum, zip(*costs, strict=True))) for engine, costs in by_engine.items()}
        cells = [workload, *(human(total.operations / total.thread_s) for total in totals.values())]
        ours = totals.pop("phantomdb", None)
        if ours and totals:
            best = by_engine[min(totals, key=lambda engine: totals[engine].thread_s)]
            ratios = [peer.thread_s / own.thread_s for peer, own in zip(best, by_engine["phantomdb"], strict=True)]
            low, median, high = statistics.quantiles(ratios)
            of_all = min(total.process_s for total in totals.values()) / ours.process_s
            cells += [f"{median:.2f}", f"{low:.2f} to {high:.2f}", f"{of_all:.2f}"]
        print(f"| {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
