"""`pytest --jitter`: random delays where threads start, in the tests' process and in all Python that it starts.

A test that passes only if a new thread is quick, or only if its starter is, fails by chance on a busy machine. With the
delays it fails in a few runs on any machine.
"""

from __future__ import annotations

import os
import runpy
from pathlib import Path

FOLDER = Path(__file__).parent


def delay_thread_starts() -> None:
    paths = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    if str(FOLDER) not in paths:  # otherwise this process has inherited the delays
        os.environ["PYTHONPATH"] = os.pathsep.join([*filter(None, paths), str(FOLDER)])
        runpy.run_path(str(FOLDER / "sitecustomize.py"))
