"""The intents that the owner keeps for the transactions of its workers."""

from typing import Self

from phantomdb.core._ext.storage.engine import Engine

class Holders:
    """Those of all workers. Each Attachment must be closed before it goes."""

    def __new__(cls, engine: Engine) -> Self: ...
    def worker_of(self, number: int) -> int:
        """The worker whose transaction has intents under this number; 0: none has. The caller is about to wait for that
        transaction in the lock table."""
