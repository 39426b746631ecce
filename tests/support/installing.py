"""What tests install or compile below build/, and keep for later runs. Tests run side by side, and may be killed."""

from __future__ import annotations

import fcntl
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.needs import missing, need
from tests.support.paths import ROOT

BUILD = ROOT / "build"


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Keeps the other processes of the tests out of a folder, which need not exist."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f"{folder.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def installed(folder: Path, install: Callable[[Path], object]) -> Path:
    """The folder, after `install(folder)` has created it once. What an interrupted call left is removed first."""
    with locked(folder):
        if not (folder / "complete").exists():
            shutil.rmtree(folder, ignore_errors=True)
            install(folder)
            (folder / "complete").touch()
    return folder


def from_conda_forge(name: str, *packages: str) -> Path | None:
    """The folder with the programs of these packages. None: they are not installed, and micromamba is missing."""
    need("installation")
    prefix = BUILD / "conda" / name
    if not (prefix / "complete").exists() and not shutil.which("micromamba"):
        return None
    command = ["micromamba", "create", "-qy", "-c", "conda-forge", "-p", str(prefix), *packages]
    return installed(prefix, lambda _: subprocess.run(command, check=True)) / "bin"


def program(name: str, package: str, version: str = "") -> str:
    """The path of a program: on PATH, if its --version has `version`, or else from a package of conda-forge. Skips the
    test if it cannot be had."""
    path = shutil.which(name)
    if path and (not version or version in subprocess.check_output([path, "--version"], text=True)):
        return path
    folder = from_conda_forge(package.partition("=")[0], package)
    if folder is None:
        missing(f"{name} {version} on PATH, or micromamba to install it")
    return str(folder / name)
