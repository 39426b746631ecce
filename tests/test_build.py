"""The build compiles what has changed or was damaged, and nothing else."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

SOURCES = "phantomdb/core/_ext/one"
FILES = {
    "__init__.pyx": 'include "one.pyx"\n',
    "__init__.pxd": 'include "numbers.pxd"\n',
    "one.pyx": "def value():\n    return FIRST + SECOND\n",
    "numbers.pxd": 'cdef enum:\n    FIRST = 1\n\ncdef extern from "numbers.h":\n    int SECOND\n',
    "numbers.h": "#define SECOND 10\n",
}


def build(folder: Path, where: str = "--inplace", *, is_strict: bool = False) -> str:
    """Returns what the build prints. Raises CalledProcessError if it fails."""
    environment = {**os.environ, "PHANTOMDB_STRICT": str(int(is_strict))}
    command = [sys.executable, "setup.py", "-q", "build_ext", where]
    return subprocess.check_output(command, cwd=folder, env=environment, text=True)


def value(folder: Path) -> int:
    program = "import phantomdb.core._ext.one as one; print(one.value())"
    return int(subprocess.check_output([sys.executable, "-S", "-c", program], cwd=folder, env={}))


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("project")
    shutil.copy(ROOT / "setup.py", folder)
    extensions = folder / SOURCES
    extensions.mkdir(parents=True)
    for package in extensions.parents[:3]:
        (package / "__init__.py").touch()
    for name, text in FILES.items():
        (extensions / name).write_text(text)
    (line,) = build(folder).splitlines()
    assert "compiling 2 of 2" in line and line.endswith("100%")
    return folder


@pytest.fixture
def project(original: Path, tmp_path: Path) -> Path:
    """One small extension and Cython's shared one, built in place."""
    return shutil.copytree(original, tmp_path / "project")


def test_one_compilation_serves_the_tree_and_a_wheel(project: Path) -> None:
    for name in FILES:
        (project / SOURCES / name).touch()
    assert build(project, "--build-lib=wheel") == ""
    assert value(project / "wheel") == 11


@pytest.mark.heavy
@pytest.mark.parametrize(
    "name, old, new, expected", [("one.pyx", "+", "-", -9), ("numbers.pxd", "1", "2", 12), ("numbers.h", "1", "2", 21)]
)
def test_a_change_is_compiled_whatever_its_time(project: Path, name: str, old: str, new: str, expected: int) -> None:
    (project / SOURCES / name).write_text(FILES[name].replace(old, new))
    os.utime(project / SOURCES / name, (1, 1))
    assert "compiling 1 of 2" in build(project)
    assert value(project) == expected


@pytest.mark.heavy
def test_extensions_of_two_versions_of_cython_are_never_mixed(project: Path) -> None:
    (version,) = project.glob("build/**/cython-*")
    version.rename(version.with_name("cython-3.0.0"))
    assert build(project) == ""
    (project / SOURCES / "numbers.h").write_text("#define SECOND 0\n")
    assert "compiling 2 of 2" in build(project)


@pytest.mark.heavy
def test_a_strict_build_fails_for_a_warning_that_an_earlier_build_has_seen(project: Path) -> None:
    (project / SOURCES / "one.pyx").write_text("def value():\n    return 1\n    return 2\n")
    build(project)
    with pytest.raises(subprocess.CalledProcessError):
        build(project, is_strict=True)


@pytest.mark.heavy
@pytest.mark.parametrize("pattern", ["phantomdb/**/one/*.so", "build/**/one/*.so", "build/**/one/__init__.*"])
def test_what_a_power_loss_has_damaged_is_made_again(project: Path, pattern: str) -> None:
    found = list(project.glob(pattern))
    assert found
    for path in found:
        path.write_bytes(bytes(path.stat().st_size))
    build(project)
    assert value(project) == 11


def test_an_extension_whose_source_has_gone_is_removed(project: Path) -> None:
    (extension,) = project.glob("phantomdb/**/one/*.so")
    left = Path(shutil.copy(extension, extension.with_name(extension.name.replace("__init__", "gone"))))
    build(project)
    assert extension.exists() and not left.exists()
