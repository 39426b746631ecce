"""The switch --jitter reaches the processes that tests start."""

from __future__ import annotations

import subprocess
import sys

from tests.support.paths import environment

CHILD = "import threading; print(threading.Thread.start.__name__); threading.Thread(target=print, args=['ran']).start()"
PARENT = f"""
import subprocess, sys
from tests.support.jitter import delay_thread_starts
delay_thread_starts()
subprocess.run([sys.executable, "-c", {CHILD!r}], check=True)
{CHILD}
"""


def test_threads_of_a_process_and_of_its_children_start_with_delays() -> None:
    done = subprocess.run([sys.executable, "-c", PARENT], env=environment(), capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["start_with_delays", "ran"] * 2
