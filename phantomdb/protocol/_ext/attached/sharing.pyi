"""The owner's engine, whose memtables and newest timestamp other processes can read."""

from phantomdb.core._ext.storage.engine import Engine

class SharingEngine(Engine):
    """An engine that other processes can read once share() is called. Until then it is an ordinary one."""

    @property
    def page_descriptor(self) -> int:
        """Of the page that workers map; -1 before share()."""
    def share(self) -> None:
        """Continues in shared memtables. Workers can attach once the present ones are flushed."""

    def keep_versions(self, since: int) -> None:
        """Keeps compactions from dropping what any snapshot from this timestamp on sees. 0 ends that."""

    def publish(self) -> None:
        """Brings the page up to date, and makes each worker ask for the view before its next read."""
