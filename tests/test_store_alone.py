"""core/ stands alone: in a folder with no other part of the product, it runs a program and passes its tests."""

import os
import shutil
import subprocess
import sys
import sysconfig
import textwrap
from pathlib import Path

import pytest

import phantomdb.core
from tests.support.paths import ROOT, TESTS

pytestmark = pytest.mark.slow

SHARES = 4  # CI has run all of tests/core in place, so it repeats only one share in the copy


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    made, package = tmp_path_factory.mktemp("alone"), Path(phantomdb.__file__).parent
    for name in ("core", "soak", "support"):
        shutil.copytree(TESTS / name, made / "tests" / name)
    for name in ("tests/__init__.py", "tests/conftest.py", "pyproject.toml"):
        shutil.copy(ROOT / name, made / name)
    shutil.copytree(package / "core", made / "phantomdb/core")
    shutil.copy(package / f"_cython{sysconfig.get_config_var('EXT_SUFFIX')}", made / "phantomdb")
    (made / "phantomdb/__init__.py").touch()
    # An editable installation has a finder, which would supply the missing packages, also to the tests' children.
    (made / "sitecustomize.py").write_text(
        "import sys\nsys.meta_path[:] = [one for one in sys.meta_path if '__editable__' not in one.__module__]\n"
    )
    return made


def python(folder, *arguments):
    variables = os.environ | {"PYTHONPATH": str(folder), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)


def output_of(folder, *arguments):
    done = python(folder, *arguments)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("name", ["query", "cluster", "frontends", "embedded"])
def test_the_copy_cannot_import_what_stands_above_it(folder, name):
    assert f"No module named 'phantomdb.{name}'" in python(folder, "-c", f"import phantomdb.{name}").stderr


def test_the_program_in_the_docstring_runs(folder):
    program = textwrap.dedent(phantomdb.core.__doc__.partition("alone:")[2].partition("From the bottom")[0]).strip()
    assert len(program.splitlines()) <= 10
    assert output_of(folder, "-c", program) == "b'2'\n[b'2', b'1']\n"


def test_all_tests_are_collected_and_a_share_of_them_passes(folder):
    listed = output_of(folder, "-m", "pytest", "-q", "--collect-only", "-m", "not long and not heavy", "tests/core")
    share = [line for line in listed.splitlines() if "::" in line][::SHARES]
    assert any(name.startswith("tests/core/crash/") for name in share)
    (folder / "share").write_text("\n".join(share))
    assert " passed" in output_of(folder, "-m", "pytest", "-q", "@share")


@pytest.mark.long
def test_all_tests_pass(folder):
    assert " passed" in output_of(folder, "-m", "pytest", "-q", "tests/core")
