"""A test is worth something only if it can fail: each mistake of support/mutations.py is made in a copy of the
package, and the test that it names has to notice. Consensus has its own, in support/cluster/mutants.py."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb
from tests.support.mutations import MUTATIONS
from tests.support.paths import ROOT, environment

PACKAGE = Path(phantomdb.__file__).absolute().parent
PYTEST = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-m", "long or not long"]


def test_each_mutation_names_code_that_exists() -> None:
    for name, mutation in MUTATIONS.items():
        assert (PACKAGE / mutation.file).read_text("utf-8").count(mutation.right) == 1, f"adapt the mutation: {name}"


@pytest.mark.slow
@pytest.mark.heavy
def test_each_mutation_names_a_case_that_exists() -> None:
    cases = sorted({mutation.test for mutation in MUTATIONS.values()})
    done = subprocess.run([*PYTEST, "-q", "--collect-only", *cases], cwd=ROOT, capture_output=True, check=False)
    assert done.returncode == pytest.ExitCode.OK, done.stderr.decode()


@pytest.mark.long(split=True)
@pytest.mark.parametrize("name", MUTATIONS)
def test_a_mutation_makes_its_test_fail(name: str, tmp_path: Path) -> None:
    mutation, copy = MUTATIONS[name], tmp_path / "phantomdb"
    shutil.copytree(PACKAGE, copy, copy_function=lambda source, target: Path(target).symlink_to(source))
    unchanged = run(mutation.test, tmp_path)
    assert unchanged.returncode == pytest.ExitCode.OK and " passed" in unchanged.stdout, "it must pass without it"
    source = (copy / mutation.file).read_text("utf-8").replace(mutation.right, mutation.wrong)
    compile(source, mutation.file, "exec")  # or any test would fail
    (copy / mutation.file).unlink()  # a link: writing would change the real file
    (copy / mutation.file).write_text(source, "utf-8")
    done = run(mutation.test, tmp_path)
    assert done.returncode == pytest.ExitCode.TESTS_FAILED and " 1 failed" in f" {done.stdout.splitlines()[-1]}"


def run(test: str, folder: Path) -> subprocess.CompletedProcess[str]:
    """Runs a test with the package in `folder`."""
    command = [*PYTEST, "-qx", "--tb=line", f"--basetemp={folder / 'files'}", f"{ROOT}/{test}"]
    done = subprocess.run(
        command,
        cwd=folder,
        env=environment(folder) | {"HYPOTHESIS_PROFILE": "ci"},
        capture_output=True,
        text=True,
        timeout=1800,
        check=False,
    )
    print(done.stdout[-3000:], done.stderr[-3000:])
    return done
