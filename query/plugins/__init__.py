"""Frontends by name: languages over the same rows (SQL, documents, GraphQL), each in a package that core does not know.

    entry point group phantomdb.frontends       sql = phantomdb.frontends.sql.frontend:SqlFrontend

A frontend is a class with a `name` and the interfaces it offers: `session` for programs, `routes` for the HTTP server,
`connect` for its own protocol on its own port. Installing a package with such an entry point adds a frontend.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, Any

from phantomdb.query.errors import FeatureNotSupported

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

GROUP = "phantomdb.frontends"


def installed() -> list[str]:
    """The names of all installed frontends."""
    from importlib import metadata  # it takes as long to load as a frontend

    return sorted({entry.name for entry in metadata.entry_points(group=GROUP)})


@contextmanager
def loading(entry: EntryPoint) -> Iterator[None]:
    """Turns any error of another package's code into FeatureNotSupported, which names that package."""
    try:
        yield
    except Exception as error:
        package = entry.value if entry.dist is None else entry.dist.name
        raise FeatureNotSupported(
            f'the plug-in "{entry.name}" of the package {package} cannot be loaded '
            f"({type(error).__name__}: {error}); repair or uninstall that package"
        ) from error


@cache
def frontend(name: str) -> Any:
    """A Frontend (interfaces.py). Raises FeatureNotSupported if none of this name is installed, or it is broken."""
    # Our own frontends are found by module name, because reading the entry points of all packages takes longer than
    # loading one. The import is dynamic because core is a lower layer and may not import them.
    package = f"phantomdb.frontends.{name}"
    try:
        module = import_module(f"{package}.frontend")
    except ModuleNotFoundError as error:
        if error.name not in (package, f"{package}.frontend"):
            raise
    else:
        return getattr(module, f"{name.capitalize()}Frontend")()
    from importlib import metadata

    for entry in metadata.entry_points(group=GROUP, name=name):
        with loading(entry):
            return entry.load()()
    raise FeatureNotSupported(f'no frontend "{name}" is installed') from None


def __getattr__(name: str) -> Any:
    """The interfaces of frontends may be imported from here, too. They are defined a layer above, with sessions."""
    if name not in ("Connection", "Frontend", "GraphqlResponse", "WireFrontend"):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module("phantomdb.query.plugins.interfaces"), name)
