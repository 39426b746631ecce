# Made by docs/make_plugin.py.
"""Roles and grants. Plans and `session.rows` obey them without a frontend's help."""

from phantomdb.core.roles import BUILT_IN, OWNER, PREDEFINED, PUBLIC, AnyRole, Role
from phantomdb.core.access.rights import Rights, column_ids, denied, memberships, rights_of
from phantomdb.core.access.rows import GuardedRows, hide_values
from phantomdb.core.access.privileges import PRIVILEGES, class_of
from phantomdb.core.access.calls import require_calls, require_calls_of_domains
from phantomdb.core.access.guard import guard_for_views, is_of_roles
from phantomdb.core.access.owners import leader_of, owned_by, with_owner
from phantomdb.core.access.passwords import stored_password
from phantomdb.core.access.grants import with_default_grants, with_grants
from phantomdb.core.access.roles import (
    ADMINS,
    add_member,
    create_role,
    definition_of as role_definition,
    drop_owned,
    drop_role,
    exists as role_exists,
    remove_member,
    rename_role,
    require_role,
)

__all__ = [
    "ADMINS",
    "BUILT_IN",
    "OWNER",
    "PREDEFINED",
    "PRIVILEGES",
    "PUBLIC",
    "AnyRole",
    "GuardedRows",
    "Rights",
    "Role",
    "add_member",
    "class_of",
    "column_ids",
    "create_role",
    "denied",
    "drop_owned",
    "drop_role",
    "guard_for_views",
    "hide_values",
    "is_of_roles",
    "leader_of",
    "memberships",
    "owned_by",
    "remove_member",
    "rename_role",
    "require_calls",
    "require_calls_of_domains",
    "require_role",
    "rights_of",
    "role_definition",
    "role_exists",
    "stored_password",
    "with_default_grants",
    "with_grants",
    "with_owner",
]
