"""A union as a result: `-> Booking | SlotTaken`. An expected failure is then data, which the schema shows and a
client's generated code must handle. The class of the returned value chooses the member."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import cast

from graphql import FieldNode, GraphQLNullableType, GraphQLObjectType, GraphQLUnionType

from .._ext import ChoiceShape
from ..planning.compiler import Compiler, Run
from ..schema.base import SchemaBase
from .types import Named, Output, PythonType, mismatch


class OneOf(Named):
    """`members`: records and rows, by the classes of their values."""

    def __init__(self, hint: object, name: str, members: Mapping[type, PythonType]) -> None:
        super().__init__(hint, name)
        self._members = members
        self.needs_instance = True
        self.may_be_hidden = any(member.may_be_hidden for member in members.values())

    def _new_type(self, schema: SchemaBase) -> GraphQLNullableType:
        def members() -> list[GraphQLObjectType]:
            return [cast("GraphQLObjectType", one.nullable_type(schema)) for one in self._members.values()]

        return GraphQLUnionType(self.name_in(schema), members)

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        outputs = [member.output(compiler, nodes) for member in self._members.values()]
        subclasses_first = sorted(enumerate(self._members), key=lambda item: -len(item[1].__mro__))

        def prepare(value: object, run: Run | None) -> object:
            if value is None:
                return None
            for index, class_ in subclasses_first:
                if isinstance(value, class_):
                    prepared = outputs[index].prepare(value, run)
                    return None if prepared is None else (index, prepared)
            raise mismatch(value, f"a member of {self.name}")

        return Output(prepare, ChoiceShape([output.shape for output in outputs]))

    def inner(self) -> Iterable[PythonType]:
        return self._members.values()
