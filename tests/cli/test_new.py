"""phantomdb new."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from phantomdb.cli.app import app as command_line
from tests.support.paths import environment
from tests.support.waiting import PATIENCE_S


@pytest.mark.slow
@pytest.mark.heavy
def test_the_test_of_a_new_project_passes(tmp_path: Path) -> None:
    assert "phantomdb dev my_shop:app" in CliRunner().invoke(command_line, ["new", str(tmp_path / "My-Shop")]).output
    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-W", "error", "-p", "phantomdb.pytest_plugin", "My-Shop"],
        cwd=tmp_path,
        env=environment() | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        check=False,
    )
    assert "1 passed" in run.stdout, run.stdout


@pytest.mark.parametrize(
    ("name", "cause"),
    [("2nd", "is none"), ("class", "is none"), ("json", "would hide"), ("wave", "would hide"), ("full", "not empty")],
)
def test_a_name_that_cannot_work_is_refused_and_nothing_is_written(tmp_path: Path, name: str, cause: str) -> None:
    (tmp_path / "full/notes").mkdir(parents=True)
    assert cause in str(CliRunner().invoke(command_line, ["new", str(tmp_path / name)]).exception)
    assert sorted(path.name for path in tmp_path.rglob("*")) == ["full", "notes"]
