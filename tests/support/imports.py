"""Contracts for import-linter that see every import: also those of Cython, of stubs, and by import_module().

The linter's own graph has only the statements of Python files. pyproject.toml names these contracts.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

from importlinter import Contract, ContractCheck, fields, output
from importlinter.contracts.forbidden import ForbiddenContract
from importlinter.contracts.layers import LayersContract

ROOT = Path(__file__).resolve().parents[2]
STATEMENT = re.compile(r"^[ \t]*(?:from (phantomdb[\w.]*) c?import (\([^)]*\)|.*)|c?import (phantomdb[\w.]*))", re.M)
DOCSTRING = re.compile(r'""".*?"""', re.S)
CALL = re.compile(r"""import_module\(\s*f?["'](phantomdb(?:\.\w+)+)""")


def named_in(text: str) -> Iterator[tuple[str, int]]:
    """The dotted names of ours that a source imports, each with the offset of its import."""
    yield from ((found[1], found.start()) for found in CALL.finditer(text))
    for found in STATEMENT.finditer(text):
        names = [f"{found[1]}.{name}" for name in re.findall(r"(\w+)(?: as \w+)?", found[2] or "")]
        yield from ((name, found.start()) for name in names or [found[1] or found[3]])


@cache
def sources() -> dict[Path, str]:
    """Each source file with its module. The files of an extension belong to the module of their folder."""
    package, found = ROOT / "phantomdb", {}
    for top in (package, *(link for link in package.iterdir() if link.is_symlink())):
        for path in top.rglob("*.p[yx]*"):
            if path.suffix in {".py", ".pyi", ".pyx", ".pxd"}:
                is_folder = path.stem == "__init__" or path.with_name("__init__.pyx").exists()
                found[path] = ".".join((path.parent if is_folder else path.with_suffix("")).relative_to(ROOT).parts)
    return found


@cache
def imports() -> list[tuple[Path, int, str]]:
    """Each import of a module of ours: its file, its line, and the module."""
    modules, found = set(sources().values()), []
    for path, own in sources().items():
        text = DOCSTRING.sub(lambda found: "\n" * found[0].count("\n"), path.read_text("utf-8"))
        for name, offset in named_in(text):
            while name not in modules:
                name = name.rpartition(".")[0]
            if name != own:
                found.append((path, text.count("\n", 0, offset) + 1, name))
    return found


def completed(graph):
    """The linter takes the import of an extension, which it does not know, for one of `phantomdb` itself."""
    for module in graph.find_modules_that_directly_import("phantomdb"):
        graph.remove_import(importer=module, imported="phantomdb")
    for module in sources().values():
        graph.add_module(module)
    for path, line, module in imports():
        if not graph.direct_import_exists(importer=sources()[path], imported=module):
            graph.add_import(importer=sources()[path], imported=module, line_number=line, line_contents=path.name)
    return graph


class Layers(LayersContract):
    def check(self, graph, verbose, **more):
        return super().check(completed(graph), verbose, **more)


class Forbidden(ForbiddenContract):
    def check(self, graph, verbose, **more):
        return super().check(completed(graph), verbose, **more)


class AcyclicRooms(Contract):
    """The children of each container form no cycle. `_ext.NAME` is the compiled half of the child NAME."""

    containers = fields.ListField(subfield=fields.StringField())

    def check(self, graph, verbose, **more):
        reasons = defaultdict(dict)
        for path, line, module in imports():
            here, there = self._room(sources()[path]), self._room(module)
            if here and there and here != there and path.suffix != ".pyi":
                reasons[here][there] = f"{path.relative_to(ROOT)}:{line} -> {module}"
        try:
            TopologicalSorter(reasons).prepare()
        except CycleError as error:
            rooms = error.args[1]
            return ContractCheck(False, {"cycle": [reasons[a][b] for b, a in zip(rooms, rooms[1:], strict=False)]})
        return ContractCheck(True)

    def _room(self, module: str) -> str | None:
        container = next((one for one in self.containers if module.startswith(f"{one}.")), None)
        if container is None:
            return None
        parts = module.removeprefix(f"{container}.").split(".")
        return f"{container}.{parts[1] if parts[0] == '_ext' and len(parts) > 1 else parts[0]}"

    def render_broken_contract(self, check):
        for reason in check.metadata["cycle"]:
            output.print_error(reason)
