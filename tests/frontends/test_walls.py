"""What frontends take from below. GraphQL knows phantomdb.plugin alone, and works as a wheel of its own."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb
from phantomdb import plugin
from tests.support.paths import ROOT

GRAPHQL = ROOT / "phantomdb/frontends/graphql"
GRAPHQL_NAMES_MAX = 120  # `plan.Scan` counts as one
DOCUMENT_NAMES_MAX = 154
IMPORT = re.compile(r"^\s*(?:from (phantomdb\S*) c?import (\([^)]*\)|.*)|c?import (phantomdb\S*))", re.MULTILINE)

PROGRAM = """
import json, sys, phantomdb

with phantomdb.open("data") as db:
    db.sql("CREATE TABLE shop (id integer PRIMARY KEY, name text)")
    db.sql("CREATE TABLE item (id integer PRIMARY KEY, shop_id integer REFERENCES shop, stock integer)")
    answers = [json.loads(db.graphql(text).json) for text in json.loads(sys.argv[1])]
    module = sys.modules[type(db.frontend("graphql")).__module__]
    print(json.dumps([phantomdb.__file__, module.__file__, answers, db.sql("TABLE item").fetchall()]))
"""
ANSWERS = {
    'mutation { insertShop(rows: [{id: 1, name: "A\\n", item: [{id: 7, stock: 2}]}]) { name } }': {
        "insertShop": [{"name": "A\n"}]
    },
    "mutation { updateItemById(id: 7, inc: {stock: 3}) { stock } }": {"updateItemById": {"stock": 5}},
    "{ shopById(id: 1) { item { id } itemAggregate { sum { stock } } } }": {
        "shopById": {"item": [{"id": 7}], "itemAggregate": {"sum": {"stock": "5"}}}
    },
    "{ shopById(id: 2) { item { id } itemAggregate { sum { stock } } } }": {"shopById": None},
}


def test_each_published_name_loads_and_is_listed_for_type_checkers() -> None:
    listed = Path(plugin.__file__).with_suffix(".pyi").read_text("utf-8").partition("\n__all__")[2]
    assert sorted(re.findall(r'"(\w+)",', listed)) == sorted(plugin.__all__)
    assert all(hasattr(plugin, name) for name in plugin.__all__)
    assert not hasattr(plugin, "Unpublished")


def taken_by(frontend: str) -> tuple[set[str], set[str]]:
    """The modules outside a frontend that it imports, and the names that it takes from them."""
    own, modules, names = f"phantomdb.frontends.{frontend}", set(), set()
    for path in (ROOT / "phantomdb/frontends" / frontend).rglob("*"):
        text = path.read_text("utf-8") if path.suffix in (".py", ".pyi", ".pyx", ".pxd") else ""
        for module, imported, whole in IMPORT.findall(text):
            if not module.startswith(own):
                modules.add(module or whole)
                names.update(re.findall(r"(\w+)(?: as \w+)?", re.sub("#.*", "", imported)))
        names.update(re.findall(r"\bplan\.[A-Z]\w+", text))
    return modules, names - {"plan"}


def test_graphql_takes_few_names_and_all_from_the_interface() -> None:
    modules, names = taken_by("graphql")
    assert modules == {"phantomdb.plugin"}
    assert len(names) <= GRAPHQL_NAMES_MAX, sorted(names)


def test_documents_take_no_more_names() -> None:
    _, names = taken_by("document")
    assert len(names) <= DOCUMENT_NAMES_MAX, sorted(names)


def python(*arguments: object, cwd: Path, **environment: str) -> str:
    command = [sys.executable, *map(str, arguments)]
    done = subprocess.run(command, cwd=cwd, env=os.environ | environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_graphql_plugs_in_as_a_wheel_of_its_own(tmp_path: Path) -> None:
    source, wheels, plugins, host = (tmp_path / name for name in ("source", "wheels", "plugins", "host"))
    shutil.copytree(GRAPHQL, source, ignore=shutil.ignore_patterns("*.so", "__pycache__"))
    pip, alone = ("-m", "pip", "--quiet", "--disable-pip-version-check", "--no-cache-dir"), ("--no-index", "--no-deps")
    python(*pip, "wheel", *alone, "--no-build-isolation", "-w", wheels, source, cwd=tmp_path, CFLAGS="-O0")
    python(*pip, "install", *alone, "--target", plugins, *wheels.iterdir(), cwd=tmp_path)
    shutil.copytree(Path(phantomdb.__file__).parent, host / "phantomdb", ignore=shutil.ignore_patterns("node_modules"))
    shutil.rmtree(host / "phantomdb/frontends/graphql")

    output = python("-c", PROGRAM, json.dumps(list(ANSWERS)), cwd=tmp_path, PYTHONPATH=f"{plugins}{os.pathsep}{host}")

    database, frontend, answers, rows = json.loads(output)
    assert Path(database).is_relative_to(host) and Path(frontend).is_relative_to(plugins)
    assert answers == [{"data": data} for data in ANSWERS.values()]
    assert rows == [[7, 1, 5]]
