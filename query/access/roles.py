"""CREATE, ALTER and DROP ROLE, and membership, as functions of the catalog."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from phantomdb.query.access.grant_options import backed
from phantomdb.query.access.grants import default_grants_of
from phantomdb.query.access.revocations import require_separable
from phantomdb.query.access.usages import usages_in, with_usage
from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import NAMED_COUNT
from phantomdb.query.catalog.objects import Database, Grant, Owned, RoleDefinition, Securable, Table
from phantomdb.query.catalog.rights import Rights, kind_of, memberships
from phantomdb.query.errors import (
    DependentObjects,
    DuplicateObject,
    FeatureNotSupported,
    InvalidGrantOperation,
    ReservedName,
    UndefinedObject,
)
from phantomdb.query.roles import BUILT_IN, OWNER, PREDEFINED, PUBLIC, Role

ADMINS = (OWNER, str(Role.ADMIN))  # they may do everything, so that a grant to them has no effect


def exists(catalog: Catalog, name: str) -> bool:
    return name in BUILT_IN or name == OWNER or catalog.role(name) is not None


def require_role(catalog: Catalog, name: str) -> None:
    """Raises UndefinedObject if the role is missing, and FeatureNotSupported if it is predefined."""
    if name in PREDEFINED:
        raise FeatureNotSupported(f'role "{name}" is predefined, and can only get privileges and members')
    if not exists(catalog, name):
        raise UndefinedObject(f'role "{name}" does not exist')


def require_grantable(catalog: Catalog, name: str) -> None:
    """Raises UndefinedObject unless the role exists or is predefined."""
    if name not in PREDEFINED:
        require_role(catalog, name)


def definition_of(catalog: Catalog, name: str) -> RoleDefinition:
    """Returns the definition of a role that is to be altered; reader and writer get theirs here. Raises UndefinedObject
    if the role is missing, and FeatureNotSupported if it is the admin or predefined."""
    require_role(catalog, name)
    if name in ADMINS:
        raise FeatureNotSupported(f'role "{name}" may do everything, and cannot be altered; it logs in by a key')
    return catalog.role(name) or RoleDefinition(catalog.new_id(), name, can_log_in=True)


def _require_free(catalog: Catalog, name: str) -> None:
    if name in (PUBLIC, "none") or name.startswith("pg_"):
        raise ReservedName(f'role name "{name}" is reserved')
    if name.lower() in BUILT_IN:
        raise DuplicateObject(f'role "{name}" already exists: reader, writer and admin are built in')
    if exists(catalog, names.checked(name)):
        raise DuplicateObject(f'role "{name}" already exists')


def create_role(catalog: Catalog, name: str, creator: int = 0) -> Catalog:
    """Raises ReservedName or DuplicateObject if the name is not free."""
    _require_free(catalog, name)
    return catalog.with_object(RoleDefinition(catalog.new_id(), name, creator=creator))


def add_member(catalog: Catalog, role: str, member: str, *, is_admin: bool = False) -> Catalog:
    """Raises UndefinedObject if either role is missing, and InvalidGrantOperation or FeatureNotSupported if the
    membership is not possible."""
    require_grantable(catalog, role)
    if role in ADMINS:
        raise FeatureNotSupported(f'role "{role}" cannot be granted; give its user a key with the role admin')
    if member in ADMINS:
        return catalog
    definition = definition_of(catalog, member)
    if member in memberships(catalog, role, only_inherited=False):
        raise InvalidGrantOperation(f'role "{role}" is a member of role "{member}"')
    if is_admin:
        definition = replace(definition, admin_of=tuple(sorted({*definition.admin_of, role})))
    return catalog.with_object(replace(definition, member_of=tuple(sorted({*definition.member_of, role}))))


def remove_member(
    catalog: Catalog, role: str, member: str, *, only_option: bool = False, by_admin: bool = False
) -> Catalog:
    """Revokes a membership, or only its ADMIN OPTION. The option of the role's creator is the admin's to revoke. Raises
    UndefinedObject if a role is missing."""
    require_grantable(catalog, role)
    require_role(catalog, member)
    if not only_option:
        require_separable(role, member)
    if (definition := catalog.role(member)) is None:
        return catalog
    if by_admin and (created := catalog.role(role)) is not None and created.creator == definition.id:
        catalog = catalog.with_object(replace(created, creator=0))
    catalog = _leaving(catalog, definition, role)
    return add_member(catalog, role, member) if only_option and role in definition.member_of else catalog


def _own(catalog: Catalog, name: str) -> RoleDefinition:
    if name in BUILT_IN or name == OWNER:
        raise DependentObjects(f'cannot drop or rename role "{name}" because it is required by the database system')
    return definition_of(catalog, name)


def rename_role(catalog: Catalog, name: str, new_name: str) -> Catalog:
    """Raises UndefinedObject if the role is missing, ReservedName or DuplicateObject if the new name is not free, and
    DependentObjects if the role is built in."""
    definition = _own(catalog, name)
    _require_free(catalog, new_name)
    catalog = _with_rights(catalog.with_object(replace(definition, name=new_name)), name, new_name)
    for item in list(catalog.objects.values()):
        if isinstance(item, Owned) and item.owned_by == name:
            catalog = catalog.with_object(replace(item, owned_by=new_name))
    for other in catalog.roles():
        if name in other.member_of:
            catalog = add_member(_leaving(catalog, other, name), new_name, other.name, is_admin=name in other.admin_of)
    return catalog


def _leaving(catalog: Catalog, member: RoleDefinition, role: str) -> Catalog:
    member_of = tuple([name for name in member.member_of if name != role])
    admin_of = tuple([name for name in member.admin_of if name != role])
    return catalog.with_object(replace(member, member_of=member_of, admin_of=admin_of))


def drop_role(catalog: Catalog, name: str) -> Catalog:
    """Drops a role. Raises UndefinedObject if it is missing, and DependentObjects if it owns an object, or a grant or a
    policy names it."""
    definition = _own(catalog, name)
    if users := list(_users(catalog, name)):
        raise DependentObjects(
            f'role "{name}" cannot be dropped because some objects depend on it; REASSIGN OWNED BY passes on '
            "its objects, and DROP OWNED BY removes them with its grants and policies",
            detail="\n".join(users[:NAMED_COUNT]),
        )
    for other in catalog.roles():
        if name in other.member_of:
            catalog = _leaving(catalog, other, name)
    for other in catalog.roles():
        if other.creator == definition.id:
            catalog = catalog.with_object(replace(other, creator=0))
    return catalog.without(definition.id)


def drop_owned(catalog: Catalog, name: str, rights: Rights | None = None) -> Catalog:
    """The part of DROP OWNED that drops no object: revokes the role's grants on what others own, and takes it out of
    policies. With `rights`, it changes only what that role owns. May raise UndefinedObject or DependentObjects."""
    require_role(catalog, name)
    if name in ADMINS:
        raise DependentObjects(
            f"cannot drop objects owned by role {name} because they are required by the database system"
        )
    return _with_rights(catalog, name, None, rights)


def _users(catalog: Catalog, name: str) -> Iterator[str]:
    for item in catalog.objects.values():
        if isinstance(item, Owned) and item.owned_by == name:
            yield f"owner of {kind_of(item)} {item.name}"
        elif isinstance(item, Securable) and any(grant.role == name for grant in item.grants or ()):
            yield f"privileges for {kind_of(item)} {item.name}"
        for usage in usages_in(catalog, item) if isinstance(item, Database) else ():
            if usage.owned_by != name and any(grant.role == name for grant in usage.grants or ()):
                yield f"privileges for {kind_of(usage)} {usage.name}"
        defaults = default_grants_of(catalog, item) if isinstance(item, Database) else ()
        if any(name in (one.grant.role, one.creator) for one in defaults):
            yield f"default privileges in database {item.name}"
        for policy in item.policies if isinstance(item, Table) else ():
            if name in policy.roles:
                yield f"target of policy {policy.name} on table {item.name}"


def _with_rights(catalog: Catalog, name: str, successor: str | None, rights: Rights | None = None) -> Catalog:
    """Passes the grants and policies of a role to a new name, or removes them."""

    def renamed(role: str) -> str | None:
        return successor if role == name else role

    def passed(grants: tuple[Grant, ...]) -> tuple[Grant, ...]:
        return backed(
            [
                replace(grant, role=role, grantor=grantor)
                for grant in grants
                if (role := renamed(grant.role)) and (grantor := renamed(grant.grantor)) is not None
            ]
        )

    for usage in [usage for database in catalog.databases() for usage in usages_in(catalog, database)]:
        if (rights is None or rights.owns(usage)) and any(grant.role == name for grant in usage.grants or ()):
            grants = usage.grants if usage.owned_by == name else passed(usage.grants or ())
            catalog = with_usage(catalog, replace(usage, grants=grants))
    for item in [item for item in catalog.objects.values() if isinstance(item, Securable)]:
        after, is_own = item, rights is None or rights.owns(item)
        if is_own and item.grants and (successor is not None or item.owned_by != name):
            after = replace(after, grants=passed(item.grants))
        if isinstance(after, Database):
            defaults = []
            for default in after.default_grants:
                if rights is not None and default.creator not in rights.names:
                    defaults.append(default)
                elif (role := renamed(default.grant.role)) and (creator := renamed(default.creator)) is not None:
                    defaults.append(replace(default, grant=replace(default.grant, role=role), creator=creator))
            after = replace(after, default_grants=tuple(defaults))
        if is_own and isinstance(after, Table) and after.policies:
            after = replace(
                after,
                policies=tuple(
                    [
                        replace(policy, roles=roles)
                        for policy in after.policies
                        if (roles := tuple(filter(None, map(renamed, policy.roles))))
                    ]
                ),
            )
        if after != item:
            catalog = catalog.with_object(after)
    return catalog
