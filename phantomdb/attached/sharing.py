"""The store of a server, which workers can read once the first has come. Until then it is an ordinary store.

That of a node of a cluster can be read from its opening on, so only a node with workers has one.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.cluster.leading_table import LeadingTable
from phantomdb.core.storage.attachments import end_attachments, path_by_descriptor
from phantomdb.core.storage.file_names import all_numbered
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.term import Term
from phantomdb.embedded.database import Database
from phantomdb.embedded.instance import Use, use
from phantomdb.protocol._ext.attached import SharingEngine

if TYPE_CHECKING:
    from phantomdb.core.storage.options import Options
    from phantomdb.query._ext.rows import PieceCache


class _Engine(SharingEngine):
    piece_cache: PieceCache | None = None


class SharingStore(Store):
    """`on_removal` is told the numbers of the value files that it has removed."""

    engine_class = _Engine  # type: ignore[assignment]
    on_removal: Callable[[set[int]], None] | None = None
    folder_descriptor = -1  # from the first use of `lasting_directory` on

    def _before_background(self) -> None:
        if self.replica is None:
            self.term = Term(locks=LeadingTable())
        else:
            self.sharing_engine.share(self.replica)
            self.has_workers = True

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
