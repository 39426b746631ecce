"""The registry loads the module of a data type when the type is first needed."""

from __future__ import annotations

import subprocess
import sys

import pytest

from phantomdb.query.types import registry
from phantomdb.query.types.index import STORED_NAMES
from phantomdb.query.types.registry import MODULES

pytestmark = pytest.mark.slow


def run(program: str) -> str:
    return subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True, timeout=120
    ).stdout


def test_the_index_names_exactly_the_built_in_types() -> None:
    built_in = {each.name for each in registry.all_types() if each.__module__.startswith("phantomdb.")}
    assert built_in == {name for names in MODULES.values() for name in names.split()} | {*STORED_NAMES.values()}


def test_a_statement_loads_only_the_types_that_it_names() -> None:
    program = "import phantomdb, sys; phantomdb.open(':memory:').sql(\"SELECT '1'::money\"); print(*sys.modules)"
    loaded = run(program).split()
    assert "phantomdb.query.library.types.money" in loaded
    assert not {
        "phantomdb.query.library.types.ranges",
        "phantomdb.query.library.types.hstore",
        "phantomdb.query.library.types.bits",
    } & set(loaded)


def test_the_overloads_of_a_function_may_name_a_type_that_is_not_loaded() -> None:
    """The stored views of earlier releases call this function."""
    program = "from phantomdb.query.functions.registry import overloads; print(len(overloads('address rank')))"
    assert run(program) == "1\n"


def test_quoted_literals_alone_are_bits_to_the_operators_that_addresses_have_too() -> None:
    program = """import phantomdb; print(phantomdb.open(':memory:').sql("SELECT '101' & '011', ~'101'").fetchall())"""
    assert run(program) == "[('001', '010')]\n"
