"""The replicas of groups in a node's folder.

    GROUPS                 JSON: for each group, the last replica that this node has made
    groups/04.1000003/     the store of replica 1000003 of group 4

A replica takes part only once GROUPS names it, and is never made twice: one that has lost its folder has forgotten its
votes. So a folder that GROUPS does not name is a leftover, and a name without a folder is a replica that is gone.
"""

from __future__ import annotations

import os
import re
import shutil
from pathlib import Path

import msgspec
from msgspec import Struct

from phantomdb.cluster.frames import GroupNumber
from phantomdb.core.errors import CorruptionError, FileMissing, InvalidArgument
from phantomdb.core.storage.file_names import CURRENT, GROUP_FOLDERS, GROUPS, REPLACE
from phantomdb.core.storage.filesystems import FileSystemLike
from phantomdb.core.storage.store_files import as_file_system

REMOVED = ".removed"
_NAME = re.compile(rf"\d\d\.\d+({re.escape(REMOVED)})?", re.ASCII)


class ReplicaRecord(Struct, frozen=True):
    """A replica that this node has made, and how many hash slots it began with."""

    replica: int
    hash_slot_count: int = msgspec.field(name="trees")


class _Record(Struct):
    owner: str  # of the node's identity
    replicas: dict[GroupNumber, ReplicaRecord]


class Folders:
    """The folders of a node's replicas, and the file that lists them. For one thread at a time.

    Raises CorruptionError if the list is missing or damaged, and InvalidArgument if the groups belong to another
    node."""

    def __init__(self, directory: str, owner: str, file_system: FileSystemLike | None = None) -> None:
        self._file, self._folder = Path(directory, GROUPS), Path(directory, GROUP_FOLDERS)
        self.file_system, self._files, self._owner = file_system, as_file_system(file_system), owner
        try:
            record = msgspec.json.decode(self._files.read_file(self._file), type=_Record)
        except FileMissing:
            if self._names():
                raise CorruptionError(f"{GROUPS} is not there, but shards are", path=str(self._file)) from None
            record = _Record(owner, {})
        except msgspec.DecodeError as error:
            raise CorruptionError(f"the list of shards cannot be read: {error}", path=str(self._file)) from None
        if record.owner != owner:
            raise InvalidArgument(f"{self._folder} has the shards of another node: join with a new, empty folder")
        self.made = record.replicas  # replaced as a whole, so any thread may read it

    def path(self, group: int, replica: int) -> str:
        return str(self._folder / f"{group:02d}.{replica}")

    def present(self) -> dict[int, ReplicaRecord]:
        """Return the replicas whose folders exist, by group."""
        return {
            group: made
            for group, made in self.made.items()
            if any(self._files.exists(Path(self.path(group, made.replica), name)) for name in (CURRENT, REPLACE))
        }

    def prepare(self, group: int, replica: int) -> str:
        """Return a free path for a new replica's store. Call note() once the store is on disk."""
        if not self._files.exists(self._folder):
            self._write(self.made)
            self._files.make_dir(self._folder)
            self._files.sync_dir(str(self._folder.parent))
        self.remove(group, replica)
        return self.path(group, replica)

    def note(self, group: int, made: ReplicaRecord) -> None:
        """Record a new replica durably. From now on it may take part in its group."""
        self._write(self.made | {group: made})

    def remove(self, group: int, replica: int) -> None:
        """Delete a replica's folder. It is renamed first, so that a crash leaves the whole store or none of it."""
        path = self.path(group, replica)
        if self._files.exists(path):
            self._delete(path + REMOVED)
            self._files.rename(path, path + REMOVED)
            self._files.sync_dir(str(self._folder))
            self._delete(path + REMOVED)

    def remove_leftovers(self) -> None:
        named = {os.path.basename(self.path(group, made.replica)) for group, made in self.made.items()}
        for name in sorted({*self._names()} - named):
            self._delete(str(self._folder / name))

    def _delete(self, path: str) -> None:
        shutil.rmtree(path, ignore_errors=True)

    def _names(self) -> list[str]:
        return (
            [*filter(_NAME.fullmatch, self._files.list_dir(self._folder))] if self._files.exists(self._folder) else []
        )

    def _write(self, replicas: dict[int, ReplicaRecord]) -> None:
        self._files.write_file_atomically(str(self._file), msgspec.json.encode(_Record(self._owner, replicas)))
        self.made = replicas
