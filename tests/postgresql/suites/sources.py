"""Fetches the tests of the installed PostgreSQL 15 from Debian's source package, into build/."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.support.installing import BUILD, installed

PROGRAMS = Path("/usr/lib/postgresql/15/bin")
_PACKAGE = "postgresql-15"
_APT_SOURCES = Path("/etc/apt/sources.list.d/debian.sources")
_FOLDERS = {".sql": "regress/sql", ".spec": "isolation/specs"}


class Unavailable(Exception):
    """This machine is no Debian with PostgreSQL 15."""


def fetched() -> Path:
    """The folder src/test of PostgreSQL's sources. May raise Unavailable."""
    if not (PROGRAMS.exists() and _APT_SOURCES.exists()):
        raise Unavailable(f"PostgreSQL's own tests need Debian's package {_PACKAGE}")
    version = subprocess.check_output(["dpkg-query", "-W", "-f", "${Version}", _PACKAGE], text=True)

    def fetch(tests: Path) -> None:
        with tempfile.TemporaryDirectory(dir=BUILD) as folder:
            shutil.move(_unpacked(Path(folder), version), tests)

    return installed(BUILD / f"postgresql-{version}", fetch)


def _unpacked(folder: Path, version: str) -> Path:
    """apt gets lists and a cache of its own, so that nothing of the system changes."""
    for name in ("parts", "lists/partial", "cache"):
        (folder / name).mkdir(parents=True)
    (folder / "parts/debian.sources").write_text(_APT_SOURCES.read_text().replace("Types: deb\n", "Types: deb-src\n"))
    options = {
        "Dir::Etc::SourceList": "/dev/null",
        "Dir::Etc::SourceParts": folder / "parts",
        "Dir::State::Lists": folder / "lists",
        "Dir::Cache": folder / "cache",
    }
    apt = ["apt-get", "-qq", *[f"--option={name}={value}" for name, value in options.items()]]
    subprocess.run([*apt, "update"], cwd=folder, check=True)
    subprocess.run([*apt, "source", "--download-only", f"{_PACKAGE}={version}"], cwd=folder, check=True)
    (archive,) = [path for path in folder.glob("*.orig.tar.*") if path.suffix != ".asc"]
    members = ["--wildcards", "*/src/test/regress", "*/src/test/isolation"]
    subprocess.run(["tar", "xf", archive, "--strip-components=1", *members], cwd=folder, check=True)
    return folder / "src/test"


def path_of(tests: Path, name: str) -> Path:
    """The file of a script, such as `join.sql`, or of a spec."""
    return tests / _FOLDERS[Path(name).suffix] / name


def read(path: Path) -> str:
    """Some scripts have bytes that are no UTF-8, on purpose."""
    return path.read_text("utf-8", "surrogateescape")
