"""Keeps the options that belong to the data the same on all nodes (core/storage/stored_options.py).

serve --retention-s 86400 --> "options" to the leader, once --> a commit --> every node's store follows it
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.core.options import STORED, Options, StoredValue

if TYPE_CHECKING:
    from phantomdb.server.cluster.served import ServedDatabase

LOOK_S = 1.0
log = logging.getLogger("phantomdb.server")


class SharedOptions:
    """`tell_leader` sends options to the leader's change(), which may be this node's."""

    def __init__(self, served: ServedDatabase, tell_leader: Callable[[Mapping[str, StoredValue]], None]) -> None:
        self._served, self._tell_leader = served, tell_leader
        self._mutex = threading.Lock()  # one change at a time

    def start(self, is_ending: threading.Event) -> None:
        # Nobody joins the thread: it may be waiting for a leader that is gone.
        threading.Thread(target=self._follow, args=(is_ending,), name="phantomdb-options", daemon=True).start()

    def change(self, named: Mapping[str, StoredValue]) -> None:
        """For the leader. Raises InvalidArgument and NotLeader."""
        if unknown := set(named) - set(STORED):
            raise InvalidArgument(f"the leader's version stores no option {min(unknown)}")
        Options().with_values(named)
        with self._mutex:
            self._served.database.store.share_options(named)

    def _follow(self, is_ending: threading.Event) -> None:
        named = self._served.options.to_store
        while True:
            store = self._served.database.store
            before = store.stored
            # No leader, or a database that is being replaced: the next turn tries again.
            with suppress(PhantomError, OSError):
                store.follow_options()
                if named:
                    self._tell_leader(named)
                    named = {}
            if store.stored != before:
                log.info("cluster", extra={"facts": {"options": dict(store.stored.values)}})
            if is_ending.wait(LOOK_S):
                return
