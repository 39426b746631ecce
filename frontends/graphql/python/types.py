"""The types of the arguments and results of fields in Python. Each knows three things:

graphql()    its type in a schema
read()       how an argument, as graphql-core has coerced it, becomes a Python value
output()     how a result is written, for the fields that a request selects
"""

from __future__ import annotations

import datetime
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from enum import Enum
from typing import Any, NamedTuple, cast

from graphql import (
    FieldNode,
    GraphQLBoolean,
    GraphQLEnumType,
    GraphQLError,
    GraphQLField,
    GraphQLInputField,
    GraphQLInputObjectType,
    GraphQLList,
    GraphQLNonNull,
    GraphQLNullableType,
    GraphQLObjectType,
)

from phantomdb.core._ext.wire import json_writer
from phantomdb.core._ext.wire.json_writer import ConstantShape, JsonShape, ListShape, ObjectShape, ValueShape
from phantomdb.core.values import Interval, Type
from phantomdb.core.values.parameters import bound_value
from phantomdb.frontends.graphql.planning.compiler import WHOLE_ROW, Compiler, Run
from phantomdb.frontends.graphql.schema.base import SchemaBase
from phantomdb.frontends.graphql.schema.scalars import OTHER_TYPE, loose_shape_of, output_type

NO_TABLE = 0  # the owner of fields and types that belong to no table
_MONTH_DAYS = 30


class Output(NamedTuple):
    """`prepare` turns a result into the value that `shape` writes. It gets the run only where rows are to be read."""

    prepare: Callable[[object, Run | None], object]
    shape: JsonShape


class PythonType(ABC):
    is_nullable = False

    @abstractmethod
    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType: ...

    def graphql(self, schema: SchemaBase, *, is_optional: bool = False) -> Any:
        """`is_optional`: it has a default, so a request may leave it out."""
        type_ = self.nullable_type(schema)
        return type_ if self.is_nullable or is_optional else GraphQLNonNull(type_)

    def read(self, value: object) -> object:
        """A value that the function may change, since another attempt reads the argument again."""
        return deepcopy(value) if isinstance(value, list | dict) else value

    @abstractmethod
    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output: ...

    def inner(self) -> Iterable[PythonType]:
        return ()


def parts_of(types: Iterable[PythonType]) -> Iterator[PythonType]:
    """These types and all inside them, each once: a dataclass may contain itself."""
    found = list(types)
    for type_ in found:
        yield type_
        found += [one for one in type_.inner() if one not in found]


def mismatch(value: object, expected: str) -> GraphQLError:
    return GraphQLError(
        f"the function has returned a {type(value).__name__} where {expected} is expected",
        extensions={"code": OTHER_TYPE},
    )


class Nullable(PythonType):
    is_nullable = True

    def __init__(self, type_: PythonType) -> None:
        self._type = type_

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return self._type.nullable_type(schema)

    def read(self, value: object) -> object:
        return None if value is None else self._type.read(value)

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        return self._type.output(compiler, nodes)

    def inner(self) -> Iterable[PythonType]:
        return (self._type,)


class Scalar(PythonType):
    """A value of a type of SQL. `class_`: what an argument must be; None: whatever the scalar takes."""

    def __init__(self, type_: Type, class_: type | None = None) -> None:
        self.type, self._class = type_, class_

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return cast("GraphQLNullableType", output_type(self.type))

    def read(self, value: object) -> object:
        if self._class is datetime.timedelta and isinstance(value, Interval):
            return datetime.timedelta(value.months * _MONTH_DAYS + value.days, microseconds=value.microseconds)
        if self._class is dict and not isinstance(value, dict):
            raise GraphQLError(f"a JSON object is expected, not a {type(value).__name__}")
        return super().read(value)

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        def prepare(value: object, _run: Run | None) -> object:
            return bound_value(value) if isinstance(value, datetime.timedelta) else value

        return Output(prepare, loose_shape_of(self.type))


class Nothing(PythonType):
    """The result None, which is written as true, like that of a function of SQL that returns void."""

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return GraphQLBoolean

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        return Output(lambda _value, _run: True, ConstantShape("true"))


class ListOf(PythonType):
    """`skips_missing`: its elements are rows, and those that the role cannot read are left out."""

    def __init__(self, element: PythonType, *, skips_missing: bool) -> None:
        self._element, self._skips_missing = element, skips_missing

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return GraphQLList(self._element.graphql(schema))

    def read(self, value: object) -> object:
        assert isinstance(value, list)
        return [self._element.read(item) for item in value]

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        has_fields = nodes[0].selection_set is not None
        (compiler.meter.add_list if has_fields else compiler.meter.add_values)(None)
        element = self._element.output(compiler, nodes)
        check = compiler.meter.check_page("the function must return fewer") if has_fields else None

        def prepare(value: object, run: Run | None) -> object:
            if value is None:
                return None
            if not isinstance(value, list | tuple):
                raise mismatch(value, "a list")
            items = [element.prepare(item, run) for item in (value if check is None else check(list(value)))]
            return [item for item in items if item is not None] if self._skips_missing else items

        return Output(prepare, ListShape(element.shape, self._element.is_nullable))

    def inner(self) -> Iterable[PythonType]:
        return (self._element,)


class Named(PythonType):
    """A class with a type of its own in the schema. It gets a number there if a table's type has its `name`."""

    def __init__(self, class_: type, name: str) -> None:
        self.class_, self.name = class_, name

    def name_in(self, schema: SchemaBase) -> str:
        return schema.types.named(NO_TABLE, "", self.name)

    @property
    def description(self) -> str | None:
        """The docstring, unless Python has made it up."""
        text = vars(self.class_).get("__doc__")
        return None if not text or text.startswith(f"{self.class_.__name__}(") else " ".join(text.split())

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return schema.once((Named, self.name), lambda: self._new_type(schema))

    @abstractmethod
    def _new_type(self, schema: SchemaBase) -> GraphQLNullableType: ...


class Enumerated(Named):
    """An enum, whose values in GraphQL are the names of its members."""

    def __init__(self, class_: type[Enum], name: str) -> None:
        super().__init__(class_, name)
        self.members = {member.name: member for member in class_}

    def _new_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return GraphQLEnumType(
            self.name_in(schema), {name: name for name in self.members}, description=self.description
        )

    def read(self, value: object) -> object:
        return self.members[str(value)]

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        def prepare(value: object, _run: Run | None) -> object:
            try:
                return None if value is None else self.class_(value).name  # a member, or the value that a column has
            except ValueError:
                raise mismatch(value, f"a member of {self.name}") from None

        return Output(prepare, ValueShape(json_writer.TEXT))


class Member(NamedTuple):
    """A parameter of a function, or a field of a dataclass, with its `name` in Python."""

    name: str
    type: PythonType
    has_default: bool = False


def keywords_of(members: Mapping[str, Member], given: Mapping[str, object]) -> dict[str, object]:
    """Arguments or the fields of an input, by their names in Python. GraphQL accepts null for all that has a default;
    where the annotation does not, the default applies."""
    return {
        member.name: member.type.read(value)
        for name, value in given.items()
        if (member := members[name]).type.is_nullable or value is not None
    }


class Dataclass(Named):
    """`members`: by their names in GraphQL. They are filled in later, since they may refer to this type."""

    def __init__(self, class_: type, name: str, *, is_input: bool) -> None:
        super().__init__(class_, name)
        self.is_input = is_input
        self.members: dict[str, Member] = {}

    def _new_type(self, schema: SchemaBase) -> GraphQLNullableType:
        def inputs() -> dict[str, GraphQLInputField]:
            return {
                name: GraphQLInputField(member.type.graphql(schema, is_optional=member.has_default))
                for name, member in self.members.items()
            }

        def fields() -> dict[str, GraphQLField]:
            return {name: GraphQLField(member.type.graphql(schema)) for name, member in self.members.items()}

        if self.is_input:
            return GraphQLInputObjectType(self.name_in(schema), inputs, description=self.description)
        return GraphQLObjectType(self.name_in(schema), fields, description=self.description)

    def read(self, value: object) -> object:
        assert isinstance(value, dict)
        return self.class_(**with_nulls(self.members, keywords_of(self.members, value)))

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        type_ = self.nullable_type(compiler.schema)
        assert isinstance(type_, GraphQLObjectType)
        selected: list[tuple[str, Output]] = []
        shapes: list[tuple[str, int, int, JsonShape, bool]] = []
        for key, fields in compiler.collect_subfields(type_, nodes).items():
            if (name := fields[0].name.value) == "__typename":
                shapes.append((key, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
                continue
            member = self.members[name]
            with compiler.meter.field({}):
                output = member.type.output(compiler, fields)
            shapes.append((key, len(selected), WHOLE_ROW, output.shape, member.type.is_nullable))
            selected.append((member.name, output))

        def prepare(value: object, run: Run | None) -> object:
            if value is None:
                return None
            if not isinstance(value, self.class_):
                raise mismatch(value, f"a {self.class_.__name__}")
            return tuple([output.prepare(getattr(value, name), run) for name, output in selected])

        return Output(prepare, ObjectShape(shapes))

    def inner(self) -> Iterable[PythonType]:
        return [member.type for member in self.members.values()]


def with_nulls(members: Mapping[str, Member], keywords: dict[str, object]) -> dict[str, object]:
    """Adds None for what a request has left out, and has no default."""
    return {member.name: None for member in members.values() if not member.has_default} | keywords
