"""Plug-in discovery by entry points: a group and a name stand for "module:attribute".

Other packages declare theirs in their metadata. Those that come with PhantomDB are declared in the same form in
BUNDLED, which is read first, because importlib.metadata takes as long to load as a frontend. A bundled plug-in whose
module is missing counts as not installed, and another package may then provide its name.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import TYPE_CHECKING, Any

from phantomdb.query import BUNDLED
from phantomdb.query.errors import FeatureNotSupported

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint


def names(group: str) -> list[str]:
    """The names of all installed plug-ins of a group."""
    bundled = [name for name, value in BUNDLED.get(group, {}).items() if _exists(value.partition(":")[0])]
    return sorted({*bundled, *(entry.name for entry in _of_other_packages(group))})


def load(group: str, name: str, make: Callable[[Any], object] = lambda loaded: loaded) -> Any:
    """What `make` returns for the object that an entry point names; None if no such plug-in is installed. Raises
    FeatureNotSupported if the plug-in is broken, or needs another that is not installed."""
    if value := BUNDLED.get(group, {}).get(name):
        module, _, attribute = value.partition(":")
        try:
            loaded = import_module(module)
        except ModuleNotFoundError as error:
            if _exists(module):
                raise _broken(name, module.partition(".")[0], error) from error
        else:
            return make(getattr(loaded, attribute) if attribute else loaded)
    for entry in _of_other_packages(group):
        if entry.name != name:
            continue
        try:
            return make(entry.load())
        except Exception as error:
            raise _broken(name, entry.value if entry.dist is None else entry.dist.name, error) from error
    return None


def _exists(module: str) -> bool:
    from importlib.util import find_spec

    try:
        return find_spec(module) is not None
    except ModuleNotFoundError:  # a package above it
        return False


def _of_other_packages(group: str) -> list[EntryPoint]:
    """Without those that repeat a bundled one: metadata outlives a folder that is deleted."""
    from importlib import metadata

    bundled = BUNDLED.get(group, {})
    return [one for one in metadata.entry_points(group=group) if bundled.get(one.name) != one.value]


def _broken(name: str, package: str, error: Exception) -> FeatureNotSupported:
    return FeatureNotSupported(
        f'the plug-in "{name}" of the package {package} cannot be loaded '
        f"({type(error).__name__}: {error}); repair or uninstall that package"
    )
