"""The wheel and the source distribution: what is in them, and that both install and work elsewhere."""

from __future__ import annotations

import fcntl
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
import venv
import zipfile
from collections import Counter
from itertools import chain
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parent.parent
# Loaded on first use only: an embedded put and get must start fast.
HEAVY = [
    "asyncio",
    "datafusion",
    "graphql",
    "http.client",
    "importlib.metadata",
    "pyarrow",
    "rich",
    "pgparse",
    "sqlite3",
    "typer",
    "unittest",
    "zmq",
]

LOCK = ROOT / "requirements" / "lock.txt"
COMPILED = "build/release/extensions"
STATIC = "phantomdb/server/console/static"  # the console's pages

PUT_AND_GET = """
import sys
import phantomdb
db = phantomdb.open(sys.argv[1])
db.kv.put(b"key", b"value")
db.close()
db = phantomdb.open(sys.argv[1])
assert db.kv.get(b"key") == b"value"
db.close()
print(phantomdb.__file__)
"""


def run(*command: str | Path, cwd: Path) -> str:
    result = subprocess.run([str(part) for part in command], cwd=cwd, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{command}\n{result.stdout[-4000:]}\n{result.stderr[-4000:]}"
    return result.stdout


def loaded_by(program: str, cwd: Path) -> set[str]:
    return set(run(sys.executable, "-c", program + "\nprint(*sys.modules)", cwd=cwd).split())


def test_import_is_light(tmp_path: Path) -> None:
    loaded = loaded_by("import phantomdb, sys", tmp_path)
    assert "phantomdb" in loaded
    assert loaded - loaded_by("import __future__, sys", tmp_path) <= {"phantomdb", "phantomdb.query"}


@pytest.mark.slow
def test_put_and_get_load_nothing_heavy(tmp_path: Path) -> None:
    program = PUT_AND_GET.replace("sys.argv[1]", repr(str(tmp_path / "data"))).replace("print", "str")
    loaded = loaded_by(program, tmp_path)
    assert "phantomdb.core._ext.storage.engine" in loaded
    assert not loaded & set(HEAVY)


def test_lock_has_a_version_for_everything() -> None:
    """Else a clone would get what is newest on its day. No line names a host or a folder."""
    lines = [line for line in LOCK.read_text("utf-8").splitlines() if not line.startswith("#")]
    assert not [line for line in lines if not re.fullmatch(r"[a-z0-9-]+==[\w.]+( ; [^/@]+)?", line)]
    locked = [Requirement(line) for line in lines]
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
    named = [
        *project["build-system"]["requires"],
        *project["project"]["dependencies"],
        *chain(*project["project"]["optional-dependencies"].values()),
    ]
    for requirement in (Requirement(one) for one in named if not one.startswith("phantomdb[")):
        versions = [str(line.specifier)[2:] for line in locked if line.name == canonicalize_name(requirement.name)]
        assert versions, f"make lock: {requirement} has no version"
        assert all(map(requirement.specifier.contains, versions)), f"make lock: {requirement}, not {versions}"


def test_no_dependency_is_held_at_its_present_release() -> None:
    """An application that embeds us must be free to take the next release of whatever we share with it. DuckDB is
    bounded, since we name its settings and read its errors, and the stemmers are a stored format."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    allowed = {one.name: one.specifier for one in map(Requirement, project["dependencies"])}
    for name in ("pyarrow", "uvicorn"):
        assert [bound.operator for bound in allowed[name]] == [">="]


@pytest.fixture(scope="module")
def sdist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("sdist")
    program = "import sys; from setuptools.build_meta import build_sdist; print(build_sdist(sys.argv[1]))"
    with (ROOT / "setup.py").open() as lock:  # setuptools gathers the files in one folder, for all processes of pytest
        fcntl.flock(lock, fcntl.LOCK_EX)
        run(sys.executable, "-c", program, folder, cwd=ROOT)
    (archive,) = folder.glob("*.tar.gz")
    return archive


def built(sources: Path, folder: Path) -> Path:
    """The wheel of an unpacked sdist."""
    build = ("-m", "pip", "wheel", "-q", "--no-deps", "--no-build-isolation")
    run(sys.executable, *build, "-w", folder, sources, cwd=folder)
    (archive,) = folder.glob("*.whl")
    return archive


def unpacked(sdist: Path, folder: Path) -> Path:
    with tarfile.open(sdist) as archive:
        archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    (sources,) = folder.iterdir()
    return sources


@pytest.fixture(scope="module")
def wheel(sdist: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Built from the sdist, with the tree's compiled extensions: the build takes those whose sources are the same."""
    sources = unpacked(sdist, tmp_path_factory.mktemp("sources"))
    shutil.copytree(ROOT / COMPILED, sources / COMPILED)
    return built(sources, tmp_path_factory.mktemp("wheel"))


def modules() -> set[str]:
    """Names of all modules that users get, as paths without suffix."""
    return {"phantomdb/_cython"} | {
        path.relative_to(ROOT).with_suffix("").as_posix()
        for folder in ("", "core", "query", "frontends", "cluster")
        for path in (ROOT / "phantomdb" / folder).rglob("*")
        if (path.suffix == ".py" or path.name == "__init__.pyx") and "probes" not in path.parts
    }


@pytest.mark.slow
def test_wheel_holds_each_module_once(wheel: Path) -> None:
    names = [name for name in zipfile.ZipFile(wheel).namelist() if ".dist-info/" not in name]
    assert {name.split("/")[0] for name in names} <= {"__future__", "phantomdb"}
    held = Counter(name.split(".")[0] for name in names if name.endswith((".py", ".so")))
    assert set(held) == modules()
    assert set(held.values()) == {1}
    pages = {path.relative_to(ROOT).as_posix() for path in (ROOT / STATIC).rglob("*") if path.is_file()}
    assert pages == {name for name in names if name.startswith(STATIC)} and f"{STATIC}/index.html" in pages
    stop_words = {
        f"phantomdb/{path.relative_to(ROOT)}" for path in (ROOT / "query/library/text_search/stop_words").iterdir()
    }
    assert stop_words <= set(names)
    suffixes = {Path(name).suffix for name in names if name not in pages | stop_words}
    assert suffixes == {".py", ".so", ".pyi", ".pxd", ".h", ".json", ".typed"}


@pytest.mark.long
@pytest.mark.needs("installation")
def test_sdist_compiles(sdist: Path, wheel: Path, tmp_path: Path) -> None:
    """With nothing from elsewhere."""
    (tmp_path / "wheel").mkdir()
    made = built(unpacked(sdist, tmp_path / "sources"), tmp_path / "wheel")
    assert set(zipfile.ZipFile(made).namelist()) == set(zipfile.ZipFile(wheel).namelist())


@pytest.mark.slow
def test_sdist_holds_sources_once(sdist: Path) -> None:
    with tarfile.open(sdist) as archive:
        members = archive.getmembers()
    names = [member.name.partition("/")[2] for member in members]
    assert not [member.name for member in members if member.issym() or member.islnk()]
    unusual = [Path(name).name for name in names if name.endswith((".c", ".cpp", ".so", ".pyc"))]
    assert unusual == ["mutexes.c"]  # a test compiles it; all other such files are generated
    assert not [name for name in names if name.startswith(("core/", "query/", "frontends/", "cluster/", "build/"))]
    for needed in (
        "LICENSE",
        "README.md",
        "Makefile",
        "setup.py",
        "pyproject.toml",
        "tests/test_packaging.py",
        "phantomdb/py.typed",
        "phantomdb/core/_ext/support/platform.h",
        "phantomdb/core/_ext/support/status.pyx",
        "phantomdb/core/_ext/support/status.pxd",
        "phantomdb/core/_ext/support/status.pyi",
    ):
        assert names.count(needed) == 1, needed


@pytest.mark.slow
@pytest.mark.heavy
def test_wheel_installs_and_works_elsewhere(wheel: Path, tmp_path: Path) -> None:
    home = tmp_path / "environment"
    venv.create(home, with_pip=True)
    python = home / "bin" / "python"
    run(
        python,
        "-I",
        "-m",
        "pip",
        "install",
        "-q",
        "--disable-pip-version-check",
        "--no-compile",
        "-c",
        LOCK,
        wheel,
        cwd=tmp_path,
    )
    where = run(python, "-I", "-c", PUT_AND_GET, tmp_path / "data", cwd=tmp_path).strip()
    assert Path(where).is_relative_to(home)
    assert (Path(where).parent / "py.typed").exists()
    assert "phantomdb" in run(home / "bin" / "phantomdb", "version", cwd=tmp_path)
    assert "level" in run(home / "bin" / "phantomdb", "inspect", tmp_path / "data", cwd=tmp_path).lower()
