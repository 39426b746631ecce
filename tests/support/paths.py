"""The repository's folders, and how a child process finds the code in them."""

from __future__ import annotations

import os
from pathlib import Path

import phantomdb

TESTS = Path(__file__).resolve().parents[1]
ROOT = TESTS.parent


def environment(*folders: Path | str) -> dict[str, str]:
    """For a child that imports from these folders, `tests.support`, and the phantomdb of this process: under a checked
    build that is not the one in ROOT."""
    path = [*folders, Path(phantomdb.__file__).absolute().parents[1], os.environ.get("PYTHONPATH"), ROOT]
    return os.environ | {"PYTHONPATH": os.pathsep.join(str(folder) for folder in path if folder)}
