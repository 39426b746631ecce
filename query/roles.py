"""What a session may do. Each role includes the ones before it.

    READER    read
    WRITER    change rows, take values of sequences, lock; make a collection by its first document, as in MongoDB
    ADMIN     change definitions (tables, collections, indexes, ...), use files on the database's machine

A program that has opened the database is its ADMIN. Other sessions get their role when they are created.
`Session.run_statement`, `Session.define` and the fast statements check it for all languages. Beside these three, a
session may have a role of CREATE ROLE, which is known by its name and may do what is granted to it, and change what it
owns (query/access).
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import IntEnum

from phantomdb.core.errors import InvalidArgument


class Role(IntEnum):
    READER = 1
    WRITER = 2
    ADMIN = 3

    def __str__(self) -> str:
        return self.name.lower()

    @classmethod
    def named(cls, name: Role | str) -> Role:
        """Raises InvalidArgument."""
        if isinstance(name, Role):  # each transaction of a client comes by here
            return name
        if str(name).upper() not in cls.__members__:
            raise InvalidArgument(f"a role is reader, writer or admin, not {name!r}")
        return cls[str(name).upper()]


AnyRole = Role | str  # a text is the name of a role in the catalog
BUILT_IN = {str(role): role for role in Role}
OWNER = "phantomdb"  # the user who has the role ADMIN, and owns the objects that no other role owns
PUBLIC = "public"  # in grants and policies: every role
# PostgreSQL's predefined roles, each with those that it is a member of. They can only be granted to other roles.
PREDEFINED: dict[str, tuple[str, ...]] = {
    "pg_read_all_data": (),
    "pg_write_all_data": (),
    "pg_read_all_settings": (),
    "pg_read_all_stats": (),
    "pg_monitor": ("pg_read_all_settings", "pg_read_all_stats"),
    "pg_signal_backend": (),
}
CLAIMS = "request.jwt.claims"  # the setting that has the claims of a session's user, as JSON


def role_named(name: AnyRole) -> AnyRole:
    """The built-in role of this name, or else the name. May raise InvalidArgument."""
    if isinstance(name, Role):
        return name
    untyped: object = name  # programs need not be typed
    if not isinstance(untyped, str) or not name:
        raise InvalidArgument(f"a role is reader, writer, admin or a name from CREATE ROLE, not {name!r}")
    return BUILT_IN.get(name.lower(), name)


def claims_text(claims: Mapping[str, object] | str) -> str:
    """Claims as JSON; a UUID or the like becomes its text. May raise InvalidArgument."""
    if isinstance(claims, str):
        return claims
    import json

    try:
        return json.dumps({**claims}, default=str, allow_nan=False)
    except (TypeError, ValueError) as error:
        raise InvalidArgument(f"claims are a mapping of JSON values: {error}") from None
