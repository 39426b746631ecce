"""From the annotations of a function to the types of its field. What GraphQL cannot honour is refused here, when the
function is registered, and not by a request."""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import re
import types
import typing
from collections.abc import Iterable, Mapping, Sequence
from enum import Enum, Flag
from functools import cache, reduce
from operator import or_
from typing import Annotated, Any, Literal, get_args, get_origin
from uuid import UUID

from pydantic import AfterValidator, AwareDatetime, BaseModel, Field, JsonValue, NaiveDatetime, RootModel
from pydantic.fields import FieldInfo
from pydantic_core import PydanticUndefined

from phantomdb.frontends.graphql.python.rows import RowOf, qualified
from phantomdb.frontends.graphql.python.types import (
    Checked,
    Enumerated,
    ListOf,
    Member,
    Nothing,
    Nullable,
    Omittable,
    PythonType,
    Record,
    Scalar,
    parts_of,
)
from phantomdb.frontends.graphql.python.unions import OneOf
from phantomdb.frontends.graphql.schema.names import field_name, type_name
from phantomdb.query import values as v
from phantomdb.query.errors import InvalidDefinition
from phantomdb.query.python_functions.annotations import type_named
from phantomdb.query.python_functions.results import as_timedeltas
from phantomdb.query.python_functions.special_types import plain_annotation
from phantomdb.query.python_functions.unset import UNSET, Unset
from phantomdb.query.python_functions.validation import (
    Validator,
    field_of,
    fields_of,
    hints_of,
    is_model,
)
from phantomdb.query.result.table_rows import TableRow
from phantomdb.query.values import Type

_ANY = Any, object, JsonValue
_SCALARS: list[tuple[object, Type]] = [
    *((class_, v.JSON) for class_ in (dict, *_ANY)),
    (int, v.INT),
    (datetime.datetime, v.TIMESTAMPTZ),
    (datetime.timedelta, v.INTERVAL),
    (UUID, v.UUID_TYPE),
    *v.TYPES_BY_CLASS.items(),
]
_LISTS = list, set, frozenset, collections.abc.Sequence
_ENUM_VALUE = re.compile(r"(?!__|(?:true|false|null)\Z)[A-Za-z_][A-Za-z0-9_]*")
_INPUT = "Input"
_USE_OF_UNSET = "Unset is for an argument or a field of an input, in the form `name: str | None | Unset = UNSET`"


def _local(time: datetime.time) -> datetime.time:
    if time.tzinfo is not None:
        raise ValueError("Input should not have timezone info")
    return time


# What a scalar of GraphQL holds, where that is less than its class in Python does.
_BOUNDS: dict[Type, object] = {
    **{
        type_: Annotated[int, Field(ge=-(1 << bits - 1), lt=1 << bits - 1)]
        for type_, bits in ((v.SMALLINT, 16), (v.INT, 32), (v.BIGINT, 64))
    },
    v.DATE: datetime.date,
    v.TIME: Annotated[datetime.time, AfterValidator(_local)],
    v.TIMESTAMP: NaiveDatetime,
    v.TIMESTAMPTZ: AwareDatetime,
}


@cache
def _bounds_of(type_: Type) -> Validator | None:
    bounds: Any = _BOUNDS.get(type_.innermost)
    if bounds is None:
        return None
    return Validator(field_of(bounds if type_.element is None else list[bounds | None]), str(type_))


class _Timedelta(Scalar):
    def read(self, value: object) -> object:
        return as_timedeltas(value)


class Annotations:
    """Reads those of one function."""

    def __init__(self) -> None:
        self._records: dict[tuple[type, bool], Record] = {}

    def result(self, hint: object, where: str, *, may_be_unfinished: bool) -> Checked:
        """`may_be_unfinished`: a decorator hides an `async def` or a generator. Then all but None, such as a future,
        tells that its body has not run; otherwise a function without a result may return what it likes."""
        if hint is types.NoneType:
            return Checked(Nothing(), Validator(field_of(hint), where) if may_be_unfinished else None, where)
        type_ = self.type_of(hint, where, is_input=False)
        return Checked(type_, Validator(field_of(hint), where), where)

    def member(self, name: str, field: FieldInfo, where: str, *, is_input: bool) -> Member:
        if is_input and field.default is UNSET and Unset in (arguments := get_args(field.annotation)):
            hint: object = reduce(or_, [part for part in arguments if part is not Unset])
            hint = Annotated[hint, *field.metadata] if field.metadata else hint
            return Member(name, Omittable(self.type_of(hint, where, is_input=True)), True, field.description)
        if field.default is UNSET:
            raise InvalidDefinition(f"{where}: {_USE_OF_UNSET}")
        type_ = self.type_of(field.rebuild_annotation(), where, is_input=is_input)
        return Member(name, type_, not field.is_required(), field.description)

    def type_of(self, hint: object, where: str, *, is_input: bool) -> PythonType:
        """Raises InvalidDefinition, which says `where` the annotation is."""
        origin, arguments = get_origin(hint), get_args(hint)
        others = [part for part in arguments if part is not types.NoneType]
        if origin is Annotated:
            return self._annotated(arguments[0], arguments[1:], where, is_input)
        if hint is Unset or Unset in others:
            raise InvalidDefinition(f"{where}: {_USE_OF_UNSET}")
        if origin in (typing.Union, types.UnionType) and len(others) == 1:
            return Nullable(self.type_of(others[0], where, is_input=is_input))
        if origin in (typing.Union, types.UnionType):
            union = self._union(hint, others, where, is_input)
            return Nullable(union) if types.NoneType in arguments else union
        if (origin in _LISTS and arguments) or (origin is tuple and arguments[1:] == (...,)):
            return ListOf(self.type_of(arguments[0], where, is_input=is_input), origin)
        if origin is Literal:
            return self._literal(hint, arguments, where, is_input)
        if isinstance(hint, typing.NewType):
            return self.type_of(hint.__supertype__, where, is_input=is_input)
        if isinstance(hint, type) and issubclass(hint, Enum):
            return _enumerated(hint, where)
        if isinstance(hint, type) and issubclass(hint, TableRow) and hasattr(hint, "__table__"):
            return _row(hint.__table__, hint, where, is_input)
        if isinstance(hint, type) and issubclass(hint, RootModel):
            raise InvalidDefinition(f"{where}: a RootModel has no fields for GraphQL; write its type with Annotated")
        if isinstance(hint, type) and (issubclass(hint, BaseModel) or dataclasses.is_dataclass(hint)):
            return self._record(hint, is_input)
        if origin is Mapping:
            raise InvalidDefinition(f'{where}: a row names its table, as in Annotated[Row, "issue"]; JSON is a dict')
        if (type_ := next((type_ for class_, type_ in _SCALARS if class_ is (origin or hint)), None)) is not None:
            scalar = (_Timedelta if hint is datetime.timedelta else Scalar)(type_, _bounds_of(type_))
            return Nullable(scalar) if hint in _ANY else scalar
        if (plain := plain_annotation(hint)) is not None:
            return self.type_of(plain, where, is_input=is_input)
        raise InvalidDefinition(
            f"{where} needs an annotation that GraphQL has a type for, such as int, str, list[float], an Enum, a model "
            f"or a dataclass{'' if hint is None else f', not {hint!r}'}"
        )

    def _annotated(self, hint: object, notes: Iterable[object], where: str, is_input: bool) -> PythonType:
        """Annotated[Row, "issue"] names a table, and Annotated[int, "bigint"] a type of SQL."""
        texts = [note for note in notes if isinstance(note, str)]
        if get_origin(hint) is Mapping and texts:
            return _row(texts[0], None, where, is_input)
        type_, named = self.type_of(hint, where, is_input=is_input), next(filter(None, map(type_named, texts)), None)
        if named is None:
            return type_
        scalar = (_Timedelta if hint is datetime.timedelta else Scalar)(named, _bounds_of(named))
        return Nullable(scalar) if type_.is_nullable else scalar

    def _literal(self, hint: object, allowed: Sequence[object], where: str, is_input: bool) -> PythonType:
        """Texts that are names become an enum, which is called after the place of the annotation."""
        values = [value for value in allowed if value is not None]
        if len(classes := set(map(type, values))) != 1:
            raise InvalidDefinition(f"{where}: the values of a Literal must have one class")
        if classes == {str} and all(_ENUM_VALUE.fullmatch(str(value)) for value in values):
            type_: PythonType = Enumerated(hint, type_name(where), {str(value): value for value in values})
        else:
            type_ = self.type_of(classes.pop(), where, is_input=is_input)
        return Nullable(type_) if None in allowed else type_

    def _union(self, hint: object, parts: Sequence[object], where: str, is_input: bool) -> OneOf:
        """It is called after the place of the annotation, so that a further member leaves its name as it is."""
        if is_input:
            raise InvalidDefinition(f"{where}: GraphQL has no unions in inputs; take a model with a field for each")
        members: dict[type, PythonType] = {}
        for part in parts:
            if not isinstance(member := self.type_of(part, where, is_input=False), Record | RowOf):
                raise InvalidDefinition(f"{where}: a union of GraphQL holds rows, models and dataclasses, not {part!r}")
            members[member.class_ or Mapping] = member
        tables = [qualified(one.table) for one in members.values() if isinstance(one, RowOf)]
        if len(members) < len(parts) or len(set(tables)) < len(tables):
            raise InvalidDefinition(
                f"{where}: each member of a union needs a class and a table of its own; see `phantomdb types`"
            )
        return OneOf(hint, type_name(re.sub(": return$", " result", where)), members)

    def _record(self, class_: type, is_input: bool) -> Record:
        if (known := self._records.get((class_, is_input))) is not None:
            return known
        name = type_name(class_.__name__)
        name += _INPUT if is_input and not name.endswith(_INPUT) else ""
        new = self._records[class_, is_input] = Record(class_, name, is_input=is_input)
        for attribute, field in (_inputs_of(class_) if is_input else _results_of(class_)).items():
            where = f"{class_.__name__}: {attribute}"
            alias = field.validation_alias if is_input else field.serialization_alias
            shown = alias if isinstance(alias, str) else attribute
            takes_alias = is_input and _config_of(class_).get("validate_by_alias", True)
            member = self.member(shown if takes_alias else attribute, field, where, is_input=is_input)
            for part in parts_of([member.type]) if _config_of(class_).get("strict") else ():
                if isinstance(part, ListOf):
                    part.is_strict = True
            add_member(new.members, shown, member, class_.__name__)
            if not is_input and not is_model(class_):
                new.attributes[attribute] = Checked(member.type, Validator(field, where), where)
        if not new.members:
            raise InvalidDefinition(f"{class_.__name__} needs a field: GraphQL has no empty types")
        return new


def _row(table: str, class_: type[TableRow] | None, where: str, is_input: bool) -> RowOf:
    if is_input:
        raise InvalidDefinition(f"{where}: a row can only be returned; take its key, or a dataclass")
    return RowOf(table, class_)


def _config_of(class_: type) -> Mapping[str, object]:
    return getattr(class_, "model_config", None) or getattr(class_, "__pydantic_config__", {})


def _inputs_of(class_: type) -> dict[str, FieldInfo]:
    return {name: field for name, field in fields_of(class_).items() if field.init is not False}


def _results_of(class_: Any) -> dict[str, FieldInfo]:
    """The fields that pydantic would serialize."""
    fields = {name: field for name, field in fields_of(class_).items() if not field.init_var and not field.exclude}
    for name, one in class_.__pydantic_decorators__.computed_fields.items() if is_model(class_) else ():
        declared = one.info.return_type
        hint = hints_of(one.func, name).get("return") if declared is PydanticUndefined else declared
        fields[name] = field_of(hint, Field(serialization_alias=one.info.alias, description=one.info.description))
    return fields


def add_member(members: dict[str, Member], name: str, member: Member, owner: str) -> str:
    """Returns its name in GraphQL. Raises InvalidDefinition if another member has that."""
    if (other := members.setdefault(field_name(name), member)) is not member:
        raise InvalidDefinition(f"{owner}: {other.name} and {member.name} have one name in GraphQL; rename one")
    return field_name(name)


def _enumerated(class_: type[Enum], where: str) -> Enumerated:
    new = Enumerated(class_, type_name(class_.__name__), {member.name: member for member in class_})
    if issubclass(class_, Flag) or not new.members or not all(map(_ENUM_VALUE.fullmatch, new.members)):
        raise InvalidDefinition(
            f"{where}: {class_.__name__} must be an Enum, and no Flag, with members whose names GraphQL allows"
        )
    return new
