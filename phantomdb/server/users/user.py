"""What the server knows of a user."""

from __future__ import annotations

import hashlib
import ipaddress
import math
from collections.abc import Callable
from typing import NamedTuple, TypeGuard

import msgspec

from phantomdb.core.support import clock
from phantomdb.query.roles import BUILT_IN, OWNER, PUBLIC

LABEL_CHARACTERS = 200


class User(NamedTuple):
    """A user who has come with a token. `subject` says whose limits count, and `claims` is JSON. `signer` is the key of
    the token, which `has_key` looks for."""

    subject: str
    claims: str
    expires_at: float = math.inf
    signer: bytes = b""
    has_key: Callable[[bytes], bool] | None = None

    def __repr__(self) -> str:
        return f"User({self.subject!r})"  # `signer` may be a secret

    @property
    def label(self) -> str:
        """The user's name in the log and in pg_stat_activity. A token without `sub` is not shown, only its hash."""
        kind, _, text = self.subject.partition(" ")
        if kind == "token":
            return f"token {hashlib.sha256(text.encode()).hexdigest()[:12]}"
        label = (text if kind == "sub" else self.subject)[:LABEL_CHARACTERS]
        return label if label.isprintable() else ascii(label)

    @property
    def refusal(self) -> str | None:
        """Why the user is no longer admitted."""
        if clock.unix_s() >= self.expires_at:
            return "the token has expired"
        return None if self.has_key is None or self.has_key(self.signer) else "the key of the token was removed"


def is_users_role(name: object) -> TypeGuard[str]:
    """Whether a token or an anonymous caller may have a role of this name: never one that needs no grants."""
    return isinstance(name, str) and name.lower() not in ("", OWNER, PUBLIC, *BUILT_IN)


def anonymous(role: str, address: str) -> User:
    """Anonymous callers are told apart by their address; in IPv6 by its network, as one client has all of that."""
    if ":" in address:
        try:
            parsed = ipaddress.IPv6Address(address)
            address = str(parsed.ipv4_mapped or ipaddress.IPv6Network((int(parsed), 64), strict=False))
        except ValueError:
            pass
    return User(f"address {address}", msgspec.json.encode({"role": role}).decode())
