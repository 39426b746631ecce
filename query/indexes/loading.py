"""Loads the modules that register index methods and operator classes, when an index first needs them.

Another package calls register_index_method() or register_operator_class() before it opens a database, or in a module
that it names as an entry point of the group `phantomdb.indexes`.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module

from phantomdb.query.support.library_contents import declared

GROUP = "phantomdb.indexes"

# By the name of a built-in method, the modules under phantomdb.query that register it and its operator classes.
_OWN = {
    "collated": ("indexes.collated",),
    "intervals": ("indexes.intervals.method",),
    "inverted": ("indexes.inverted.values", "indexes.inverted.json"),
}
_OF_LIBRARY = declared("INDEX_METHODS")
BUILT_IN: dict[str, tuple[str, ...]] = {
    name: (*_OWN.get(name, ()), *_OF_LIBRARY.get(name, ())) for name in sorted({*_OWN, *_OF_LIBRARY})
}


@cache
def load_built_in(structure: str) -> None:
    for module in BUILT_IN.get(structure, ()):
        import_module(f"phantomdb.query.{module}")


@cache
def load_installed() -> None:
    from importlib import metadata  # it takes long to load

    for entry in metadata.entry_points(group=GROUP):
        entry.load()
