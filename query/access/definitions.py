"""Whether a role of CREATE ROLE may make a change of the catalog.

The check reads what has changed, and not the statement. So it holds for every language, and it refuses whatever it does
not know: each object that differs, and each piece of work on rows, needs a reason.

    a new object        CREATE on its schema or database; CREATEDB for a database
    a changed one       the role owns it
    a dropped one       the role owns it, or its schema
    one of another      it only follows an object that it depends on, as with CASCADE; or the role uses a grant option
    work on rows        the role owns each table that the work reads or writes
    a role              see role_changes.py
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence

from msgspec.structs import replace

from phantomdb.query.access.calls import Call, calls_in, function_of
from phantomdb.query.access.grant_options import is_change_by
from phantomdb.query.access.owners import leader_of
from phantomdb.query.access.role_changes import RoleCheck
from phantomdb.query.access.usages import current_usage, declared_types, language_usage, type_usage, usages_in
from phantomdb.query.catalog import objects
from phantomdb.query.catalog.catalog import Catalog, container_of, scope_of
from phantomdb.query.catalog.kinds.dependencies import dependencies
from phantomdb.query.catalog.objects import (
    TEMPORARY_SCHEMA,
    CatalogObject,
    Database,
    Function,
    Owned,
    RoleDefinition,
    Schema,
    Securable,
    Support,
    Table,
    View,
)
from phantomdb.query.catalog.resolved.holders import with_holders
from phantomdb.query.catalog.rights import Rights, denied, grants_of, kind_of, memberships, not_owner, rights_of
from phantomdb.query.catalog.work import Change, CopyCounter, CopyRows, DropRange, RowWork, relations_of
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.functions.registry import Volatility, overloads
from phantomdb.query.plans import plan
from phantomdb.query.roles import OWNER

_LIMIT = "temp_file_limit"


class DefinitionCheck:
    """Checks one change of the catalog. `may_call_python` tells whether the role may call the Python function of a
    call."""

    def __init__(
        self,
        rights: Rights,
        before: Catalog,
        change: Change,
        search_path: Sequence[str],
        may_call_python: Callable[[plan.AnyCall], bool],
        key_names: Callable[[], Collection[str]],
    ) -> None:
        self._roles = RoleCheck(rights, before, key_names)
        self._rights, self._before, self._after, self._work = rights, before, change.catalog, change.work
        self._search_path, self._may_call_python = search_path, may_call_python

    def require(self) -> None:
        """Raises InsufficientPrivilege unless the role may make the whole change."""
        if self._roles.allows_whole(self._after) and not self._work:
            return
        allowed, foreign = set[int](), list[Owned]()
        for number in sorted(self._after.objects.differences(self._before.objects)):
            old, new = self._before.get(number), self._after.get(number)
            if isinstance(old, RoleDefinition) or isinstance(new, RoleDefinition):
                self._require_role(old, new)
            elif old is None:
                assert new is not None
                self._require_new(new)
            elif self._rights.owns(old) or (new is None and self._owns_schema_of(old)):
                allowed.add(number)
                if new is not None:
                    self._require_altered(old, new)
            elif self._uses_grant_option(old, new):
                continue
            elif isinstance(old, Database) and isinstance(new, Database):
                self._require_within(old, new)
            else:
                foreign.append(old)
        self._require_consequences(foreign, allowed)
        for item in self._work:
            self._require_work(item)

    # ---------------------------------------------------------------- roles and databases

    def _require_role(self, old: CatalogObject | None, new: CatalogObject | None) -> None:
        if not isinstance(new, RoleDefinition):
            raise InsufficientPrivilege("permission denied to drop role")
        self._roles.require(new)
        had = old.settings if isinstance(old, RoleDefinition) else ()
        _require_settings([(one.name, one.value) for one in new.settings if one not in had])
        _require_same_limit(*([one for one in settings if one.name == _LIMIT] for settings in (had, new.settings)))

    def _require_within(self, old: Database, new: Database) -> None:
        """Checks a change of a database that the role does not own. It may change only its own default privileges,
        its grants on types and, with CREATE, the list of extensions, all of which are stored in the database."""
        if replace(new, default_grants=old.default_grants, extensions=old.extensions, usages=old.usages) != old:
            raise not_owner(old)
        self._require_own_defaults(old, new)
        self._require_own_usages(new)
        if new.extensions != old.extensions:
            _require_granted(self._rights, "create", old)

    def _require_own_defaults(self, old: Database, new: Database) -> None:
        if any(item.creator not in self._rights.names for item in {*old.default_grants} ^ {*new.default_grants}):
            raise InsufficientPrivilege("permission denied to change the default privileges of another role")

    def _require_own_usages(self, database: Database) -> None:
        """Requires that the role owns each type whose grants have changed, or has used a grant option."""
        for new in usages_in(self._after, database):
            old = current_usage(self._before, new)
            had, has = grants_of(old), grants_of(new)
            if set(had) != set(has) and not (self._rights.owns(old) or is_change_by(self._rights.names, had, has)):
                raise denied(old)

    # ---------------------------------------------------------------- its own objects

    def _require_new(self, item: Owned) -> None:
        database = self._before.get(self._after.database_of(item))
        if isinstance(item, Database):
            if not self._rights.creates_databases:
                raise InsufficientPrivilege("permission denied to create database")
            self._require_member(item.owned_by)
        elif not isinstance(database, Database):  # it comes with a new database, whose own check decides
            return
        elif isinstance(item, Schema) and item.name == TEMPORARY_SCHEMA:
            _require_granted(self._rights, "temporary", database)
        else:
            if isinstance(leader := self._before.get(leader_of(item) or 0), Owned):
                self._rights.require_owner(leader)
            self._require_create(self._rights, item)
            self._require_member(item.owned_by)
            self._require_uses(None, item)

    def _require_altered(self, old: Owned, new: Owned) -> None:
        if new.owned_by != old.owned_by:
            self._require_member(new.owned_by)
            if isinstance(new, Database) and not self._rights.creates_databases:
                raise InsufficientPrivilege("permission denied to change owner of database")
            if not isinstance(new, Database):
                self._require_create(
                    self._rights if isinstance(new, Schema) else rights_of(self._after, new.owned_by), new
                )
        if container_of(new) != container_of(old):
            self._require_create(self._rights, new)
        if isinstance(old, Database) and isinstance(new, Database):
            self._require_own_defaults(old, new)
            self._require_own_usages(new)
            _require_settings({*new.settings} - {*old.settings})
            _require_same_limit(*([one for one in item.settings if one[0] == _LIMIT] for item in (old, new)))
        if isinstance(old, Table) and isinstance(new, Table) and old.skips_foreign_keys != new.skips_foreign_keys:
            raise InsufficientPrivilege(
                f"permission denied: only the admin switches the foreign keys of table {old.name} off and on; name "
                "TRIGGER USER, or make the keys DEFERRABLE",
                table=old.name,
            )
        self._require_uses(old, new)

    def _require_create(self, rights: Rights, item: Owned) -> None:
        """Requires CREATE on the schema or database that contains the item, and CONNECT on that database."""
        database = self._before.objects[self._after.database_of(item)]
        scope = self._after.objects[scope_of(item)]
        assert isinstance(database, Database) and isinstance(scope, Schema | Database)
        rights.require("connect", database)
        if isinstance(scope, Schema) and scope.name == TEMPORARY_SCHEMA:
            _require_granted(rights, "temporary", database)
        else:
            _require_granted(rights, "create", scope)

    def _require_member(self, owner: str) -> None:
        if owner not in memberships(self._before, str(self._rights.role), only_inherited=False):
            raise InsufficientPrivilege(f'must be member of role "{owner or OWNER}"')

    def _owns_schema_of(self, item: Owned) -> bool:
        schema = self._before.get(scope_of(item))
        return isinstance(schema, Schema) and self._rights.owns(schema)

    def _require_uses(self, old: Owned | None, new: Owned) -> None:
        """Requires the privileges on what the object uses now and did not use before."""
        self._require_usages(old, new)
        called_before = set(map(self._callee, calls_in(old)))
        for call in calls_in(new):
            if self._callee(call) not in called_before:
                self._require_call(call)
        if isinstance(new, Table | View):
            had = {trigger.function for trigger in old.triggers} if isinstance(old, Table | View) else set()
            for function in map(self._before.get, {trigger.function for trigger in new.triggers} - had):
                if isinstance(function, Function):
                    self._rights.require_use(function)
                    self._rights.require("execute", function)
        if isinstance(new, Function):
            _require_settings({*new.settings} - {*(old.settings if isinstance(old, Function) else ())})
        if isinstance(new, Table):
            self._require_targets(old if isinstance(old, Table) else None, new)

    def _require_usages(self, old: Owned | None, new: Owned) -> None:
        """Requires USAGE on the types that the object newly declares, and on the language of a new body."""
        database = self._before.get(self._after.database_of(new))
        if not isinstance(database, Database) or not database.usages:
            return
        for _, number in declared_types(self._before, new) - declared_types(self._before, old):
            self._rights.require("usage", type_usage(self._before, number))
        had = (old.language, old.text) if isinstance(old, Function) else None
        if isinstance(new, Function) and new.language and new.aggregate is None and (new.language, new.text) != had:
            self._rights.require("usage", language_usage(database, new.language))

    def _callee(self, call: Call) -> int | str:
        function = function_of(self._after, call)
        return call.name if function is None else function.id

    def _require_call(self, call: Call) -> None:
        """Checks a call that a definition stores. Whoever uses the object evaluates the call, and that may be the
        admin."""
        if (function := function_of(self._after, call)) is not None:
            self._rights.require_use(function)
            self._rights.require("execute", function)
        elif not isinstance(call, Support) and plan.calls_python(call):
            if not self._may_call_python(call):
                raise InsufficientPrivilege(f"permission denied for the Python function {plan.shown_name(call)}")
        elif any(
            overload.volatility is Volatility.VOLATILE and not (overload.is_traceless or overload.is_harmless)
            for overload in overloads(call.name)
            if isinstance(call, Support) or overload.accepts_count(len(call.arguments))
        ):
            raise InsufficientPrivilege(
                f"permission denied to store a call of {call.name}(), which would act with the rights of whoever uses "
                "it; call it in a function of your own"
            )

    def _require_targets(self, old: Table | None, new: Table) -> None:
        """Requires REFERENCES for each new foreign key, and USAGE for each new sequence of a column."""
        had = set() if old is None else set(_targets(old))
        for number, columns in set(_targets(new)) - had:
            target = self._before.get(number)
            if isinstance(target, Table):
                self._rights.require_use(target)
                self._rights.require("references", target, columns)
            elif isinstance(target, objects.Sequence):
                self._rights.require_one(("usage", "update"), target)

    # ---------------------------------------------------------------- the objects of others

    def _uses_grant_option(self, old: Owned, new: Owned | None) -> bool:
        """Whether only the object's grants have changed, and the role's options allow that."""
        return (
            isinstance(old, Securable)
            and isinstance(new, Securable)
            and replace(new, grants=old.grants) == old
            and is_change_by(self._rights.names, grants_of(old), grants_of(new))
        )

    def _require_consequences(self, foreign: list[Owned], allowed: set[int]) -> None:
        """Checks the changed objects that others own. Each must depend on an object that the role may change, directly
        or through other `foreign` objects."""
        needs = {item.id: self._needs(item) for item in foreign}
        while reached := [number for number, needed in needs.items() if not needed.isdisjoint(allowed)]:
            for number in reached:
                allowed.add(number)
                del needs[number]
        for old in foreign:
            new = self._after.get(old.id)
            # A new overload gives the calls in resolved bodies their casts.
            has_cause = bool(allowed) or (isinstance(old, Function) and old.resolved is not None and old != new)
            is_reworded = has_cause and new is not None and _without_texts(old) == _without_texts(new)
            if is_reworded:
                continue
            is_unrelated = old.id in needs
            if is_unrelated or (new is not None and not self._only_follows(old, new)):
                raise not_owner(old)

    def _needs(self, item: Owned) -> set[int]:
        """Returns the ids of the objects on which the item depends. Its schema or database counts only if that is
        dropped."""
        needed = {number for one in dependencies(self._before, item, self._search_path) for number in one.on}
        return needed if self._after.get(container_of(item)) is None else needed - {container_of(item)}

    def _only_follows(self, old: Owned, new: CatalogObject) -> bool:
        """Whether the object has kept its name, owner and rights. A view that was bound again from its text must read
        nothing but what it has read before, or what the views inside it read now."""
        if isinstance(new, RoleDefinition) or type(new) is not type(old):
            return False
        if (old.name, scope_of(old), old.owned_by) != (new.name, scope_of(new), new.owned_by):
            return False
        if not {*(getattr(new, "grants", None) or ())} <= {*(getattr(old, "grants", None) or ())}:
            return False
        was, now = (item.materialized if isinstance(item, Table) else item for item in (old, new))
        if not isinstance(was, View) or not isinstance(now, View):
            return True
        inner = [view for view in map(self._after.get, was.depends_on) if isinstance(view, View)]
        called = {self._callee(call) for view in (was, *inner) for call in calls_in(view.query)}
        return set(now.depends_on) <= {number for view in (was, *inner) for number in view.depends_on} and all(
            self._callee(call) in called for call in calls_in(now.query) if function_of(self._after, call)
        )

    def _require_work(self, work: RowWork) -> None:
        if isinstance(work, DropRange):  # if it is gone, the check of the table that had it has passed
            numbers = [item.id for item in self._after.objects.values() if work.id in _ranges(item)]
        else:
            numbers = list(relations_of(work))
        for number in numbers:
            item = self._before.get(number) or self._after.get(number)
            if not isinstance(item, Owned):
                raise InsufficientPrivilege("permission denied: this DDL statement works on rows of an unknown table")
            database = self._after.database_of(item) or self._before.database_of(item)
            if not self._rights.owns(item) and not self._is_copied(work, database):
                raise not_owner(item)

    def _is_copied(self, work: RowWork, database: int) -> bool:
        """Whether the work copies from a database of the role into a new one."""
        target = self._after.get(relations_of(work)[-1]) if isinstance(work, CopyRows | CopyCounter) else None
        if target is None or self._before.get(self._after.database_of(target)) is not None:
            return False
        source = self._before.get(database)
        return source is None or (isinstance(source, Database) and self._rights.owns(source))


def _require_granted(rights: Rights, privilege: str, scope: Schema | Database) -> None:
    if not rights.is_granted(privilege, scope):
        grant = f'GRANT {privilege.upper()} ON {kind_of(scope).upper()} "{scope.name}" TO "{rights.role}"'
        raise denied(scope, f"Its owner can allow this by {grant}.")


def _require_settings(added: Collection[tuple[str, str]]) -> None:
    """Raises InsufficientPrivilege if a role stores a setting that only the admin may make."""
    if ("session_replication_role", "replica") in added:
        raise InsufficientPrivilege('permission denied to set parameter "session_replication_role"')


def _require_same_limit(old: Collection[object], new: Collection[object]) -> None:
    """Raises InsufficientPrivilege if the stored values of the admin's limit differ."""
    if set(old) != set(new):
        raise InsufficientPrivilege(f'permission denied to set parameter "{_LIMIT}"')


def _ranges(item: CatalogObject) -> list[int]:
    """Returns the ids under which a table stores its rows and index entries."""
    return list(item.stored_ids) if isinstance(item, Table) else []


def _targets(table: Table) -> Iterator[tuple[int, tuple[int, ...]]]:
    yield from ((key.target, key.target_columns) for key in table.foreign_keys)
    yield from ((one.target, tuple([place.column for place in one.target_places])) for one in table.references)
    yield from ((column.sequence, ()) for column in table.columns if column.sequence is not None)


def _without_texts(item: CatalogObject) -> CatalogObject:
    """Returns the object without the texts that are printed anew after a RENAME, for a comparison."""
    return with_holders(
        item, lambda one: one if isinstance(one, Function) and not one.resolved else replace(one, text="")
    )
