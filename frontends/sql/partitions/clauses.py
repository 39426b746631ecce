"""Binds PARTITION BY and FOR VALUES."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import Written, column_of
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.syntax.parse import location_of, names_of
from phantomdb.query.catalog.objects import Bound, Partitioning, StoredExpression, Table
from phantomdb.query.catalog.partitions.bounds import DEFAULT as DEFAULT_BOUND
from phantomdb.query.catalog.partitions.bounds import MAXVALUE, MINVALUE
from phantomdb.query.catalog.partitions.definition import in_step, require_key
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    InvalidDefinition,
    InvalidObjectDefinition,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.collations import under, with_default
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def partitioned(ddl: DdlContext, node: pg.PartitionSpec, change: Change) -> Change:
    """Binds PARTITION BY of the table that `change` creates."""
    table = change.catalog.table(change.created)
    catalog = change.catalog.with_object(replace(table, partitioning=bind_partitioning(ddl, table, node)))
    return change._replace(catalog=in_step(catalog, table.id).catalog)


def bind_partitioning(ddl: DdlContext, table: Table, node: pg.PartitionSpec) -> Partitioning:
    """Binds PARTITION BY. May raise UndefinedColumn or InvalidObjectDefinition."""
    key = []
    for place, item in enumerate(node["partParams"]):
        part = item["PartitionElem"]
        named = ddl.names.collation(part["collation"]) if "collation" in part else None
        if named is not None and named.locale and not named.is_default:
            raise FeatureNotSupported("COLLATE in a partition key is not supported; give the column that collation")
        if "name" in part:
            key.append(StoredExpression(part["name"], x.plan_column(column_of(table, part["name"], part["location"]))))
        else:
            written = Written.enclosed(ddl.statement, part["expr"], place == 0)
            key.append(x.indexed(ddl.queries, written, x.Columns.of(table)))
        if (default := ddl.names.database.collation) and node["strategy"] == "PARTITION_STRATEGY_RANGE":
            collation = named or with_default(key[-1].bound.type, default).innermost.collation
            key[-1] = key[-1].changed(partial(under, collation=collation))
            if named is not None and not named.is_default:
                key[-1] = replace(key[-1], text=f'({key[-1].text}) COLLATE "C"')
    partitioning = Partitioning(node["strategy"].removeprefix("PARTITION_STRATEGY_").lower(), tuple(key))
    require_key(table, partitioning)
    return partitioning


def bind_bound(ddl: DdlContext, partitioning: Partitioning, node: pg.PartitionBoundSpec) -> Bound:
    """Binds FOR VALUES or DEFAULT. Raises InvalidDefinition, InvalidObjectDefinition, DatatypeMismatch, and the errors
    of the values."""
    strategy, position = partitioning.strategy, node.get("location")
    if node.get("is_default"):
        if strategy == "hash":
            raise InvalidDefinition("a hash-partitioned table may not have a default partition")
        return DEFAULT_BOUND
    if node["strategy"] != strategy[0]:
        raise InvalidDefinition(f"invalid bound specification for a {strategy} partition", position=position)
    if strategy == "hash":
        modulus, remainder = node.get("modulus", 0), node.get("remainder", 0)
        if not 0 <= remainder < modulus:
            raise InvalidDefinition("remainder for hash partition must be less than modulus", position=position)
        return Bound(modulus=modulus, remainder=remainder)
    types = [part.bound.type for part in partitioning.key]
    if strategy == "list":
        return Bound(listed=tuple(dict.fromkeys(_value(ddl, item, types[0]) for item in node["listdatums"])))
    return Bound(
        low=_point(ddl, node["lowerdatums"], types, "FROM"), high=_point(ddl, node["upperdatums"], types, "TO")
    )


def _value(ddl: DdlContext, node: pg.Node, type_: Type) -> plan.Literal:
    stored = x.default(ddl.queries, Written.behind_word(ddl.statement, node), type_, "partition key", x.Columns("", ()))
    return plan.Literal(type_, x.evaluated(stored))


def _point(ddl: DdlContext, nodes: list[pg.Node], types: list[Type], word: str) -> tuple[plan.Expression | str, ...]:
    if len(nodes) != len(types):
        raise InvalidDefinition(f"{word} must specify exactly one value per partitioning column")
    point: list[plan.Expression | str] = []
    for node, type_ in zip(nodes, types, strict=True):
        name = ".".join(names_of(node.get("ColumnRef", {}).get("fields", []))).upper()
        value = name if name in (MINVALUE, MAXVALUE) else _value(ddl, node, type_)
        if isinstance(value, plan.Literal) and value.value is None:
            raise InvalidObjectDefinition("cannot specify NULL in range bound")
        if point and isinstance(point[-1], str) and value != point[-1]:
            raise DatatypeMismatch(
                f"every bound following {point[-1]} must also be {point[-1]}", position=location_of(node)
            )
        point.append(value)
    return tuple(point)
