"""The soak, CI's rotation, the tiers, needs and seeds, in a small project of their own."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.soak import record
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

MODULES = "__init__ conftest soak/__init__ soak/__main__ soak/record soak/units soak/variants"


@pytest.fixture(autouse=True)
def _project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("tests/soak").mkdir(parents=True)
    for name in ("pyproject.toml", *(f"tests/{module}.py" for module in MODULES.split())):
        shutil.copy(ROOT / name, name)
    Path("tests/support").symlink_to(ROOT / "tests/support")
    Path("tests/soak/passed.tsv").touch()


def write(name: str, *markers: str, body: str = "pass", arguments: str = "") -> None:
    lines = ["import os, pytest", *(f"@pytest.mark.{one}" for one in markers), f"def test({arguments}): {body}"]
    Path(f"tests/test_{name}.py").write_text("\n".join(lines))


def run(command: str, status: int = 0, **variables: str) -> str:
    words = [sys.executable, "-m", *command.split()]
    done = subprocess.run(words, env=os.environ | variables, capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout


def soak(options: str, status: int = 0) -> list[str]:
    output = run(f"tests.soak --jobs 1 --only ^long {options}", status)
    return [" ".join(one) for one in re.findall(r"^(ok|FAILED) +\d+ s  long:tests/test_(\w+)", output, re.MULTILINE)]


@pytest.mark.heavy
@pytest.mark.needs("git")
def test_the_soak_goes_on_and_resumes_and_ci_draws_only_on_what_has_passed() -> None:
    write("a", "long", body="assert False")
    write("b", "long", body="assert not os.path.exists('broken')")
    write("c", "long", "needs('installation')")
    write("d", "long")
    assert soak("--only ^long.*_[ad]", 1) == ["FAILED a", "ok d"]
    assert soak("--pending", 1) == ["ok b", "ok c", "FAILED a"]
    write("d", "long", body="'changed'")
    Path("broken").touch()
    subprocess.run("git init -q; git -c user.name=a -c user.email=a commit -qm a --allow-empty", shell=True, check=True)
    assert soak("--rotation --minutes 60", 1) == ["FAILED b"]
    assert "long:tests/test_b.py" in record.load(Path("tests/soak/passed.tsv"))
    assert soak("--only ^long.*_b", 1) == ["FAILED b"]
    assert "long:tests/test_b.py" not in record.load(Path("tests/soak/passed.tsv"))


@pytest.mark.heavy
def test_a_pass_has_the_processor_time_of_the_programs_that_a_test_ran() -> None:
    write("a", "long", body="os.system('ulimit -t 3; while :; do :; done')")
    assert soak("") == ["ok a"]
    assert record.load(Path("tests/soak/passed.tsv"))["long:tests/test_a.py"].processor_s >= 3


def test_the_slices_hold_each_unit_that_fits_once() -> None:
    passes = {str(seconds): record.Pass("", seconds, 0, "", "ci") for seconds in range(1, 100)}
    slices = [[*map(int, units)] for units in record.slices(passes, 60, 2)]
    assert sorted(seconds for units in slices for seconds in units) == [*range(1, 61)]
    assert all(100 < sum(units) < 130 for units in slices)


@pytest.mark.needs("git")
def test_ci_runs_each_heavy_case_in_one_of_four_steps_and_the_others_in_all() -> None:
    write("a", "heavy", "parametrize('case', range(20))", arguments="case")
    write("b")
    commit = "git -c user.name=a -c user.email=a commit -qm a --allow-empty"
    passed = []
    for _ in range(4):
        subprocess.run(
            f"git init -q; for n in $(seq {record.COMMITS_PER_STEP}); do {commit}; done", shell=True, check=True
        )
        passed += re.findall(r"test_(\w).py::test(\S*) PASSED", run("pytest -v --rotate"))
    assert sorted(passed) == sorted([*(("a", f"[{case}]") for case in range(20)), *[("b", "")] * 4])


@pytest.mark.heavy
def test_a_missing_need_skips_a_test_but_fails_it_in_ci() -> None:
    write("a", "needs('chromium')")
    assert "1 skipped" in run("pytest", PATH="", CI="")
    assert "apt-get install chromium" in run("pytest", 1, PATH="", CI="true")


@pytest.mark.heavy
def test_seeds_are_fixed_unless_a_budget_is_given() -> None:
    write("a", "seeds(2, first=5, failed=[77])", arguments="seed")
    for options, seeds in {"--tier fast": "5", "--tier slow": "6 77", "--seeds 40:50 --seed-seconds 0": "40"}.items():
        assert re.findall(r"\[(\d+)\] PASSED", run(f"pytest -v {options}")) == seeds.split()


@pytest.mark.heavy
def test_a_seed_that_has_begun_runs_with_all_other_arguments() -> None:
    write("a", "seeds(1)", "parametrize('case', 'xy')", arguments="case, seed")
    assert re.findall(r"\[(\S+)\] PASSED", run("pytest -v --seeds 40:50 --seed-seconds 0")) == ["40-x", "40-y"]
