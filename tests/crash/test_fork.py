"""A forked child never waits for a lock that a thread of its parent held at the fork."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

SUPPORT = Path(__file__).parents[1] / "support" / "fork"


@pytest.mark.slow
@pytest.mark.heavy
def test_a_child_is_refused_or_lets_go_without_its_parents_locks(tmp_path: Path) -> None:
    environment = dict(os.environ)
    if sys.platform == "linux" and "LD_PRELOAD" not in environment:  # a sanitizer replaces the same functions
        library = environment["LD_PRELOAD"] = str(tmp_path / "mutexes.so")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, SUPPORT / "mutexes.c", "-ldl"], check=True)
    command = [sys.executable, "-W", "ignore", SUPPORT / "program.py", tmp_path]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)
    assert (done.stderr, done.returncode) == ("", 0)
