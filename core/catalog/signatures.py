"""A stored function as it is called: its parameters and its types in today's catalog."""

from __future__ import annotations

from typing import NamedTuple

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Function
from phantomdb.core.errors.statements import UndefinedObject
from phantomdb.core.plans import plan
from phantomdb.core.values import BIGINT, BOOL, VOID, Type, array, composed, record
from phantomdb.core.values.coercion import without_parameters


class Parameter(NamedTuple):
    """`passed`: its position among the arguments of a call; None for OUT."""

    name: str
    type: Type
    domain: int | None
    passed: int | None
    is_output: bool


class Signature(NamedTuple):
    """`parameters`: all, in their order. `result`: a composite type if there are several outputs."""

    parameters: tuple[Parameter, ...]
    arguments: tuple[Type, ...]
    result: Type
    result_domain: int | None

    def columns(self, name: str) -> list[tuple[str, Type]]:
        """The columns that a call in FROM has. `name`: of a single one that has none of its own."""
        if (row := self.result.composite) is not None:
            return list(zip(row.names, row.types, strict=True))
        return [(next((item.name for item in self.parameters if item.is_output and item.name), name), self.result)]


def current_type(type_: Type, catalog: Catalog) -> Type:
    """The type of a parameter or result: without a declared length, as in PostgreSQL, and with the columns that a table
    has by now. UndefinedObject: the table is gone, and no other has its name."""
    if type_.element is not None:
        return array(current_type(type_.element, catalog))
    if type_.composite is None or not type_.composite.id:
        return without_parameters(type_)
    stored = type_.composite
    composite = catalog.composite(stored.id) or catalog.find_composite([stored.schema], stored.name)
    if composite is None:
        raise UndefinedObject(f'type "{type_}" does not exist')
    return composed(composite)


def signature_of(function: Function, catalog: Catalog) -> Signature:
    """UndefinedObject: a table whose rows it takes or returns is gone."""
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


def _in_order(modes: str, passed: list[Parameter], outputs: list[Parameter]) -> list[Parameter]:
    inputs, results = iter(passed), iter(outputs)
    parameters = []
    for mode in modes:
        output = next(results) if mode in "ob" else None
        parameters.append(output if output and mode == "o" else next(inputs)._replace(is_output=output is not None))
    return parameters


def _by_names(passed: list[Parameter], outputs: list[Parameter]) -> list[Parameter]:
    """Release 799e944 stored no modes: an input with the name of an output is INOUT."""
    returned, taken = {item.name for item in outputs}, {item.name for item in passed}
    return [item._replace(is_output=item.name in returned) for item in passed] + [
        item for item in outputs if item.name not in taken
    ]


def leading_arguments(function: Function, result: Type) -> tuple[plan.Expression, ...]:
    """The arguments of a call that come before the function's own."""
    return (
        plan.Literal(BIGINT, function.id),
        plan.Literal(BOOL, function.volatility == "volatile"),
        plan.Literal(result, None),
    )
