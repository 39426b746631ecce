"""The login hook of an App, and what it returns."""

from __future__ import annotations

import inspect
import math
import typing
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

import msgspec

from phantomdb.core.errors import InvalidArgument
from phantomdb.embedded.context import Context
from phantomdb.query.errors import InvalidDefinition
from phantomdb.query.roles import claims_text
from phantomdb.server.users.user import User, anonymous, is_users_role

_SIGNER = b"the login hook"  # only anonymous users have none


@dataclass(frozen=True)
class Identity:
    """Who has sent a request, as a login hook tells it. `role` is a name from CREATE ROLE. Policies and functions read
    `claims`; `sub` among them says whose limits count. At `expires_at` the user's subscriptions end. Raises
    InvalidArgument."""

    role: str
    claims: Mapping[str, object] = field(default_factory=dict)
    expires_at: datetime | None = None

    def __post_init__(self) -> None:
        claims: object = self.claims
        expires_at: object = self.expires_at
        if not is_users_role(self.role):
            raise InvalidArgument(f"the role of an Identity is a name from CREATE ROLE, not {self.role!r}")
        if not isinstance(claims, Mapping):
            raise InvalidArgument(f"claims are a mapping of JSON values, not a {type(claims).__name__}")
        if expires_at is not None and (not isinstance(expires_at, datetime) or expires_at.tzinfo is None):
            raise InvalidArgument(f"expires_at is a datetime with a time zone, not {expires_at!r}")


def user_of(identity: Identity, address: str) -> User:
    """A user without `sub` is limited by address, like an anonymous one. May raise InvalidArgument."""
    claims = claims_text({"role": identity.role, **identity.claims})
    sub = msgspec.json.decode(claims).get("sub")
    subject = anonymous(identity.role, address).subject if sub is None else f"sub {sub}"
    return User(subject, claims, math.inf if identity.expires_at is None else identity.expires_at.timestamp(), _SIGNER)


class LoginHook(NamedTuple):
    """`request` and `context`: the names of its parameters."""

    function: Callable[..., object]
    request: str
    context: str | None

    @property
    def text(self) -> str:
        """As the statistics, the log and traces name it."""
        return f"{self.function.__name__} (login hook)"

    @classmethod
    def of(cls, function: Callable[..., object]) -> LoginHook:
        """Raises InvalidDefinition."""
        parameters = inspect.signature(function).parameters.values() if inspect.isfunction(function) else ()
        contexts = [one.name for one in parameters if _is_context(function, one)]
        others = [one.name for one in parameters if one.name not in contexts]
        by_name = all(one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY) for one in parameters)
        is_generator = inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
        if len(others) != 1 or len(contexts) > 1 or not by_name or is_generator:
            raise InvalidDefinition(
                "a login hook is a function that takes the request, and a Context if it reads the database, and "
                "returns an Identity or None"
            )
        if contexts and inspect.iscoroutinefunction(function):
            raise InvalidDefinition("a login hook with a Context runs in a thread, so write it with def, not async def")
        return cls(function, others[0], next(iter(contexts), None))


def _is_context(function: Callable[..., object], parameter: inspect.Parameter) -> bool:
    """Only this annotation is resolved: that of the request may name a class that was imported for type checkers."""

    def holder() -> None: ...

    holder.__annotations__ = {parameter.name: parameter.annotation}
    try:
        return typing.get_type_hints(holder, inspect.unwrap(function).__globals__)[parameter.name] is Context
    except (NameError, AttributeError):
        return False
