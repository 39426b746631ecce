"""Runs PostgreSQL's own tests, prints what differs, and rewrites the list of that.

python -m tests.postgresql.suites                       all that the list names
python -m tests.postgresql.suites join.sql --show WRONG  one script, with both answers to each wrong statement
python -m tests.postgresql.suites --rewrite             removes from the list what no longer differs
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from queue import SimpleQueue

from tests.postgresql.suites import known, sources
from tests.postgresql.suites.comparison import SAME, Verdict
from tests.postgresql.suites.runner import Runner

Runs = list[list[Verdict]]


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="scripts and specs, with their suffix; they need not be in the list")
    parser.add_argument("--show", action="append", default=[], metavar="KIND", help="print the answers of this kind")
    parser.add_argument("--rewrite", action="store_true", help="rewrite the list, unless it would grow")
    parser.add_argument("--may-grow", action="store_true", help="with --rewrite: add what differs anew")
    parser.add_argument("--runs", type=int, default=2, help="with --rewrite: of a script that differs from the list")
    parser.add_argument("--jobs", type=int, default=2, help="sets of servers")
    parser.add_argument("--workers", type=int, default=0, help="of our server")
    return parser.parse_args()


def _run_all(
    paths: Sequence[Path], entries: dict[str, known.Known], most_runs: int, jobs: int, workers: int
) -> Iterator[Runs]:
    """The runs of each script, which is repeated while it differs from the list."""
    idle: SimpleQueue[Runner] = SimpleQueue()

    def runs_of(path: Path) -> Runs:
        runner, listed = idle.get(), entries[path.name].differences
        try:
            runs = [runner.run(path)]
            while len(runs) < most_runs and known.differences_of(runs[-1]) != listed:
                runs.append(runner.run(path))
            return runs
        finally:
            idle.put(runner)

    with ExitStack() as stack:
        for _ in range(min(jobs, len(paths))):
            idle.put(stack.enter_context(closing(Runner(workers))))
        yield from stack.enter_context(ThreadPoolExecutor(jobs)).map(runs_of, paths)


def _summary(name: str, counts: Counter[str]) -> str:
    others = ", ".join(f"{count} {kind}" for kind, count in sorted(counts.items()) if kind != SAME)
    return f"{name:40}{counts[SAME]:6} of {counts.total():5} the same   {others}".rstrip()


def main() -> int:
    options, tests = _options(), sources.fetched()
    entries = defaultdict(known.Known, known.load())
    paths = [sources.path_of(tests, name) for name in options.names or entries]
    totals: dict[str, Counter[str]] = defaultdict(Counter)
    grown = []
    results = _run_all(paths, entries, options.runs if options.rewrite else 1, options.jobs, options.workers)
    for path, runs in zip(paths, results, strict=True):
        counts = Counter(verdict.kind for verdict in runs[0])
        totals[path.suffix] += counts
        print(_summary(path.name, counts), flush=True)
        listed, found = entries[path.name], list(map(known.differences_of, runs))
        new, digest = known.grown(listed.differences, found), known.digest_of(path)
        for position, (kind, details) in enumerate(runs[0], 1):
            if kind in options.show or (position in new and digest == listed.digest):
                print(
                    f"{kind}{' (new)' * (position in new)} at {position}, {details}".encode(errors="replace").decode()
                )
        if new or digest != listed.digest:
            grown.append(path.name)
        kept = known.worst_of(found) if options.may_grow else known.shrunk(listed.differences, found)
        entries[path.name] = known.Known(digest, kept)
    for suffix, counts in totals.items():
        print(_summary(f"all *{suffix}", counts))
    if grown and not options.may_grow:
        print(f"These differ in more than the list says, or it lacks their version: {' '.join(grown)}")
        print("The list is unchanged. Mend them, or accept them with --rewrite --may-grow.")
        return 1
    if options.rewrite:
        known.save(entries)
    return 0


if __name__ == "__main__":
    sys.exit(main())
