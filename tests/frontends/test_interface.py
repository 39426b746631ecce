"""Frontends are plug-ins: they use phantomdb.plugin, and the core knows none. `lint-imports` holds the Python imports;
here is what it cannot see."""

from __future__ import annotations

import re
import runpy
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from phantomdb.plugin.errors import FeatureNotSupported
from phantomdb.plugin.frontend import service
from tests.support.paths import ROOT

MAKER = runpy.run_path(str(ROOT / "docs" / "make_plugin.py"))
IMPORT = re.compile(r"^\s*(?:from|c?import)\s+(phantomdb\b[\w.]*|\.\.\.[\w.]*)", re.MULTILINE)
# db.sql(), db.graphql() and db.collection() are a program's way to name a frontend.
METHODS_OF_PROGRAMS = {"core/database.py", "core/transactions.py", "core/query/sessions/methods.py"}


def sources(folder: str) -> list[Path]:
    return [path for path in (ROOT / folder).rglob("*.p*") if path.suffix in {".py", ".pyi", ".pyx", ".pxd"}]


@pytest.mark.parametrize("topic", MAKER["TOPICS"])
def test_each_published_name_exists_and_is_in_the_stub_and_the_manual(topic: str) -> None:
    module = import_module(f"phantomdb.plugin.{topic}")
    assert not [name for name in module.__all__ if not hasattr(module, name)]
    assert not hasattr(module, "unpublished")
    assert (MAKER["FOLDER"] / f"{topic}.pyi").read_text("utf-8") == MAKER["stub"](topic), "run docs/make_plugin.py"
    assert f"`phantomdb.plugin.{topic}`" in (ROOT / "docs" / "reference" / "plugin.md").read_text("utf-8")
    assert f"| `{topic}` |" in (ROOT / "docs" / "internals" / "adding-a-frontend.md").read_text("utf-8")


def test_importing_the_interface_loads_nothing_of_the_core() -> None:
    topics = ", ".join(f"phantomdb.plugin.{topic}" for topic in MAKER["TOPICS"])
    program = f"import sys, {topics}; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert not [name for name in loaded if name.startswith(("phantomdb.core", "phantomdb.frontends"))]


def test_no_frontend_imports_more_than_the_interface() -> None:
    """Cython, stubs and imports of extensions count, too."""
    found = set()
    for path in sources("frontends"):
        parts = ("phantomdb", *path.relative_to(ROOT).with_suffix("").parts)
        found |= {
            (".".join(parts), module)
            for module in IMPORT.findall(path.read_text("utf-8"))
            if not module.startswith(("phantomdb.plugin", ".".join(parts[:3])))
        }
    assert not found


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
