"""Released versions beside the present one, for tests of what was promised.

A release is taken from git's history and compiled into build/released/ once, which takes minutes: such tests are long.
It runs with this interpreter and its packages. It is not optimized, so it is no baseline for benchmarks.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support.installing import BUILD, installed
from tests.support.needs import missing, need
from tests.support.paths import ROOT

BEFORE_GROUPS = "799e944"
WITH_GROUPS = "f251e1f"
WITH_TYPES = "8c120bf"
NEWEST = "58bb956"  # 0.4.0: the only release whose clients and nodes work with this one


class Release:
    """subprocess.Popen([*release.python, "-m", "phantomdb.cli", ...]) runs it, from any folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.python = ["env", f"PYTHONPATH={folder}", "PYTHONSAFEPATH=1", sys.executable]


def built(commit: str) -> Release:
    """Skips the test if git's history does not have the commit."""
    need("installation")
    release = Release(installed(BUILD / "released" / commit, lambda folder: _build(commit, folder)))
    found = _run(*release.python, "-c", "import phantomdb; print(phantomdb.__file__)", cwd=ROOT)
    assert Path(found.strip()).is_relative_to(release.folder), found
    return release


def unpack(commit: str, folder: Path, *paths: str) -> None:
    """Writes a commit's files, or those below `paths`, to a new folder. Skips the test if git does not have it."""
    if (
        not shutil.which("git")
        or subprocess.run(
            ["git", "cat-file", "-e", f"{commit}^{{commit}}"], cwd=ROOT, capture_output=True, check=False
        ).returncode
    ):
        missing(f"the released commit {commit}, from a git clone with the whole history")
    folder.mkdir()
    _run("git", "archive", "--output", folder / "source.tar", commit, *paths, cwd=ROOT)
    _run("tar", "-xf", "source.tar", cwd=folder)


def _build(commit: str, folder: Path) -> None:
    unpack(commit, folder)
    # Tests need no speed of it, and the last -O counts.
    compiler = f"""CC=sh -c 'exec {os.environ.get("CC", "cc")} "$@" -O0' cc"""
    # Without metadata of its own it would load the frontends that the present version's entry points name.
    _run("env", compiler, sys.executable, "setup.py", "-q", "egg_info", "build_ext", "--inplace", cwd=folder)


def _run(*command: str | Path, cwd: Path) -> str:
    """Without the settings of a checked build, which are meant for the present version."""
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith("PHANTOMDB_") and name != "PYTHONPATH"
    }
    result = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{command}\n{result.stdout[-4000:]}\n{result.stderr[-4000:]}"
    return result.stdout
