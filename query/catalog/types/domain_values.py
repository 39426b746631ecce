"""Tests values against domains: their own, and those of their elements and fields.

    CREATE TYPE address AS (zip postcode, mail email[])

A type does not tell its domain. So whatever declares a type keeps the id of the domain beside it, and that is the
domain of the elements if the type has more dimensions than the domain's base type.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import VALUE_ID, Domain
from phantomdb.query.errors import CheckViolation, NotNullViolation
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import Evaluator, compile_expression
from phantomdb.query.values import INT, Composite, Type, dimensions_of

if TYPE_CHECKING:
    from phantomdb.query.values import Value


def is_of_elements(domain: Domain, type_: Type) -> bool:
    """Whether the type is an array of the domain, and not the domain itself."""
    return dimensions_of(type_) > dimensions_of(domain.type)


def _fields(catalog: Catalog, type_: Type) -> list[tuple[Type, int | None]]:
    """The type and domain of each field of a type of CREATE TYPE; none for any other type. The domains are found by
    name, since a value may still have the earlier fields while ALTER TYPE rewrites the tables."""
    row = type_.composite
    if row is None or not isinstance(current := catalog.get(row.id), Composite):
        return []
    domains = dict(zip(current.names, current.domains, strict=False))
    return list(zip(row.types, map(domains.get, row.names), strict=True))


def domains_inside(catalog: Catalog, type_: Type, domain: int | None = None) -> Iterator[int]:
    """Yields `domain`, and the domains of the fields at any depth."""
    if domain is not None:
        yield domain
    for field, own in _fields(catalog, type_.innermost):
        yield from domains_inside(catalog, field, own)


def has_domains_inside(catalog: Catalog, type_: Type) -> bool:
    return type_.innermost.composite is not None and any(domains_inside(catalog, type_))


def within_domains(catalog: Catalog, value: plan.Expression, domain: int | None = None) -> plan.Expression:
    """Wraps an expression so that require_domains() tests its value when the plan runs, if there is anything to
    test."""
    if domain is None and not has_domains_inside(catalog, value.type):
        return value
    return plan.Call(value.type, "within domains", (plan.Literal(INT, domain or 0), value))


def require_domains(catalog: Catalog, value: Any, type_: Type, domain: int | None) -> None:
    """Raises NotNullViolation or CheckViolation if a domain does not allow the value, or a part of it."""
    found = None if domain is None else catalog.get(domain)
    if isinstance(found, Domain) and not is_of_elements(found, type_):
        _require(catalog, found, value)
        domain = None
    if value is None or (domain is None and not has_domains_inside(catalog, type_)):
        return
    if type_.element is not None:
        for item in value:
            require_domains(catalog, item, type_.element, domain)
        return
    from phantomdb.query.values.casts import fields_of  # it loads the code of every type

    assert type_.composite is not None
    for item, (field, own) in zip(fields_of(value, type_.composite), _fields(catalog, type_), strict=True):
        require_domains(catalog, item, field, own)


def _require(catalog: Catalog, domain: Domain, value: Value) -> None:
    if value is None and not catalog.allows_null(domain):
        raise NotNullViolation(f"domain {domain.name} does not allow null values")
    for name, holds in _conditions(domain):
        if holds((value,)) is False:
            raise CheckViolation(f'value for domain {domain.name} violates check constraint "{name}"', constraint=name)


@lru_cache(maxsize=256)
def _conditions(domain: Domain) -> list[tuple[str, Evaluator]]:
    return [
        (check.name, compile_expression(check.condition.bound, {VALUE_ID: 0}, EvaluationContext()))
        for check in domain.checks
    ]
