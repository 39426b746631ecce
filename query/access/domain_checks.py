"""The function by which plans and checks test the domains of a value's elements and fields."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query import context
from phantomdb.query.access.calls import require_unrevoked_in_domains
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.types.domain_values import require_domains
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, Volatility, scalar
from phantomdb.query.values import INT, Type


def _tester(types: Sequence[Type]) -> Callable[[int, object], object]:
    def tested(domain: int, value: object) -> object:
        caller = context.caller()  # ALTER tests rows against its new definitions
        catalog = context.current().catalog if caller is None else caller[1].catalog
        assert isinstance(catalog, Catalog)
        require_unrevoked_in_domains(catalog, context.current().role, types[1], domain or None)
        require_domains(catalog, value, types[1], domain or None)
        return value

    return tested


scalar(
    "within domains",
    (INT, Like.ELEMENT),
    Like.ELEMENT,
    _tester,
    None,
    "the value, or an error if a domain does not allow it or one of its parts",
    volatility=Volatility.STABLE,
    operation=Operation.WITHIN_DOMAINS,
    is_strict=False,
    is_made_for_types=True,
    is_internal=True,
    shown_as="{1}",
)
