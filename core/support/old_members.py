"""Keeps the members that a class had in an earlier release, after they have moved or got another name."""

from __future__ import annotations

from collections.abc import Callable
from operator import attrgetter
from typing import TypeVar

Class = TypeVar("Class", bound=type)


def old_members(**paths: str) -> Callable[[Class], Class]:
    """Returns a class decorator that adds each old name as a property, which leads to a path such as "identity.user".

    Type checkers do not see these properties, so PhantomDB's own code cannot use them.
    """

    def decorate(class_: Class) -> Class:
        for name, path in paths.items():
            setattr(class_, name, _forwarding(path))
        return class_

    return decorate


def _forwarding(path: str) -> property:
    owner, _, name = path.rpartition(".")

    def assign(instance: object, value: object) -> None:
        setattr(attrgetter(owner)(instance) if owner else instance, name, value)

    return property(attrgetter(path), assign, doc=f"The earlier name of `{path}`.")
