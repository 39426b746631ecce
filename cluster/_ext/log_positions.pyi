"""The positions in a replica's log, which each turn reads several times."""

import threading

from phantomdb.core._ext.storage.replicas import Replica

class LogPositions:
    """The base of StoreLog. The properties are those of cluster.log.Log."""

    replica: Replica
    _written_before: int  # by the stores that checkpoints have replaced
    _mutex: threading.Lock  # guards the next three
    _saves: int  # of term and vote
    _saves_synced: int  # how many of them are on disk for certain
    _unsaved_from: int | None  # what `written` was before the first unsaved state

    @property
    def start(self) -> int: ...
    @property
    def last(self) -> int: ...
    @property
    def written(self) -> int: ...
    @property
    def synced(self) -> int: ...
    def has_unsaved_state(self) -> bool:
        """Returns whether sync() is needed. If not, it is enough to sync the engine's log."""
