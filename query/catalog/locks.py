"""The locks that a change of the catalog needs, found by comparing the catalogs before and after it. So all frontends
lock alike, and definitions of unrelated objects do not meet.

    a table or view that changes       the mode that PostgreSQL takes for that change
    one that a definition now uses     ACCESS SHARE, so that it stays
    a name that is taken or given up   alone
    the schema or database around it   shared; alone for one that is dropped
    an object that changes             its definition, where tables are sharded
    types, functions and roles         shared by all definitions; alone for one that takes away what others may use.
                                       Types and functions concern only their own database
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import compress
from operator import ne

from msgspec.structs import astuple, replace

from phantomdb.core.storage.locks import Mode, Target
from phantomdb.core.storage.locks.modes import CONFLICTS, definition_of
from phantomdb.query.catalog.catalog import Catalog, changed_keys, names_of, scope_of, uses_if_changed
from phantomdb.query.catalog.codec import encode
from phantomdb.query.catalog.objects import (
    CatalogObject,
    Database,
    Function,
    Operator,
    PipelineView,
    RoleDefinition,
    Schema,
    Sequence,
    Table,
    View,
)

_ALL_USED: Target = ("catalog", b"types, functions and roles")
# The fields of a relation whose change needs less than ACCESS EXCLUSIVE. None: it needs no lock.
_WEAKER = {
    "grants": None,
    "comment": Mode.SHARE_UPDATE_EXCLUSIVE,
    "column_comments": Mode.SHARE_UPDATE_EXCLUSIVE,
    "storage": Mode.SHARE_UPDATE_EXCLUSIVE,
    "primary_key_storage": None,
    "materialized": Mode.EXCLUSIVE,  # REFRESH asks for more itself, unless it is CONCURRENTLY
}
_ADDING = {"indexes": Mode.SHARE, "triggers": Mode.SHARE_ROW_EXCLUSIVE, "foreign_keys": Mode.SHARE_ROW_EXCLUSIVE}


def locks_for(before: Catalog, after: Catalog, *, has_groups: bool = False) -> list[tuple[Target, Mode]]:
    """In the order in which to take them: relations first, since the wait for them is the longest. The order is the
    same in every process, or two that make the same definition could deadlock."""
    changed = sorted(after.objects.differences(before.objects))
    locks = _all_locks(before, after, changed)
    for number in changed if has_groups else ():
        if before.get(number) is not None and (("relation", number), Mode.ACCESS_EXCLUSIVE) not in locks:
            locks[("relation", definition_of(number)), Mode.SHARE] = None
    return sorted(locks, key=lambda lock: (lock[0][0] != "relation", -lock[1], lock[0]))


def are_independent(start: Catalog, own: Catalog, stored: Catalog, *, is_late: bool) -> bool:
    """Whether the changes from `start` to `own` may follow those from `start` to `stored`, which they have not seen.
    The others must lie in other databases, or have locks that do not conflict. `is_late`: they were committed before
    `own` was made, so they must not concern anything that it may rely on, either."""
    ours, theirs = _changed(start, own), _changed(start, stored)
    databases = _databases(ours, start, own)
    if 0 not in databases:
        theirs = [number for number in theirs if not _is_elsewhere(number, databases, start, stored)]
    if not (ours and theirs):
        return True
    if is_late and (
        0 in databases
        or any(_changes_rights(start.get(number), stored.get(number)) for number in theirs)
        or _may_rely_on(start, own, ours, theirs)
        or _may_rely_on(start, stored, theirs, ours)
    ):
        return False
    taken = _all_locks(start, stored, theirs)
    return not any(
        (target, other) in taken for target, mode in _all_locks(start, own, ours) for other in CONFLICTS[mode]
    )


def _changed(before: Catalog, after: Catalog) -> list[int]:
    """A catalog that was loaded shares no object with another one, and types of one family are equal."""
    pairs = ((number, before.get(number), after.get(number)) for number in after.objects.differences(before.objects))
    return [number for number, old, new in pairs if old is None or new is None or encode(old) != encode(new)]


def _databases(numbers: list[int], *catalogs: Catalog) -> set[int]:
    """Those that the objects belong to; 0 stands for a role or a database."""
    return {catalog.database_of(item) for catalog in catalogs for item in map(catalog.get, numbers) if item is not None}


def _is_elsewhere(number: int, databases: set[int], before: Catalog, after: Catalog) -> bool:
    if isinstance(before.get(number) or after.get(number), Database):
        return number not in databases
    return _databases([number], before, after).isdisjoint({0, *databases})


def _changes_rights(old: CatalogObject | None, new: CatalogObject | None) -> bool:
    if old is None or new is None:
        return False
    return any(getattr(old, name, None) != getattr(new, name, None) for name in ("owned_by", "grants", "usages"))


def _may_rely_on(before: Catalog, after: Catalog, changed: list[int], others: list[int]) -> bool:
    """Whether the objects that `after` has changed may need one of the `others` as it was `before`. Roles and schemas
    are known by their names, so any object may need them."""
    from phantomdb.query.catalog.kinds.dependencies import BY_NAME, mentioned_in

    old = [item for item in map(before.get, others) if item is not None]
    if not old:
        return False
    if any(isinstance(item, RoleDefinition | Database | Schema) for item in old):
        return True
    ids = {BY_NAME, *(item.id for item in old)}
    return not all(map(ids.isdisjoint, map(mentioned_in, filter(None, map(after.get, changed)))))


def _all_locks(before: Catalog, after: Catalog, changed: list[int]) -> dict[tuple[Target, Mode], None]:
    locks = [lock for number in changed for lock in _locks_of(before, after, number)]
    return dict.fromkeys([*locks, *_locks_on_parents(before, after, changed)])


def _used_in(database: int) -> Target:
    """The lock on what the definitions of a database may use; for 0, on what those of all may use."""
    return ("catalog", b"types and functions of %d" % database) if database else _ALL_USED


def _locks_of(before: Catalog, after: Catalog, changed: int) -> Iterator[tuple[Target, Mode]]:
    old, new = before.get(changed), after.get(changed)
    for scope, name in set(names_of(old)) ^ set(names_of(new)):
        yield ("catalog", f"{scope} {name}".encode()), Mode.EXCLUSIVE
    used, old_used = uses_if_changed(new, old)
    for number in used - old_used:
        if isinstance(before.get(number), Table | View | Sequence):
            yield ("relation", number), Mode.ACCESS_SHARE
    if new is not None:
        yield ("catalog", b"%d" % scope_of(new)), Mode.SHARE
        yield _ALL_USED, Mode.SHARE
        yield _used_in(after.database_of(new)), Mode.SHARE
    if isinstance(old, Table | View | Sequence):
        if (mode := _mode_of_change(old, new)) is not None:
            yield ("relation", old.id), mode
    elif isinstance(old, Schema | Database):
        if new is None:
            yield ("catalog", b"%d" % old.id), Mode.EXCLUSIVE
    elif isinstance(old, PipelineView):  # no definition depends on it
        yield ("catalog", f"{old.schema} {old.name}".encode()), Mode.EXCLUSIVE
    elif old is not None and (new is None or not isinstance(old, Function | RoleDefinition)):
        yield _used_in(before.database_of(old)), Mode.EXCLUSIVE
    elif isinstance(old, RoleDefinition) and new is not None and new.name != old.name:
        yield _ALL_USED, Mode.EXCLUSIVE  # a grant to the old name would go to the next role that takes it
    if isinstance(new, Operator):  # another one for the same types may have another function
        yield ("catalog", f"{new.schema} {new.name}".encode()), Mode.EXCLUSIVE
    if isinstance(new, Function):
        yield from ((("relation", number), Mode.ACCESS_SHARE) for number in _row_types(before, new))


def _row_types(catalog: Catalog, function: Function) -> Iterator[int]:
    """The tables and views whose rows the function takes or returns."""
    for type_ in (function.result, *(parameter.type for parameter in function.parameters)):
        if type_.composite is not None and isinstance(catalog.get(type_.composite.id), Table | View):
            yield type_.composite.id


def _locks_on_parents(before: Catalog, after: Catalog, changed: list[int]) -> Iterator[tuple[Target, Mode]]:
    """On the tables that gain or lose a foreign key which references them. A key that only moves to another table, as
    in ATTACH PARTITION, does not stop their readers: one that holds the partitioned table would deadlock."""
    keys = [[getattr(catalog.get(number), "foreign_keys", ()) for catalog in (before, after)] for number in changed]
    gaining = {key.target for number in changed for key in changed_keys(before.get(number), after.get(number))[1]}
    for old_and_new in keys:
        had, has = ({(key.columns, key.target) for key in some} for some in old_and_new)
        for _, target in had ^ has:
            if before.get(target) is not None:
                yield ("relation", target), Mode.SHARE_ROW_EXCLUSIVE if target in gaining else Mode.ACCESS_EXCLUSIVE


def _mode_of_change(old: Table | View | Sequence, new: CatalogObject | None) -> Mode | None:
    if new is None or type(new) is not type(old):
        return Mode.ACCESS_EXCLUSIVE
    changed = compress(old.__struct_fields__, map(ne, astuple(old), astuple(new)))
    modes = [_mode_of_field(old, name, getattr(old, name), getattr(new, name)) for name in changed]
    return max(filter(None, modes), default=None)


def _mode_of_field(relation: Table | View | Sequence, name: str, old: object, new: object) -> Mode | None:
    if name in _WEAKER:
        return _WEAKER[name]
    if isinstance(relation, Sequence):
        return Mode.SHARE_ROW_EXCLUSIVE
    if not (isinstance(old, tuple) and isinstance(new, tuple)):
        return Mode.ACCESS_EXCLUSIVE
    kept, added = new[: len(old)], new[len(old) :]
    if len(kept) < len(old):
        return Mode.ACCESS_EXCLUSIVE
    if name == "triggers":
        return Mode.SHARE_ROW_EXCLUSIVE
    if kept != old and list(map(_without_remarks, kept)) != list(map(_without_remarks, old)):
        return Mode.ACCESS_EXCLUSIVE
    if not added:
        return None if name == "indexes" else Mode.SHARE_UPDATE_EXCLUSIVE
    is_constraint = any(getattr(item, "is_constraint", False) for item in added)
    return Mode.ACCESS_EXCLUSIVE if is_constraint else _ADDING.get(name, Mode.ACCESS_EXCLUSIVE)


def _without_remarks(part: object) -> object:
    """A column, constraint or index without what no reader or writer depends on."""
    remarks = {"comment", "is_valid", "state", "grants", "storage"}.intersection(getattr(part, "__struct_fields__", ()))
    return replace(part, **dict.fromkeys(remarks)) if remarks else part  # type: ignore[type-var]
