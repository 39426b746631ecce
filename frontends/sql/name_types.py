"""regclass and its like: the name of an object of the catalog, which converts to and from the object's oid.

The function that has the name of the type looks the object up: frontends/sql/functions/object_names.py.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Any

from phantomdb.core._ext.codec import unchanged
from phantomdb.query.basic_types.numbers import Oid
from phantomdb.query.functions.registry import resolve
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.index import STORED_NAMES
from phantomdb.query.types.registry import register
from phantomdb.query.values import BIGINT, TEXT

_BINARY = struct.Struct(">I")
_OF_SAME_OBJECTS = ({"regproc", "regprocedure"}, {"regoper", "regoperator"})


class _ObjectName(DataType):
    category, size = "N", 4
    names_object = True

    def _function(self, argument: Type) -> Callable[[object], Any]:
        return resolve(self.name, [argument]).overload.python

    def oid_of(self, name: str) -> int:
        number: int = self._function(TEXT)(name)
        return number

    def name_of(self, number: int) -> str:
        name: str = self._function(BIGINT)(number)
        return name

    def parse(self, text: str) -> str:
        """The name as it is: inside an array or a row it has been looked up already."""
        return text

    def send(self, value: str, encoding: str) -> bytes:
        return _BINARY.pack(self.oid_of(value) & 0xFFFFFFFF)

    def receive(self, data: bytes, encoding: str) -> str:
        return self.name_of(*_BINARY.unpack(data))

    def cast_from(self, source: Type) -> Cast | None:
        if source.is_text:
            return Cast(Context.EXPLICIT, lambda text: self.name_of(self.oid_of(text)), is_immutable=False)
        if _holds_oids(source):
            return Cast(Context.ASSIGNMENT, self.name_of, is_immutable=False)
        other = source.data_type
        if isinstance(other, _ObjectName) and {self.name, other.name} in _OF_SAME_OBJECTS:
            return Cast(Context.IMPLICIT, lambda text: self.name_of(other.oid_of(text)), is_immutable=False)
        return None

    def cast_to(self, target: Type) -> Cast | None:
        if target.is_text:
            return Cast(Context.ASSIGNMENT, unchanged, is_immutable=False)
        return Cast(Context.IMPLICIT, self.oid_of, is_immutable=False) if _holds_oids(target) else None


def _holds_oids(type_: Type) -> bool:
    return type_.kind is Kind.INT and type_.is_primitive and type_.bits > 16


@register
class Regproc(_ObjectName):
    name, oid, array_oid = "regproc", 24, 1008


@register
class Regprocedure(_ObjectName):
    name, oid, array_oid = "regprocedure", 2202, 2207


@register
class Regclass(_ObjectName):
    name, oid, array_oid = "regclass", 2205, 2210


@register
class Regtype(_ObjectName):
    name, oid, array_oid = "regtype", 2206, 2211


class TypeName(Regtype):
    """The result of pg_typeof(). Clients get a regtype, and statements a text, since not every type has an oid."""

    name = "typeof"
    names_object = False

    def _function(self, argument: Type) -> Callable[[object], Any]:
        return resolve(Regtype.name, [argument]).overload.python


class StoredName(Oid):
    """The type of a column that is declared as regclass or its like: see query/plans/members.py."""

    @property
    def _declared(self) -> _ObjectName:
        declared = Type(Kind.TEXT, name=STORED_NAMES[self.type.name]).data_type
        assert isinstance(declared, _ObjectName)
        return declared

    @property
    def oids(self) -> tuple[int, int]:
        return self._declared.oid, Oid.array_oid

    def narrow(self, value: int | str, source: Type) -> int:
        return self._declared.oid_of(value) if isinstance(value, str) else super().narrow(value, source)


@register
class Regnamespace(_ObjectName):
    name, oid, array_oid = "regnamespace", 4089, 4090


@register
class Regrole(_ObjectName):
    name, oid, array_oid = "regrole", 4096, 4097


@register
class Regoper(_ObjectName):
    name, oid, array_oid = "regoper", 2203, 2208


@register
class Regoperator(_ObjectName):
    name, oid, array_oid = "regoperator", 2204, 2209


@register
class Regcollation(_ObjectName):
    name, oid, array_oid = "regcollation", 4191, 4192


# The service "types", by which the registry finds these.
TYPES: dict[str, type[DataType]] = {
    **{definition.name: definition for definition in _ObjectName.__subclasses__()},
    TypeName.name: TypeName,
    **dict.fromkeys(STORED_NAMES, StoredName),
}
