"""A follower that awaits `cluster finalize` passes MongoDB's commands on to the leader."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import pytest

from phantomdb.core.support.cancellation import Cancellation
from phantomdb.server.delivery import Delivery
from phantomdb.server.node.mongo.relay import WireRelay


@pytest.mark.parametrize("expected", Delivery)
def test_it_tells_how_far_a_command_came(expected: Delivery) -> None:
    def lead() -> None:
        with leader.accept()[0] as line:
            line.sendall(line.recv(100) * (expected is Delivery.ANSWERED))

    message, relay = (5).to_bytes(4, "little") + b"!", WireRelay()
    request: Any = SimpleNamespace(message=lambda: message, is_answered=True)
    with socket.socket() as leader, ThreadPoolExecutor(1) as thread:
        leader.bind(("127.0.0.1", 0))
        if expected is not Delivery.NOT_SENT:
            leader.listen()
            thread.submit(lead)
        found = relay.ask(f"127.0.0.1:{leader.getsockname()[1]}", request, None, lambda: False, Cancellation())
        relay.close()
    assert found == (expected, message * (expected is Delivery.ANSWERED))
