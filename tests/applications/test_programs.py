"""Each program of programs.toml migrates, and works a day with two workers."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.applications import Application, Program, installed, programs
from tests.support.paths import ROOT

ROWS = 2000


@pytest.mark.long
@pytest.mark.parametrize("server", ["url", "postgresql_url"], ids=["phantomdb", "postgresql"])
@pytest.mark.parametrize("program", programs(), ids=lambda program: program.name)
def test_two_workers_do_the_work_of_a_day(
    program: Program, server: str, request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    """With PostgreSQL, it shows that a script expects what the program does there."""
    url = request.getfixturevalue(server)
    application = Application(installed(program.script, program.packages), url, tmp_path)
    application.migrate()
    program.fill(url, ROWS)
    application.day()


def test_the_manual_lists_each_program_with_its_version() -> None:
    page = (ROOT / "docs" / "applications.md").read_text()
    assert [program.name for program in programs() if f"| {program.title} | {program.version} |" not in page] == []
