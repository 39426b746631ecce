"""Every test belongs to a target of the Makefile that CI or the soak runs."""

from __future__ import annotations

import ast
import json
import re
import subprocess
import sys
import tomllib
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.soak.variants import VARIANTS
from tests.support.paths import ROOT, TESTS, environment
from tests.support.tiers import TIERS, tiers_of_module

pytestmark = pytest.mark.lint

# A plug-in that lists each test with its markers, and the modules that have skipped themselves.
LISTER = """
import json, pathlib
skipped = []
def pytest_collectreport(report):
    skipped.extend([report.nodeid] * report.skipped)
def pytest_collection_finish(session):
    tests = [(item.nodeid, [marker.name for marker in item.iter_markers()]) for item in session.items]
    pathlib.Path(__file__).with_name("tests.json").write_text(json.dumps([tests, skipped]))
"""


def selects(expression: str, markers: list[str]) -> bool:
    return all((term.split()[-1] in markers) != term.startswith("not ") for term in expression.split(" and "))


def test_each_test_is_in_one_tier_that_ci_runs_or_in_a_unit_of_the_soak(tmp_path: Path) -> None:
    targets = " ".join(re.findall(r"^stage ([^#\n]*)", (ROOT / ".ci/run").read_text(), re.MULTILINE)).split()
    in_ci = re.findall(r"--tier (\w+)", subprocess.check_output(["make", "-n", *targets], cwd=ROOT, text=True))
    (tmp_path / "lister.py").write_text(LISTER)
    command = [sys.executable, "-m", "pytest", "-qqq", "--collect-only", "-m", "long or not long", "-p", "lister"]
    subprocess.run([*command, f"--write-units={tmp_path}/units.json"], cwd=ROOT, env=environment(tmp_path), check=True)
    (tests, skipped), units = (json.loads((tmp_path / name).read_text()) for name in ("tests.json", "units.json"))

    modules = {path.relative_to(ROOT).as_posix(): tiers_of_module(path) for path in TESTS.rglob("test_*.py")}
    assert modules.keys() == {test.partition("::")[0] for test, _ in tests} | {*skipped}
    assert VARIANTS.keys() == {unit.partition(":")[0] for unit in units}
    in_soak = {test for unit in units if unit.startswith("long:") for test in units[unit]}
    for test, markers in tests:
        (tier,) = (tier for tier, expression in TIERS.items() if selects(expression, markers))
        assert tier in modules[test.partition("::")[0]], f"--tier {tier} does not import the module of {test}"
        assert tier in in_ci or test in in_soak, test


def test_modules_with_fast_tests_import_no_package_that_only_the_extra_test_has() -> None:
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    large = {canonicalize_name(Requirement(line).name) for line in extras["test"]} - {"phantomdb"}
    large.remove("anyio")  # Starlette brings it
    absent = {name for name, owners in packages_distributions().items() if {*map(canonicalize_name, owners)} & large}
    found = [
        f"{path.relative_to(ROOT)}: {ast.unparse(node)}"
        for path in TESTS.rglob("test_*.py")
        if "fast" in tiers_of_module(path)
        for node in ast.parse(path.read_text("utf-8")).body
        if isinstance(node, ast.Import | ast.ImportFrom) and re.split(r"\W", ast.unparse(node))[1] in absent
    ]
    assert "django" in absent and not found, "mark the module slow, or import that inside a slow test"
