"""The client for JavaScript: its own tests, which read the protocol's vectors and start a server and a cluster."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

CLIENT = ROOT / "clients" / "javascript"


@pytest.mark.needs("node")
def test_the_javascript_client_passes_its_test_suite() -> None:
    installed, wanted = CLIENT / "node_modules" / ".package-lock.json", CLIENT / "package-lock.json"
    if not installed.exists() or installed.stat().st_mtime < wanted.stat().st_mtime:
        # zeromq's package has its binary; its install script would only look for it
        subprocess.run(
            ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent"],
            cwd=CLIENT,
            check=True,
            timeout=300,
        )
    done = subprocess.run(
        ["npm", "test"],
        cwd=CLIENT,
        env=os.environ | {"PYTHON": sys.executable},
        text=True,
        capture_output=True,
        timeout=900,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-10_000:] + done.stderr[-10_000:]
