"""The keys that sign users' tokens: a JWK set (RFC 7517) in a file, or at the URL of an identity provider.

Each key has one algorithm, its `alg` or the usual one of its type. A token cannot choose another.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Sequence
from http.client import HTTPException
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import jwt
import msgspec
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from phantomdb.core.errors import InvalidArgument
from phantomdb.server.watched_files import WatchedFiles

SECRET_BYTES_MIN = 32  # of HS256, as RFC 7518 demands; a shorter one can be guessed from any token
RSA_BITS_MIN = 2048  # as RFC 7518 demands
FRESH_S = 300.0  # no token is judged by older keys of a provider, unless the provider fails
EARLY = 0.8  # of FRESH_S: then a server in use fetches them in the background, so that no token has to wait
PAUSE_S = 5.0  # between two fetches, whatever key ids the tokens name
FETCH_TIMEOUT_S = 5.0
log = logging.getLogger("phantomdb.server")


class SigningKey(NamedTuple):
    id: str | None
    algorithm: str
    key: Any  # as PyJWT takes it


SigningKeys = dict[bytes, SigningKey]  # by their JWK, which tells whether a key is still the same


class NoSigningKey(InvalidArgument):
    """A well-formed set has keys, but none that may verify a token."""


class KeySet(Protocol):
    """Thread-safe."""

    @property
    def keys(self) -> SigningKeys | None:
        """Without waiting. None: they could not be fetched yet, or not for too long."""

    @property
    def is_outdated(self) -> bool:
        """Whether renew() must come before a token is admitted."""

    def renew(self) -> None:
        """Reads the keys again, which may wait for the network. This is also called for a token of an unknown key."""


def key_set(source: str, stale_s: float) -> KeySet:
    """Raises InvalidArgument for a file; a provider that is down does not keep the server from starting."""
    return _Provider(source, stale_s) if source.lower().startswith(("https://", "http://")) else _File(Path(source))


def signing_keys(document: object, source: object) -> SigningKeys:
    """The keys of a set, or a single one. Those for encryption and of unknown kinds are skipped, as the RFC asks,
    and so are weak ones. Raises NoSigningKey if none is left, and InvalidArgument for what is no set."""
    listed = document.get("keys", [document]) if isinstance(document, dict) else None
    if not isinstance(listed, list) or not all(isinstance(one, dict) and "kty" in one for one in listed):
        raise InvalidArgument(f'{source} is not a JWK set: {{"keys": [{{"kty": ...}}]}}')
    keys, reasons = {}, []
    for one in listed:
        try:
            keys[msgspec.json.encode(one, order="sorted")] = _signing_key(one)
        except KeyError as error:
            reasons.append(f"one lacks {error}")
        except jwt.PyJWTError:  # its message may quote the key
            reasons.append(f"one of the type {one['kty']} is malformed, or has an unknown algorithm")
        except (ValueError, TypeError, NotImplementedError) as error:
            reasons.append(str(error))
    if reasons and not keys:
        raise NoSigningKey(f"{source} has no key for signatures: {reasons[0]}")
    return keys


def _signing_key(described: dict[str, object]) -> SigningKey:
    operations = described.get("key_ops", ["verify"])
    may_verify = described.get("use", "sig") == "sig" and isinstance(operations, list) and "verify" in operations
    if not may_verify or described.get("alg") == "none":
        raise ValueError("the use, key_ops or alg of one does not allow verifying")
    parsed = jwt.PyJWK(described)
    key = parsed.key.public_key() if hasattr(parsed.key, "private_bytes") else parsed.key
    if isinstance(key, bytes) and len(key) < (least := max(SECRET_BYTES_MIN, int(parsed.algorithm_name[2:]) // 8)):
        raise ValueError(f"a secret for {parsed.algorithm_name} needs {least} bytes, not {len(key)}")
    if isinstance(key, RSAPublicKey) and key.key_size < RSA_BITS_MIN:
        raise ValueError(f"an RSA key needs {RSA_BITS_MIN:,} bits, not {key.key_size:,}")
    return SigningKey(parsed.key_id, parsed.algorithm_name, key)


def _log_failure(error: Exception) -> None:
    log.error("jwt_keys", extra={"facts": {"error": str(error)}})


class _File:
    is_outdated = False

    def __init__(self, path: Path) -> None:
        self._is_in_use = False
        self._watched = WatchedFiles("jwt_keys", lambda: [path], self._read)
        self._is_in_use = True

    def _read(self, files: Sequence[Path]) -> SigningKeys:
        try:
            return signing_keys(msgspec.json.decode(files[0].read_bytes().decode("utf-8-sig")), files[0])
        except (msgspec.DecodeError, UnicodeDecodeError):
            raise InvalidArgument(f'{files[0]} is not JSON; a JWK set is {{"keys": [{{"kty": ...}}]}}') from None
        except NoSigningKey as error:
            if not self._is_in_use:
                raise
            _log_failure(error)
            return {}  # the keys before have left the set all the same

    @property
    def keys(self) -> SigningKeys:
        return self._watched.value

    def renew(self) -> None:
        pass


class _Provider:
    """Keys are fetched only while tokens are in use, so the first token after a quiet time waits for them. While the
    provider fails, the keys that it gave last stay for `stale_s` beyond FRESH_S."""

    def __init__(self, url: str, stale_s: float) -> None:
        self._client = jwt.PyJWKClient(
            url, cache_jwk_set=False, timeout=FETCH_TIMEOUT_S, headers={"User-Agent": "phantomdb"}
        )
        self._stale_s = stale_s
        self._keys: SigningKeys | None = None
        self._fetching = threading.Lock()
        # By time.monotonic(): when the last fetch ended, whatever its outcome; when the next begins in the background;
        # from when on tokens wait for one; and when the keys are given up.
        self._tried_s = self._due_s = self._outdated_s = self._expired_s = -math.inf

    @property
    def keys(self) -> SigningKeys | None:
        now_s = time.monotonic()
        if now_s > self._due_s:
            self._due_s = now_s + FETCH_TIMEOUT_S + PAUSE_S
            threading.Thread(target=self.renew, name="phantomdb-jwt-keys", daemon=True).start()
        return self._keys if now_s < self._expired_s else None

    @property
    def is_outdated(self) -> bool:
        return time.monotonic() > self._outdated_s

    def renew(self) -> None:
        with self._fetching:
            began_s = time.monotonic()
            if began_s - self._tried_s < PAUSE_S:
                return
            try:
                self._keys = self._fetched()
            except (jwt.PyJWTError, InvalidArgument, OSError, ValueError, HTTPException) as error:
                _log_failure(error)
                self._due_s = time.monotonic() + PAUSE_S
                # Tokens do not wait for a provider that has just failed: the next attempt runs in the background.
                self._outdated_s = max(self._outdated_s, self._due_s + 2 * FETCH_TIMEOUT_S)
            else:
                self._expired_s = began_s + FRESH_S + self._stale_s
                self._due_s, self._outdated_s = began_s + EARLY * FRESH_S, began_s + FRESH_S
            self._tried_s = time.monotonic()

    def _fetched(self) -> SigningKeys:
        try:
            return signing_keys(self._client.fetch_data(), self._client.uri)
        except NoSigningKey as error:
            _log_failure(error)
            return {}  # the keys before have left the set all the same
