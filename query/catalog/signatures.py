"""A stored function as it is called: its parameters and its types in today's catalog."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function
from phantomdb.query.errors import DatatypeMismatch, UndefinedObject
from phantomdb.query.plans.collations import with_collation
from phantomdb.query.types import Collation
from phantomdb.query.values import RECORD, VOID, Kind, Type, array, record
from phantomdb.query.values.coercion import FROM_ZERO, with_bounds_of, without_parameters


class Parameter(NamedTuple):
    """A parameter of a user's function. `passed`: its position among the arguments of a call; None for OUT."""

    name: str
    type: Type
    domain: int | None
    passed: int | None
    is_output: bool


class Signature(NamedTuple):
    """The parameters and the result of a user's function. `parameters`: all, in their order. `result`: a composite type
    if there are several outputs."""

    parameters: tuple[Parameter, ...]
    arguments: tuple[Type, ...]
    result: Type
    result_domain: int | None

    def columns(self, name: str) -> list[tuple[str, Type]]:
        """The columns that a call in FROM has. `name`: of a single one that has none of its own."""
        if (row := self.result.composite) is not None:
            return list(zip(row.names, row.types, strict=True))
        return [(next((item.name for item in self.parameters if item.is_output and item.name), name), self.result)]


def needs_instance(function: Function, types: Sequence[Type]) -> bool:
    """Whether the body depends on the types of a call: see instance_of()."""
    for type_ in types:  # each call of a function asks, and a generator would take four times as long
        if type_.name == FROM_ZERO or ((type_.collation or type_.element) and collation_of_call((type_,))):
            return True
    return function.is_generic


def collation_of_call(types: Iterable[Type]) -> Collation | None:
    """The collation that a call's arguments pass on to the parameters and variables of the body, as in PostgreSQL."""
    collations = (type_.innermost.collation for type_ in types)
    return next((collation for collation in collations if collation and not collation.is_default), None)


def under_call(type_: Type, collation: Collation | None) -> Type:
    """The type of a parameter or variable in a call with that collation."""
    return with_collation(type_, collation) if collation and type_.innermost.is_text else type_


def current_type(type_: Type, catalog: Catalog) -> Type:
    """The type of a parameter or result: without a declared length, as in PostgreSQL, and with the columns that a table
    has by now. Raises UndefinedObject if the table is gone, and no other has its name."""
    if type_.element is not None:
        return with_bounds_of(type_, array(current_type(type_.element, catalog)))
    if type_.composite is None or not type_.composite.id:
        return without_parameters(type_)
    stored = type_.composite
    composite = catalog.composite(stored.id) or catalog.find_composite([stored.schema], stored.name)
    if composite is None:
        raise UndefinedObject(f'type "{type_}" does not exist')
    return composite.type


def signature_of(function: Function, catalog: Catalog) -> Signature:
    """Returns the signature of a user's function, with the types as they are in `catalog`. Raises UndefinedObject if a
    table whose rows it takes or returns is gone."""
    passed = [
        Parameter(item.name, current_type(item.type, catalog), item.domain, position, False)
        for position, item in enumerate(function.parameters)
    ]
    domains = function.domains or (None,) * max(1, len(function.columns))
    outputs = [
        Parameter(name, current_type(type_, catalog), domain, None, True)
        for (name, type_), domain in zip(function.columns, domains, strict=False)
    ]
    if len(outputs) > 1 or (outputs and (function.is_procedure or not function.has_outputs)):
        result = record([item.name for item in outputs], [item.type for item in outputs])
    else:
        result = VOID if function.is_procedure else current_type(function.result, catalog)
    parameters = (
        _in_order(function.modes.replace("t", "o"), passed, outputs)
        if function.language
        else _by_names(passed, outputs if function.has_outputs else [])
    )
    return Signature(tuple(parameters), tuple([item.type for item in passed]), result, None if outputs else domains[0])


def row_type_names(function: Function, catalog: Catalog) -> Iterator[str]:
    """Yields the names under which signature_of() may find the row types of a function in a catalog."""
    outputs = [type_ for _, type_ in function.columns]
    for type_ in (function.result, *outputs, *[parameter.type for parameter in function.parameters]):
        if (stored := type_.innermost.composite) is not None and stored.id:
            yield stored.name
            yield (catalog.get(stored.id) or stored).name


def _in_order(modes: str, passed: list[Parameter], outputs: list[Parameter]) -> list[Parameter]:
    inputs, results = iter(passed), iter(outputs)
    parameters = []
    for mode in modes:
        output = next(results) if mode in "ob" else None
        parameter = output if output and mode == "o" else next(inputs)
        parameters.append(parameter._replace(is_output=True) if mode == "b" else parameter)
    return parameters


def _by_names(passed: list[Parameter], outputs: list[Parameter]) -> list[Parameter]:
    """Release 799e944 stored no modes: an input with the name of an output is INOUT."""
    returned, taken = {item.name for item in outputs}, {item.name for item in passed}
    return [item._replace(is_output=item.name in returned) for item in passed] + [
        item for item in outputs if item.name not in taken
    ]


def instance_of(function: Function, types: Sequence[Type]) -> Function:
    """A generic function with the types of one call. `types`: that of the call, which for a call in FROM is a row of
    its columns, and then those of the arguments. Equal types give the same object, as long as it is cached. Raises
    DatatypeMismatch if the arguments do not tell the type of a result."""
    return _instance(function, tuple(types), tuple([type_.full_name for type_ in types]))


@lru_cache(maxsize=1024)
def _instance(function: Function, types: tuple[Type, ...], _names: tuple[str, ...]) -> Function:
    from phantomdb.query.basic_types.polymorphic import deduced, is_polymorphic

    called, *arguments = types
    found = deduced([parameter.type for parameter in function.parameters], arguments) or {}

    def actual(type_: Type) -> Type:
        if is_polymorphic(type_) and type_.name not in found:
            raise DatatypeMismatch(f"could not determine polymorphic type {type_} of function {function.name}")
        return found.get(type_.name, type_)

    result = actual(function.result)
    if result == RECORD and not function.columns and called.kind is Kind.ROW and called.parts != (RECORD,):
        result = record([f"f{number}" for number, _ in enumerate(called.parts, 1)], called.parts)
    aggregate = function.aggregate
    if aggregate is not None:
        plain, moving = (
            item and replace(item, state=actual(item.state)) for item in (aggregate.plain, aggregate.moving)
        )
        aggregate = replace(aggregate, plain=plain, moving=moving)
    collation = collation_of_call(arguments)
    parameters = [
        replace(parameter, type=given)
        if is_polymorphic(parameter.type) or parameter.type == RECORD
        else replace(parameter, type=under_call(with_bounds_of(given, parameter.type), collation))
        for parameter, given in zip(function.parameters, arguments, strict=True)
    ]
    columns = tuple([(name, actual(type_)) for name, type_ in function.columns])
    return replace(
        function, parameters=tuple(parameters), result=result, columns=columns, aggregate=aggregate, is_generic=True
    )
