# Made by docs/make_plugin.py.
"""Roles and grants. Plans and `session.rows` obey them without a frontend's help."""

from phantomdb.core.roles import OWNER, PUBLIC, AnyRole, Role
from phantomdb.core.access.rights import Rights, column_ids, denied, rights_of
from phantomdb.core.access.rows import GuardedRows, hide_values
from phantomdb.core.access.grants import PRIVILEGES, class_of, with_default_grants, with_grants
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
    "OWNER",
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
    "hide_values",
    "remove_member",
    "rename_role",
    "require_role",
    "rights_of",
    "role_definition",
    "role_exists",
    "with_default_grants",
    "with_grants",
]
