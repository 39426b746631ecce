"""The tests of asyncpg, psycopg2 and SQLAlchemy, against `phantomdb serve`.

They come from the source packages of the versions that are installed, which pip downloads. suites/ names those that
fail, with the reasons. The sample has none that decides by a clock.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tarfile
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Iterator
from importlib.metadata import version
from pathlib import Path

import psycopg
import pytest

from tests.support.cluster.servers import Server

SUITES = Path(__file__).parent / "suites"
DISTRIBUTIONS = {"asyncpg": "asyncpg", "psycopg2": "psycopg2-binary", "sqlalchemy": "sqlalchemy"}
# These start PostgreSQL themselves, or need no server. test_pool_config_persistence fails with PostgreSQL, too.
OF_ASYNCPG = [
    "tests",
    "--ignore-glob=*test__*",
    "--ignore=tests/test_subinterpreters.py",
    "--ignore=tests/test_scram.py",
    "--ignore=tests/test_test.py",
    "-k",
    "not (TestConnectParams or TestConnectionAttributes or test_pool_config_persistence)",
]
Run = Callable[..., int]

pytestmark = pytest.mark.long(split=True)


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    """The folder in which the tests of a package run. The installed package is tested, not its uncompiled source."""
    folder = tmp_path_factory.mktemp("packages")

    def fetch(name: str) -> Path:
        if not (folder / name).exists():
            wanted = f"{DISTRIBUTIONS[name]}=={version(DISTRIBUTIONS[name])}"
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
                    ":all:",
                    "--dest",
                    folder,
                    wanted,
                ],
                check=True,
                timeout=600,
            )
            (path,) = folder.glob("*.tar.gz")
            with tarfile.open(path) as archive:
                archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
                top = archive.getnames()[0].partition("/")[0]
            path.unlink()
            (folder / top).rename(folder / name)
            shutil.rmtree(folder / name / name, ignore_errors=True)
        return folder / name

    return fetch


@pytest.fixture
def run(source: Callable[[str], Path], tmp_path: Path) -> Iterator[Run]:
    """Runs tests of a package, which must pass, and returns their number. "PORT" in an argument is the server's."""
    server = Server(tmp_path / "db", "--durability", "none")
    host, port = server.place
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PG")} | {
        "PGHOST": host,
        "PGPORT": str(port),
        "PGUSER": "postgres",
        "PGDATABASE": "main",
        "PSYCOPG2_TESTDB": "main",
        "PYTHONPATH": str(SUITES),
    }

    def passed(name: str, *arguments: str) -> int:
        if name == "sqlalchemy":
            with psycopg.connect(host=host, port=port, dbname="main", user="postgres") as connection:
                connection.execute("CREATE SCHEMA test_schema; CREATE SCHEMA test_schema_2")
        report = tmp_path / "report.xml"
        done = subprocess.run(
            [
                sys.executable,
                "-m",
                "pytest",
                "-q",
                "--tb=short",
                "-W",
                "ignore",
                "-p",
                "judged",
                "-p",
                "no:cacheprovider",
                "-p",
                "no:schemathesis",
                "-o",
                "addopts=",
                f"--junitxml={report}",
                *[argument.replace("PORT", str(port)) for argument in arguments],
            ],
            cwd=source(name),
            env=environment | {"SUITE_KNOWN_FAILURES": str(SUITES / f"{name}.txt")},
            capture_output=True,
            text=True,
            timeout=3600,
            check=False,
        )
        assert done.returncode == 0, done.stdout[-20_000:] + done.stderr[-4000:]
        return sum(case.find("skipped") is None for case in ElementTree.parse(report).iter("testcase"))

    yield passed
    server.stop()


def files(*names: str) -> list[str]:
    return [f"tests/test_{name}.py" for name in names]


def url(driver: str) -> str:
    return f"--dburi=postgresql+{driver}://postgres@127.0.0.1:PORT/main"


def test_a_sample_of_asyncpgs_suite_passes(run: Run) -> None:
    assert run("asyncpg", *files("cache_invalidation", "codecs", "cursor", "transaction", "utils")) > 40


def test_asyncpgs_suite_passes(run: Run) -> None:
    assert run("asyncpg", *OF_ASYNCPG) > 263


def test_a_sample_of_psycopg2s_suite_passes(run: Run) -> None:
    assert run("psycopg2", *files("dates", "fast_executemany", "quote", "types_basic", "with")) > 120


def test_psycopg2s_suite_passes(run: Run) -> None:
    assert run("psycopg2", "tests") > 642


def test_a_sample_of_sqlalchemys_suite_passes(run: Run) -> None:
    assert (
        run(
            "sqlalchemy",
            "test/dialect/test_suite.py",
            url("asyncpg"),
            "-k",
            "ReturningTest or NumericTest or DateTimeTest or ServerSideCursorsTest or IsolationLevelTest",
        )
        > 80
    )


@pytest.mark.parametrize("driver", ["psycopg", "asyncpg"])
def test_sqlalchemys_suite_passes(run: Run, driver: str) -> None:
    assert run("sqlalchemy", "test/dialect/test_suite.py", url(driver)) > 1000
