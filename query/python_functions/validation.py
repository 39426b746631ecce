"""Validation of values against their annotations, by pydantic.

pydantic takes a tenth of a second to load. So only an App imports this module, or the registration of a function whose
annotations say more than a type of SQL.
"""

from __future__ import annotations

import dataclasses
import datetime
import typing
from collections.abc import Callable, Iterator
from functools import cache, cached_property
from types import FunctionType, MethodType, UnionType
from typing import Any, NewType, cast

import msgspec
import typing_extensions
from pydantic import BaseModel, ConfigDict, PydanticUndefinedAnnotation, PydanticUserError, TypeAdapter, ValidationError
from pydantic.fields import FieldInfo

from phantomdb.query.errors import InvalidDefinition
from phantomdb.query.python_functions.annotations import (
    MISSING,
    arguments_in,
    is_record,
    is_typed_dict,
    parts_of,
    says_more,
)
from phantomdb.query.python_functions.results import Problem, Unfit, as_timedeltas, unshared
from phantomdb.query.values import Interval

PROBLEMS_MAX = 20  # of one value; a long list may have one for each item
_CODE = FunctionType, MethodType
_CONFIG = ConfigDict(arbitrary_types_allowed=True)
_CONSTRAINTS = "gt ge lt le multiple_of min_length max_length pattern max_digits decimal_places expected".split()


def field_of(annotation: object, default: object = MISSING) -> FieldInfo:
    """A parameter or attribute as pydantic sees it. A `Field()` may stand in the annotation or be the default."""
    untyped = cast("type", annotation)
    if isinstance(default, dataclasses.Field) and isinstance(default.default, FieldInfo):
        default = default.default
    if default is MISSING:
        return FieldInfo.from_annotation(untyped)
    return FieldInfo.from_annotated_attribute(untyped, default)


def is_model(class_: object) -> bool:
    """Whether instances are validated as they are made: those of a model, or of a dataclass of pydantic."""
    return isinstance(class_, type) and "__pydantic_validator__" in vars(class_)


def fields_of(class_: type) -> dict[str, FieldInfo]:
    """The fields of a model or dataclass, with its InitVars. May raise InvalidDefinition."""
    if issubclass(class_, BaseModel):
        Validator(FieldInfo.from_annotation(class_), class_.__name__)  # resolves its forward references
        return dict(class_.model_fields)
    assert dataclasses.is_dataclass(class_)
    hints = hints_of(class_, class_.__name__)
    return {
        name: field_of(hints[name], field)
        for name, field in class_.__dataclass_fields__.items()
        if field in dataclasses.fields(class_) or isinstance(hints[name], dataclasses.InitVar)
    }


def hints_of(target: object, name: str) -> dict[str, object]:
    """The annotations of a function or class. May raise InvalidDefinition."""
    try:
        return typing.get_type_hints(target, include_extras=True)
    except (NameError, AttributeError, SyntaxError, TypeError) as error:
        raise InvalidDefinition(
            f"the annotations of {name} cannot be read: {error}; define their classes first, at the top of a module"
        ) from None


def _with_open_dicts(annotation: Any, where: str, copies: dict[type, type]) -> Any:
    """The annotation with a copy of each TypedDict that keeps undeclared keys. pydantic would drop those, and takes the
    class of `typing` only from Python 3.12 on."""
    if is_typed_dict(annotation) and not hasattr(annotation, "__pydantic_config__"):
        if annotation not in copies:  # it may contain itself
            copy = copies[annotation] = cast("Any", typing_extensions.TypedDict)(annotation.__name__, {})
            copy.__pydantic_config__ = _CONFIG | {"extra": "allow"}
            copy.__required_keys__, copy.__optional_keys__ = annotation.__required_keys__, annotation.__optional_keys__
            hints = hints_of(annotation, where).items()
            copy.__annotations__ = {name: _with_open_dicts(hint, where, copies) for name, hint in hints}
        return copies[annotation]
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    new = tuple([_with_open_dicts(argument, where, copies) for argument in arguments])
    if all(one is other for one, other in zip(new, arguments, strict=True)):
        return annotation
    generic: Any = typing.Union if origin is UnionType else origin
    return generic[new if len(new) > 1 else new[0]]


def _with_timedeltas(value: object, annotation: object) -> object:
    """The value with a timedelta in place of each interval of SQL that is annotated as one, also in the dict that
    stands for a model."""
    if type(value) is list or type(value) is tuple:
        return type(value)([_with_timedeltas(item, annotation) for item in value])
    if type(value) is dict:
        records = (part for part in arguments_in(annotation) if isinstance(part, type) and is_record(part))
        hints = {name: hint for record in records for name, hint in _hints_by_key(record).items()}
        return {name: _with_timedeltas(item, hints.get(name, annotation)) for name, item in value.items()}
    is_span = isinstance(value, Interval) and datetime.timedelta in arguments_in(annotation)
    return as_timedeltas(value) if is_span else value


@cache
def _hints_by_key(record: type) -> dict[str, object]:
    """The annotations of the fields of a class, by their names and their aliases."""
    if not issubclass(record, BaseModel):
        return hints_of(record, record.__name__)
    return {key: one.annotation for name, one in record.model_fields.items() for key in (name, one.alias or name)}


class Validator:
    """The rules of one annotated value. Raises InvalidDefinition, which says `where` the annotation is."""

    def __init__(self, field: FieldInfo, where: str) -> None:
        self.field, self.annotation = field, field.rebuild_annotation()
        if any(isinstance(part, msgspec.Meta) for part in parts_of(self.annotation)):
            raise InvalidDefinition(f"{where}: nothing would check msgspec's Meta; write pydantic's Field")
        # Behind a NewType, a dataclass takes the configuration too.
        wrapped = cast("type", NewType("Value", _with_open_dicts(self.annotation, where, {})))
        try:
            self._adapter: TypeAdapter[object] = TypeAdapter(wrapped, config=_CONFIG)
            self._adapter.rebuild()
        except (PydanticUserError, PydanticUndefinedAnnotation) as error:
            raise InvalidDefinition(f"{where}: {error.message}") from None
        self._validate = self._adapter.validator.validate_python
        self._takes_timedelta = datetime.timedelta in parts_of(self.annotation)
        self.says_more = says_more(self.annotation)

    def valid(self, value: object) -> object:
        """The value, converted to the annotated class. Raises Unfit, and what a validator raises besides ValueError."""
        if self._takes_timedelta:
            value = _with_timedeltas(value, self.annotation)
        try:
            return self._validate(value, by_name=True)
        except ValidationError as error:
            found = error.errors(include_url=False, include_context=False, include_input=False)[:PROBLEMS_MAX]
        raise Unfit([Problem(one["loc"], one["msg"].removeprefix("Value error, "), one["type"]) for one in found])

    def valid_copy(self, value: object) -> object:
        """valid() for a value of a row, whose dicts and lists the function may then change."""
        return self.valid(unshared(value))

    def dumped(self, value: object, *, as_json: bool = False) -> object:
        """A valid value after its serializers, with dicts in place of models and dataclasses."""
        return self._adapter.dump_python(value, mode="json" if as_json else "python", by_alias=as_json, warnings=False)

    def default(self) -> object:
        return self.field.get_default(call_default_factory=True)

    @cached_property
    def code(self) -> tuple[Callable[..., object], ...]:
        """The program's own validators, for a version."""
        functions = (item for _, item in _items_of(self._adapter.core_schema) if isinstance(item, _CODE))
        return tuple([one for one in functions if not one.__module__.startswith("pydantic")])

    @cached_property
    def constraints(self) -> str:
        """For a version."""
        return repr([(key, item) for key, item in _items_of(self._adapter.core_schema) if key in _CONSTRAINTS])


@cache
def attribute_validators(class_: type) -> dict[str, Validator]:
    """For the instances of a standard dataclass, which nothing has validated. pydantic could do that only by making
    them again, and so would run `__post_init__` twice."""
    fields = fields_of(class_).items()
    return {name: Validator(field, f"{class_.__name__}: {name}") for name, field in fields if not field.init_var}


def require_valid_attributes(value: Any) -> None:
    """Raises Unfit unless the standard dataclasses in a value fit their annotations."""
    if isinstance(value, list | tuple | dict):
        for item in value.values() if isinstance(value, dict) else value:
            require_valid_attributes(item)
    elif hasattr(value, "__dataclass_fields__") and not is_model(value.__class__):
        for name, validator in attribute_validators(value.__class__).items():
            try:
                require_valid_attributes(validator.valid(getattr(value, name)))
            except Unfit as unfit:
                raise unfit.within(name) from None


def _items_of(schema: object, key: object = None) -> Iterator[tuple[object, object]]:
    """The leaves of one of pydantic's schemas, each with its key."""
    if isinstance(schema, dict):
        for name, item in schema.items():
            yield from () if name == "metadata" else _items_of(item, name)
    elif isinstance(schema, list | tuple):
        for item in schema:
            yield from _items_of(item, key)
    else:
        yield key, schema
