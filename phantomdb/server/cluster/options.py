"""Keeps the options that belong to the data the same on all nodes (core/storage/stored_options.py).

serve --retention-s 86400 --> a request to the leader, once --> a commit --> every node's store follows it
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Mapping
from typing import TYPE_CHECKING

from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import InvalidArgument, NotLeader
from phantomdb.core.storage.options import STORED, Options, StoredValue

if TYPE_CHECKING:
    from phantomdb.cluster.raft import Raft
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.server.cluster.served import ServedDatabase

CHANGE = Method("options.change", dict[str, StoredValue], type(None), is_repeatable=True)
log = logging.getLogger("phantomdb.server")


class SharedOptions:
    """A thread calls turn(), `pause_s` after the previous one."""

    pause_s = 1.0

    def __init__(self, served: ServedDatabase, root: Raft, transactions: Transactions) -> None:
        self._served, self._root, self._transactions = served, root, transactions
        self._mutex = threading.Lock()  # one change at a time
        self._named = served.options.to_store  # until the leader has them
        transactions.serve_blocking(CHANGE, self._change)

    def _change(self, _node: int, named: Mapping[str, StoredValue]) -> None:
        if not self._root.leading:
            raise NotLeader
        self._transactions.catch_up()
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
        if self._named and (leader := self._root.leader):
            self._transactions.ask(leader, CHANGE, dict(self._named))
            self._named = {}
