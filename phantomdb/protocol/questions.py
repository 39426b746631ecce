"""Questions of nodes and administrators to a node of a cluster: a call that needs no session."""

from __future__ import annotations

import time
from typing import Any

from phantomdb.protocol.answers import Done, Failure
from phantomdb.protocol.errors import ConnectionLost, NotLeader, error_of
from phantomdb.protocol.servers import Target, target_of_url

PAUSE_S = 0.1


def nodes_at(text: str) -> Target:
    """The target for host:port[,host:port ...] or a URL. Raises InvalidArgument."""
    return target_of_url(text if "://" in text else f"phantomdb://{text}")


def ask(target: Target, what: str, *arguments: object, timeout_s: float = 10.0) -> Any:
    """The answer of the first node that answers, or of the leader if the request needs it. Raises the node's errors,
    and NotLeader or ConnectionLost if no node could answer in time."""
    deadline = time.monotonic() + timeout_s
    tried: set[str] = set()  # leaders that other nodes have named
    while True:
        try:
            return ask_once(target, what, *arguments)
        except (ConnectionLost, NotLeader) as error:
            leader = error.leader if isinstance(error, NotLeader) else None
            if leader is not None and leader not in tried:  # try a newly named leader even after the deadline
                tried.add(leader)
                continue
            if time.monotonic() > deadline:
                raise
            time.sleep(PAUSE_S)


def ask_once(target: Target, what: str, *arguments: object, is_patient: bool = False) -> Any:
    """One attempt. With `is_patient` there is no timeout for the answer."""
    link = target.servers.link()
    if is_patient:
        link.clear_timeout()
    try:
        link.send([0, "cluster", target.key, what, *arguments])
        answer = link.answer(0)
    finally:
        link.close()
    if answer[1] != Failure.status:
        return Done.of(answer).value
    error = error_of(Failure.of(answer).error)
    if isinstance(error, NotLeader):
        if error.leader:
            target.servers.go_to(error.leader)
        else:
            target.servers.avoid(link.address)
    raise error
