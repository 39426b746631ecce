"""Tells a row that an outer join lacks, whose whole value is NULL, from a row whose columns are all NULL.

A column that cannot be NULL shows the difference. A relation without one gets a constant column below the join, but
only if the statement takes it as a whole row, since that column limits the planner.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.parse import column_references, names_of
from phantomdb.query.catalog.objects import Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import outputs
from phantomdb.query.values import BOOL

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
    from phantomdb.frontends.sql.binding.scope import Relation
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def optional(
    queries: BaseQueryBinder,
    side: plan.Node,
    relations: Sequence[Relation],
    statement: pg.SelectStmt | pg.ChangeStmt | None,
) -> plan.Node:
    """Sets `presence` for the relations on a side that an outer join may lack, and returns the plan of that side."""
    if queries.asks_system_columns:
        side = _with_system_columns(queries, side, relations, statement)
    unclear = []
    for relation in relations:
        if not relation.presence:
            relation.presence = [column for _, column in relation.columns]
            table = queries.names.catalog.get(relation.table or 0)
            if not isinstance(table, Table) or all(column.is_nullable for column in table.columns):
                unclear.append(relation)
    named = set(_whole_rows(statement)) if unclear else set()
    marked = [relation for relation in unclear if relation.alias in named and not _is_grouped(relation, statement)]
    if not marked:
        return side
    marker = queries.builder.column(BOOL, marked[0].alias)
    for relation in marked:
        relation.presence = [marker]
    return plan.Project(side, (*[plan.Item(column, column) for column in outputs(side)], plan.Item(marker, plan.TRUE)))


def _with_system_columns(
    queries: BaseQueryBinder,
    side: plan.Node,
    relations: Sequence[Relation],
    statement: pg.SelectStmt | pg.ChangeStmt | None,
) -> plan.Node:
    """Computes xmax and tableoid below the join, if the statement names them, so that a missing row has NULL."""
    named = {tuple(names_of(fields)[-2:]) for fields, _ in column_references(statement) if "String" in fields[-1]}
    items = []
    for relation in relations:
        for at, (name, value) in enumerate(relation.system):
            if not isinstance(value, plan.Column) and named & {(name,), (relation.alias, name)}:
                items.append(plan.Item(queries.builder.column(value.type, name), value))
                relation.system[at] = name, items[-1].column
    if not items:
        return side
    return plan.Project(side, (*[plan.Item(column, column) for column in outputs(side)], *items))


def _is_grouped(relation: Relation, statement: pg.SelectStmt | pg.ChangeStmt | None) -> bool:
    """Returns whether GROUP BY names all its columns. The whole row may then be selected, so it must consist of these
    alone."""
    clause = () if statement is None else statement.get("groupClause", ())
    keys = [key["ColumnRef"]["fields"][-1] for key in clause if "ColumnRef" in key]
    return all({"String": {"sval": name}} in keys for name, _ in relation.columns) and bool(keys)


def _whole_rows(statement: pg.SelectStmt | pg.ChangeStmt | None) -> Iterator[str]:
    """Yields the names that stand alone or before .*, other than in SELECT t.*, which means the columns."""
    for fields, is_output in column_references(statement):
        if len(fields) > 1 and "A_Star" in fields[-1] and not is_output:
            yield fields[-2]["String"]["sval"]
        elif len(fields) == 1 and "String" in fields[0]:
            yield fields[0]["String"]["sval"]
