"""What our records need beyond msgspec.Struct.

    class Bound(Struct, frozen=True):            a record; msgspec.structs.replace makes a changed copy
    class Table(PublicStruct, frozen=True):      one that programs get to see

Records are structs rather than dataclasses because the standard library compiles the methods of each class: for the two
hundred classes of plans and catalog, that would be most of a process's time before its first statement.
"""

from __future__ import annotations

import dataclasses
from functools import cache
from typing import Any

from msgspec import NODEFAULT, Struct
from msgspec.structs import astuple, fields


@cache
def _as_dataclass(kind: type[Struct]) -> type:
    """A dataclass with the same fields."""

    def declared(default: object, factory: Any) -> Any:
        if factory is not NODEFAULT:
            return dataclasses.field(default_factory=factory)
        return dataclasses.field() if default is NODEFAULT else dataclasses.field(default=default)

    items = [(item.name, item.type, declared(item.default, item.default_factory)) for item in fields(kind)]
    return dataclasses.make_dataclass(kind.__name__, items, frozen=True)


class _FromDataclass:
    """An attribute that is read from the equivalent dataclass, which is created when somebody first asks."""

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type[Struct]) -> Any:
        return getattr(_as_dataclass(owner), self._name)


class PublicStruct(Struct, frozen=True):
    """A struct that dataclasses.replace(), fields() and asdict() accept too, as programs expect of it. The types of
    its fields must be imported at run time."""

    __dataclass_fields__ = _FromDataclass()
    __dataclass_params__ = _FromDataclass()


class IgnoresLastField:
    """A base, before Struct, for a struct whose last field only describes it: equality and hash leave that out."""

    __slots__ = ()
    _COMPARED = slice(-1)

    def __eq__(self: Any, other: Any) -> bool:
        if other.__class__ is not self.__class__:
            return NotImplemented
        return self is other or astuple(self)[self._COMPARED] == astuple(other)[self._COMPARED]

    __ne__ = object.__ne__  # the negation of __eq__; Struct's own would compare all fields

    def __hash__(self: Any) -> int:
        return hash(astuple(self)[self._COMPARED])


class IgnoresCommentAndOwner(IgnoresLastField):
    """Leaves the comment and the owner out of equality, for a catalog object that ends with these two fields and of
    which types contain copies."""

    __slots__ = ()
    _COMPARED = slice(-2)
