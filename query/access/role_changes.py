"""Whether a role of CREATE ROLE may make a change of roles. The rules are those of PostgreSQL 16.

    create a role                       CREATEROLE, which makes the creator its administrator
    grant or revoke a role              to administer it
    alter, rename or drop a role        both; nothing for the own password and settings
    CREATEDB, BYPASSRLS, REPLICATION    to have that attribute, too

Like definitions.py, the check reads what has changed, and not the statement.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from msgspec.structs import replace

from phantomdb.query.access.roles import drop_role, rename_role
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import RoleDefinition
from phantomdb.query.catalog.rights import Rights
from phantomdb.query.errors import InsufficientPrivilege, ReservedName
from phantomdb.query.roles import BUILT_IN

_PASSED_ON = {"creates_databases": "CREATEDB", "bypasses_policies": "BYPASSRLS", "reads_past": "REPLICATION"}
_OF_THE_ADMIN = ("postgres", "local")  # its names in dumps, and on a server without keys


class RoleCheck:
    """Checks the roles of one change of the catalog. `key_names` gives the users that a server knows beside roles."""

    def __init__(self, rights: Rights, before: Catalog, key_names: Callable[[], Collection[str]]) -> None:
        self._rights, self._before, self._key_names = rights, before, key_names

    def allows_whole(self, after: Catalog) -> bool:
        """Returns whether the change drops or renames a role, which reaches all objects that name it. Raises
        InsufficientPrivilege if it may not, or changes more than that."""
        for old in map(self._before.get, after.objects.differences(self._before.objects)):
            if not isinstance(old, RoleDefinition) or ((new := after.get(old.id)) and new.name == old.name):
                continue
            self._rights.require_managing(old.name, "drop" if new is None else "rename")
            if new is None:
                expected = drop_role(self._before, old.name)
            else:
                self._require_name(new.name)
                expected = rename_role(self._before, old.name, new.name)
            if any(after.get(number) != expected.get(number) for number in after.objects.differences(expected.objects)):
                raise InsufficientPrivilege(f'permission denied to change more than role "{old.name}"')
            return True
        return False

    def require(self, new: RoleDefinition) -> None:
        """Raises InsufficientPrivilege unless the role may be created, or altered, to be `new`."""
        rights, old = self._rights, self._before.role(new.name)
        if old is None and new.name in BUILT_IN:
            old = RoleDefinition(new.id, new.name, can_log_in=True)
        elif old is None:  # its options are further changes
            if not rights.creates_roles or new != RoleDefinition(new.id, new.name, creator=rights.role_id):
                raise InsufficientPrivilege("permission denied to create role")
            self._require_name(new.name)
            return
        for name in sorted(({*old.member_of} ^ {*new.member_of}) | ({*old.admin_of} ^ {*new.admin_of})):
            rights.require_admin_option(name)
        rest = replace(new, member_of=old.member_of, admin_of=old.admin_of)
        if old.name == rights.role:
            rest = replace(rest, password=old.password, had_password=old.had_password, settings=old.settings)
        if rest != old:
            rights.require_managing(old.name, "alter")
        for field, word in _PASSED_ON.items():
            if getattr(old, field) != getattr(new, field) and not getattr(self._before.get(rights.role_id), field):
                raise InsufficientPrivilege(f"permission denied: only a role with {word} may change that attribute")

    def _require_name(self, name: str) -> None:
        """A role with the name of another user would pass for that user in policies, and take over its logins."""
        if name in _OF_THE_ADMIN or name in self._key_names():
            raise ReservedName(f'role name "{name}" is reserved: only the admin may give it to a role')
