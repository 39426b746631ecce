"""docs/reference/functions.md says what the registry has."""

from __future__ import annotations

import re
import runpy
import subprocess
import sys

import pytest

from phantomdb.query.functions import registry
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

DOCS = ROOT / "docs"


def test_page_is_up_to_date() -> None:
    made = runpy.run_path(str(DOCS / "make_functions.py"))["page"]()
    assert (DOCS / "reference" / "functions.md").read_text("utf-8") == made, (
        "make it again: python docs/make_functions.py"
    )


def test_the_page_names_every_function_but_the_internal_ones() -> None:
    page = (DOCS / "reference" / "functions.md").read_text("utf-8")
    listed = set(re.findall(r"^(\S.*?) ?\(", "".join(page.split("```")[1::2]), re.MULTILINE))
    left_out = {overload.name for overload in registry.all_overloads() if overload.name not in listed}
    assert "must be there" in left_out and "is not null" not in left_out
    assert left_out.isdisjoint(overload.name for overload in registry.all_overloads() if not overload.is_internal)
    in_words = re.compile(r"(is|not) .+|.+ (all|any)|at time zone|between symmetric|similar to")
    blank = {overload.name for overload in registry.all_overloads() if " " in overload.name}
    assert {name for name in blank if not in_words.fullmatch(name)} <= left_out, "such a name needs is_internal=True"


def test_index_names_what_each_module_defines() -> None:
    program = """import runpy, sys
made = runpy.run_path(sys.argv[1])["indexes"]()
print([str(path) for path, text in made.items() if path.read_text("utf-8") != text])"""
    script = DOCS / "make_function_index.py"
    stale = subprocess.run([sys.executable, "-c", program, script], capture_output=True, check=True, text=True).stdout
    assert stale == "[]\n", f"make it again: python docs/{script.name}"


@pytest.mark.heavy
@pytest.mark.parametrize("first", ["->", "@>", "sha256", "regexp_match", "now", "md5"])
def test_the_order_of_overloads_does_not_depend_on_the_first_call(first: str) -> None:
    """Whichever function a process calls first."""
    program = (
        "import sys; from phantomdb.query.functions import registry; registry.overloads(sys.argv[1]); "
        "print([(overload.name, overload.arguments) for overload in registry.all_overloads()])"
    )
    orders = {
        subprocess.run([sys.executable, "-c", program, name], capture_output=True, check=True).stdout
        for name in ("=", first)
    }
    assert len(orders) == 1
