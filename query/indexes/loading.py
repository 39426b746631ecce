"""Loads the modules that register index methods and operator classes, when an index first needs them.

Another package calls register_index_method() or register_operator_class() before it opens a database, or in a module
that it names as an entry point of the group `phantomdb.indexes`.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module

GROUP = "phantomdb.indexes"

# By the name of a built-in method, the modules under phantomdb.query that register it and its operator classes.
BUILT_IN: dict[str, tuple[str, ...]] = {
    "bm25": ("indexes.text.bm25",),
    "collated": ("indexes.collated",),
    "document_texts": ("indexes.text.documents",),
    "document_vectors": ("indexes.vectors.documents",),
    "intervals": ("indexes.intervals.method", "indexes.interval_classes"),
    "inverted": (
        "indexes.inverted.values",
        "indexes.inverted.json",
        "indexes.inverted.trigrams",
        "indexes.inverted.hstore",
        "indexes.inverted.ltree",
    ),
    "text": ("indexes.text.method",),
    "vectors": ("indexes.vectors.method",),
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
