"""SCRAM-SHA-256 (RFC 5802 and 7677): a client proves that it has a key or password without sending it.

The server must name the salt before it knows which key the client has. All keys therefore share one salt, and a proof
is tried against each of them. That is safe because a key has 256 random bits: no table of guesses can contain it.
The password of a role has a salt of its own, which the name of the user selects.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
import re
import secrets

from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.access.passwords import Verifier
from phantomdb.query.catalog.objects import RoleDefinition

SALT, ITERATIONS = b"phantomdb.scram.", 4096
_DIGEST_BYTES = 32
# A client says that it has no channel binding (n), that the server seems to have none (y), or which one it uses.
_FIRST = re.compile(rb"((?:[ny]|p=tls-server-end-point),,)(n=[^,]*,r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?)", re.DOTALL)
_FINAL = re.compile(rb"(c=([^,]*),r=([^,]*)(?:,[^p][^,]*)*),p=([^,]*)")


def verifier_of(key: str) -> bytes:
    """What the server stores: StoredKey and ServerKey. Neither lets anybody log in."""
    verifier = Verifier.of(key, SALT, ITERATIONS)
    return verifier.stored_key + verifier.server_key


def _signed(key: bytes, text: bytes) -> bytes:
    return hmac.digest(key, text, "sha256")


class Exchange:
    """The server's side of one login. Its methods raise Unauthorized for a malformed message. `role`: the client must
    prove the password of this role, and not a key. `binding`: that of the connection (channel_binding.py), if any."""

    def __init__(self, role: RoleDefinition | None = None, binding: bytes = b"") -> None:
        self._binding, self.can_bind = binding, bool(binding)
        self.role, self._password = role, None if role is None else Verifier.parsed(role.password)
        self._header = self._nonce = self._said = self._proof = b""
        self.signature = b""  # the server's last message, once a key has been proved

    def challenge(self, first: bytes, *, is_bound: bool | None = None) -> bytes:
        """The answer to the client's first message. `is_bound`: whether it has chosen SCRAM-SHA-256-PLUS; None if that
        was not offered."""
        if (match := _FIRST.fullmatch(first)) is None or first.startswith(b"p") != bool(is_bound):
            raise Unauthorized("malformed SCRAM message, or a channel binding that was not agreed on")
        if is_bound is not None and first.startswith(b"y"):
            raise Unauthorized("the client has not seen the offer of channel binding: someone may be in between")
        self._header = match[1] + (self._binding if is_bound else b"")
        self._nonce = match[3] + base64.b64encode(secrets.token_bytes(18))
        iterations, salt = (ITERATIONS, SALT) if self._password is None else self._password[:2]
        answer = b"r=%s,s=%s,i=%d" % (self._nonce, base64.b64encode(salt), iterations)
        self._said = match[2] + b"," + answer
        return answer

    def respond(self, final: bytes) -> None:
        """Takes the client's last message."""
        match = _FINAL.fullmatch(final)
        try:
            proof = b"" if match is None else base64.b64decode(match[4], validate=True)
        except binascii.Error:
            proof = b""
        if (
            match is None
            or len(proof) != _DIGEST_BYTES
            or not self._nonce
            or (match[2], match[3]) != (base64.b64encode(self._header), self._nonce)
        ):
            raise Unauthorized("malformed SCRAM message" + ", or another certificate" * self._header.startswith(b"p"))
        self._said, self._proof = self._said + b"," + match[1], proof

    def proves_password(self) -> bool:
        return self._password is not None and self.proves(self._password.stored_key + self._password.server_key)

    def proves(self, verifier: bytes) -> bool:
        """Whether the client has the key of this verifier."""
        stored, server_key = verifier[:_DIGEST_BYTES], verifier[_DIGEST_BYTES:]
        client_key = int.from_bytes(self._proof, "big") ^ int.from_bytes(_signed(stored, self._said), "big")
        if not self._proof or not hmac.compare_digest(
            hashlib.sha256(client_key.to_bytes(_DIGEST_BYTES, "big")).digest(), stored
        ):
            return False
        self.signature = b"v=" + base64.b64encode(_signed(server_key, self._said))
        return True
