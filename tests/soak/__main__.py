"""Runs the units that have waited longest, goes on after failures, and records each pass in tests/soak/passed.tsv."""

from __future__ import annotations

import argparse
import asyncio
import json
import math
import os
import random
import re
import shlex
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.soak import record
from tests.soak.units import BEYOND_CI
from tests.soak.variants import VARIANTS

RECORD, LOGS = Path("tests/soak/passed.tsv"), Path("build/soak")
PYTEST = "-P -m pytest -q -p no:cacheprovider -m 'long or not long'"  # -P: PYTHONPATH chooses the build
HANG_S, HANG_IN_CI_S = 3600, 600
CI_JOBS = 2  # whatever the machine, so that a commit has one slice


def collect() -> dict[str, list[str]]:
    """Returns the files of each unit."""
    path = LOGS / "units.json"
    command = [sys.executable, *shlex.split(PYTEST), "-qq", "--collect-only", f"--write-units={path}"]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(done.stdout[-8000:])
    units = json.loads(path.read_text())
    return {unit: sorted({test.partition("::")[0] for test in tests}) for unit, tests in units.items()}


def log_of(unit: str) -> Path:
    return LOGS / (re.sub(r"\W+", "-", unit)[:150] + f"-{record.digest(unit.encode())}.log")


def stamp(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


def processor_s(output: str) -> int:
    """Sums the last four figures of a log, which are those of the shell's `times`."""
    times = re.findall(r"(\d+)m([\d.]+)s", output[-200:])[-4:]
    return math.ceil(sum(60 * int(minutes) + float(seconds) for minutes, seconds in times))


async def succeeds(command: str, log: Path, limit_s: float) -> bool:
    """Runs a shell command, and ends all that it leaves running. The log begins with the command, to repeat it."""
    with log.open("w") as output:
        print(command, file=output, flush=True)
        process = await asyncio.create_subprocess_shell(
            f"trap times EXIT; {command}",
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        try:
            return await asyncio.wait_for(process.wait(), limit_s) == 0
        except TimeoutError:
            print(f"\nstopped as hanging after {limit_s} s", file=output)
            return False
        except asyncio.CancelledError:
            log.unlink()  # so it keeps its place in the queue
            raise
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()


class Soak:
    def __init__(self, pattern: str, *, is_rotation: bool) -> None:
        self.files = {unit: files for unit, files in collect().items() if re.search(pattern, unit)}
        self.is_rotation = is_rotation
        self.outcomes: dict[str, bool] = {}
        self._built: dict[str, bool] = {}
        self._building = asyncio.Lock()

    def digest(self, unit: str) -> str:
        return record.digest(b"".join(path.read_bytes() for path in map(Path, self.files[unit]) if path.exists()))

    def passes(self) -> dict[str, record.Pass]:
        found = record.load(RECORD).items()
        return {unit: one for unit, one in found if unit in self.files and one.digest == self.digest(unit)}

    def by_waiting(self) -> list[str]:
        """A failed unit waits from its failure. Among new units those without a build come first."""
        tried = {unit: stamp(log_of(unit).stat().st_mtime) for unit in self.files if log_of(unit).exists()}
        tried |= {unit: one.time for unit, one in self.passes().items()}
        return sorted(self.files, key=lambda unit: (tried.get(unit, ""), VARIANTS[unit.partition(":")[0]].target))

    def slice(self, seconds: float) -> list[str]:
        slices = record.slices(self.passes(), seconds, CI_JOBS)
        number = record.rotation_step() % len(slices)
        print(f"slice {number + 1} of {len(slices)}")
        return slices[number]

    async def run_all(self, queue: list[str], seconds: float, jobs: int) -> None:
        """Takes units from the queue until the time is over."""
        end = time.monotonic() + seconds

        async def work() -> None:
            while queue and time.monotonic() < end:
                await self._run(queue.pop(0))

        workers = asyncio.gather(*(work() for _ in range(jobs)))
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, workers.cancel)
        await workers

    async def _build(self, target: str) -> bool:
        async with self._building:
            if target not in self._built:
                print(f"== make {target}", flush=True)
                self._built[target] = await succeeds(f"make {target}", log_of(target), HANG_S)
        return self._built[target]

    async def _run(self, unit: str) -> None:
        name, log, digest = unit.partition(":")[0], log_of(unit), self.digest(unit)
        variant = VARIANTS[name]
        python = f"{variant.environment}/bin/python" if variant.environment else shlex.quote(sys.executable)
        command = f"CI=true HYPOTHESIS_PROFILE=ci {variant.variables} {python} {PYTEST} {variant.options} "
        command += shlex.join([f"--unit={unit}", *self.files[unit]])
        if name == "seeds":
            command = f"FIRST_SEED={random.randrange(10**5, 10**6)}; {command}"
        if variant.target and not await self._build(variant.target):
            command = f"cat {log_of(variant.target)}; false"
        start = time.monotonic()
        has_passed = self.outcomes[unit] = await succeeds(command, log, HANG_IN_CI_S if self.is_rotation else HANG_S)
        seconds, output = math.ceil(time.monotonic() - start), log.read_text(errors="replace")
        print(f"{'ok' if has_passed else 'FAILED':6} {seconds:4} s  {unit}", flush=True)
        if has_passed:
            log.unlink()
        elif self.is_rotation:
            print(command, output[-8000:], sep="\n")
        if not self.is_rotation:
            place = "soak" if variant.target or name == "seeds" or BEYOND_CI in output else "ci"
            outcome = record.Pass(stamp(time.time()), seconds, processor_s(output), digest, place)
            record.update(RECORD, unit, outcome if has_passed else None)


def main() -> int:
    parser = argparse.ArgumentParser("python -m tests.soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=math.inf, help="start no unit after that; 0 only reports")
    parser.add_argument("--only", default="", metavar="REGEX", help="the units whose names match")
    parser.add_argument("--pending", action="store_true", help="only units that are new, changed or have failed")
    parser.add_argument("--rotation", action="store_true", help="CI's slice for this commit; records nothing")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="units at a time")
    options = parser.parse_args()
    LOGS.mkdir(parents=True, exist_ok=True)
    soak, seconds = Soak(options.only, is_rotation=options.rotation), 60 * options.minutes
    if not soak.files:
        parser.error(f"no unit matches; {LOGS / 'units.json'} has their names")
    queue = soak.slice(seconds) if options.rotation else soak.by_waiting()
    if options.pending:
        passes = soak.passes()
        queue = [unit for unit in queue if unit not in passes]
    # A slice is cut short only on a machine that is far slower than the record's.
    asyncio.run(soak.run_all(queue, 2 * seconds if options.rotation else seconds, options.jobs))

    passes, failures = soak.passes(), sum(not has_passed for has_passed in soak.outcomes.values())
    for unit in soak.files:
        if log_of(unit).exists():
            print(f"last failed: {unit}, see {log_of(unit)}")
    oldest = min((one.time for one in passes.values()), default="none")
    minutes = sum(one.processor_s for one in passes.values()) // 60
    print(
        f"{len(passes)} of {len(soak.files)} units have a pass on record: {minutes} processor minutes, oldest {oldest}"
    )
    print(f"units: {len(soak.outcomes) - failures} passed, {failures} failed, {len(queue)} skipped")
    return bool(failures)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (KeyboardInterrupt, asyncio.CancelledError):
        sys.exit("interrupted; the next run resumes")
