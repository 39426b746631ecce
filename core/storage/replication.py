"""A store whose database is replicated, from its opening on.

Its log is the one that the nodes agree on (_ext/storage/replicas/). Such a log has a beginning: older data is in
tables only, and reaches other nodes as a checkpoint. The manifest records where the log begins, and the state that
consensus must keep.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.replicas import Replica, newest_entry
from phantomdb.core.storage import limits
from phantomdb.core.storage.file_names import REPLACE
from phantomdb.core.storage.tree import Edit, LogStart, Tree

if TYPE_CHECKING:
    from phantomdb.core.storage.store_files import StoreFiles

COMMIT_WAIT_MS = 30_000  # a commit that comes no closer to a majority then ends as CommitUnknown


def replicate(store: StoreFiles) -> Replica:
    """Makes the store a replica, before anybody reads or writes. Everything in a database that was not replicated is
    committed; its log begins now."""
    if store.file_system.exists(marker := store.path(REPLACE)):  # a replacement that had not begun:
        store.file_system.unlink(marker)  # the old database continues
    store.term.end()  # it follows until it is elected
    start = store.tree.log_start
    if start is None:
        store.control.sync_commits()
        start = LogStart(newest_entry(store.engine))
        store.raise_format(limits.FORMAT_REPLICATED)
        store.manifest.append(Edit(log_start=start, last_ts=store.engine.visible_timestamp))
    return Replica(store.engine, start.index, max(start.index, store.tree.last_ts), COMMIT_WAIT_MS)


def copied(store: StoreFiles, tree: Tree) -> Tree:
    """The tree of a copy that has all commits up to some timestamp in tables, so that another node's log can continue
    from there."""
    index = tree.newest_in_tables
    return replace(
        tree, log_start=store.log_after(index), node_state=b"", last_ts=index, gc_floor_ts=min(tree.gc_floor_ts, index)
    )


def save_state(store: StoreFiles, state: bytes) -> None:
    """Makes the state of consensus durable before it returns. A second record follows it, so that damage to the first
    cannot be taken for a record that was never written."""
    with store.mutex:
        store.manifest.append(Edit(node_state=state))
        store.manifest.seal()
