"""Calls of the clients' protocol, without a client that would number or repeat them."""

from __future__ import annotations

from typing import Any

from phantomdb.core.errors import PhantomError
from phantomdb.protocol.link import Link
from phantomdb.protocol.servers import host_of
from tests.support.cluster.servers import Nearby


class Raw:
    """A connection whose calls have the numbers that a test gives them."""

    def __init__(self, node: Nearby, **greeting: Any) -> None:
        self.link = Link(host_of(node.address), None)
        self.is_welcome = self.call(0, "hello", {"version": 3, **greeting}) is not None

    def call(self, number: int, *call: Any) -> list[Any] | None:
        """None: not_leader."""
        self.link.send([number, *call])
        answer: list[Any] = self.link.answer(number)
        if answer[1] == "error" and answer[2]["code"] != "not_leader":
            raise PhantomError(answer[2])
        return None if answer[1] == "error" else answer

    def __del__(self) -> None:
        self.link.close()
