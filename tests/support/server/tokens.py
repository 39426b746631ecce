"""Tokens of users, the key set that verifies them, and a table whose rows depend on them."""

from __future__ import annotations

import base64
import json
from pathlib import Path
from typing import Any

import jwt

SECRET = b"s" * 32
JWK = {"kty": "oct", "kid": "one", "k": base64.urlsafe_b64encode(SECRET).decode().rstrip("=")}
NOTES = """
CREATE TABLE note (id integer PRIMARY KEY, owner text);
INSERT INTO note VALUES (1, 'a'), (2, 'b'), (3, NULL);
CREATE ROLE member;
CREATE ROLE visitor;
GRANT ALL ON note TO member;
GRANT SELECT ON note TO visitor;
ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note TO member USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub');
CREATE POLICY open ON note TO visitor USING (owner IS NULL);"""


def key_file(folder: Path, *keys: dict[str, Any], name: str = "jwks.json") -> str:
    (folder / name).write_text(json.dumps({"keys": keys or [JWK]}))
    return str(folder / name)


def token(sub: str = "a", *, key: Any = SECRET, algorithm: str = "HS256", kid: str | None = "one", **more: Any) -> str:
    """A claim that is None is left out."""
    claims = {
        name: value
        for name, value in {"sub": sub, "role": "member", "exp": 1 << 40, **more}.items()
        if value is not None
    }
    return jwt.encode(claims, key, algorithm, kid and {"kid": kid})


def bearer(text: str) -> dict[str, str]:
    return {"authorization": f"Bearer {text}"}
