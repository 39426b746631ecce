"""The columns and fields that a table's constraints and indexes are about."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.query.catalog.objects import Place, StoredExpression, Table
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk


def places_of_error(table: Table, error: QueryError) -> Iterator[Place]:
    """The columns and fields that the error names, or that its constraint has."""
    if error.column is not None and (column := table.column(error.column)) is not None:
        yield Place(column.id)
        return
    if error.constraint == table.primary_key_name:
        yield from (Place(number) for number in table.primary_key if number)
    for index in table.indexes:
        for part in index.columns if index.name == error.constraint else ():
            if part.expression is None:
                yield Place(part.column or 0, part.path)
            else:
                yield from _read_by(part.expression)
    for key in table.foreign_keys:
        yield from map(Place, key.columns if key.name == error.constraint else ())
    for check in table.checks:
        yield from _read_by(check.condition) if check.name == error.constraint else ()


def _read_by(expression: StoredExpression) -> Iterator[Place]:
    return (Place(part.id) for part in walk(expression.bound) if isinstance(part, plan.Column))


def predicate_places(table: Table) -> Iterator[Place]:
    """What the conditions of partial indexes read, with the objects around each field. A plan may use such an index
    only if it has constants there, and no parameters."""
    for index in table.indexes:
        for part in walk(index.predicate.bound) if index.predicate is not None else ():
            if isinstance(part, plan.Column):
                yield Place(part.id)
            elif isinstance(part, plan.Field) and isinstance(part.document, plan.Column):
                yield from (Place(part.document.id, part.path[: length + 1]) for length in range(len(part.path)))
