"""Roles and grants. Plans and `session.rows` obey them without a frontend's help."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.roles": "BUILT_IN, OWNER, PREDEFINED, PUBLIC, AnyRole, Role",
        "phantomdb.core.access.rights": "Rights, column_ids, denied, memberships, rights_of",
        "phantomdb.core.access.rows": "GuardedRows, hide_values",
        "phantomdb.core.access.privileges": "PRIVILEGES, class_of",
        "phantomdb.core.access.calls": "require_calls, require_calls_of_domains",
        "phantomdb.core.access.guard": "guard_for_views, is_of_roles",
        "phantomdb.core.access.owners": "leader_of, owned_by, with_owner",
        "phantomdb.core.access.passwords": "stored_password",
        "phantomdb.core.access.grants": "with_default_grants, with_grants",
        "phantomdb.core.access.roles": """
        ADMINS, add_member, create_role, definition_of as role_definition, drop_owned, drop_role, exists as role_exists,
        remove_member, rename_role, require_role""",
    },
)
