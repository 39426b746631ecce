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

from phantomdb.core.errors import InvalidArgument
from phantomdb.server.watched_files import WatchedFiles

SECRET_BYTES_MIN = 32  # of HS256, as RFC 7518 demands; a shorter one can be guessed from any token
FRESH_S = 300.0  # a provider's keys are fetched again after this
PAUSE_S = 5.0  # between two fetches, whatever key ids the tokens name
FETCH_TIMEOUT_S = 5.0
log = logging.getLogger("phantomdb.server")


class SigningKey(NamedTuple):
    id: str | None
    algorithm: str
    key: Any  # as PyJWT takes it


SigningKeys = dict[bytes, SigningKey]  # by their JWK, which tells whether a key is still the same


class KeySet(Protocol):
    """Thread-safe."""

    @property
    def keys(self) -> SigningKeys | None:
        """Without waiting. None: they could not be fetched yet."""

    def renew(self) -> None:
        """Called for a token of an unknown key. It may wait for the network."""


def key_set(source: str) -> KeySet:
    """Raises InvalidArgument for a file; a provider that is down does not keep the server from starting."""
    return _Provider(source) if source.lower().startswith(("https://", "http://")) else _File(Path(source))


def signing_keys(document: object, source: object) -> SigningKeys:
    """The keys of a set, or a single one. Those for encryption and of unknown kinds are skipped, as the RFC asks.
    Raises InvalidArgument if there are only such."""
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
        raise InvalidArgument(f"{source} has no key for signatures: {reasons[0]}")
    return keys


def _signing_key(described: dict[str, Any]) -> SigningKey:
    if described.get("use", "sig") != "sig" or described.get("alg") == "none":
        raise ValueError("one is for another use")
    parsed = jwt.PyJWK(described)
    key = parsed.key.public_key() if hasattr(parsed.key, "private_bytes") else parsed.key
    if isinstance(key, bytes) and len(key) < (least := max(SECRET_BYTES_MIN, int(parsed.algorithm_name[2:]) // 8)):
        raise ValueError(f"a secret for {parsed.algorithm_name} needs {least} bytes, not {len(key)}")
    return SigningKey(parsed.key_id, parsed.algorithm_name, key)


class _File:
    def __init__(self, path: Path) -> None:
        self._watched = WatchedFiles("jwt_keys", lambda: [path], self._read)

    @staticmethod
    def _read(files: Sequence[Path]) -> SigningKeys:
        try:
            return signing_keys(msgspec.json.decode(files[0].read_bytes().decode("utf-8-sig")), files[0])
        except (msgspec.DecodeError, UnicodeDecodeError):
            raise InvalidArgument(f'{files[0]} is not JSON; a JWK set is {{"keys": [{{"kty": ...}}]}}') from None

    @property
    def keys(self) -> SigningKeys:
        return self._watched.value

    def renew(self) -> None:
        pass


class _Provider:
    """The first token has the keys fetched. While the provider cannot be reached, those that it gave last stay."""

    def __init__(self, url: str) -> None:
        self._client = jwt.PyJWKClient(
            url, cache_jwk_set=False, timeout=FETCH_TIMEOUT_S, headers={"User-Agent": "phantomdb"}
        )
        self._keys: SigningKeys | None = None
        self._fetching = threading.Lock()
        self._tried_s = self._due_s = -math.inf

    @property
    def keys(self) -> SigningKeys | None:
        if time.monotonic() > self._due_s:
            self._due_s = time.monotonic() + FETCH_TIMEOUT_S + PAUSE_S
            threading.Thread(target=self.renew, name="phantomdb-jwt-keys", daemon=True).start()
        return self._keys

    def renew(self) -> None:
        with self._fetching:
            if time.monotonic() - self._tried_s < PAUSE_S:
                return
            try:
                self._keys = signing_keys(self._client.fetch_data(), self._client.uri)
                self._due_s = time.monotonic() + FRESH_S
            except (jwt.PyJWTError, InvalidArgument, OSError, ValueError, HTTPException) as error:
                log.error("jwt_keys", extra={"facts": {"error": str(error)}})
            self._tried_s = time.monotonic()
