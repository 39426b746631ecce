"""Confines a query to a tenant: the children of that tenant's rows are looked for in the same tenant.

    task t JOIN remark r ON r.task = t.id WHERE t.tenant = $1       the scan of remark also gets       r.tenant = $1

That gives the same rows only while the tenant is not shared (query/tables/tenants/shared.py). So the confined query is
a second one, and each run asks at its own snapshot whether it may take it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from phantomdb.cluster.planning.equalities import (
    Carrier,
    Values,
    equal_pairs,
    equality,
    hashed_columns,
    with_carried_values,
)
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import EFFECTS, MODIFIES, ROUTINE, SCORES, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.tables.tenants.references import tenant_columns
from phantomdb.query.tables.tenants.shared import SharedTenants
from phantomdb.query.values import INT

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.tables.layout_cache import LayoutCache

MOST_LEVELS = 8  # of children below children


class _Parents(NamedTuple):
    """The rows of one tenant in a table."""

    table: int
    tenant: tuple[plan.Expression, ...]


class Confinement(NamedTuple):
    """A confined query, and the tenants that must not be shared."""

    query: plan.Query
    premises: Sequence[tuple[SharedTenants, Sequence[plan.Expression]]]

    def holds(self, core: TransactionCore, parameters: Sequence[object]) -> bool:
        """Whether the query has all its rows, as the transaction sees them. This counts among its reads."""
        for shared, tenant in self.premises:
            if shared.may_lag(core) or (shared.has_any(core) and _may_be_among(shared, tenant, core, parameters)):
                return False
        return True


def _may_be_among(
    shared: SharedTenants, tenant: Sequence[plan.Expression], core: TransactionCore, parameters: Sequence[object]
) -> bool:
    if any(facts(value).traits & ROUTINE for value in tenant):
        return True
    try:
        return shared.has(core, [compile_expression(value, {}, EvaluationContext(parameters))(()) for value in tenant])
    except (QueryError, IndexError, TypeError, OverflowError):  # the query reports it; EXPLAIN may lack parameters
        return True


def has_marks(table: Table, layouts: LayoutCache) -> bool:
    """Whether the children of the table's rows lie with these, unless SharedTenants says otherwise."""
    prefix = table.shard_prefix
    return bool(
        prefix and prefix.shared and len(prefix.places) == len(table.spread_by) and not layouts.of(table).expiry
    )


def confinement_of(query: plan.Query, catalog: Catalog, layouts: LayoutCache) -> Confinement | None:
    """Returns None if the query, which has its carried values, reads no children of a tenant that it names."""
    if facts(query.plan).traits & (EFFECTS | MODIFIES | SCORES):
        return None
    tables = [catalog.get(part.table) for part in walk(query.plan) if isinstance(part, plan.Scan)]
    if len(tables) < 2 or not any(isinstance(table, Table) and table.shard_prefix for table in tables):
        return None
    used: list[_Parents] = []
    for _ in range(MOST_LEVELS):
        carrier = _KeyCarrier(catalog, layouts)
        narrower = carrier.applied(query)
        if not carrier.used or narrower == query:
            break
        query = with_carried_values(narrower, catalog)
        used += [parents for parents in carrier.used if parents not in used]
    premises = [(SharedTenants(layouts.of(catalog.table(table))), tenant) for table, tenant in used]
    return Confinement(query, premises) if used else None


class _KeyCarrier(Carrier):
    """Carries that a column has the primary key of one of some _Parents. The value is their position in `_known`."""

    carries_constants = False

    def __init__(self, catalog: Catalog, layouts: LayoutCache) -> None:
        super().__init__(catalog)
        self._layouts = layouts
        self._known: list[_Parents] = []
        self.used: list[_Parents] = []

    def _named_tenant(self, scan: plan.Scan, conditions: Sequence[plan.Expression]) -> tuple[plan.Expression, ...]:
        given = {
            column.id: value
            for column, value in equal_pairs(conditions)
            if isinstance(column, plan.Column)
            if not facts(value).columns and self.is_fixed(value)
        }
        hashed = hashed_columns(scan, self.catalog)
        tenant = [given[column.id] for column in hashed if column is not None and column.id in given]
        return tuple(tenant) if len(tenant) == len(hashed) else ()

    def of_scan(self, scan: plan.Scan, conditions: Sequence[plan.Expression]) -> Values:
        if scan.as_of is not None or not (tenant := self._named_tenant(scan, conditions)):
            return {}
        table = self.catalog.table(scan.table)
        if not has_marks(table, self._layouts):
            return {}
        if (parents := _Parents(table.id, tenant)) not in self._known:
            self._known.append(parents)
        value = plan.Literal(INT, self._known.index(parents))
        return {item.column.id: value for item in scan.columns if (item.source,) == table.primary_key}

    def narrowed(
        self, scan: plan.Scan, values: Values, conditions: Sequence[plan.Expression]
    ) -> tuple[plan.Scan, list[plan.Expression]]:
        if scan.as_of is not None or self._named_tenant(scan, conditions):
            return scan, []
        child = self.catalog.table(scan.table)
        for item in scan.columns:
            match values.get(item.column.id):
                case plan.Literal(value=int(at)) if self._refers(child, item.source, self._known[at].table):
                    if self._known[at] not in self.used:
                        self.used.append(self._known[at])
                    scan = _with_hashed_columns(scan, child)
                    own = {one.source: one.column for one in scan.columns}
                    return scan, list(map(equality, [own[one] for one in child.spread_by], self._known[at].tenant))
        return scan, []

    def _refers(self, child: Table, column: plan.Source, parent: int) -> bool:
        """Whether the column has a foreign key for which the shared tenants of the parent are marked."""
        return any(
            key.is_valid and tenant_columns(child, key, self.catalog.table(parent))
            for key in child.foreign_keys
            if (key.columns, key.target) == ((column,), parent)
        )


def _with_hashed_columns(scan: plan.Scan, table: Table) -> plan.Scan:
    read = {item.source for item in scan.columns}
    lacking = [table.column_by_id(number) for number in table.spread_by if number not in read]
    more = [plan.ScanColumn(plan.extra_column(column.type, column.name), column.id) for column in lacking]
    return replace(scan, columns=(*scan.columns, *more))
