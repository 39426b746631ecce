"""Which database a store is, and which history of that database
(docs/internals/formats-backups.md#databases-and-timelines).

A history is one line of commits. A copy has the commits of its original and then others, so a copy keeps the id of the
database and begins a history. Backups use the two ids to keep the lines apart.

A standalone database has its History in the file HISTORY, together with the folder that the file was written for: that
is how a copy made by `cp -r` is recognized. A cluster has its History under a key, so every leader finds the same. A
node's file only says where its folder was: a leader whose folder is a copy takes the whole cluster for a copy.
"""

from __future__ import annotations

import os
from contextlib import suppress
from hashlib import blake2b
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from phantomdb.core._ext.storage import crc32c_of
from phantomdb.core._ext.storage.disk import PosixFileSystem
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.storage.file_names import HISTORY
from phantomdb.core.storage.snapshots import local_snapshot
from phantomdb.core.storage.stored_options import PREFIX
from phantomdb.core.storage.timestamps import clock_ts

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.disk import FileSystem
    from phantomdb.core.storage.store_files import StoreFiles

KEY: Final = b"history"
ID_BYTES: Final = 8


class Home(msgspec.Struct, frozen=True):
    """A folder. `inode` is 0 if it is unknown."""

    host: str = ""
    path: str = ""
    inode: int = 0


class History(msgspec.Struct, frozen=True):
    database: str
    id: str
    began: int = 0  # when the copy was made; 0 in the original
    home: Home = Home()
    uploaded: dict[str, int] = {}  # how far each series of backups has come, with the oldest series first


def new_id() -> str:
    return os.urandom(ID_BYTES).hex()


def begin_history(files: FileSystem, folder: str, database: str | None = None) -> History:
    """Gives the database in `folder` a history of its own. Whatever makes a copy calls this, with database_of() the
    original. Without `database` the folder keeps the id that it has."""
    if database is None:
        before = _read(files, folder)
        database = new_id() if before is None else before.database
    history = History(database, new_id(), clock_ts(), _home(files, folder))
    files.write_file_atomically(os.path.join(folder, HISTORY), _encode(history))
    return history


def database_of(store: StoreFiles) -> str:
    """The id of the database. Nothing is written."""
    if store.replica is None and (own := _read(store.file_system, store.directory)) is not None:
        return own.database
    return (_shared(store) or _first(store)).database


def history_of(store: StoreFiles) -> History:
    """The history that the store's next commit belongs to. In a cluster only the leader may call this."""
    own, here = _read(store.file_system, store.directory), _home(store.file_system, store.home)
    is_copy = own is not None and _is_copy(store.file_system, own, here)
    history = own if store.replica is None else _shared(store)
    if history is None:
        history = save(store, _first(store) if store.replica is None else History(new_id(), new_id()))
    elif is_copy:
        history = branch(store, history)
    note_home(store)
    return replace(history, home=here)


def note_home(store: StoreFiles) -> None:
    """From now on the folder counts as an original. A node calls this once it follows a leader: the folder may have
    been copied, but the node is then part of a cluster whose history the leader has decided."""
    own, here = _read(store.file_system, store.directory), _home(store.file_system, store.home)
    if own is None or own.home != here:
        store.file_system.write_file_atomically(store.path(HISTORY), _encode(replace(own or _first(store), home=here)))


def branch(store: StoreFiles, history: History) -> History:
    """Begins a history in an open store that has turned out to be a copy."""
    return save(store, History(history.database, new_id(), clock_ts(), _home(store.file_system, store.home)))


def save(store: StoreFiles, history: History) -> History:
    if store.replica is None:
        store.file_system.write_file_atomically(store.path(HISTORY), _encode(history))
    else:
        KeySpace(store.engine, PREFIX).put(KEY, _encode(history))
    return history


def share_history(store: StoreFiles) -> None:
    """Stores the history under its key, before a standalone database becomes the first node of a cluster that goes on
    with that history. The copy of a node still has the key of its former cluster, which must not count in the new
    one."""
    if store.file_system.exists(store.path(HISTORY)) or _shared(store) is not None:
        KeySpace(store.engine, PREFIX).put(KEY, _encode(history_of(store)))


def leave_cluster(store: StoreFiles) -> None:
    """Begins a history for a node's folder, or a copy of one, that is opened outside its cluster for the first time."""
    shared, own = _shared(store), _read(store.file_system, store.directory)
    has_begun_one = own is not None and own.began > (0 if shared is None else shared.began)
    if not has_begun_one:
        begin_history(store.file_system, store.directory, None if shared is None else shared.database)


def _is_copy(files: FileSystem, history: History, here: Home) -> bool:
    """Returns whether the folder is a copy of the one for which its history was written.

    A rename keeps the inode. A move to another disk does not, but unlike a copy it leaves no original behind. On
    another machine nobody can tell whether there is an original, so the folder counts as a copy."""
    before = history.home
    if here.inode in (before.inode, 0):
        return False
    if here.host != before.host:
        return True
    if here.path == before.path:
        return False
    try:
        original = _read(files, before.path)
    except OSError:  # there is something, which this user may not read
        return True
    return original is not None and original.id == history.id


def _first(store: StoreFiles) -> History:
    """Returns the history of a store that has none yet. Its ids follow from the folder, so a store that cannot write
    has the same ids at each opening."""
    home = _home(store.file_system, store.home)
    derived = blake2b(f"{store.manifest.database_id} {home.inode}".encode(), digest_size=2 * ID_BYTES).digest()
    return History(derived[:ID_BYTES].hex(), derived[ID_BYTES:].hex(), home=home)


def _home(files: FileSystem, folder: str) -> Home:
    inode = 0
    if isinstance(files, PosixFileSystem):
        with suppress(OSError):  # the folder was renamed while it was open
            inode = os.stat(folder).st_ino
    return Home(os.uname().nodename, os.path.realpath(folder).encode(errors="replace").decode(), inode)


def _shared(store: StoreFiles) -> History | None:
    with local_snapshot(store.engine, PREFIX) as snapshot:
        return _decode(snapshot.get(KEY) or b"")


def _read(files: FileSystem, folder: str) -> History | None:
    path = os.path.join(folder, HISTORY)
    return _decode(files.read_file(path)) if files.exists(path) else None


def _encode(history: History) -> bytes:
    line = msgspec.json.encode(history)
    return b"%s\n%08x\n" % (line, crc32c_of(line))


def _decode(data: bytes) -> History | None:
    """Decodes a history, or returns None if the bytes are damaged. The worst that follows is a history that has to be
    assigned its place again."""
    line, _, rest = data.partition(b"\n")
    if rest == b"%08x\n" % crc32c_of(line):
        with suppress(msgspec.DecodeError):
            return msgspec.json.decode(line, type=History)
    return None
