"""Other people's tests: what SQLAlchemy, Alembic and pandas ask of PostgreSQL, asked of PhantomDB.

pandas brings its tests along. Those of the other two come from the source packages of the versions that are installed
(requirements/lock.txt names them), which pip downloads into a temporary folder. client_suites/ has what they run with,
and in requirements.py what SQLAlchemy's do not ask. Tests that fail are named here, by the reason.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tarfile
import xml.etree.ElementTree as ElementTree
from importlib.metadata import version
from pathlib import Path

import pytest

import phantomdb

HELP = Path(__file__).parent / "suites"
SOURCES = Path(phantomdb.__file__).parents[1]
OTHERWISE = {
    reason: names.split()
    for reason, names in {
        "transactions are serializable: who changes an old version is told so before the number of its rows": """
        AlternateGeneratorTest.test_child_row_switch_two ServerVersioningTest.test_concurrent_mod_err_expire_on_commit
        VersioningTest.test_basic VersioningTest.test_versioncheck""",
        "there are no functions and triggers": "TriggerDefaultsTest.test_insert TriggerDefaultsTest.test_update",
        "all text has one order, by code point": "CompareMetadataToInspectorTest.test_string_comparisons",
        "reflection sends no statements that could be counted": "AutogenInspectorCacheTest.test_run_compare",
        "rows of a query without ORDER BY are expected in the order of PostgreSQL's sort": (
            "WindowFunctionTest.test_window_range WindowFunctionTest.test_window_range_numeric"
        ),
        "what works is expected to fail, but for drivers that are named": "NumericTest.test_infinity_floats",
        "MATCH FULL over one column is what every foreign key is": "ReflectionTest.test_fk_options",
        "types are made without asking the dialect's table of names": "ReflectionTest.test_unknown_types",
    }.items()
}
KNOWN = {name for names in OTHERWISE.values() for name in names}

pytestmark = pytest.mark.long(split=True)


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the source packages, unpacked."""
    folder = tmp_path_factory.mktemp("packages")
    wanted = [f"{name}=={version(name)}" for name in ("sqlalchemy", "alembic")]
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
            "sqlalchemy,alembic",
            "--dest",
            folder,
            *wanted,
        ],
        check=True,
        timeout=600,
    )
    for path in folder.glob("*.tar.gz"):
        with tarfile.open(path) as archive:
            archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
        path.unlink()
    return folder


def name_of(case: ElementTree.Element) -> str:
    """Class.test, without parameters and the name of the database."""
    return re.sub(r".*\.|_postgresql\+.*", "", case.attrib["classname"]) + "." + case.attrib["name"].partition("[")[0]


def run(folder: Path, tests: list[str], *options: str) -> int:
    """How many tests ran; those that fail must be known."""
    report = folder / "report.xml"
    paths = os.pathsep.join([str(SOURCES), str(HELP), str(folder)])
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "--tb=short",
        "-W",
        "ignore",
        "-p",
        "no:cacheprovider",
        "-o",
        "addopts=",
        f"--junitxml={report}",
        *options,
        *tests,
    ]
    done = subprocess.run(
        command,
        cwd=folder,
        env=os.environ | {"PYTHONPATH": paths, "SQLALCHEMY_WARN_20": "true"},
        capture_output=True,
        text=True,
        timeout=3600,
        check=False,
    )
    assert report.exists(), done.stdout[-4000:] + done.stderr[-4000:]
    ran = [case for case in ElementTree.parse(report).iter("testcase") if case.find("skipped") is None]
    failed = {name_of(case) for case in ran if case.find("failure") is not None or case.find("error") is not None}
    assert failed <= KNOWN, done.stdout[-20_000:]
    return len(ran)


def run_of_sqlalchemy(folder: Path, tests: list[str], driver: str = "phantomdb", requirements: str = "") -> int:
    """The tests of SQLAlchemy or Alembic that are for every database."""
    if requirements:
        settings = folder / "setup.cfg"
        settings.write_text(re.sub("requirement_cls = .*", f"requirement_cls = {requirements}", settings.read_text()))
    database = folder / "phantomdb"
    if not database.exists():
        with phantomdb.open(database, durability="none") as db:
            db.sql("CREATE SCHEMA test_schema; CREATE SCHEMA test_schema_2")
    return run(
        folder,
        tests,
        "--noconftest",
        "-p",
        "plugin",
        "--backend-only",
        "--ignore-glob=*_py314.py",
        "--dburi",
        f"{driver}:///{database}?durability=none",
    )


def sqlalchemy(packages: Path, *tests: str, driver: str = "phantomdb") -> int:
    return run_of_sqlalchemy(next(packages.glob("sqlalchemy-*")), list(tests), driver, "requirements:Requirements")


def test_a_sample_of_sqlalchemys_suite_passes(packages: Path) -> None:
    assert (
        sqlalchemy(
            packages,
            "test/sql/test_query.py",
            "test/sql/test_returning.py",
            "test/sql/test_insert_exec.py",
            "test/orm/test_unitofworkv2.py",
            "test/dialect/test_suite.py",
            "test/sql/test_defaults.py",
            "test/sql/test_sequences.py",
            "test/sql/test_types.py",
            "test/orm/test_eager_relations.py",
            "test/orm/inheritance/test_basic.py",
            "test/dialect/postgresql/test_on_conflict.py",
        )
        > 2000
    )


def test_sqlalchemys_suite_passes(packages: Path) -> None:
    assert sqlalchemy(packages, "test/dialect/test_suite.py", "test/sql", "test/engine", "test/orm", "test/ext") > 4000


def test_sqlalchemys_asyncio_suite_passes(packages: Path) -> None:
    assert sqlalchemy(packages, "test/ext/asyncio", driver="phantomdb+asyncio") > 100


def test_a_sample_of_alembics_suite_passes(packages: Path) -> None:
    assert run_of_sqlalchemy(next(packages.glob("alembic-*")), ["tests/test_postgresql.py"]) > 100


def test_alembics_suite_passes(packages: Path) -> None:
    assert run_of_sqlalchemy(next(packages.glob("alembic-*")), ["tests"]) > 600


def test_the_sql_suite_of_pandas_passes(tmp_path: Path) -> None:
    """But for the tests that read a file which the package does not have."""
    import pandas

    tests = Path(pandas.__file__).parent / "tests" / "io" / "test_sql.py"
    assert (
        run(tmp_path, [str(tests)], "-p", "pandas_plugin", "-k", "postgresql_psycopg2", "--no-strict-data-files") > 250
    )
