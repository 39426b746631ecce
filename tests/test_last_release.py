"""The last release's own tests of its clients, DB-API and SQLAlchemy dialect pass with the present code.

They come from git's history, so a change cannot adapt them. Each is a program that ran against the release.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import environment
from tests.support.released import NEWEST, unpack

# What may fail, and why that breaks no program. A release empties the list.
CORRECTED = {
    "client/test_lost_sessions.py": "it imports the guess of whether a text writes, by which a call committed twice",
    "client/test_python_data.py::test_what_cannot_be_read_is_refused_by_name": "an option without effect only warns",
}


@pytest.mark.slow
@pytest.mark.parametrize("folder", [pytest.param("client", marks=pytest.mark.long), "dbapi", "sqlalchemy"])
def test_the_tests_of_the_last_release_pass(folder: str, tmp_path: Path) -> None:
    release = tmp_path / NEWEST
    unpack(NEWEST, release, "tests", "docs", "clients", "README.md", "pyproject.toml")
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", "-m", "not slow and not long", f"tests/{folder}"]
    command += [f"--{'deselect' if '::' in name else 'ignore'}=tests/{name}" for name in CORRECTED]
    done = subprocess.run(command, cwd=release, env=environment(release), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-2000:]
