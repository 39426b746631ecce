"""The interface for plug-ins: what a frontend, a type, a function or an index method of another package needs.

    from phantomdb.plugin import Builder, plan

The names stand in plugin.pyi, which serves type checkers and this module alike, as in Scientific Python's SPEC 1. Each
is loaded when it is first asked for, so a frontend pays only for what it imports. docs/reference/plugin.md lists them
and describes those that stay; docs/internals/plans-and-indexes.md describes some that may change in any release.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator


def _published() -> Iterator[tuple[str, tuple[str, str]]]:
    """Yields each name, with its module and its name there."""
    with open(f"{os.path.splitext(__file__)[0]}.pyi", encoding="utf-8") as stub:
        imports = stub.read().partition("\n__all__")[0]
    for statement in imports.split("\nfrom ")[1:]:
        module, _, names = statement.partition(" import ")
        for words in filter(None, map(str.split, names.strip("()\n").split(","))):
            yield words[-1], (module, words[0])


_HOMES = dict(_published())
__all__ = list(_HOMES)


def __getattr__(name: str) -> object:
    if name not in _HOMES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    module, original = _HOMES[name]
    __import__(module, fromlist=[original])  # the name may be that of a submodule
    value = globals()[name] = getattr(sys.modules[module], original)
    return value


def __dir__() -> list[str]:
    return __all__
