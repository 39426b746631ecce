"""The types of the arguments and results of fields in Python. Each knows three things:

graphql()    its type in a schema
read()       how an argument, as graphql-core has coerced it, becomes what pydantic validates
output()     how a result is written, for the fields that a request selects
"""

from __future__ import annotations

import datetime
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from copy import deepcopy
from dataclasses import asdict
from enum import Enum
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, cast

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
    GraphQLString,
)

from phantomdb.plugin import Enumeration, Interval, InvalidDefinition, Range, Type, Unfit

from .. import _ext as json_writer
from .._ext import ConstantShape, JsonShape, ListShape, ObjectShape, ValueShape
from ..errors import UnfitValue
from ..planning.compiler import WHOLE_ROW, Compiler, Run
from ..schema.base import SchemaBase
from ..schema.enums import STANDS_FOR, Labels
from ..schema.scalars import as_generated, loose_shape_of, output_type

if TYPE_CHECKING:
    from phantomdb.plugin import AnnotationValidator

NO_TABLE = 0  # the owner of fields and types that belong to no table


class Output(NamedTuple):
    """`prepare` turns a result into the value that `shape` writes. It gets the run only where rows are to be read."""

    prepare: Callable[[object, Run | None], object]
    shape: JsonShape


class PythonType(ABC):
    is_nullable = False
    may_be_hidden = False  # a value may be a row, which the role may be unable to read
    needs_instance = False  # the dict that pydantic would dump tells too little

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
    """These types and all inside them, each once: a record may contain itself."""
    found = list(types)
    for type_ in found:
        yield type_
        found += [one for one in type_.inner() if one not in found]


def plain_class(validator: AnnotationValidator) -> type | None:
    """The annotation, if it is a class whose instances pydantic returns as they are."""
    return next((class_ for class_ in (int, str, bool, float) if validator.annotation is class_), None)


def mismatch(value: object, expected: str) -> GraphQLError:
    return UnfitValue(f"the function has returned a {type(value).__name__} where {expected} is expected")


def unfit_result(where: str, unfit: Unfit) -> GraphQLError:
    return UnfitValue(f"{where} does not fit its annotation: {unfit}")


def needs_instances(type_: PythonType) -> bool:
    return any(part.needs_instance for part in parts_of([type_]))


def without_null(type_: PythonType) -> PythonType:
    while isinstance(type_, Nullable):
        [type_] = type_.inner()
    return type_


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


class Omittable(PythonType):
    """An input with `| Unset`. It differs from its `type` only by its default, and by pydantic's union around it."""

    def __init__(self, type_: PythonType) -> None:
        self.type, self.is_nullable = type_, type_.is_nullable

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return self.type.nullable_type(schema)

    def read(self, value: object) -> object:
        return self.type.read(value)

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        return self.type.output(compiler, nodes)

    def inner(self) -> Iterable[PythonType]:
        return (self.type,)


class Scalar(PythonType):
    """A value of a type of SQL. `bounds`: what the scalar asks of a result beyond its class, such as 32 bits."""

    def __init__(self, type_: Type, bounds: AnnotationValidator | None) -> None:
        self.type, self._bounds = type_, bounds

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return cast("GraphQLNullableType", output_type(self.type))

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        bounds = self._bounds
        if self.type.is_json:
            return Output(lambda value, _run: as_generated(value), loose_shape_of(self.type))

        def prepare(value: object, _run: Run | None) -> object:
            if bounds is None or value is None:
                return Interval.of(value) if isinstance(value, datetime.timedelta) else value
            try:
                return bounds.valid(value)
            except Unfit as unfit:
                raise UnfitValue(f"{output_type(self.type)} cannot represent the result: {unfit}") from None

        return Output(prepare, loose_shape_of(self.type))


class Nothing(PythonType):
    """The result None, which is written as true, like that of a function of SQL that returns void."""

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return GraphQLBoolean

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        return Output(lambda _value, _run: True, ConstantShape("true"))


class ListOf(PythonType):
    """`skips_missing`: its elements are rows, and those that the role cannot read are left out. `class_`: the
    annotated one, which strict validation insists on."""

    def __init__(self, element: PythonType, class_: object) -> None:
        self.element, self.skips_missing, self._class = element, element.may_be_hidden, class_
        self.is_strict = False

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return GraphQLList(self.element.graphql(schema))

    def read(self, value: object) -> object:
        assert isinstance(value, list)
        items = [self.element.read(item) for item in value]
        if self._class is tuple:
            return tuple(items)
        if self.is_strict and self._class in (set, frozenset):  # otherwise a problem keeps its place in the list
            with suppress(TypeError):
                return set(items) if self._class is set else frozenset(items)
        return items

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        has_fields = nodes[0].selection_set is not None
        (compiler.meter.add_list if has_fields else compiler.meter.add_values)(None)
        element = self.element.output(compiler, nodes)
        check = compiler.meter.check_page("the function must return fewer") if has_fields else None

        def prepare(value: object, run: Run | None) -> object:
            if value is None:
                return None
            if not isinstance(value, list | tuple | Set):
                raise mismatch(value, "a list")
            items = [element.prepare(item, run) for item in (value if check is None else check(list(value)))]
            return [item for item in items if item is not None] if self.skips_missing else items

        return Output(prepare, ListShape(element.shape, self.element.is_nullable))

    def inner(self) -> Iterable[PythonType]:
        return (self.element,)


def _with_spans(dumped: object, original: object) -> object:
    """What pydantic has dumped, with the intervals and ranges of the original, which it takes apart inside JSON."""
    if isinstance(dumped, dict):
        if isinstance(original, Range):
            return original if dumped == asdict(original) else dumped
        items = original if isinstance(original, dict) else getattr(original, "__dict__", {})
        return {name: _with_spans(item, items.get(name)) for name, item in dumped.items()}
    if isinstance(original, Interval):
        return original if dumped == original else dumped
    if isinstance(dumped, list | tuple) and isinstance(original, list | tuple) and len(dumped) == len(original):
        return list(map(_with_spans, dumped, original))
    return dumped


class Checked(NamedTuple):
    """The type of a result, or of an attribute of one, with the rules of its annotation. `where` that annotation is."""

    type: PythonType
    validator: AnnotationValidator | None
    where: str

    def valid(self) -> Callable[[object], object]:
        """The function that validates a value. A record applies its own serializers, to the selected fields."""
        validator, where, plain = self.validator, self.where, without_null(self.type)
        if validator is None:
            return lambda value: value
        has_missing = isinstance(plain, ListOf) and plain.skips_missing
        has_objects = any(isinstance(part, Record) or part.needs_instance for part in parts_of([plain]))
        is_dumped = validator.says_more and not has_objects

        def valid(value: object) -> object:
            if has_missing and isinstance(value, list | tuple):
                value = [item for item in value if item is not None]
            try:
                value = validator.valid(value)
                return _with_spans(validator.dumped(value), value) if is_dumped else value
            except Unfit as unfit:
                raise unfit_result(where, unfit) from None

        return valid

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        (prepare, shape), valid = self.type.output(compiler, nodes), self.valid()
        plain = None if self.validator is None else plain_class(self.validator)
        return Output(lambda value, run: prepare(value if type(value) is plain else valid(value), run), shape)


class Named(PythonType):
    """A class, or a Literal, with a type of its own in the schema. It gets a number there if a table's type has its
    `name`."""

    def __init__(self, class_: Any, name: str) -> None:
        self.class_, self.name = class_, name

    def name_in(self, schema: SchemaBase) -> str:
        return schema.types.named(NO_TABLE, "", self.name)

    @property
    def description(self) -> str | None:
        """The docstring, unless Python has made it up."""
        text = vars(self.class_).get("__doc__") if isinstance(self.class_, type) else None
        return None if not text or text.startswith(f"{self.class_.__name__}(") else " ".join(text.split())

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return schema.once((Named, self.name), lambda: self._new_type(schema))

    @abstractmethod
    def _new_type(self, schema: SchemaBase) -> GraphQLNullableType: ...


def require_distinct_names(types_: Iterable[PythonType]) -> None:
    """Raises InvalidDefinition if two types would have one name."""
    seen: dict[str, tuple[object, bool]] = {}
    for type_ in parts_of(types_):
        if isinstance(type_, Named):
            meaning = type_.class_, isinstance(type_, Record) and type_.is_input
            if seen.setdefault(type_.name, meaning) != meaning:
                raise InvalidDefinition(f"two types would be called {type_.name} in GraphQL; rename one of the classes")


class Enumerated(Named):
    """An Enum, or a Literal of texts. `members`: by their names, which are the values in GraphQL.

    An Enum that mirrors an enumerated type of SQL has that type in GraphQL too, so that one variable serves both.
    """

    def __init__(self, class_: object, name: str, members: Mapping[str, object]) -> None:
        super().__init__(class_, name)
        self.members, self._is_enum = members, isinstance(class_, type)
        values = {one.value: one for one in members.values() if isinstance(one, Enum) and isinstance(one.value, str)}
        is_clear = len(values) == len(members) and all(members.get(key, one) is one for key, one in values.items())
        self._spellings = [members, values] if is_clear else [members]
        self._read = {key: one for spelling in self._spellings for key, one in spelling.items()}

    def _mirrored(self, schema: SchemaBase) -> tuple[Labels, Mapping[str, object]] | None:
        """SQL's type of this name, and the members by its labels. Either side may have more than the other, since a
        migration and a deployment do not happen at once."""
        number = schema.types.owner(self.name)
        found = schema.catalog.get(number) if number and self._is_enum else None
        if not isinstance(found, Enumeration) or not schema.audience.exposes(schema.catalog, found.schema):
            return None
        enum, labels = schema.inputs.labels(found.id), set(found.labels)
        spelling = next((one for one in self._spellings if labels <= one.keys() or labels >= one.keys()), None)
        return None if enum is None or enum.name != self.name or spelling is None else (enum, spelling)

    def labels(self, schema: SchemaBase) -> dict[object, str]:
        """The values in GraphQL, by the members."""
        if (mirrored := self._mirrored(schema)) is None:
            return {member: name for name, member in self.members.items()}
        return {member: name for name, member in mirrored[1].items() if name in mirrored[0].values}

    def name_in(self, schema: SchemaBase) -> str:
        return self.name if self._mirrored(schema) else super().name_in(schema)

    def _new_type(self, schema: SchemaBase) -> GraphQLNullableType:
        if (mirrored := self._mirrored(schema)) is not None:
            return mirrored[0]
        name, values = self.name_in(schema), {name: name for name in self.members}
        if self._is_enum:
            return GraphQLEnumType(name, values, description=self.description)
        return Labels(name, values, extensions={STANDS_FOR: (GraphQLString,)})

    def read(self, value: object) -> object:
        return self._read.get(str(value), value)

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        labels = self.labels(compiler.schema)

        def prepare(value: object, _run: Run | None) -> object:
            try:  # a model may hold a member's value
                return None if value is None else labels[self.class_(value) if self._is_enum else value]
            except (ValueError, KeyError):
                raise mismatch(value, f"a value of {self.name}") from None

        return Output(prepare, ValueShape(json_writer.TEXT))


class Member(NamedTuple):
    """A parameter of a function, or a field of a record, with the `name` by which Python or pydantic takes it."""

    name: str
    type: PythonType
    has_default: bool = False
    description: str | None = None


class Record(Named):
    """A model or dataclass. `members`: by their names in GraphQL. They are filled in later, since they may refer to
    this type. `attributes`: those of a standard dataclass as a result, which nothing has validated before."""

    def __init__(self, class_: type, name: str, *, is_input: bool) -> None:
        super().__init__(class_, name)
        self.is_input = is_input
        self.members: dict[str, Member] = {}
        self.attributes: dict[str, Checked] = {}

    def _new_type(self, schema: SchemaBase) -> GraphQLNullableType:
        def inputs() -> dict[str, GraphQLInputField]:
            return {
                name: GraphQLInputField(
                    member.type.graphql(schema, is_optional=member.has_default), description=member.description
                )
                for name, member in self.members.items()
            }

        def fields() -> dict[str, GraphQLField]:
            return {
                name: GraphQLField(member.type.graphql(schema), description=member.description)
                for name, member in self.members.items()
            }

        if self.is_input:
            return GraphQLInputObjectType(self.name_in(schema), inputs, description=self.description)
        return GraphQLObjectType(self.name_in(schema), fields, description=self.description)

    def read(self, value: object) -> object:
        """GraphQL accepts null for all that has a default; where the annotation does not, the default applies."""
        assert isinstance(value, dict)
        return {
            member.name: member.type.read(given)
            for name, member in self.members.items()
            if (given := value.get(name)) is not None
            or not member.has_default
            or (member.type.is_nullable and name in value)
        }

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
        values_of = self._reader({name for name, _ in selected})

        def prepare(value: object, run: Run | None) -> object:
            if value is None:
                return None
            values = value if isinstance(value, dict) else values_of(value)  # a model around it has made the dict
            return tuple([output.prepare(values.get(name), run) for name, output in selected])

        return Output(prepare, ObjectShape(shapes))

    def _reader(self, selected: set[str]) -> Callable[[object], dict[str, object]]:
        """From an instance to its valid fields, of which at least the selected ones."""
        if not self.attributes:
            kept = {one.name for one in self.members.values() if one.name in selected and needs_instances(one.type)}
            dumped = self._dumper(selected - kept)
            return (lambda value: dumped(value) | {name: getattr(value, name) for name in kept}) if kept else dumped
        checks = [(name, checked.valid()) for name, checked in self.attributes.items()]
        return lambda value: {name: valid(getattr(value, name)) for name, valid in checks}

    def _dumper(self, selected: set[str]) -> Callable[[object], dict[str, object]]:
        """From a model to these fields, after its serializers."""
        dump = self.class_.__pydantic_serializer__.to_python
        members = parts_of(member.type for member in self.members.values() if member.name in selected)
        dumped = partial(dump, include=selected, by_alias=False, warnings=False)
        if any(isinstance(part, Scalar) and part.type.is_json for part in members):
            return lambda value: cast("dict[str, object]", _with_spans(dumped(value), value))
        return dumped

    def inner(self) -> Iterable[PythonType]:
        return [member.type for member in self.members.values()]
