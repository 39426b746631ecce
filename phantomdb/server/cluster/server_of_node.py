"""The server as its node sees it: implements Server of cluster/control/server.py."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.protocol.errors import NodeRemoved, Unauthorized
from phantomdb.protocol.questions import ask_once, nodes_at
from phantomdb.query.activity.backends import Backends
from phantomdb.server import keys
from phantomdb.server.cluster import outdated
from phantomdb.server.cluster.served import RemovedWhileRunning, ServedDatabase
from phantomdb.server.node.gate import SECRET_FILE, public_of, secret_of

if TYPE_CHECKING:
    from phantomdb.cluster.control.server import Open, Side
    from phantomdb.cluster.identity import Identity
    from phantomdb.embedded.database import Database

RESERVE_SEGMENTS = 2  # log segments for which a node's disk should have room
UNKNOWN = "not known there. If the cluster's keys were renewed without this folder, --join with a new one"
log = logging.getLogger("phantomdb.server")


def open_work(database: Database) -> list[Open]:
    """Server.open_work() for the clients of this process."""
    found = []
    for backend in database.queries.shared(Backends).all():
        if any(session.in_transaction for session in backend.sessions):
            found.append((backend.number, backend.transaction_started_s))
        elif (statement := backend.statement) is not None:
            found.append((backend.number, statement.started_s))
    return found


class ServerOfNode:
    def __init__(
        self, served: ServedDatabase, identity: Identity, by_detour: Callable[[str, Side], Side | None]
    ) -> None:
        self._served, self._identity, self._by_detour = served, identity, by_detour
        self.reserve_bytes = RESERVE_SEGMENTS * served.database.options.log_segment_bytes
        self.app_version = "" if served.app is None else served.app.version
        self.is_closed = False
        self._refusing: set[str] = set()  # addresses that have refused the password

    def _ask(self, address: str, own: Side) -> Side:
        """All nodes share one key for encrypted connections."""
        if self._identity.keys is not None:
            address = f"phantomdb://{address}?server={public_of(secret_of(self._served.secrets / SECRET_FILE))}"
        replica, locations, condition = ask_once(nodes_at(address), "places", self._identity.passwords[0], *own)
        return replica, locations, condition

    def exchange(self, address: str, own: Side, was_member: bool) -> Side:
        try:
            return self._by_detour(address, own) or self._ask(address, own)
        except NodeRemoved as error:
            self.fail(RemovedWhileRunning() if was_member else error)
            raise
        except Unauthorized:
            if address not in self._refusing:
                self._refusing.add(address)
                facts = {"node": self._identity.replica, "refused_by": address, "is": UNKNOWN}
                log.warning("cluster", extra={"facts": facts})
            raise

    def save(self, identity: Identity) -> None:
        identity.write(self._served.directory)

    def client_keys(self) -> tuple[int, bytes]:
        file = self._served.secrets / keys.FILE_NAME
        return (file.stat().st_mtime_ns, file.read_bytes()) if file.exists() else (0, b"")

    def adopt_client_keys(self, node: int, changed_ns: int, data: bytes) -> None:
        if keys.adopt(self._served.secrets, data, changed_ns):
            log.info("keys", extra={"facts": {"from_node": node}})

    def open_work(self) -> list[Open]:
        return open_work(self._served.database) + self._served.work_of_workers()

    def fail(self, error: BaseException) -> None:
        if not self.is_closed:
            self._served.fail(error)

    def fail_as_outdated(self, other: str) -> None:
        self.fail(outdated.mark(self._served.directory, self._identity.replica, other, has_writes=True))
