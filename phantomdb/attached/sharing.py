"""The store of a server, which workers can read once the first has come. Until then it is an ordinary store."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.cluster.locks.leading_table import LeadingTable, is_strong
from phantomdb.core.database import Database
from phantomdb.core.instance import Use, use
from phantomdb.core.storage.attachments import end_attachments, path_by_descriptor
from phantomdb.core.storage.file_names import all_numbered
from phantomdb.core.storage.locks import LockTable, Mode, Owner, Target
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.term import Term
from phantomdb.protocol._ext.attached.sharing import SharingEngine

if TYPE_CHECKING:
    from phantomdb.core._ext.search.pieces import PieceCache
    from phantomdb.core.options import Options


class OwnerTable(LeadingTable):
    """A lock table that learns of a worker's transaction only when somebody is about to wait for it.

    `announce` has the workers enter the transaction of a target, or those that use its relation. `is_of_worker` says
    whether a worker's transaction has this number. Both are None while there have been no workers."""

    announce: Callable[[Target], None] | None = None
    is_of_worker: Callable[[int], bool] | None = None

    def enter_awaited(self, target: Target) -> None:
        if self.announce is not None and target[0] == "transaction" and target[1] not in self._entered:
            self.announce(target)

    def acquire(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        self.enter_awaited(target)
        (LeadingTable if is_strong(target, mode) else LockTable).acquire(self, owner, target, mode, timeout_s)

    def try_acquire(self, owner: Owner, target: Target, mode: Mode) -> bool:
        self.enter_awaited(target)
        return (LeadingTable if is_strong(target, mode) else LockTable).try_acquire(self, owner, target, mode)

    def outwait(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool:
        if self.announce is not None and is_strong(target, mode):
            self.announce(target)
        return super().outwait(owner, target, mode, timeout_s)

    def watch(self, target: Target, released: Callable[[], object]) -> bool:
        if self.is_of_worker is not None and isinstance(target[1], int) and self.is_of_worker(target[1]):
            return False
        return super().watch(target, released)


class _Engine(SharingEngine):
    piece_cache: PieceCache | None = None


class SharingStore(LocalStore):
    """`on_removal` is told the numbers of the value files that it has removed."""

    engine_class = _Engine  # type: ignore[assignment]
    on_removal: Callable[[set[int]], None] | None = None
    folder_descriptor = -1  # from the first use of `lasting_directory` on

    def _before_background(self) -> None:
        self.lock_table = OwnerTable()
        self.term = Term(locks=self.lock_table)

    @property
    def sharing_engine(self) -> SharingEngine:
        assert isinstance(self.engine, SharingEngine)
        return self.engine

    @property
    def lasting_directory(self) -> str:
        """Its folder, whatever name that gets from now on."""
        if self.folder_descriptor < 0:
            self.folder_descriptor = os.open(self.directory, os.O_RDONLY | os.O_DIRECTORY)
        return path_by_descriptor(self.folder_descriptor, self.directory)

    def share(self) -> None:
        """Moves the memtables into shared memory, unless that was done."""
        if not self.has_workers:
            self.sharing_engine.share()
            self.flush()
            self.has_workers = True

    def _release(self, log_is_empty: bool) -> None:
        """Sets the fence while the folder is still this store's, since its workers may not have been detached."""
        if self.folder_descriptor >= 0:
            with suppress(OSError):
                if not self.is_lost:
                    end_attachments(self.lasting_directory)
            descriptor, self.folder_descriptor = self.folder_descriptor, -1
            os.close(descriptor)
        super()._release(log_is_empty)

    def _remove_dead_value_files(self) -> None:
        before = self._value_files() if self.on_removal is not None else set()
        super()._remove_dead_value_files()
        if self.on_removal is not None:
            self.on_removal(before - self._value_files())

    def _value_files(self) -> set[int]:
        return set(all_numbered(self.file_system.list_dir(self.directory), "values"))


class SharingDatabase(Database):
    """A database to which workers can attach, unless this process had opened it before."""

    def _begin_use(self, path: str | os.PathLike[str], options: Options | None) -> Use:
        return use(path, options, SharingStore)
