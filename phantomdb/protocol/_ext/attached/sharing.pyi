"""The owner's engine, whose memtables and newest timestamp other processes can read."""

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.replicas import Replica

class SharingEngine(Engine):
    """An engine that other processes can read once share() is called. Until then it is an ordinary one."""

    @property
    def page_descriptor(self) -> int:
        """Of the page that workers map; -1 before share()."""
    def share(self, replica: Replica | None = None) -> None:
        """Continues in shared memtables. Workers can attach once the present ones are flushed.

        A `replica` cannot flush without a majority. Its memtables are moved instead, so no other thread may use the
        engine yet. From then on it keeps all versions, until its cluster tells it a horizon."""

    @property
    def term(self) -> int:
        """Counts this node's elections; 0 while it follows, and if it stands alone."""
    def publish_now(self, timestamp: int) -> None:
        """Lets the workers' snapshots begin at a timestamp up to which this replica is complete."""

    def keep_versions(self, since: int) -> None:
        """Keeps compactions from dropping what any snapshot from this timestamp on sees. 0 ends that."""

    def publish(self) -> None:
        """Brings the page up to date, and makes each worker ask for the view before its next read."""
