"""Verifies users' tokens (JWT, RFC 7519), and turns them into callers."""

from __future__ import annotations

import math
import time
from typing import TYPE_CHECKING, NamedTuple

import jwt
import msgspec

from phantomdb.core.support import clock
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.query.support.bounded import Bounded
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.users.key_set import SigningKey, key_set
from phantomdb.server.users.role_claim import RoleClaim
from phantomdb.server.users.user import User

if TYPE_CHECKING:
    from phantomdb.query.catalog.storage import CatalogCache
    from phantomdb.server.options import ServerOptions

TOKEN_CHARACTERS_MAX = 32_768
CACHED_TOKENS = 10_000
LEEWAY_S = 30  # for `nbf` and `iat`: the provider's clock may be ahead. `exp` has none
_EXPIRED = "the token has expired"


class UnknownKey(Unauthorized):
    """The key set may have changed since it was read."""


class _Verified(NamedTuple):
    user: User
    role: str | tuple[str, ...]  # as RoleClaim.named() gives it


class Tokens:
    """Thread-safe. Raises InvalidArgument if the file of keys cannot be used."""

    def __init__(self, source: str, options: ServerOptions) -> None:
        self._key_set, self._options = key_set(source, options.jwt_keys_stale_s), options
        self._role_claim = RoleClaim(options)
        self._verified: Bounded[str, _Verified] = Bounded(CACHED_TOKENS)

    def caller(self, token: str, catalogs: CatalogCache) -> Caller:
        """Does not wait. Raises Unauthorized; after UnknownKey, try renewed_caller()."""
        if self._key_set.is_outdated:
            raise UnknownKey("the keys of the identity provider must be fetched again")
        return self._caller(token, catalogs)

    def renewed_caller(self, token: str, catalogs: CatalogCache) -> Caller:
        """caller(), after waiting for the provider's newest keys. Raises Unauthorized or Overloaded."""
        self._key_set.renew()
        if self._key_set.keys is None:
            raise Overloaded("the keys of the identity provider cannot be fetched; the server's log says why")
        try:
            return self._caller(token, catalogs)
        except UnknownKey as error:
            raise Unauthorized(str(error)) from None

    def _caller(self, token: str, catalogs: CatalogCache) -> Caller:
        verified = self._verified.get(token)
        if verified is None or verified.user.refusal is not None:
            verified = self._verified.put(token, self._verify(token))
        role = verified.role
        if not isinstance(role, str):  # chosen each time, since roles are created and dropped
            role = self._role_claim.chosen(role, catalogs.local())
        return Caller(role, role, None, verified.user)

    def _verify(self, token: str) -> _Verified:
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
        expires_at = claims["exp"]
        if not isinstance(expires_at, int | float) or not math.isfinite(min(expires_at, 1e300)):
            raise Unauthorized("the token is not valid: exp is not a number")
        if expires_at <= clock.unix_s():
            raise Unauthorized(_EXPIRED)
        subject = f"sub {claims['sub']}" if claims.get("sub") is not None else f"token {token.rpartition('.')[0]}"
        return _Verified(User(subject, text, expires_at, signer, self._has), self._role_claim.named(claims))

    def _signed(self, token: str) -> tuple[bytes, dict[str, object]]:
        """Verifies a token. Returns the key that has signed it, and its claims."""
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

    def _claims(self, token: str, key: SigningKey) -> dict[str, object]:
        return jwt.decode(
            token,
            key.key,
            [key.algorithm],
            {"require": ["exp"], "verify_sub": False},
            audience=self._options.jwt_audience or None,
            issuer=self._options.jwt_issuer or None,
            leeway=LEEWAY_S + abs(time.time() - clock.unix_s()),  # PyJWT reads the machine's clock
        )

    def _has(self, signer: bytes) -> bool:
        return signer in (self._key_set.keys or ())
