"""The promise to programs: those in the last release's manual for users run with the present code.

They come from git's history, so a change cannot adapt them. test_tutorial.py follows that release's tutorial.
"""

from __future__ import annotations

import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.pages import python_of
from tests.support.paths import ROOT, environment
from tests.support.registries import without_traces
from tests.support.released import NEWEST, unpack

pytestmark = pytest.mark.slow

MANUAL = "README.md", "docs/start", "docs/data", "docs/guides", "docs/operations", "docs/reference"
# The pages whose programs an upgrade step of the changelog breaks on purpose. A release empties the list.
BROKEN: dict[str, str] = {}


def pages_with_programs() -> list[str]:
    """None without git's history, for which the fixture skips or fails the other tests."""
    command = f"git grep -l '^```python$' {NEWEST} -- {' '.join(MANUAL)}"
    found = subprocess.run(["sh", "-c", command], cwd=ROOT, capture_output=True, text=True, check=False)
    return [line.partition(":")[2] for line in found.stdout.splitlines()]


PAGES = pages_with_programs()


@pytest.fixture(scope="module")
def manual(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("manual") / NEWEST
    unpack(NEWEST, folder, *MANUAL, "docs/examples")
    return folder


def test_the_manual_has_programs(manual: Path) -> None:
    assert len(PAGES) > 40 and BROKEN.keys() <= set(PAGES)
    assert all(python_of(manual / page).strip() for page in PAGES)


@pytest.mark.parametrize(
    "page",
    [
        pytest.param(page, marks=pytest.mark.xfail(page in BROKEN, reason=BROKEN.get(page, ""), strict=True))
        for page in PAGES
    ],
)
def test_the_python_of_a_page_still_runs(
    manual: Path, page: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    program = tmp_path / f"{Path(page).stem}.py"
    program.write_text(python_of(manual / page), "utf-8")
    with without_traces():
        runpy.run_path(str(program))


@pytest.mark.long
def test_the_demo_still_passes_its_own_checks(manual: Path, tmp_path: Path) -> None:
    command = [sys.executable, manual / "docs" / "examples" / "flights.py"]
    done = subprocess.run(command, cwd=tmp_path, env=environment(), capture_output=True, text=True, check=False)
    assert done.returncode == 0 and "Everything held" in done.stdout, done.stdout[-4000:] + done.stderr[-4000:]
