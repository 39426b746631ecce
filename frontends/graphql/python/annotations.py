"""From the annotations of a function to the types of its field. What GraphQL cannot honour is refused here, when the
function is registered, and not by a request."""

from __future__ import annotations

import dataclasses
import datetime
import re
import types
import typing
from collections.abc import Iterable, Mapping
from enum import Enum, Flag
from typing import Annotated, Any, get_args, get_origin
from uuid import UUID

from phantomdb.core.errors.statements import InvalidDefinition
from phantomdb.core.python_functions.annotations import type_named
from phantomdb.core.values import INT, INTERVAL, JSON, TIMESTAMPTZ, TYPES_BY_CLASS, UUID_TYPE, Type
from phantomdb.frontends.graphql.python.rows import TableRow
from phantomdb.frontends.graphql.python.types import (
    Dataclass,
    Enumerated,
    ListOf,
    Member,
    Named,
    Nothing,
    Nullable,
    PythonType,
    Scalar,
    parts_of,
)
from phantomdb.frontends.graphql.schema.names import field_name, type_name

_ANY = Any, object
_SCALARS: dict[object, Type] = {
    **TYPES_BY_CLASS,  # type: ignore[dict-item]
    **dict.fromkeys((dict, *_ANY), JSON),
    int: INT,
    datetime.datetime: TIMESTAMPTZ,
    datetime.timedelta: INTERVAL,
    UUID: UUID_TYPE,
}
_ENUM_VALUE = re.compile(r"(?!__|(?:true|false|null)\Z)[A-Za-z_][A-Za-z0-9_]*")
_INPUT = "Input"


def hints_of(target: object, name: str) -> dict[str, object]:
    """The annotations of a function or class. May raise InvalidDefinition."""
    try:
        return typing.get_type_hints(target, include_extras=True)
    except (NameError, AttributeError, SyntaxError, TypeError) as error:
        raise InvalidDefinition(
            f"the annotations of {name} cannot be read: {error}; define their classes first, at the top of a module"
        ) from None


class Annotations:
    """Reads those of one function."""

    def __init__(self) -> None:
        self._dataclasses: dict[tuple[type, bool], Dataclass] = {}

    def result(self, hint: object, where: str) -> PythonType:
        return Nothing() if hint is types.NoneType else self.type_of(hint, where, is_input=False)

    def type_of(self, hint: object, where: str, *, is_input: bool) -> PythonType:
        """Raises InvalidDefinition, which says `where` the annotation is."""
        origin, arguments = get_origin(hint), get_args(hint)
        others = [part for part in arguments if part is not types.NoneType]
        if origin is Annotated:
            return self._annotated(arguments[0], arguments[1:], where, is_input)
        if origin in (typing.Union, types.UnionType) and len(others) == 1:
            return Nullable(self.type_of(others[0], where, is_input=is_input))
        if origin is list and arguments:
            element = self.type_of(arguments[0], where, is_input=is_input)
            return ListOf(element, skips_missing=isinstance(element, TableRow))
        if isinstance(hint, typing.NewType):
            return self.type_of(hint.__supertype__, where, is_input=is_input)
        if isinstance(hint, type) and issubclass(hint, Enum):
            return _enumerated(hint, where)
        if isinstance(hint, type) and dataclasses.is_dataclass(hint):
            return self._dataclass(hint, is_input)
        if origin is Mapping:
            raise InvalidDefinition(f'{where}: a row names its table, as in Annotated[Row, "issue"]; JSON is a dict')
        if (class_ := next((one for one in _SCALARS if one is (origin or hint)), None)) is None:
            raise InvalidDefinition(
                f"{where} needs an annotation that GraphQL has a type for, such as int, str, list[float], an Enum or a "
                f"dataclass{'' if hint is None else f', not {hint!r}'}"
            )
        scalar = Scalar(_SCALARS[class_], class_ if isinstance(class_, type) else None)
        return Nullable(scalar) if class_ in _ANY else scalar

    def _annotated(self, hint: object, notes: Iterable[object], where: str, is_input: bool) -> PythonType:
        """Annotated[Row, "issue"] names a table, and Annotated[int, "bigint"] a type of SQL."""
        texts = [note for note in notes if isinstance(note, str)]
        if get_origin(hint) is Mapping and texts:
            if is_input:
                raise InvalidDefinition(f"{where}: a row can only be returned; take its key, or a dataclass")
            return TableRow(texts[0])
        type_, named = self.type_of(hint, where, is_input=is_input), next(filter(None, map(type_named, texts)), None)
        if named is None:
            return type_
        return Nullable(Scalar(named)) if type_.is_nullable else Scalar(named)

    def _dataclass(self, class_: type, is_input: bool) -> Dataclass:
        if (known := self._dataclasses.get((class_, is_input))) is not None:
            return known
        name = type_name(class_.__name__)
        name += _INPUT if is_input and not name.endswith(_INPUT) else ""
        new = self._dataclasses[class_, is_input] = Dataclass(class_, name, is_input=is_input)
        hints = hints_of(class_, class_.__name__)
        if is_input and any(isinstance(hint, dataclasses.InitVar) for hint in hints.values()):
            raise InvalidDefinition(f"{class_.__name__} cannot be an input with an InitVar: make that a field")
        for field in dataclasses.fields(class_):
            if field.init or not is_input:
                has_default = not (field.default is field.default_factory is dataclasses.MISSING)
                type_ = self.type_of(hints[field.name], f"{class_.__name__}: {field.name}", is_input=is_input)
                add_member(new.members, Member(field.name, type_, has_default), class_.__name__)
        if not new.members:
            raise InvalidDefinition(f"{class_.__name__} needs a field: GraphQL has no empty types")
        return new


def add_member(members: dict[str, Member], member: Member, owner: str) -> None:
    """Raises InvalidDefinition if two names in Python are the same in GraphQL."""
    if (other := members.setdefault(field_name(member.name), member)) is not member:
        raise InvalidDefinition(f"{owner}: {other.name} and {member.name} have one name in GraphQL; rename one")


def _enumerated(class_: type[Enum], where: str) -> Enumerated:
    new = Enumerated(class_, type_name(class_.__name__))
    if issubclass(class_, Flag) or not new.members or not all(map(_ENUM_VALUE.fullmatch, new.members)):
        raise InvalidDefinition(
            f"{where}: {class_.__name__} must be an Enum, and no Flag, with members whose names GraphQL allows"
        )
    return new


def require_distinct_names(types_: Iterable[PythonType]) -> None:
    """Raises InvalidDefinition if two types would have one name."""
    seen: dict[str, tuple[type, bool]] = {}
    for type_ in parts_of(types_):
        if isinstance(type_, Named):
            meaning = type_.class_, isinstance(type_, Dataclass) and type_.is_input
            if seen.setdefault(type_.name, meaning) != meaning:
                raise InvalidDefinition(f"two types would be called {type_.name} in GraphQL; rename one of the classes")
