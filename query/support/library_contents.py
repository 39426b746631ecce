"""The library as a plug-in: the one table by which it declares its contents, and which may be absent.

The table only names modules (query/library/contents.py), so that each is loaded when a statement first needs it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Any

from phantomdb.query.errors import FeatureNotSupported

CONTENTS = "phantomdb.query.library.contents"


@cache
def _contents() -> ModuleType | None:
    try:
        return import_module(CONTENTS)
    except ModuleNotFoundError as error:
        if error.name not in (CONTENTS, CONTENTS.rpartition(".")[0]):  # the library is there, but damaged
            raise
        return None


def has_library() -> bool:
    return _contents() is not None


def require_library(feature: str) -> None:
    """Raises FeatureNotSupported, with the name of the feature, if there is no library."""
    if _contents() is None:
        raise FeatureNotSupported(f"{feature} needs the library phantomdb.query.library, which is not installed")


def declared(section: str) -> Mapping[str, Any]:
    """One section of the table; empty if there is no library."""
    return {} if (contents := _contents()) is None else getattr(contents, section)


@cache
def service(name: str) -> Callable[..., Any]:
    """The function that the library declares under this name. Raises FeatureNotSupported if there is no library."""
    require_library(name)
    module, attribute = declared("SERVICES")[name]
    function: Callable[..., Any] = getattr(import_module(f"phantomdb.query.{module}"), attribute)
    return function
