"""The files of other projects' tests, which are no part of this repository. PHANTOMDB_SUITES names their folder."""

from __future__ import annotations

import os
from pathlib import Path

import pytest


def suite_folder(name: str) -> Path:
    """Returns the folder of a suite. Without the variable the test or module is skipped; with a wrong one it fails."""
    advice = "docs/reference/conformance.md#getting-the-files says how to get them"
    if not (suites := os.environ.get("PHANTOMDB_SUITES")):
        pytest.skip(f"needs the files of $PHANTOMDB_SUITES/{name}; {advice}", allow_module_level=True)
    folder = Path(suites, name)
    assert any(folder.glob("*.xz")), f"{folder} lacks its files; {advice}"
    return folder
