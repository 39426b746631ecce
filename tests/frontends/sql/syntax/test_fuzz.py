"""Thousands of damaged statements for each seed: see tests/support/sql/statements.py."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.sql.statements import Target, fuzz

pytestmark = pytest.mark.long

STATEMENTS_PER_RUN = 5000


@pytest.mark.seeds(3, first=2)
def test_many_damaged_statements_do_no_harm(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    target = Target()
    try:
        fuzz(target, seed, STATEMENTS_PER_RUN)
        assert target.outcomes["refused"] + target.outcomes["done"] == STATEMENTS_PER_RUN
        assert target.outcomes["done"] > STATEMENTS_PER_RUN / 30
    finally:
        target.close()
