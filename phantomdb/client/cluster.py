"""What tools do with the nodes of a cluster: find a follower, compare replicas."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.errors import ConnectionLost, NotLeader
from phantomdb.protocol.questions import ask, ask_once, nodes_at
from phantomdb.protocol.servers import split_url, with_address

if TYPE_CHECKING:
    from phantomdb.protocol.cluster_status import ClusterStatus

__all__ = ["ask", "ask_once", "compared", "compared_groups", "follower_of", "nodes_at", "statuses"]


def follower_of(url: str) -> tuple[int, str] | None:
    """The number of the follower that lags least, and `url` changed to read there. None if there is no such node, or
    `url` already says where to read."""
    parts = split_url(url)
    if "read=" in parts.query:
        return None
    try:
        nodes = ask(nodes_at(url), "status")["nodes"]
    except InvalidArgument:  # a standalone server
        return None
    ready = [node for node in nodes if node["role"] != "leader" and node["is_alive"] and node["lag_s"] is not None]
    if not ready:
        return None
    best = min(ready, key=lambda node: float(node["lag_s"]))
    query = "&".join(filter(None, (parts.query, "read=nearest")))
    return best["node"], with_address(parts._replace(query=query), best["address"])


def statuses(url: str, timeout_s: float) -> Iterator[ClusterStatus]:
    """The cluster's status again and again, also after the node of `url` has died."""
    parts, target = split_url(url if "://" in url else f"phantomdb://{url}"), nodes_at(url)
    addresses: list[str] = []
    while True:
        status = ask(target, "status", timeout_s=timeout_s)
        yield status
        found = [node["address"] for node in sorted(status["nodes"], key=lambda node: node["role"] != "leader")]
        if found != addresses and all(found):
            addresses, target = found, nodes_at(with_address(parts, ",".join(found)))


def compared(url: str) -> dict[int, str | None]:
    """Each node's digest of its data at one common timestamp; None for a node that does not answer."""
    text = url if "://" in url else f"phantomdb://{url}"
    nodes, position = ask(nodes_at(text), "status")["nodes"], ask(nodes_at(text), "moment")
    parts = split_url(text)

    def digest(node: dict[str, Any]) -> str | None:
        if node["address"] is None:  # nobody has heard from it
            return None
        try:
            return str(ask_once(nodes_at(with_address(parts, node["address"])), "digest", position, is_patient=True))
        except (ConnectionLost, NotLeader):
            return None

    with ThreadPoolExecutor(len(nodes)) as pool:
        return dict(zip([node["node"] for node in nodes], pool.map(digest, nodes), strict=True))


def compared_groups(url: str) -> dict[int, dict[int, str | None]]:
    """Like compared() for the groups of sharded tables: by group, the digest of each node that holds it."""
    text = url if "://" in url else f"phantomdb://{url}"
    status, parts = ask(nodes_at(text), "status"), split_url(text)
    if not status["spread"]:
        return {}
    positions = ask(nodes_at(text), "group_moments")
    found: dict[int, dict[int, str | None]] = {
        group["group"]: {replica["node"]: None for replica in group["replicas"]} for group in status["spread"]["groups"]
    }

    def add_digests(node: dict[str, Any]) -> None:
        with suppress(ConnectionLost, NotLeader):
            for group, digest in ask_once(
                nodes_at(with_address(parts, node["address"])), "group_digests", positions, is_patient=True
            ):
                found[group][node["node"]] = digest

    with ThreadPoolExecutor(len(status["nodes"])) as pool:
        list(pool.map(add_digests, [node for node in status["nodes"] if node["address"] is not None]))
    return found
