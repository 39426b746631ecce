"""A session of MongoDB's protocol whose commands a test numbers itself."""

from __future__ import annotations

import socket
import struct
import uuid
from typing import Any

import bson


class Session:
    """Sends each command over a connection of its own."""

    def __init__(self, port: int) -> None:
        self.port, self.lsid = port, {"id": bson.Binary(uuid.uuid4().bytes, 4)}

    def send(self, command: dict[str, Any], number: int | None = None, **more: Any) -> dict[str, Any]:
        numbered = {} if number is None else {"txnNumber": bson.Int64(number)}
        body = b"\0" + bson.encode({**command, "$db": "main", "lsid": self.lsid, **numbered, **more})
        with socket.create_connection(("127.0.0.1", self.port), 60) as line, line.makefile("rb") as answer:
            line.sendall(struct.pack("<5i", 20 + len(body), 1, 0, 2013, 0) + body)
            (length,) = struct.unpack("<i", answer.read(4))
            reply = bson.decode(answer.read(length - 4)[17:])
        reply.pop("operationTime", None)
        return reply

    def begin(self, command: dict[str, Any], number: int) -> dict[str, Any]:
        return self.send(command, number, autocommit=False, startTransaction=True)

    def inside(self, command: dict[str, Any], number: int) -> dict[str, Any]:
        return self.send(command, number, autocommit=False)
