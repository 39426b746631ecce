"""What a field in Python is called with: arguments and columns, validated against their annotations."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, NamedTuple

from graphql import GraphQLError
from msgspec import Struct

from phantomdb.plugin import JSON_NULL, Unfit

from ..errors import BAD_USER_INPUT, UnfitValue
from .types import ListOf, Member, Omittable, PythonType, Record, without_null

if TYPE_CHECKING:
    from phantomdb.plugin import AnnotationValidator

_NOT_UNSET = "is-instance[Unset]"  # in the path of the problem that a value which was sent is not UNSET either


class Argument(Struct, frozen=True):
    """`shown`: the default that the schema has, or None. `fills_default`: the default in Python's signature is a
    `Field()`, which the function must not get. `plain`: as plain_class() gives it."""

    member: Member
    validator: AnnotationValidator
    shown: object = None
    fills_default: bool = False
    plain: type | None = None


def keywords_of(arguments: Mapping[str, Argument], given: Mapping[str, object]) -> dict[str, object]:
    """The arguments by their names in Python. Raises a GraphQLError that names each field which does not fit."""
    keywords: dict[str, object] = {}
    problems = []
    for name, argument in arguments.items():
        value = given.get(name)
        if type(value) is argument.plain:
            keywords[argument.member.name] = value
            continue
        member, validator = argument.member, argument.validator
        if value is None and member.has_default and not (member.type.is_nullable and name in given):
            if argument.fills_default:
                keywords[member.name] = validator.default()
            continue
        try:
            keywords[member.name] = validator.valid(member.type.read(value))
        except Unfit as unfit:
            real = (one for one in unfit.problems if _NOT_UNSET not in one.path)
            problems += [one._replace(path=(name, *_in_graphql(member.type, one.path))) for one in real]
    if problems:
        raise GraphQLError(
            str(Unfit(problems)),
            extensions={
                "code": BAD_USER_INPUT,
                "fields": list(dict.fromkeys(one.field for one in problems)),
                "problems": [{"path": list(one.path), "message": one.message, "type": one.type} for one in problems],
            },
        )
    return keywords


def _in_graphql(type_: PythonType | None, path: tuple[str | int, ...]) -> Iterator[str | int]:
    """A path of pydantic's, with the names that the client has written."""
    for step in path:
        inner, type_ = type_ and without_null(type_), None
        if isinstance(inner, Omittable):  # the step names a member of its union
            type_ = inner.type
            continue
        if isinstance(inner, ListOf):
            type_ = inner.element
        elif isinstance(inner, Record):
            found = ((name, member.type) for name, member in inner.members.items() if member.name == step)
            step, type_ = next(found, (step, None))
        yield step


class Column(NamedTuple):
    """A parameter that gets a value of the row. `where`: the names of its function and itself."""

    attribute: str
    validator: AnnotationValidator
    where: str

    def read(self, value: object) -> object:
        """`value`: as a result of SQL has it. NULL gives the default, unless the annotation allows None."""
        if value is JSON_NULL:
            value = None
        try:
            return (self.validator.valid_copy if type(value) in (dict, list) else self.validator.valid)(value)
        except Unfit as unfit:
            if value is None and not self.validator.field.is_required():
                return self.validator.default()
            problem = "it is null, so the annotation needs `| None`" if value is None else unfit
            raise UnfitValue(f"{self.where}: the column does not fit the annotation: {problem}") from None
