"""Frontends are plug-ins, which the store and the query layer do not name."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from phantomdb import plugin
from phantomdb.errors import FeatureNotSupported
from phantomdb.plugin import service
from tests.support.paths import ROOT


def sources(folder: str) -> list[Path]:
    return [path for path in (ROOT / folder).rglob("*.p*") if path.suffix in {".py", ".pyi", ".pyx", ".pxd"}]


def test_the_reference_has_each_published_name() -> None:
    page = "".join(
        (ROOT / "docs" / name).read_text("utf-8") for name in ("reference/plugin.md", "internals/plans-and-indexes.md")
    )
    assert not [name for name in plugin.__all__ if not re.search(rf"`{name}`|^### {name}$", page, re.MULTILINE)]


@pytest.mark.slow
def test_the_core_names_no_frontend() -> None:
    named = re.compile(r"""frontend\(["']|phantomdb\.frontends\.\w""")
    assert not {
        path.relative_to(ROOT).as_posix()
        for path in sources("core") + sources("query")
        if named.search(path.read_text("utf-8"))
    }


def test_an_installed_package_provides_a_service(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with pytest.raises(FeatureNotSupported, match='no installed frontend provides "spelling"'):
        service("spelling")
    info = tmp_path / "speller-1.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Name: speller\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[phantomdb.services]\nspelling = string:capwords\n")
    monkeypatch.syspath_prepend(tmp_path)
    assert service("spelling")("two words") == "Two Words"
