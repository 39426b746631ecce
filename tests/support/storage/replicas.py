"""Databases as nodes of a cluster without consensus: a test says who leads and what is committed."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import phantomdb
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.storage.filesystems import MemoryFileSystem
from tests.support.waiting import until

SMALL: dict[str, Any] = {
    "memtable_bytes": 1 << 20,
    "log_segment_bytes": 64 << 10,
    "log_kept_bytes": 1 << 20,
    "block_cache_bytes": 1 << 20,
    "value_threshold_bytes": 512,
    "retention_s": 0,
}
ONE = Members(voters=(1,), newest_id=1)


class Node:
    """One database with its log, as consensus sees it."""

    def __init__(self, disk: MemoryFileSystem | None = None, **options: Any) -> None:
        self.disk = disk or MemoryFileSystem()
        self.options = {**SMALL, **options}
        self.open()
        self._threads = ThreadPoolExecutor(400)

    def open(self) -> None:
        self.db = phantomdb.open("/db", file_system=self.disk, replicated=True, **self.options)
        self.log = StoreLog(self.db.store)
        self.disk_files = self.db.store.file_system

    def lead(self, term: int, members: Members = ONE) -> int:
        return self.log.lead(term, members)[1]

    def begin(self, write: Callable[..., Any], *args: Any) -> Future[Any]:
        """Starts a write that waits for its majority; returns when it is in the log."""
        last = self.log.last
        future = self._threads.submit(write, *args)
        while self.log.last == last and not future.done():
            time.sleep(0.0005)
        return future

    def put(self, key: bytes, value: bytes) -> Future[Any]:
        return self.begin(self.db.kv.put, key, value)

    def ask(self, key: bytes, value: bytes) -> Future[Any]:
        """try_asking(), repeated until the log takes the commit at once."""
        return until(lambda: self.try_asking(key, value))

    def try_asking(self, key: bytes, value: bytes) -> Future[Any] | None:
        """A put whose client waits without a thread; settle() tells it. None: it would have to wait for the log."""
        core = TransactionCore(self.db.store.engine, True, 0, 1 << 20)
        TransactionKeySpace(core, 0x6B).put(key, value)
        begun, answer = core.begin_commit(), Future[Any]()
        if begun is None:
            return None
        self.log.replica.expect([(begun, answer)])
        return answer

    def settle(self) -> None:
        for answer, error in self.log.replica.take_outcomes():
            answer.set_result(None) if error is None else answer.set_exception(error)

    def write(self, *pairs: tuple[bytes, bytes | None]) -> int:
        """A commit that nobody waits for; its index."""
        while not (index := self.log.replica.begin(0x6B, pairs)):
            time.sleep(0.001)
        return index

    def commit(self) -> None:
        self.log.commit(self.log.last)

    def rows(self) -> dict[bytes, bytes]:
        return dict(self.db.kv.scan())

    def follow(self, leader: Node, bytes_max: int = 1 << 20) -> None:
        """Takes all that the leader has and this node has not, as consensus would."""
        for section in leader.log.sections():
            if section.index > self.log.last:
                self.log.append_mark(section)
            while self.log.last < section.last:
                found = leader.log.read(self.log.last, section.last, bytes_max)
                assert found is not None, "it needs a copy of the tables"
                data, last = found
                self.log.append(data, self.log.last)
                assert self.log.last == last

    def crash(self, mode: Any = "lost", seed: int = 0) -> Node:
        """The node after a power cut; this one goes on."""
        return Node(self.disk.crash_image(mode, seed), **self.options)

    def close(self) -> None:
        self.db.close()
        self.settle()
        self._threads.shutdown()
