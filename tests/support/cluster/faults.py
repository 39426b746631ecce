"""What can happen to one host of a network of hosts.py."""

from __future__ import annotations

import time
from contextlib import suppress

import phantomdb
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.hosts import PEER_PORT, SWITCH, Host
from tests.support.cluster.servers import eventually


def others(host: Host) -> list[Host]:
    return [other for other in host.network.hosts.values() if other is not host]


def slow(host: Host) -> None:
    host.slow_down("256kbit", queue="400ms")


def lossy(host: Host) -> None:
    host.lose(20)


def all_lossy(host: Host) -> None:
    for one in host.network.hosts.values():
        one.lose(5)


def deaf(host: Host) -> None:
    """It sends to the other nodes, and gets nothing from them."""
    host.ignore(*(other.number for other in others(host)), port=PEER_PORT)


def mute(host: Host) -> None:
    for other in others(host):
        other.ignore(host.number, port=PEER_PORT)


def one_link(host: Host) -> None:
    """Packets pass one way only, so the third node reaches two that do not reach each other."""
    host.ignore(others(host)[0].number)


def cut_from_nodes(host: Host) -> None:
    host.ignore(*(other.number for other in others(host)))


def cut_from_all(host: Host) -> None:
    host.ignore(SWITCH, *(other.number for other in others(host)))


def hands_over(host: Host) -> None:
    with suppress(phantomdb.PhantomError):  # a busy machine may take too long
        ask(nodes_at(host.network.url), "transfer", None)


def renews_keys_and_dies(host: Host) -> None:
    eventually(lambda: ask(nodes_at(host.network.url), "renew", 0))
    time.sleep(0.3)
    host.kill()
