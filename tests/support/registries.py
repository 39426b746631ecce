"""Keeps the data types and functions that a test registers from the tests that follow it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from phantomdb.frontends.sql.system import types as type_rows
from phantomdb.query.functions import registry as functions
from phantomdb.query.functions.registry import FOR_OWN_TYPES, NAMES
from phantomdb.query.types import registry as types


@contextmanager
def without_traces() -> Iterator[None]:
    before = set(functions._OVERLOADS)
    try:
        yield
    finally:
        tables: tuple[dict[Any, types.Definition], ...] = (types._BY_NAME, types._BY_OID, types._BY_CLASS)
        for table in tables:
            for key in [key for key, each in table.items() if not each.__module__.startswith("phantomdb.")]:
                del table[key]
        type_rows._ROWS.clear()
        for name in functions._OVERLOADS.keys() - before.union(
            *NAMES.values(), *FOR_OWN_TYPES.values(), functions._provided()
        ):
            del functions._OVERLOADS[name]
            functions._UNSORTED.discard(name)
