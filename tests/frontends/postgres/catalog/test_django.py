"""Django with its own backend for PostgreSQL: a project, and Django's own tests.

These come from the source package of the installed version, which pip downloads into a temporary folder.
django_suite/ has their settings, and names those that fail.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

import pytest

import phantomdb
from tests.support.postgresql.wire import served

HELP = Path(__file__).parent / "django_suite"
KNOWN = {line for line in (HELP / "expected_failures.txt").read_text("utf-8").splitlines() if line[:1].isalpha()}
QUERIES = """basic lookup aggregation annotations expressions expressions_window expressions_case queries db_functions
    update bulk_create transactions introspection"""


@pytest.fixture
def port() -> Iterator[int]:
    with phantomdb.open(":memory:") as database, served(database) as port:
        yield port


@pytest.fixture(scope="module")
def runner(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("django")
    subprocess.run(
        [
            sys.executable,
            "-m",
            "pip",
            "download",
            "--quiet",
            "--no-deps",
            "--no-build-isolation",
            "--no-binary",
            "django",
            "--dest",
            folder,
            f"django=={version('django')}",
        ],
        check=True,
        timeout=600,
    )
    with tarfile.open(next(folder.glob("*.tar.gz"))) as archive:
        archive.extractall(
            folder,
            [item for item in archive if item.name.split("/")[1:2] == ["tests"]],
            **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}),
        )
    # there is no extension bloom, which the tests of search do not use
    extensions = next(folder.glob("*/tests/postgres_tests/migrations/0001_*.py"))
    extensions.write_text(extensions.read_text("utf-8").replace("BloomExtension(),", ""), "utf-8")
    return next(folder.glob("*/tests/runtests.py"))


@pytest.mark.slow
def test_a_django_project_migrates_and_runs(port: int) -> None:
    done = subprocess.run(
        [sys.executable, HELP / "project.py", str(port)], capture_output=True, text=True, timeout=600, check=False
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.long(split=True)
@pytest.mark.parametrize(
    "labels, least",
    [
        pytest.param("introspection indexes update queries.test_explain", 90, id="sample"),
        pytest.param(QUERIES, 1800, id="queries"),
        pytest.param("schema model_fields constraints indexes inspectdb", 850, id="schema"),
        pytest.param("postgres_tests.test_search", 50, id="search"),
    ],
)
def test_djangos_test_suite_fails_only_where_listed(runner: Path, port: int, labels: str, least: int) -> None:
    done = subprocess.run(
        [sys.executable, runner, "--settings=phantomdb_settings", "--noinput", "--parallel=1", *labels.split()],
        env=os.environ | {"PYTHONPATH": str(HELP), "PGPORT": str(port)},
        capture_output=True,
        text=True,
        timeout=3600,
        check=False,
    )
    ran = re.search(r"^Ran (\d+) tests", done.stderr, re.MULTILINE)
    assert ran and int(ran[1]) >= least, done.stderr[-4000:]
    assert set(re.findall(r"^(?:ERROR|FAIL): \w+ \(([\w.]+)\)", done.stderr, re.MULTILINE)) <= KNOWN, done.stderr[
        -20_000:
    ]
