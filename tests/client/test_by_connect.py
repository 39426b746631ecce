"""Tests that were written for phantomdb.open(), with phantomdb.connect() in its place."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.paths import ROOT, TESTS, environment
from tests.support.suites import suite_folder

# Files, and the tests in them that ask for what only the process has that opened the database.
FILES = {
    "conformance/test_mongomock_suite.py": "find_returns_cursors or aggregate_filter_wrong_options",
    "frontends/document/test_collections.py": "",
    "files/test_dialects.py": "",
    "frontends/graphql/test_collections.py": "",
    "query/tables/test_interval_keys.py": "",
    "embedded/test_one_moment.py": "",
    "frontends/sql/test_parameters.py": "",
}

pytestmark = pytest.mark.long


@pytest.mark.parametrize("name", FILES)
def test_tests_written_for_open_pass_with_connect(name: str) -> None:
    if "mongomock" in name:
        suite_folder("mongomock")
    command = [
        sys.executable,
        "-P",
        "-m",
        "pytest",
        "-q",
        "-n",
        "0",
        "-p",
        "tests.support.by_connect",
        "-p",
        "no:cacheprovider",
        str(TESTS / name),
    ]
    if FILES[name]:
        command += ["-k", f"not ({FILES[name]})"]
    done = subprocess.run(
        command, env=environment(), cwd=ROOT, capture_output=True, text=True, timeout=600, check=False
    )
    assert done.returncode == 0, done.stdout[-5000:]
