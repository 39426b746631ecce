"""A disk whose syncs wait for the test."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from tests.support.waiting import PATIENCE_S


class GatedDisk(FaultyFileSystem):
    """`syncs`: how many of the log have been made."""

    def __init__(self) -> None:
        super().__init__(MemoryFileSystem())
        self.syncs, self._gate = 0, threading.Event()
        self._gate.set()

    @contextmanager
    def holding_syncs(self) -> Iterator[None]:
        self._gate.clear()
        try:
            yield
        finally:
            self._gate.set()

    def _due(self, operation: str, path: str) -> Any:
        if operation == "sync" and "log" in path:
            assert self._gate.wait(PATIENCE_S)
            self.syncs += 1
        return super()._due(operation, path)
