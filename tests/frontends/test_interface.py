"""Frontends are plug-ins, and the core knows none. `lint-imports` holds the Python imports; here is what it cannot
see."""

from __future__ import annotations

import re
import tomllib
from fnmatch import fnmatchcase
from pathlib import Path

import pytest

from phantomdb import plugin
from phantomdb.errors import FeatureNotSupported
from phantomdb.plugin import service
from tests.support.paths import ROOT

IMPORT = re.compile(r"^\s*(?:from|c?import)\s+(phantomdb\b[\w.]*|\.\.\.[\w.]*)", re.MULTILINE)
# db.sql(), db.graphql() and db.collection() are a program's way to name a frontend.
METHODS_OF_PROGRAMS = {
    "core/database.py",
    "core/methods.py",
    "core/query/sessions/methods.py",
    "core/thread_sessions.py",
}


def sources(folder: str) -> list[Path]:
    return [path for path in (ROOT / folder).rglob("*.p*") if path.suffix in {".py", ".pyi", ".pyx", ".pxd"}]


def test_the_reference_has_each_published_name() -> None:
    page = "".join(
        (ROOT / "docs" / name).read_text("utf-8") for name in ("reference/plugin.md", "internals/plans-and-indexes.md")
    )
    assert not [name for name in plugin.__all__ if not re.search(rf"`{name}`|^### {name}$", page, re.MULTILINE)]


def test_frontends_import_only_the_listed_extensions() -> None:
    """Cython and stubs count, too. Of the other modules, Cython may import those that Python may."""
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["importlinter"]["contracts"]
    (contract,) = [one for one in contracts if one.get("source_modules") == ["phantomdb.frontends"]]
    listed = [line.partition(" -> ")[2] for line in contract["ignored_imports"]]
    extensions = ("kernels", "rows", "search", "text", "values", "wire", "storage.transactions.transaction")
    allowed = tuple(f"phantomdb.core._ext.{name}" for name in extensions)
    found = {
        (path.name, module)
        for path in sources("frontends")
        for module in IMPORT.findall(path.read_text("utf-8"))
        if module.startswith("phantomdb.core._ext")
        or (path.suffix in {".pyx", ".pxd"} and not any(fnmatchcase(module, pattern) for pattern in listed))
    }
    assert found
    assert not {(name, module) for name, module in found if not module.startswith((*allowed, "phantomdb.frontends"))}


@pytest.mark.slow
def test_the_core_names_no_frontend() -> None:
    named = re.compile(r"""frontend\(["']|["']phantomdb\.frontends\.\w""")
    assert {
        path.relative_to(ROOT).as_posix() for path in sources("core") if named.search(path.read_text("utf-8"))
    } <= METHODS_OF_PROGRAMS


def test_an_installed_package_provides_a_service(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with pytest.raises(FeatureNotSupported, match='no installed frontend provides "spelling"'):
        service("spelling")
    info = tmp_path / "speller-1.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Name: speller\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[phantomdb.services]\nspelling = string:capwords\n")
    monkeypatch.syspath_prepend(tmp_path)
    assert service("spelling")("two words") == "Two Words"
