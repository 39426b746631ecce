"""A build that was killed, or a machine that lost power, leaves files that end early: the next build mends them."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parent.parent


def build(folder: Path) -> None:
    done = subprocess.run(
        [sys.executable, "setup.py", "-q", "build_ext", "--inplace"],
        cwd=folder,
        check=False,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """One small extension, built."""
    folder = tmp_path_factory.mktemp("project")
    shutil.copy(ROOT / "setup.py", folder)
    extensions = folder / "phantomdb" / "core" / "_ext"
    extensions.mkdir(parents=True)
    for package in (extensions.parents[1], extensions.parent, extensions):
        (package / "__init__.py").touch()
    (extensions / "one.pyx").write_text("def value():\n    return 1\n")
    build(folder)
    return folder


def halve(path: Path) -> None:
    os.truncate(path, path.stat().st_size // 2)


def empty(path: Path) -> None:
    os.truncate(path, 0)


@pytest.mark.parametrize("spoil", [empty, halve])
@pytest.mark.parametrize(
    "patterns",
    [
        ("phantomdb/**/one.*.so",),
        ("build/**/one.*.so",),
        ("build/**/one.c", "**/one.*.so"),
        ("build/**/one.o", "**/one.*.so"),
    ],
    ids=["in place", "built", "generated", "objects"],
)
def test_a_file_cut_short_is_made_again(
    project: Path, patterns: tuple[str, ...], spoil: Callable[[Path], None]
) -> None:
    found = [path for pattern in patterns for path in project.glob(pattern)]
    assert len(found) >= len(patterns)
    for path in found:
        spoil(path)
    build(project)
    program = "import phantomdb.core._ext.one as one; assert one.value() == 1"
    subprocess.run([sys.executable, "-c", program], cwd=project, env={}, check=True)


def test_what_a_killed_linker_left_is_no_extension(project: Path) -> None:
    (extension,) = project.glob("build/**/one.*.so")
    extension.with_name(extension.name + ".unfinished").write_bytes(b"\0" * extension.stat().st_size)
    extension.unlink()
    build(project)
    assert extension.read_bytes().startswith(b"\x7fELF")


def test_an_extension_whose_source_has_gone_is_removed(project: Path) -> None:
    (extension,) = project.glob("phantomdb/**/one.*.so")
    left = Path(shutil.copy(extension, extension.with_name(extension.name.replace("one", "gone"))))
    build(project)
    assert extension.exists() and not left.exists()
