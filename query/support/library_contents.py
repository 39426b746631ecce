"""The library as a plug-in: the service "library" declares its contents, and may be absent.

Its tables only name modules (query/library/__init__.py), so that each is loaded when a statement first needs it.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Any

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.support import entry_points


@cache
def _contents() -> ModuleType | None:
    library: ModuleType | None = entry_points.load("phantomdb.services", "library")
    return library


def has_library() -> bool:
    return _contents() is not None


def require_library(feature: str) -> None:
    """Raises FeatureNotSupported, with the name of the feature, if there is no library."""
    if _contents() is None:
        raise FeatureNotSupported(f"{feature} needs the library phantomdb.query.library, which is not installed")


def declared(table: str) -> Mapping[str, Any]:
    """One of its tables; empty if there is no library."""
    return {} if (contents := _contents()) is None else getattr(contents, table)


def service(name: str) -> object:
    """The function or value that the library declares under this name; the caller states its type. Raises
    FeatureNotSupported if there is no library."""
    return getattr(*_place_of(name))


@cache
def _place_of(name: str) -> tuple[ModuleType, str]:
    require_library(name)
    module, attribute = declared("SERVICES")[name]
    return import_module(f"phantomdb.query.{module}"), attribute
