"""Packages with frontends, as an installation leaves them: modules on the path, beside their entry points."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import pytest

from phantomdb.query.plugins import GROUP, frontend


@contextmanager
def installed(folder: Path, modules: Mapping[str, str], entries: Mapping[str, str]) -> Iterator[None]:
    """`modules`: texts by name. `entries`: what a frontend's name stands for."""
    about = folder / "example-0.1.0.dist-info"
    about.mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: example\nVersion: 0.1.0\n", "utf-8")
    lines = [f"[{GROUP}]", *(f"{name} = {value}" for name, value in entries.items())]
    (about / "entry_points.txt").write_text("\n".join(lines), "utf-8")
    for name, text in modules.items():
        (folder / f"{name}.py").write_text(text, "utf-8")
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.syspath_prepend(folder)
            yield
    finally:
        frontend.cache_clear()
