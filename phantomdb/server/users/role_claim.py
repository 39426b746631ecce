"""Finds a user's role in the claims of a token. Each identity provider puts it somewhere else.

Supabase    role                                                  "member"
Keycloak    realm_access.roles                                    ["offline_access", "member"]
Auth0       https://example.org/roles                             ["member"]
Hasura      https://hasura.io/jwt/claims.x-hasura-default-role    "member"
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.catalog.rights import rights_of
from phantomdb.server.users.user import is_users_role

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.server.options import ServerOptions


class RoleClaim:
    """Raises InvalidArgument for an empty path."""

    def __init__(self, options: ServerOptions) -> None:
        self._takes_lists = options.jwt_role_claim is not None
        self._path = "role" if options.jwt_role_claim is None else _plain(options.jwt_role_claim)
        self._default = options.jwt_default_role or options.anonymous_role
        if not self._path:
            raise InvalidArgument("--jwt-role-claim takes the path of a claim, such as realm_access.roles")

    def named(self, claims: Mapping[str, object]) -> str | tuple[str, ...]:
        """The role of a token, or its list of names for chosen(). Raises Unauthorized."""
        value = _value_at(claims, self._path)
        if self._takes_lists and isinstance(value, list):
            return tuple(filter(is_users_role, value))
        return self._checked(self._default if value is None else value)

    def chosen(self, names: Sequence[str], catalog: Catalog) -> str:
        """A provider also lists roles that mean nothing here, and in no certain order. Of those that exist, the one
        counts that inherits from most of the others; the first among equals. Raises Unauthorized."""
        existing = [name for name in names if catalog.role(name) is not None]
        if not existing:
            return self._checked(self._default)
        return max(existing, key=lambda name: len(rights_of(catalog, name).names.intersection(existing)))

    def _checked(self, role: object) -> str:
        if not is_users_role(role):
            raise Unauthorized(
                f"the token needs the claim {self._path}, with a name from CREATE ROLE; it cannot be reader, writer or "
                "admin"
            )
        return role


def _plain(path: str) -> str:
    """A path as PostgREST or Hasura write it, `."a.b".roles[0]` or `$.roles`, with nothing but dots."""
    path = re.sub(r"\[([^\]]*)\]", r".\1", path.strip().removeprefix("$"))
    return path.replace('"', "").replace("'", "").removeprefix(".")


def _value_at(value: object, path: str) -> object:
    """Returns the claim at a path; None if there is none. Names may contain dots, as URLs do, so the longest name that
    fits is taken."""
    if isinstance(value, list):
        value = {str(index): item for index, item in enumerate(value)}
    if not isinstance(value, dict):
        return None
    if path in value:
        return value[path]
    name = max((name for name in value if path.startswith(f"{name}.")), key=len, default=None)
    return None if name is None else _value_at(value[name], path[len(name) + 1 :])
