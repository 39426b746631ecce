"""Keeps the options that belong to the data the same on all nodes (core/storage/stored_options.py).

serve --retention-s 86400 --> "options" to the leader, once --> a commit --> every node's store follows it
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.options import STORED, Options, StoredValue

if TYPE_CHECKING:
    from phantomdb.server.cluster.served import ServedDatabase

log = logging.getLogger("phantomdb.server")


class SharedOptions:
    """`tell_leader` sends options to the leader's change(), which may be this node's. A thread calls turn(), `pause_s`
    after the previous one."""

    pause_s = 1.0

    def __init__(self, served: ServedDatabase, tell_leader: Callable[[Mapping[str, StoredValue]], None]) -> None:
        self._served, self._tell_leader = served, tell_leader
        self._mutex = threading.Lock()  # one change at a time
        self._named = served.options.to_store  # until the leader has them

    def change(self, named: Mapping[str, StoredValue]) -> None:
        """For the leader. Raises InvalidArgument and NotLeader."""
        if unknown := set(named) - set(STORED):
            raise InvalidArgument(f"the leader's version stores no option {min(unknown)}")
        Options().with_values(named)
        with self._mutex:
            self._served.database.store.share_options(named)

    def turn(self) -> None:
        store = self._served.database.store
        before = store.stored
        store.follow_options()
        if store.stored != before:
            log.info("cluster", extra={"facts": {"options": dict(store.stored.values)}})
        if self._named:
            self._tell_leader(self._named)
            self._named = {}
