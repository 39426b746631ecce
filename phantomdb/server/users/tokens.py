"""Verifies users' tokens (JWT, RFC 7519), and turns them into callers."""

from __future__ import annotations

import math
import time
from typing import TYPE_CHECKING, Any

import jwt
import msgspec

from phantomdb.core.support.bounded import Bounded
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.users.key_set import SigningKey, key_set
from phantomdb.server.users.user import User, is_users_role

if TYPE_CHECKING:
    from phantomdb.server.options import ServerOptions

TOKEN_CHARACTERS_MAX = 32_768
CACHED_TOKENS = 10_000
LEEWAY_S = 30  # for `nbf` and `iat`: the provider's clock may be ahead. `exp` has none
_EXPIRED = "the token has expired"


class UnknownKey(Unauthorized):
    """The key set may have changed since it was read."""


class Tokens:
    """Thread-safe. Raises InvalidArgument if the file of keys cannot be used."""

    def __init__(self, source: str, options: ServerOptions) -> None:
        self._key_set, self._options = key_set(source), options
        self._verified: Bounded[str, Caller] = Bounded(CACHED_TOKENS)

    def caller(self, token: str) -> Caller:
        """Does not wait. Raises Unauthorized; after UnknownKey, try renewed_caller()."""
        caller = self._verified.get(token)
        if caller is None or caller.user is None or caller.user.refusal is not None:
            caller = self._verified.put(token, self._verify(token))
        return caller

    def renewed_caller(self, token: str) -> Caller:
        """caller(), after waiting for the provider's newest keys. Raises Unauthorized or Overloaded."""
        self._key_set.renew()
        if self._key_set.keys is None:
            raise Overloaded("the keys of the identity provider cannot be fetched; the server's log says why")
        try:
            return self.caller(token)
        except UnknownKey as error:
            raise Unauthorized(str(error)) from None

    def _verify(self, token: str) -> Caller:
        if len(token) > TOKEN_CHARACTERS_MAX:
            raise Unauthorized(f"a token has at most {TOKEN_CHARACTERS_MAX:,} characters")
        try:
            signer, claims = self._signed(token)
            text = msgspec.json.encode(claims).decode()
        except jwt.ExpiredSignatureError:
            raise Unauthorized(_EXPIRED) from None
        except jwt.InvalidAudienceError:
            raise Unauthorized(
                "the token is for another audience"
                if self._options.jwt_audience
                else "the token names an audience, and the server has no --jwt-audience"
            ) from None
        except (jwt.PyJWTError, ValueError, TypeError, OverflowError, RecursionError) as error:
            raise Unauthorized(f"the token is not valid: {error}") from None
        expires_at, role = claims["exp"], claims.get("role", self._options.anonymous_role)
        if not isinstance(expires_at, int | float) or not math.isfinite(min(expires_at, 1e300)):
            raise Unauthorized("the token is not valid: exp is not a number")
        if expires_at <= time.time():
            raise Unauthorized(_EXPIRED)
        if not is_users_role(role):
            raise Unauthorized(
                "the token needs the claim role, with a name from CREATE ROLE; it cannot be reader, writer or admin"
            )
        subject = f"sub {claims['sub']}" if claims.get("sub") is not None else f"token {token.rpartition('.')[0]}"
        return Caller(role, role, None, User(subject, text, expires_at, signer, self._has))

    def _signed(self, token: str) -> tuple[bytes, dict[str, Any]]:
        """(the key that has signed it, its claims)"""
        header = jwt.get_unverified_header(token)
        named = {
            signer: key
            for signer, key in (self._key_set.keys or {}).items()
            if None in (key.id, header.get("kid")) or key.id == header["kid"]
        }
        if not named:
            raise UnknownKey("the token is signed by a key that the server does not have")
        for signer, key in named.items():
            try:
                return signer, self._claims(token, key)
            except (jwt.InvalidSignatureError, jwt.InvalidAlgorithmError):
                continue
        raise (Unauthorized if "kid" in header else UnknownKey)("the signature of the token is not valid")

    def _claims(self, token: str, key: SigningKey) -> dict[str, Any]:
        return jwt.decode(
            token,
            key.key,
            [key.algorithm],
            {"require": ["exp"], "verify_sub": False},
            audience=self._options.jwt_audience or None,
            issuer=self._options.jwt_issuer or None,
            leeway=LEEWAY_S,
        )

    def _has(self, signer: bytes) -> bool:
        return signer in (self._key_set.keys or ())
