"""DROP of any object, and of a column.

RESTRICT refuses and names what depends on the object; CASCADE drops that, too. What belongs to the object (its indexes,
checks, partitions and the sequences that it owns) is dropped in either case.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence

from msgspec.structs import replace

from phantomdb.query.catalog import constraints, objects
from phantomdb.query.catalog.catalog import Catalog, Relation, container_of
from phantomdb.query.catalog.columns import column_named, without_column
from phantomdb.query.catalog.dependencies import (
    columns_of,
    exclusions_computed_from,
    require_cascade,
    uses_column,
    without_keys_to,
)
from phantomdb.query.catalog.kinds import describe
from phantomdb.query.catalog.kinds.dependencies import BY_NAME, Default, Dependency, Field, dependencies, mentioning
from phantomdb.query.catalog.objects import (
    CatalogObject,
    Check,
    Column,
    Database,
    Domain,
    Extension,
    ForeignKey,
    Index,
    Policy,
    Schema,
    Table,
    Trigger,
    View,
)
from phantomdb.query.catalog.policies import describe_policy, policies_using, without_policies
from phantomdb.query.catalog.resolved.holders import bodies_using
from phantomdb.query.catalog.row_types import views_reading
from phantomdb.query.catalog.sharding import require_unused
from phantomdb.query.catalog.triggers import drop_trigger
from phantomdb.query.catalog.triggers import uses_column as trigger_uses
from phantomdb.query.catalog.types import domains
from phantomdb.query.catalog.views import with_default
from phantomdb.query.catalog.work import Change, DropRange, RowWork
from phantomdb.query.errors import DependentObjects


def drop_objects(
    catalog: Catalog, ids: Iterable[int], cascade: bool, search_path: Sequence[str] | None = None
) -> Change:
    """Drops objects together, since they may depend on each other. An id that no object has is passed over.
    With a `search_path`, a call that names a sequence under that path depends on the sequence. Raises DependentObjects
    if other objects need one of them and `cascade` is false."""
    named = {number: item for number in ids if (item := catalog.get(number)) is not None}
    doomed, reasons = _with_dependents(_Users(catalog, search_path), named)
    lost_parts = [reason for reason in reasons if reason.part is not None and reason.owner.id not in doomed]
    for reason in lost_parts:
        _require_no_identity(catalog, reason)
    automatic = {reason.owner.id for reason in reasons if reason.is_automatic}
    others = [item for number, item in doomed.items() if number not in named and number not in automatic]
    dependents = [*map(describe, others), *map(Dependency.describe, lost_parts)]
    require_cascade(cascade, ", ".join(map(describe, named.values())), list(dict.fromkeys(dependents)))

    work: list[RowWork] = []
    for reason in lost_parts:
        change = _drop_part(catalog, reason)
        catalog = change.catalog
        work += change.work
    for item in filter(None, map(catalog.get, doomed)):  # a column may have taken a view along
        catalog = catalog.without(item.id)
        if isinstance(item, Table):
            work += map(DropRange, item.stored_ids)
            work += [] if item.cap is None else [DropRange(item.cap.log)]
    change = _drop_fields(catalog, lost_parts)
    return Change(change.catalog, (*work, *change.work))


class _Users:
    """Finds what depends on an object. For a table or view it does not read all other relations: a schema may have
    thousands, and the catalog knows which of them use it."""

    def __init__(self, catalog: Catalog, search_path: Sequence[str] | None) -> None:
        self._catalog, self._search_path = catalog, search_path
        self._by_owner: dict[int, dict[int, list[Dependency]]] = {}

    def of(self, item: CatalogObject, doomed: Container[int]) -> Iterator[Dependency]:
        """The parts of tables that are among the `doomed` ids anyway are left out."""
        if isinstance(item, Database | Schema):
            owners = [other for other in self._catalog.objects.values() if container_of(other) == item.id]
            owners.sort(key=lambda owner: owner.id)
            return (next(dependencies(self._catalog, owner)) for owner in owners)
        goes_with_table = isinstance(item, objects.Sequence) and item.owner is not None and item.owner[0] in doomed
        may_be_named = isinstance(item, objects.Sequence) and not goes_with_table and self._search_path is not None
        ids = (item.id, BY_NAME) if isinstance(item, Relation | Extension) else (item.id,)
        are_known = isinstance(item, Relation) and not may_be_named  # the relations that use it
        owners = self._catalog.users(item.id) if are_known else []
        users = mentioning(self._catalog, ids, with_relations=not are_known)
        owners += sorted(users, key=lambda user: not isinstance(user, Relation))
        owners = [owner for owner in owners if not (isinstance(owner, Table) and owner.id in doomed)]
        return (dependency for owner in owners for dependency in self._dependencies(owner).get(item.id, ()))

    def _dependencies(self, owner: CatalogObject) -> dict[int, list[Dependency]]:
        """Returns the dependencies of one object, by the id of what they need."""
        if owner.id not in self._by_owner:
            found = self._by_owner[owner.id] = {}
            for dependency in dependencies(self._catalog, owner, self._search_path or ()):
                for number in dependency.on:
                    found.setdefault(number, []).append(dependency)
        return self._by_owner[owner.id]


def _with_dependents(
    users: _Users, named: dict[int, CatalogObject]
) -> tuple[dict[int, CatalogObject], list[Dependency]]:
    """The objects with all that cannot exist without them, and every dependency on one of these."""
    doomed, reasons = dict(named), list[Dependency]()
    found = list(named.values())
    for item in found:  # which grows
        for reason in users.of(item, doomed):
            reasons.append(reason)
            if reason.part is None and reason.owner.id not in doomed:
                doomed[reason.owner.id] = reason.owner
                found.append(reason.owner)
    return doomed, reasons


def _drop_fields(catalog: Catalog, lost_parts: Sequence[Dependency]) -> Change:
    """Drops the parts that are fields. This comes last, so that only the tables that stay are rewritten."""
    lost: dict[int, set[str]] = defaultdict(set)
    for reason in lost_parts:
        if isinstance(reason.part, Field):
            lost[reason.owner.id].add(reason.part.name)
    if not lost:
        return Change(catalog)
    from phantomdb.query.catalog.types.composites import drop_fields

    return drop_fields(catalog, lost)


def _require_no_identity(catalog: Catalog, reason: Dependency) -> None:
    """Not even CASCADE takes its sequence from an identity column."""
    column = reason.part.column if isinstance(reason.part, Default) else None
    if column is not None and column.identity:
        raise DependentObjects(
            f"cannot drop sequence {catalog.sequence(column.sequence or 0).name} because column "
            f"{column.name} of table {reason.owner.name} requires it",
            table=reason.owner.name,
            column=column.name,
        )


def _drop_part(catalog: Catalog, reason: Dependency) -> Change:
    """Drops a part of a table or domain, unless it has gone with another part, as an index goes with its column."""
    owner = catalog.get(reason.owner.id)
    match owner, reason.part:
        case Domain() as domain, Default():
            return Change(catalog.with_object(replace(domain, default=None)))
        case Domain() as domain, Check(name=name) if any(check.name == name for check in domain.checks):
            return domains.drop_check(catalog, domain, name)
        case Table() as table, Column(name=name) if table.column(name):
            return drop_column(catalog, table.id, name, cascade=True)
        case Table() as table, Default(column=Column(id=number)):
            columns = [replace(one, default=None, sequence=None) if one.id == number else one for one in table.columns]
            return Change(catalog.with_object(replace(table, columns=tuple(columns))))
        case View() as view, Default(column=Column(id=number)):
            return Change(catalog.with_object(with_default(view, number, None)))
        case Table() as table, Check() | ForeignKey() as part if part in (*table.checks, *table.foreign_keys):
            checks = tuple([check for check in table.checks if check != part])
            keys = tuple([key for key in table.foreign_keys if key != part])
            return Change(catalog.with_object(replace(table, checks=checks, foreign_keys=keys)))
        case Table() as table, Index(name=name) as index if table.index(name):
            drop = constraints.drop_constraint if index.is_constraint else constraints.drop_index
            return drop(catalog, table.id, name, cascade=True)
        case (Table() | View()) as table, Trigger(name=name) as trigger if trigger in table.triggers:
            return drop_trigger(catalog, table.id, name)
        case Table() as table, Policy() as policy:
            return Change(without_policies(catalog, [(table, policy)]))
    return Change(catalog)


# -------------------------------------------------------------------- columns


def drop_column(catalog: Catalog, table: int, name: str, cascade: bool = False) -> Change:
    """Drops also the table's indexes, checks, keys and foreign keys that contain the column. May raise UndefinedColumn.
    Raises DependentObjects if a view, a generated column, an exclusion constraint's expression or another table's
    foreign key needs it."""
    of = catalog.table(table)
    constraints.require_strict(of)
    column = column_named(of, name)
    require_unused(of, column.id)
    what = f"column {name} of table {of.name}"
    generated = [other for other in of.columns if column.id in columns_of(other.generated)]
    views = [view for view in catalog.dependents(table) if uses_column(view, table, column.id)]
    views += [view for view in views_reading(catalog, of, column.id) if view not in views]
    triggers = [trigger for trigger in of.triggers if trigger_uses(trigger, column.id)]
    policies = policies_using(catalog, of, column.id)
    users: list[CatalogObject] = [*views, *bodies_using(catalog, table, column.id)]
    require_cascade(
        cascade,
        what,
        [f"column {other.name} of table {of.name}" for other in generated]
        + [describe(user) for user in users]
        + [f"constraint {index.name} on table {of.name}" for index in exclusions_computed_from(of, column.id)]
        + [f"trigger {trigger.name}" for trigger in triggers]
        + [describe_policy(*policy) for policy in policies],
    )
    change = drop_objects(without_policies(catalog, policies), [user.id for user in users], cascade=True)
    catalog, work = change.catalog, list(change.work)
    for other in generated:
        change = drop_column(catalog, table, other.name, cascade=True)
        catalog, work = change.catalog, [*work, *change.work]

    after, on_rows = without_column(catalog.table(table), column)
    catalog = without_keys_to(catalog.with_object(after), after, cascade, what)
    owned = [item.id for item in catalog.owned_sequences(table) if item.owner == (table, column.id)]
    change = drop_objects(catalog, owned, cascade)
    return Change(change.catalog, (*work, *on_rows, *change.work))
