"""`pytest --tier NAME` runs one tier. Its markers put each test into exactly one: docs/internals/testing.md."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

TIERS = {
    "fast": "not slow and not long and not lint",
    "slow": "slow and not long and not lint",
    "long": "long and not lint",
    "lint": "lint",
}


def tiers_of_module(path: Path) -> set[str]:
    """The tiers that a module's tests can be in, by the first marker of its `pytestmark`. The module is not imported,
    since the fast tier runs without the packages that the others need."""
    found = re.search(r"^pytestmark = \[?\s*pytest\.mark\.(slow|long|lint)\b", path.read_text("utf-8"), re.MULTILINE)
    if not found:
        return {"fast", "slow", "long"}
    return {"slow", "long"} if found[1] == "slow" else {found[1]}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=TIERS, help="run the tests of this tier, whatever -m says")


def pytest_configure(config: pytest.Config) -> None:
    if tier := config.getoption("--tier"):
        config.option.markexpr = TIERS[tier]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    tier = config.getoption("--tier")
    if tier and collection_path.match("test_*.py") and tier not in tiers_of_module(collection_path):
        return True
    return None
