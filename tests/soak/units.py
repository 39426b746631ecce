"""The plug-in that divides tests: into units for the soak, and the heavy ones into shares for CI.

A unit is what one process of the soak runs, named `VARIANT:TESTS`.
"""

from __future__ import annotations

import json
import zlib
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path, PurePath

import pytest

from tests.soak import record
from tests.soak.variants import VARIANTS
from tests.support import needs

BEYOND_CI = "needs what CI lacks:"
SHARES = 4


def units_of(item: pytest.Item) -> Iterator[str]:
    file, marker = PurePath(item.nodeid.partition("::")[0]), item.get_closest_marker
    if marker("lint"):
        return
    if long := marker("long"):
        yield f"long:{item.nodeid if long.kwargs.get('split') else file}"
        return
    if marker("seeds") or getattr(item.obj, "is_hypothesis_test", False):
        yield f"seeds:{file}"
    named = {name for one in item.iter_markers("variants") for name in one.args}
    if unknown := named - VARIANTS.keys():
        raise pytest.UsageError(f"{file} names {unknown}, but the variants are {', '.join(VARIANTS)}")
    for name, variant in VARIANTS.items():
        folders = tuple(f"tests/{folder}/".replace("./", "") for folder in variant.folders.split())
        is_chosen = name in named or (item.nodeid.startswith(folders) and not marker(variant.leaves_out))
        if is_chosen and not ("--attached" in variant.options and marker("own_store")):
            # CI's rotation needs small units. It runs no variant with a build, where a folder saves many starts.
            yield f"{name}:{file.parent if variant.target else file}"


def runs_at(step: int, item: pytest.Item) -> bool:
    return not item.get_closest_marker("heavy") or zlib.crc32(item.nodeid.encode()) % SHARES == step % SHARES


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rotate", action="store_true", help="of the heavy cases, run only this commit's share")
    parser.addoption("--unit", help="run only the tests of this unit of the soak")
    parser.addoption("--write-units", metavar="FILE", help="write the tests of each unit there, as JSON")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--rotate"):
        step = record.rotation_step()
        items[:] = [item for item in items if runs_at(step, item)]
    if unit := config.getoption("--unit"):
        items[:] = [item for item in items if unit in units_of(item)]
    if path := config.getoption("--write-units"):
        tests = defaultdict(list)
        for item in items:
            for unit in units_of(item):
                tests[unit].append(item.nodeid)
        Path(path).write_text(json.dumps(tests))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if config.getoption("--unit") and needs.beyond_ci:
        terminalreporter.write_line(f"{BEYOND_CI} {', '.join(sorted(needs.beyond_ci))}")
