"""Frontends are plug-ins, and the core knows none. `lint-imports` holds the Python imports; here is what it cannot
see."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib
from fnmatch import fnmatchcase
from importlib import import_module
from pathlib import Path

import pytest

from phantomdb import old_names, plugin
from phantomdb.errors import FeatureNotSupported
from phantomdb.plugin import service
from tests.support.paths import ROOT

IMPORT = re.compile(r"^\s*(?:from|c?import)\s+(phantomdb\b[\w.]*|\.\.\.[\w.]*)", re.MULTILINE)
# db.sql(), db.graphql() and db.collection() are a program's way to name a frontend.
METHODS_OF_PROGRAMS = {"core/database.py", "core/methods.py", "core/query/sessions/methods.py"}


def sources(folder: str) -> list[Path]:
    return [path for path in (ROOT / folder).rglob("*.p*") if path.suffix in {".py", ".pyi", ".pyx", ".pxd"}]


def test_the_reference_has_each_published_name() -> None:
    page = (ROOT / "docs" / "reference" / "plugin.md").read_text("utf-8")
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
@pytest.mark.heavy
@pytest.mark.parametrize(
    "statement",
    [
        "from phantomdb.plugin.plans import Builder",
        "from phantomdb.plugin.plans import *",
        "from phantomdb.plugin import plans; Builder = plans.Builder",
        "import phantomdb.plugin.plans; Builder = phantomdb.plugin.plans.Builder",
        "from phantomdb.core.query.builder import Builder",
        "from phantomdb.core.query import builder; Builder = builder.Builder",
        "import phantomdb.core.query.builder; Builder = phantomdb.core.query.builder.Builder",
    ],
)
def test_an_old_name_gives_the_class_of_today_to_a_new_process(statement: str) -> None:
    program = f"{statement}\nimport phantomdb.plugin\nassert Builder is phantomdb.plugin.Builder"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_names_that_no_release_had_are_not_found() -> None:
    for name in ("phantomdb.plugin.unreleased", "phantomdb.core.query.unreleased"):
        with pytest.raises(ModuleNotFoundError):
            import_module(name)
    assert not hasattr(import_module("phantomdb.plugin.plans"), "unreleased")


def test_no_old_module_can_replace_a_published_name() -> None:
    """Importing a submodule sets an attribute of its package."""
    assert not set(old_names.PLUGIN_MODULES) & set(plugin.__all__)


@pytest.mark.slow
def test_the_product_imports_nothing_by_an_old_name() -> None:
    old = {*old_names.MOVED, *(f"phantomdb.plugin.{name}" for name in old_names.PLUGIN_MODULES)}
    paths = [path for folder in ("core", "cluster", "frontends", "phantomdb") for path in sources(folder)]
    assert not {(path.name, name) for path in paths for name in old & set(IMPORT.findall(path.read_text("utf-8")))}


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
