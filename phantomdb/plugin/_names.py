"""Publishes names of other modules without loading these."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any


def publish(namespace: dict[str, Any], origins: dict[str, str]) -> tuple[list[str], Callable[[str], Any]]:
    """The `__all__` and `__getattr__` of the module with these globals. `origins`: by module, its names as an import
    statement lists them. They stay in the namespace as `_ORIGINS`, name -> (module, name there)."""
    found = namespace["_ORIGINS"] = {}
    for module, names in origins.items():
        for item in names.split(","):
            words = item.split()
            found[words[-1]] = module, words[0]

    def load(name: str) -> Any:
        if name not in found:
            raise AttributeError(f"module {namespace['__name__']!r} has no attribute {name!r}")
        module, original = found[name]
        value = namespace[name] = getattr(__import__(module, fromlist=[original]), original)
        return value

    namespace["__dir__"] = lambda: sorted({*namespace, *found})
    return list(found), load
