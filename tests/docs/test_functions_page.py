"""docs/functions.md says what the registry has."""

from __future__ import annotations

import json
import runpy
import subprocess
import sys

import pytest

from phantomdb.core.functions import index, registry
from tests.support.paths import ROOT

DOCS = ROOT / "docs"


def test_page_is_up_to_date() -> None:
    made = runpy.run_path(str(DOCS / "make_functions.py"))["page"]()
    assert (DOCS / "functions.md").read_text("utf-8") == made, "make it again: python docs/make_functions.py"


def test_the_page_names_every_function_but_the_internal_ones() -> None:
    page = (DOCS / "functions.md").read_text("utf-8").replace("\\|", "|")
    left_out = {overload.name for overload in registry.all_overloads() if f"| `{overload.name}` |" not in page}
    assert "must be there" in left_out and "is not null" not in left_out
    assert all(" " in name for name in left_out)


DEFINED = """
import json, sys
from importlib import import_module
from phantomdb.core.functions import index, registry

found = {name: set() for name in index.NAMES}
register = registry.register

def noted(overload):
    frame = sys._getframe(1)
    while frame.f_code.co_name != "<module>":
        frame = frame.f_back
    found.setdefault(frame.f_globals["__name__"].removeprefix("phantomdb.core."), set()).add(overload.name)
    return register(overload)

registry.register = noted
for module in sys.argv[1:]:
    import_module("phantomdb.core." + module)
print(json.dumps({module: sorted(names) for module, names in found.items() if names}))
"""


def test_index_names_what_each_module_defines() -> None:
    """core/functions/index.py."""
    core = DOCS.parent / "core"
    paths = sorted([*core.glob("functions/**/[a-z]*.py"), *core.glob("query/functions/[a-z]*.py")])
    modules = [*index.NAMES, *(".".join(path.relative_to(core).with_suffix("").parts) for path in paths)]
    made = subprocess.run([sys.executable, "-c", DEFINED, *modules], capture_output=True, check=True).stdout
    assert json.loads(made) == {module: sorted(names) for module, names in index.NAMES.items()}


@pytest.mark.parametrize("first", ["->", "@>", "sha256", "regexp_match", "now", "md5"])
def test_the_order_of_overloads_does_not_depend_on_the_first_call(first: str) -> None:
    """Whichever function a process calls first."""
    program = (
        "import sys; from phantomdb.core.functions import registry; registry.overloads(sys.argv[1]); "
        "print([(overload.name, overload.arguments) for overload in registry.all_overloads()])"
    )
    orders = {
        subprocess.run([sys.executable, "-c", program, name], capture_output=True, check=True).stdout
        for name in ("=", first)
    }
    assert len(orders) == 1
