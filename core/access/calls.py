"""What the stored definitions of a role may call.

A call that the admin has stored in a view, default, check, index or policy needs no grant. One that a role has stored
needs that role's EXECUTE, when it is defined and whenever it is used. Once EXECUTE has been revoked from PUBLIC,
whoever uses the definition needs it as well, as in PostgreSQL.
"""

from __future__ import annotations

from collections.abc import Container, Iterator

from msgspec import Struct
from msgspec.structs import astuple

from phantomdb.core.access.rights import Rights, denied, rights_of
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.dependencies import parts
from phantomdb.core.catalog.domain_values import domains_inside
from phantomdb.core.catalog.objects import Function, Owned, StoredExpression, Support, Table
from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.values import Type

Call = plan.AnyCall | Support


def calls_in(definition: object) -> Iterator[Call]:
    """Yields the calls that the author of a definition has written, without those in the bodies of inlined
    functions."""
    waiting = [definition]
    while waiting:
        part = waiting.pop()
        if isinstance(part, tuple):
            waiting += part
        elif isinstance(part, StoredExpression):
            waiting.append(part.with_calls or part.bound)
        elif isinstance(part, Struct) and not isinstance(part, Type):
            if isinstance(part, Call):
                yield part
            waiting += astuple(part)


def function_of(catalog: Catalog, call: Call) -> Function | None:
    """Returns the user-defined function that a call means, or None for a built-in one."""
    function = catalog.get(call.function if isinstance(call, Support) else plan.called_routine(call) or 0)
    return function if isinstance(function, Function) else None


def require_calls(catalog: Catalog, item: Owned, definition: object = None) -> None:
    """Raises InsufficientPrivilege if the owner of `item` may not execute a function that the item calls. With
    `definition`, only that part of the item is checked."""
    if item.owned_by:
        _require(catalog, rights_of(catalog, item.owned_by), item if definition is None else definition, {item.id})


def require_calls_of_writes(catalog: Catalog, table: Table) -> None:
    """Does require_calls() for everything that is computed when a row of the table is written, except policies."""
    if table.owned_by:
        rights, key = rights_of(catalog, table.owned_by), ("calls of writes", table.id)
        if key not in rights.cache:
            require_calls(catalog, table, (table.columns, table.checks, table.indexes, table.triggers))
            rights.cache[key] = True


def require_calls_of_domains(catalog: Catalog, type_: Type, domain: int | None = None) -> None:
    """Does require_calls() for the domains against which a value of the type is tested."""
    for item in map(catalog.get, domains_inside(catalog, type_, domain)):
        if isinstance(item, Owned):
            require_calls(catalog, item)


def revoked_calls(catalog: Catalog, rights: Rights, definition: object) -> list[Function]:
    """Returns the functions in a definition that were revoked from PUBLIC, and that the role may not execute."""
    if not catalog.has_functions:
        return []
    called = filter(None, (function_of(catalog, part) for part in parts(definition) if isinstance(part, Call)))
    return [function for function in called if function.is_revoked and not rights.may("execute", function)]


def require_unrevoked(catalog: Catalog, rights: Rights, definition: object) -> None:
    """Raises InsufficientPrivilege if there are revoked_calls()."""
    for function in revoked_calls(catalog, rights, definition):
        raise denied(function)


def require_unrevoked_in_row(catalog: Catalog, rights: Rights, table: Table, given: Container[int] | None) -> None:
    """Does require_unrevoked() for what is computed for a written row. `given` has the columns of a new row that do not
    take their defaults; it is None for a changed row."""
    key = "revoked calls", table.id
    if key not in rights.cache:
        rights.cache[key] = bool(revoked_calls(catalog, rights, table))
    if not rights.cache[key]:
        return
    require_unrevoked(catalog, rights, table.checks)
    if given is not None:
        computed = [column.generated or column.default for column in table.columns if column.id not in given]
        require_unrevoked(catalog, rights, (*computed, table.indexes))


def _require(catalog: Catalog, rights: Rights, definition: object, seen: set[int]) -> None:
    """Requires EXECUTE for each call in `definition`. A called function that a role owns is checked in turn, since it
    may call others in the defaults of its parameters, in its domains, or as an aggregate."""
    if isinstance(definition, Function):
        for domain in (None, *definition.domains):
            require_calls_of_domains(catalog, definition.result, domain)
        for parameter in definition.parameters:
            require_calls_of_domains(catalog, parameter.type, parameter.domain)
    for call in calls_in(definition):
        if isinstance(call, plan.Call) and call.operation is Operation.WITHIN_DOMAINS:
            require_calls_of_domains(catalog, call.type, plan.called_object(call))
        if (function := function_of(catalog, call)) is None:
            continue
        rights.require("execute", function)
        if function.owned_by and function.id not in seen:
            seen.add(function.id)
            _require(catalog, rights_of(catalog, function.owned_by), function, seen)
