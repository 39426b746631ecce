"""The passwords of roles. Only a verifier of SCRAM-SHA-256 (RFC 5802) is stored, in PostgreSQL's format."""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
import re
import secrets
import stringprep
from contextlib import suppress
from typing import NamedTuple

from phantomdb.query.errors import FeatureNotSupported, InvalidParameterValue
from phantomdb.query.support.normal_forms import normalize

ITERATIONS, SALT_BYTES, KEY_BYTES = 4096, 16, 32
_PREFIX = "SCRAM-SHA-256$"
_VERIFIER = re.compile(r"SCRAM-SHA-256\$([1-9][0-9]{0,8}):([^$:]+)\$([^$:]+):([^$:]+)")
_PROHIBITED = [getattr(stringprep, f"in_table_{name}") for name in "a1 c12 c21_c22 c3 c4 c5 c6 c7 c8 c9".split()]


class Verifier(NamedTuple):
    """What a server needs to check a password. Knowing the verifier is not enough to log in."""

    iterations: int
    salt: bytes
    stored_key: bytes
    server_key: bytes

    @classmethod
    def of(cls, secret: str, salt: bytes, iterations: int = ITERATIONS) -> Verifier:
        salted = hashlib.pbkdf2_hmac("sha256", secret.encode(), salt, iterations)
        client_key, server_key = (hmac.digest(salted, text, "sha256") for text in (b"Client Key", b"Server Key"))
        return cls(iterations, salt, hashlib.sha256(client_key).digest(), server_key)

    @classmethod
    def parsed(cls, text: str) -> Verifier:
        """Raises InvalidParameterValue if the text is no verifier."""
        with suppress(binascii.Error, ValueError):
            if (match := _VERIFIER.fullmatch(text)) is not None:
                found = cls(int(match[1]), *(base64.b64decode(part, validate=True) for part in match.groups()[1:]))
                if len(found.stored_key) == len(found.server_key) == KEY_BYTES:
                    return found
        raise InvalidParameterValue("the password begins like a verifier of SCRAM-SHA-256, but is none")

    def __str__(self) -> str:
        salt, stored_key, server_key = (base64.b64encode(part).decode() for part in self[1:])
        return f"{_PREFIX}{self.iterations}:{salt}${stored_key}:{server_key}"


def stored_password(text: str) -> str:
    """What the catalog keeps of the text after PASSWORD, which may be a verifier already. Raises FeatureNotSupported
    for a hash of MD5, and InvalidParameterValue."""
    if re.fullmatch("md5[0-9a-f]{32}", text):
        raise FeatureNotSupported("passwords hashed with MD5 are not supported; give the password, or a SCRAM verifier")
    if text.startswith(_PREFIX):
        return str(Verifier.parsed(text))
    return str(Verifier.of(_prepared(text), secrets.token_bytes(SALT_BYTES)))


def _prepared(password: str) -> str:
    """Normalizes a password by SASLprep (RFC 4013). Like PostgreSQL and its clients, it leaves a password unchanged if
    those rules refuse it, and applies them before it normalizes, where the RFC does so afterwards."""
    text = "".join(
        [
            " " if stringprep.in_table_c12(character) else "" if stringprep.in_table_b1(character) else character
            for character in password
        ]
    )
    if not text or any(is_in(character) for character in text for is_in in _PROHIBITED):
        return password
    is_mixed = any(map(stringprep.in_table_d1, text)) and (
        any(map(stringprep.in_table_d2, text)) or not all(map(stringprep.in_table_d1, (text[0], text[-1])))
    )
    return password if is_mixed else normalize("NFKC", text)
