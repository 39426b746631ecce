"""Tokens of users, the key set that verifies them, a table whose rows depend on them, and requests with them."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import jwt
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection, connect
from websockets.typing import Subprotocol

from tests.support.waiting import PATIENCE_S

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


def ask(client: httpx.Client, text: str | None, query: str = "{ note { id } }") -> Any:
    """The data; else the code of the first error, or the status if that is not 200."""
    answer = client.post("/graphql", json={"query": query}, headers={} if text is None else bearer(text))
    if answer.status_code != 200:
        return answer.status_code
    return answer.json()["errors"][0]["extensions"]["code"] if "errors" in answer.json() else answer.json()["data"]


def notes(*ids: int) -> dict[str, Any]:
    return {"note": [{"id": number} for number in ids]}


@contextmanager
def socket_of(client: httpx.Client, payload: dict[str, Any]) -> Iterator[ClientConnection]:
    address = str(client.base_url).replace("http", "ws", 1).rstrip("/")
    with connect(f"{address}/graphql", subprotocols=[Subprotocol("graphql-transport-ws")]) as socket:
        socket.send(json.dumps({"type": "connection_init", "payload": payload}))
        yield socket


def heard(socket: ClientConnection) -> Any:
    """The next message, or the code with which the socket closes."""
    try:
        return json.loads(socket.recv(PATIENCE_S))
    except ConnectionClosed as closed:
        return closed.rcvd and closed.rcvd.code


def subscribe(socket: ClientConnection, id_: str = "1", query: str = "subscription { note { id } }") -> Any:
    socket.send(json.dumps({"type": "subscribe", "id": id_, "payload": {"query": query}}))
    return heard(socket)["payload"]
