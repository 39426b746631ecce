"""Three nodes in this process with tables that are sharded by a tenant, for the tests of routing."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path

import httpx

from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.query.planning.routes import hash_slot_function
from phantomdb.query.values import Kind
from phantomdb.server import application
from phantomdb.server.connections import HttpServer, http_config
from phantomdb.server.listening import listen
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread, status

TABLES = """
CREATE TABLE plan (id integer PRIMARY KEY, name text);
CREATE TABLE task (org integer, id integer, n bigserial, note text, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
CREATE TABLE remark (org integer, task integer, id integer, PRIMARY KEY (org, task, id),
                     FOREIGN KEY (org, task) REFERENCES task ON DELETE CASCADE) PARTITION BY HASH (org);
INSERT INTO plan VALUES (1, 'free')"""
# The node on which the statement runs, as a column.
HERE = "(SELECT node FROM pg_stat_activity WHERE pid = pg_backend_pid())"


@contextmanager
def sharded_nodes(folder: Path, *, lease_reads: bool = False) -> Iterator[list[Nearby]]:
    with ExitStack() as stack:
        nodes: list[Nearby] = []
        for number in (1, 2, 3):
            nodes.append(Nearby(folder / str(number), nodes[0].address if nodes else None, lease_reads=lease_reads))
            stack.callback(nodes[-1].close)
        eventually(lambda: are_equal(nodes[0], 3))
        spread(nodes[0])
        lead_everywhere(nodes)
        yield nodes


@contextmanager
def http_of(node: Nearby) -> Iterator[httpx.Client]:
    """Serves HTTP for a node, and gives a client."""
    member = node.host.member
    assert member is not None
    with listen("127.0.0.1", 0) as listener:
        url, own = f"http://127.0.0.1:{listener.getsockname()[1]}", member.identity.locations[member.replica]
        member.identity.move(own.peer, own.client, url)
        app = application(node.host.database, host=node.host)
        server = HttpServer(http_config(app, app.state.service.admission))
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        try:
            with httpx.Client(base_url=url, timeout=120) as client:
                yield client
        finally:
            server.should_exit = True
            thread.join()


def lead_everywhere(nodes: list[Nearby]) -> None:
    """Waits until each node leads a group, and pauses the balancer."""
    eventually(
        lambda: {group["leader"] for group in status(nodes[0])["spread"]["groups"]} == set(map(number_of, nodes))
    )
    ask(nodes_at(nodes[0].address), "balance", True, None)


def number_of(node: Nearby) -> int:
    assert node.host.member is not None
    return node.host.member.replica


def tenants_at(node: Nearby, kind: Kind = Kind.INT) -> Iterator[int]:
    """The tenants whose group this node leads."""
    member, hash_slot = node.host.member, hash_slot_function([int(kind)])
    assert member is not None
    groups = member.groups
    return (org for org in count(1) if groups.leader(groups.map.owners[hash_slot([org])]) == member.replica)
