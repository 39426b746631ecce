"""What the stored definitions of a role may call.

A call that the admin has stored in a view, default, check, index or policy needs no grant. One that a role has stored
needs that role's EXECUTE, when it is defined and whenever it is used. Once EXECUTE has been revoked from PUBLIC,
whoever uses the definition needs it as well, as in PostgreSQL.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TypeGuard

from msgspec import Struct
from msgspec.structs import astuple

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import columns_of, index_columns_of, parts
from phantomdb.query.catalog.objects import (
    Domain,
    Function,
    Owned,
    StoredExpression,
    Support,
    Table,
)
from phantomdb.query.catalog.resolved import ObjectName
from phantomdb.query.catalog.rights import Rights, denied, rights_of
from phantomdb.query.catalog.types.domain_values import domains_inside
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plugins.services import service
from phantomdb.query.roles import AnyRole, Role
from phantomdb.query.values import Type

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


def _has_revoked(catalog: Catalog, rights: Rights) -> bool:
    """Whether some function was revoked from PUBLIC that the role may not execute."""
    if "has revoked" not in rights.cache:
        items = catalog.objects.values() if catalog.has_functions else ()
        rights.cache["has revoked"] = any(_is_refused(rights, item) for item in items)
    return bool(rights.cache["has revoked"])


def _is_refused(rights: Rights, item: object) -> TypeGuard[Function]:
    return isinstance(item, Function) and item.is_revoked and not rights.may("execute", item)


def called_functions(catalog: Catalog, definition: object) -> Iterator[Function | None]:
    """Yields the functions that a definition calls, also through inlined functions and casts to domains."""
    waiting, domains = [definition], set[int]()
    while waiting:
        for part in parts(waiting.pop()):
            if isinstance(part, Call):
                yield function_of(catalog, part)
            elif isinstance(part, StoredExpression) and part.with_calls not in (None, part.bound):
                yield from service("inlined functions")(catalog, part)
            elif type(part) is ObjectName and isinstance(domain := catalog.get(part.object), Domain):
                waiting += () if domain.id in domains else domain.checks
                domains.add(domain.id)


def revoked_calls(catalog: Catalog, rights: Rights, definition: object) -> list[Function]:
    """Returns the functions that a part of the catalog calls, that were revoked from PUBLIC, and that the role may not
    execute."""
    if not definition or not _has_revoked(catalog, rights):
        return []
    if (key := ("revoked calls", id(definition))) not in rights.cache:  # the entry keeps the id from being reused
        rights.cache[key] = (
            definition,
            [one for one in called_functions(catalog, definition) if _is_refused(rights, one)],
        )
    found: list[Function] = rights.cache[key][1]
    return found


def require_unrevoked(catalog: Catalog, rights: Rights, *definitions: object) -> None:
    """Raises InsufficientPrivilege if there are revoked_calls()."""
    for definition in definitions:
        for function in revoked_calls(catalog, rights, definition):
            raise denied(function)


def require_unrevoked_in_domains(catalog: Catalog, role: AnyRole, type_: Type, domain: int | None) -> None:
    """Does require_unrevoked() for the checks of the domains against which a value of the type is tested."""
    if role is not Role.ADMIN and _has_revoked(catalog, rights := rights_of(catalog, role)):
        domains = map(catalog.get, domains_inside(catalog, type_, domain))
        require_unrevoked(catalog, rights, *[one.checks for one in domains if isinstance(one, Domain)])


def require_unrevoked_in_write(
    catalog: Catalog, rights: Rights, table: Table, event: str, given: Collection[int] = ()
) -> None:
    """Does require_unrevoked() for what an "INSERT", "UPDATE", "DELETE" or "TRUNCATE" computes. `given`: the columns
    that the statement assigns to."""
    if not _has_revoked(catalog, rights):
        return
    computed: list[object] = []
    changed = set(given)
    if event == "INSERT":
        computed += [column.generated or column.default for column in table.columns if column.id not in given]
        computed += table.checks, table.indexes, table.partitioning
    elif event == "UPDATE":
        generated = [column for column in table.columns if changed & columns_of(column.generated)]
        changed.update(column.id for column in generated)
        computed += [column.generated for column in generated]
        computed += [check for check in table.checks if not check.domain or changed & columns_of(check.condition)]
        computed.append(table.partitioning)
        if any(map(changed.intersection, (table.primary_key, *map(index_columns_of, table.indexes)))):
            computed.append(table.indexes)  # all of them, as in PostgreSQL
    for trigger in table.triggers:
        fires = trigger.is_enabled and (trigger.on_truncate if event == "TRUNCATE" else trigger.is_on(event))
        if fires and not (event == "UPDATE" and trigger.columns and changed.isdisjoint(trigger.columns)):
            computed.append(trigger.condition)
    require_unrevoked(catalog, rights, *computed)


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
