"""Dependencies: which columns expressions and views use, and what is dropped with an object.

RESTRICT refuses and names the dependents; CASCADE drops them, too. Parts of the object (its indexes, checks and the
sequences it owns) are dropped in either case.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec import Struct
from msgspec.structs import astuple, replace

from phantomdb.core.catalog.catalog import Catalog, Relation
from phantomdb.core.catalog.objects import CatalogObject, ForeignKey, Function, Index, StoredExpression, Table, View
from phantomdb.core.catalog.objects import Sequence as SequenceObject
from phantomdb.core.catalog.policies import describe_policy, without_policies
from phantomdb.core.catalog.work import Change, DropRange, RowWork
from phantomdb.core.errors.statements import DependentObjects
from phantomdb.core.plans import plan

NAMED_COUNT = 20  # dependents that a message lists


# -------------------------------------------------------------------- columns


def parts(value: object) -> Iterator[object]:
    """A node of a plan or an expression, and all nodes below it."""
    waiting = [value]
    while waiting:
        item = waiting.pop()
        if isinstance(item, tuple):
            waiting += item
        elif isinstance(item, Struct):
            yield item
            waiting += astuple(item)


def columns_of(expression: StoredExpression | None) -> set[int]:
    """Ids of the stored columns that the expression uses."""
    if expression is None:
        return set()
    return {part.id for part in parts(expression.bound) if isinstance(part, plan.Column)}


def index_columns_of(index: Index) -> set[int]:
    """Ids of the stored columns an index needs."""
    columns = columns_of(index.predicate) | set(index.included)
    for column in index.columns:
        columns |= columns_of(column.expression)
        if column.column is not None:
            columns.add(column.column)
    return columns


def tables_of(query: plan.Query) -> set[int]:
    """Ids of the tables that the query reads."""
    return {part.table for part in parts(query.plan) if isinstance(part, plan.Scan)}


def uses_column(view: View, table: int, column: int) -> bool:
    """Whether the view uses the column explicitly; a scan does not count, since it lists all columns of its table.
    Nor does a partition, which follows its table."""
    if view.partition is not None:
        return False
    scanned: set[int] = set()
    named: set[int] = set()
    waiting: list[object] = [view.query]
    while waiting:
        item = waiting.pop()
        if isinstance(item, plan.Scan):
            if item.table == table:
                scanned |= {part.column.id for part in item.columns if part.source == column}
            item = item.as_of
        if isinstance(item, plan.Column):
            named.add(item.id)
        elif isinstance(item, tuple):
            waiting += item
        elif isinstance(item, Struct):
            waiting += astuple(item)
    return not scanned.isdisjoint(named)


# -------------------------------------------------------------------- keys that others refer to


def is_key(table: Table, columns: Iterable[int]) -> bool:
    """Whether a foreign key may reference these columns: they are the primary key, or have a unique index of their own
    that is complete, covers all rows and is checked immediately."""
    wanted = set(columns)
    if set(table.primary_key) == wanted:
        return True
    return any(
        index.is_unique
        and index.state == "public"
        and index.predicate is None
        and not index.is_deferrable
        and not index.is_multi_key
        and all(part.column is not None and not part.path for part in index.columns)
        and {part.column for part in index.columns} == wanted
        for index in table.indexes
    )


def without_keys_to(catalog: Catalog, table: Table, cascade: bool, what: str) -> Catalog:
    """Drops the foreign keys that no longer find a key in `table`, whose new definition is already in the catalog.
    DependentObjects: there are some, and `cascade` is false."""
    lost = [
        (user, key)
        for user in [table, *_distinct(user for user, _ in catalog.referencing(table.id))]
        for key in user.foreign_keys
        if key.target == table.id and not (_has_columns(table, key) and is_key(table, key.target_columns))
    ]
    require_cascade(cascade, what, [_describe_key(user, key) for user, key in lost])
    return _drop_keys(catalog, lost)


def _distinct(tables: Iterable[Table]) -> list[Table]:
    return list({table.id: table for table in tables}.values())


def _has_columns(table: Table, key: ForeignKey) -> bool:
    return set(key.target_columns) <= {column.id for column in table.columns}


def _drop_keys(catalog: Catalog, keys: Iterable[tuple[Table, ForeignKey]]) -> Catalog:
    for user, key in keys:
        now = catalog.table(user.id)
        catalog = catalog.with_object(
            replace(now, foreign_keys=tuple(other for other in now.foreign_keys if other.name != key.name))
        )
    return catalog


def _describe_key(user: Table, key: ForeignKey) -> str:
    return f"constraint {key.name} on table {user.name}"


# -------------------------------------------------------------------- dropping


def require_cascade(cascade: bool, what: str, dependents: list[str]) -> None:
    """DependentObjects: something depends on `what`, and `cascade` is false."""
    if dependents and not cascade:
        named = ", ".join(dependents[:NAMED_COUNT])
        if len(dependents) > NAMED_COUNT:
            named += f" and {len(dependents) - NAMED_COUNT} more"
        raise DependentObjects(
            f"cannot drop {what} because other objects depend on it: {named}; drop them first, or use CASCADE"
        )


def describe(item: CatalogObject) -> str:
    if isinstance(item, Function):
        return f"function {item.signature}"
    kind = {Table: "table", View: "view", SequenceObject: "sequence"}.get(type(item), "type")
    if isinstance(item, Table) and item.materialized is not None:
        kind = "materialized view"
    return f"{kind} {item.name}"


def drop_relations(catalog: Catalog, ids: Iterable[int], cascade: bool) -> Change:
    """Drops tables, views and sequences together, since they may depend on each other. DependentObjects,
    UndefinedTable."""
    relations = [catalog.relation(number) for number in ids]
    doomed: dict[int, Relation] = {item.id: item for item in relations}
    waiting = list(doomed.values())
    dependents: list[str] = []
    while waiting:
        item = waiting.pop(0)
        over: list[Relation] = [
            catalog.relation(view.id) for view in catalog.dependents(item.id) if view.id not in doomed
        ]
        dependents += [describe(view) for view in over if not (isinstance(view, View) and view.partition)]
        for more in [*catalog.owned_sequences(item.id), *over]:
            if more.id not in doomed:
                doomed[more.id] = more
                waiting.append(more)
    keys = [
        (user, key)
        for item in doomed.values()
        if isinstance(item, Table)
        for user, key in catalog.referencing(item.id)
        if user.id not in doomed
    ]
    dependents += [_describe_key(user, key) for user, key in keys]
    users = [
        (user, column)
        for item in doomed.values()
        if isinstance(item, SequenceObject)
        for user in catalog.sequence_users(item.id)
        if user.id not in doomed
        for column in user.columns
        if column.sequence == item.id
    ]
    for user, column in users:
        if column.identity:
            raise DependentObjects(
                f"cannot drop sequence {catalog.sequence(column.sequence or 0).name} because column "
                f"{column.name} of table {user.name} requires it",
                table=user.name,
                column=column.name,
            )
        dependents.append(f"default value for column {column.name} of table {user.name}")
    policies = [
        (user, policy) for number in doomed for user, policy in catalog.policies_over(number) if user.id not in doomed
    ]
    dependents += [describe_policy(*policy) for policy in policies]
    require_cascade(cascade, ", ".join(map(describe, relations)), dependents)

    catalog = without_policies(_drop_keys(catalog, keys), policies)
    for user, _ in users:
        now = catalog.table(user.id)
        catalog = catalog.with_object(
            replace(
                now,
                columns=tuple(
                    replace(column, sequence=None) if column.sequence in doomed else column for column in now.columns
                ),
            )
        )
    work: list[RowWork] = []
    for item in doomed.values():
        catalog = catalog.without(item.id)
        if isinstance(item, Table):
            work += [DropRange(item.id), *(DropRange(index.id) for index in item.indexes)]
    return Change(catalog, tuple(work))
