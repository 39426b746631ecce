"""Requests of nodes and administrators to a cluster node: a separate call that needs no session."""
from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from phantomdb.client.errors import ConnectionLost, NotLeader, error_of
from phantomdb.client.servers import split_url, target_of, with_address
from phantomdb.core.errors import InvalidArgument

if TYPE_CHECKING:
    from phantomdb.client.servers import Target

PAUSE_S = 0.1


def nodes_at(text: str) -> Target:
    """The target for host:port[,host:port ...] or a URL. Raises InvalidArgument."""
    return target_of(text if "://" in text else f"phantomdb://{text}")


def ask(target: Target, what: str, *arguments: Any, timeout_s: float = 10.0) -> Any:
    """The answer of the first node that answers, or of the leader if the request needs it. Raises the node's errors,
    and NotLeader or ConnectionLost if no node could answer in time."""
    deadline = time.monotonic() + timeout_s
    tried: set[str] = set()                                  # leaders that other nodes have named
    while True:
        try:
            return ask_once(target, what, *arguments)
        except (ConnectionLost, NotLeader) as error:
            leader = error.leader if isinstance(error, NotLeader) else None
            if leader is not None and leader not in tried:   # try a newly named leader even after the deadline
                tried.add(leader)
                continue
            if time.monotonic() > deadline:
                raise
            time.sleep(PAUSE_S)


def follower_of(url: str) -> tuple[int, str] | None:
    """The number of the follower that lags least, and `url` changed to read there. None if there is no such node, or
    `url` already says where to read."""
    parts = split_url(url)
    if "read=" in parts.query:
        return None
    try:
        nodes = ask(target_of(url), "status")["nodes"]
    except InvalidArgument:                                  # a standalone server
        return None
    ready = [node for node in nodes if node["role"] != "leader" and node["is_alive"] and node["lag_s"] is not None]
    if not ready:
        return None
    best = min(ready, key=lambda node: float(node["lag_s"]))
    query = "&".join(filter(None, (parts.query, "read=nearest")))
    return best["node"], with_address(parts._replace(query=query), best["address"])


def compared(url: str) -> dict[int, str | None]:
    """Each node's digest of its data at one common timestamp; None for a node that does not answer."""
    text = url if "://" in url else f"phantomdb://{url}"
    nodes, moment = ask(target_of(text), "status")["nodes"], ask(target_of(text), "moment")
    parts = split_url(text)

    def digest(node: dict[str, Any]) -> str | None:
        try:
            return str(ask_once(target_of(with_address(parts, node["address"])), "digest", moment, is_patient=True))
        except (ConnectionLost, NotLeader):
            return None

    with ThreadPoolExecutor(len(nodes)) as pool:
        return dict(zip([node["node"] for node in nodes], pool.map(digest, nodes), strict=True))


def ask_once(target: Target, what: str, *arguments: Any, is_patient: bool = False) -> Any:
    """One attempt. With `is_patient` there is no timeout for the answer."""
    link = target.servers.link()
    if is_patient:
        link.be_patient()
    try:
        link.send([0, "cluster", target.key, what, *arguments])
        answer = link.answer(0)
    finally:
        link.close()
    if answer[1] != "error":
        return answer[2]
    error = error_of(answer[2])
    if isinstance(error, NotLeader):
        if error.leader:
            target.servers.go_to(error.leader)
        else:
            target.servers.avoid(link)
    raise error
