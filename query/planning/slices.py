"""Divides a plain scan into queries that can run apart: each reads a range of the row key's first column.

    SELECT name FROM item WHERE price > 5      ... AND id < 250   |   ... AND id >= 250 AND id < 500   |   ...

A range is an ordinary condition, so rights, keys and column copies apply to it as to any other. A bound is a row key.
A query of sharded tables is first divided by group, into parts (cluster/fragments/parts.py).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, cast

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Table
from phantomdb.query.planning.statistics import COMPARED, sample_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import Kind, Value

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import TableStore

_ORDERED = COMPARED - {Kind.FLOAT}  # a NaN would be a bound that not every executor compares alike


class Part(NamedTuple):
    """The rows of a query that come from the groups with these hash slots. Its reader may pause for `lease_s`."""

    hash_slots: int
    lease_s: float


def sliced_table(query: plan.Query, catalog: Catalog) -> Table | None:
    """The table by which the query can be divided; None if a row of its result depends on more than one of a table."""
    node = query.plan
    while isinstance(node, plan.Project | plan.Filter):
        node = node.input
    table = catalog.get(node.table) if isinstance(node, plan.Scan) and node.as_of is None else None
    if not isinstance(table, Table) or table.has_hidden_key:
        return None
    first = table.column_by_id(table.key_columns[0])
    if first.is_nullable and first.id not in table.primary_key:  # of a shard prefix: no range has its NULLs
        return None
    type_ = first.type
    return table if type_.kind in _ORDERED and type_.is_primitive and not (type_.has_key or type_.is_padded) else None


def bounds_of(tables: TableStore, table: Table, count: int) -> list[bytes]:
    """Ascending bounds between at most `count` slices of about the same size, by a sample of today's rows."""
    sample = sorted(sample_of(tables, table, [plan.ROW_KEY, table.key_columns[0]])[1])
    if not sample:
        return []
    keys = {sample[0][1]: b""}
    for part in range(1, count):
        key, value = sample[len(sample) * part // count]
        keys.setdefault(value, key)
    return list(keys.values())[1:]


def slice_of(query: plan.Query, layout: TableLayout, start: bytes | None, stop: bytes | None) -> plan.Query:
    """The query for the rows from `start` to before `stop`; None: there is no such bound."""
    first, builder = layout.table.column_by_id(layout.table.key_columns[0]), Builder()

    def narrowed(node: plan.Node) -> plan.Node:
        if isinstance(node, plan.Project | plan.Filter):
            return replace(node, input=narrowed(node.input))
        assert isinstance(node, plan.Scan)
        column = next((item.column for item in node.columns if item.source == first.id), None)
        more = []
        if column is None:
            column = plan.extra_column(first.type, first.name)
            more.append(plan.ScanColumn(column, first.id))
        node = replace(node, columns=(*node.columns, *more))  # a new one: a scan's range is cached by its identity
        condition = builder.both(
            *[
                builder.compare(
                    operator, column, plan.Literal(first.type, cast(Value, layout.keys.codec.decode(key)[0]))
                )
                for operator, key in ((">=", start), ("<", stop))
                if key is not None
            ]
        )
        return node if condition is None else plan.Filter(node, condition)

    return replace(query, plan=narrowed(query.plan))
