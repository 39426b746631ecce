"""A partition as a table, and back.

The indexes, checks, foreign keys and triggers of a partition are stored in the root, marked with the partition's id and
limited to its rows. `own_table` takes them out and removes the limit; `with_own` is its inverse.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import (
    OLD,
    OPERATION,
    ROW_ID,
    Check,
    ForeignKey,
    Grant,
    Index,
    StoredExpression,
    Table,
    Trigger,
    View,
)
from phantomdb.query.catalog.partitions.tree import ancestors, root_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.values import BOOL, TEXT

# Names of checks that no user gives: the root's, that each row has a partition; a partition's, for NOT NULL.
ROUTING, NOT_NULL = "\x01routing", "\x01not null "
Part = TypeVar("Part", Index, Check, ForeignKey, Trigger)


def stored_name(partition: int, name: str) -> str:
    """Checks and foreign keys of different partitions may have the same name, but not those of one table."""
    return f"{partition} {name}"


def plain_name(item: Check | ForeignKey) -> str:
    return item.name.removeprefix(f"{item.partition} ")


def _limited(own: StoredExpression | None, condition: plan.Expression, otherwise: plan.Literal) -> StoredExpression:
    if own is None:
        return StoredExpression("", condition)
    return replace(
        own.changed(lambda bound: plan.Case(BOOL, ((condition, bound),), otherwise)), text=own.text or "true"
    )


def _unlimited(stored: StoredExpression | None) -> StoredExpression | None:
    if stored is None or not stored.text:
        return None
    return stored.changed(lambda bound: bound.branches[0][1] if isinstance(bound, plan.Case) else bound)


def within_same_partition(stored: StoredExpression, own: StoredExpression) -> StoredExpression:
    """The condition of a partition's trigger, with `own` in the place of its WHEN."""
    assert isinstance(stored.bound, plan.Case)
    return _limited(own, stored.bound.branches[0][0], plan.FALSE)


def updating_in_old_partition(stored: StoredExpression) -> StoredExpression:
    """The condition of a partition's trigger, by which an update concerns the partition that the row is in before it.
    The stored condition, which all releases share, asks the old row only for a delete."""
    is_stored_row = plan.Call(BOOL, "<>", (plan.Column(TEXT, OPERATION), plan.Literal(TEXT, "INSERT")))

    def asking_old_row(limit: plan.Expression) -> plan.Expression:
        assert isinstance(limit, plan.Case)
        return replace(limit, branches=((is_stored_row, limit.branches[0][1]),))

    bound, own = stored.bound, _unlimited(stored)
    assert isinstance(bound, plan.Case)
    return _limited(own, asking_old_row(bound if own is None else bound.branches[0][0]), plan.FALSE)


def _declared(item: Part) -> Part:
    """Returns an index or constraint as it was declared, without what limits it to its partition."""
    if item.partition is None:
        return item
    if isinstance(item, Index):
        return replace(item, predicate=_unlimited(item.predicate))
    if isinstance(item, Trigger):
        return replace(item, condition=_unlimited(item.condition))
    if isinstance(item, ForeignKey):
        return replace(item, name=plain_name(item), condition=None)
    return replace(item, name=plain_name(item), condition=_unlimited(item.condition) or item.condition)


def _with_parts(root: Table, owners: Container[int | None]) -> Table:
    """The root with what is declared on these partitions; None stands for the root."""

    def chosen(items: tuple[Part, ...]) -> tuple[Part, ...]:
        return tuple([_declared(item) for item in items if item.partition in owners and item.name != ROUTING])

    checks = {check.name: check for check in chosen(root.checks)}
    return replace(
        root,
        indexes=chosen(root.indexes),
        foreign_keys=chosen(root.foreign_keys),
        triggers=chosen(root.triggers),
        checks=tuple([check for name, check in checks.items() if not name.startswith(NOT_NULL)]),
        columns=tuple(
            [
                replace(column, is_nullable=False) if f"{NOT_NULL}{column.id}" in checks else column
                for column in root.columns
            ]
        ),
    )


def with_moved_columns(grants: tuple[Grant, ...] | None, numbers: Mapping[int, int]) -> tuple[Grant, ...] | None:
    """Returns the grants with other numbers for their columns, and without those on columns that have none."""
    numbers = {0: 0, **numbers}
    return grants and tuple([replace(one, column=numbers[one.column]) for one in grants if one.column in numbers])


def grants_of_view(own: Table, root: Table) -> tuple[Grant, ...] | None:
    """Returns the grants of a partition for its view, whose grants name columns by position."""
    return with_moved_columns(own.grants, {column.id: position for position, column in enumerate(root.columns, 1)})


def _like(view: View, table: Table) -> Table:
    assert view.partition is not None
    comments = dict(view.column_comments)
    return Table(
        view.id,
        view.schema,
        view.name,
        tuple(
            [
                replace(
                    column,
                    identity="",
                    sequence=None if column.identity else column.sequence,
                    missing=None,
                    comment=comments.get(column.id, ""),
                )
                for column in table.columns
            ]
        ),
        (ROW_ID,),
        tuple([column.id for column in table.columns]),
        table.next_column_id,
        owned_by=view.owned_by,
        grants=with_moved_columns(view.grants, dict(enumerate([column.id for column in view.query.columns], 1))),
        indexes=table.indexes,
        checks=table.checks,
        foreign_keys=table.foreign_keys,
        triggers=table.triggers,
        comment=view.comment,
        storage=view.storage,
        partitioning=view.partition.partitioning,
    )


def own_table(catalog: Catalog, number: int) -> Table:
    """A partition as a table with what is declared on it alone."""
    return _like(catalog.view(number), _with_parts(root_of(catalog, number), (number,)))


def as_table(catalog: Catalog, item: Table | View) -> Table | View:
    """A partition as a table with all that holds for its rows, and a root without what its partitions declare. Other
    relations stay as they are."""
    if isinstance(item, Table):
        return item if item.partitioning is None else _with_parts(item, (None,))
    if item.partition is None:
        return item
    root, named = catalog.table(item.partition.root), dict(item.partition.index_names)
    table = _like(item, _with_parts(root, (None, *ancestors(catalog, item.id))))
    table = replace(table, triggers=tuple([trigger for trigger in table.triggers if not trigger.for_statement]))
    storage, comments = dict(item.partition.index_storage), dict(item.partition.index_comments)
    taken = set(named.values())

    def name_of(number: int, columns: list[str], label: str) -> str:
        name = named.get(number) or names.for_relation(catalog, table, columns, label, taken)
        taken.add(name)
        return name

    table = replace(
        table,
        indexes=tuple(
            [
                index
                if index.partition == item.id
                else replace(
                    index,
                    name=name_of(
                        index.id,
                        [] if index.is_primary else names.index_columns(root, index.columns, catalog),
                        "pkey" if index.is_primary else "key" if index.is_constraint else "idx",
                    ),
                    storage=storage.get(index.id, index.storage),
                    comment=comments.get(index.id, ""),
                )
                for index in table.indexes
            ]
        ),
    )
    if root.has_hidden_key:
        return table
    return replace(
        table,
        primary_key=root.primary_key,
        primary_key_name=name_of(0, [], "pkey"),
        primary_key_storage=storage.get(0, root.primary_key_storage),
    )


def without_own(root: Table, partitions: Container[int | None]) -> Table:
    """The root without what is declared on these partitions."""

    def others(items: tuple[Part, ...]) -> tuple[Part, ...]:
        return tuple([item for item in items if item.partition is None or item.partition not in partitions])

    return replace(
        root,
        indexes=others(root.indexes),
        checks=others(root.checks),
        foreign_keys=others(root.foreign_keys),
        triggers=others(root.triggers),
    )


def with_own(root: Table, own: Table, condition: plan.Expression) -> Table:
    """The root with the declarations of the partition `own`, for whose rows `condition` is true."""
    root, number = without_own(root, (own.id,)), own.id
    checks = [
        *own.own_checks,
        *(
            Check(
                f"{NOT_NULL}{column.id}",
                StoredExpression(
                    "true", plan.Call(BOOL, "is not null", (plan.Column(column.type, column.id, column.name),))
                ),
            )
            for column in own.columns
            if not column.is_nullable and root.column_by_id(column.id).is_nullable
        ),
    ]
    of_old = transform(
        condition, lambda part: replace(part, id=OLD + part.id) if isinstance(part, plan.Column) else part
    )
    is_deletion = plan.Call(BOOL, "=", (plan.Column(TEXT, OPERATION), plan.Literal(TEXT, "DELETE")))
    of_event = plan.Case(BOOL, ((is_deletion, of_old),), condition)
    return replace(
        root,
        indexes=(
            *root.indexes,
            *(
                replace(index, partition=number, predicate=_limited(index.predicate, condition, plan.FALSE))
                for index in own.indexes
            ),
        ),
        checks=(
            *root.checks,
            *(
                replace(
                    check,
                    partition=number,
                    name=stored_name(number, check.name),
                    condition=_limited(check.condition, condition, plan.TRUE),
                )
                for check in checks
            ),
        ),
        foreign_keys=(
            *root.foreign_keys,
            *(
                replace(
                    key, partition=number, name=stored_name(number, key.name), condition=StoredExpression("", condition)
                )
                for key in own.foreign_keys
            ),
        ),
        triggers=(
            *root.triggers,
            *(
                replace(trigger, partition=number, condition=_limited(trigger.condition, of_event, plan.FALSE))
                for trigger in own.triggers
            ),
        ),
    )
