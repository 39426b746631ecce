"""The record of the units that have passed, and what the soak and CI choose by it."""

from __future__ import annotations

import hashlib
import subprocess
from math import ceil
from pathlib import Path
from typing import NamedTuple

COMMITS_PER_STEP = 20  # so that the fix of a failure usually meets the same tests


class Pass(NamedTuple):
    time: str  # ISO 8601, in UTC
    seconds: int
    processor_s: int  # of the unit's process, and of all that it has waited for
    digest: str  # of the unit's files: a changed test is not known to pass
    place: str  # "ci" if CI has all that it needs, else "soak"


def load(path: Path) -> dict[str, Pass]:
    rows = (line.split("\t") for line in path.read_text("utf-8").splitlines())
    return {unit: Pass(time, int(seconds), int(used), *rest) for unit, time, seconds, used, *rest in rows}


def update(path: Path, unit: str, outcome: Pass | None) -> None:
    """A failure, which is None, removes the unit."""
    rows = ("\t".join(map(str, [name, *one])) + "\n" for name, one in (load(path) | {unit: outcome}).items() if one)
    new = path.with_suffix(".new")
    new.write_text("".join(sorted(rows)), "utf-8")
    new.replace(path)


def digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:8]


def rotation_step() -> int:
    """How far CI's rotation has moved at this commit."""
    return int(subprocess.check_output(["git", "rev-list", "--count", "HEAD"])) // COMMITS_PER_STEP


def slices(passes: dict[str, Pass], seconds: float, jobs: int) -> list[list[str]]:
    """Divides what CI can run into slices that `jobs` processes end in about `seconds`, each with its longest first."""
    fitting = [unit for unit, one in passes.items() if one.place == "ci" and one.seconds <= seconds]
    count = max(1, ceil(sum(passes[unit].seconds for unit in fitting) / (seconds * jobs)))
    found: list[list[str]] = [[] for _ in range(count)]
    for unit in sorted(fitting, key=lambda unit: (-passes[unit].seconds, unit)):
        min(found, key=lambda units: sum(passes[one].seconds for one in units)).append(unit)
    return found
