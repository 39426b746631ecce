"""The API keys of a database: keys.json in its folder.

    phantom_4f1d09ab_nRk7...     id | secret of 256 random bits; shown once, when it is made
       [{"id": "4f1d09ab", "name": "shop", "role": "writer", "salt": ..., "hash": scrypt(secret), "created": ...}]

Keys are kept outside the store, so that they can be added and removed while a server has the database open: the server
checks the file's mtime on each request. Deriving a hash takes a twentieth of a second, so the server caches verified
keys by a digest.

The file stays when its last key is removed: a server that has had keys admits nobody without one.
"""

from __future__ import annotations

import fcntl
import hashlib
import hmac
import logging
import os
import re
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from phantomdb.core.errors import CorruptionError, InvalidArgument, StorageError
from phantomdb.core.storage.file_names import API_KEYS
from phantomdb.core.storage.permissions import private_file
from phantomdb.core.support import system
from phantomdb.query.roles import AnyRole
from phantomdb.server._ext import FileState
from phantomdb.server.scram import verifier_of

FILE_NAME = API_KEYS
_NAME = re.compile(r"[\w.@-]{1,63}", re.ASCII)
_KEY = re.compile(r"phantom_([0-9a-f]{8})_([\w-]{43})", re.ASCII)
FILE_TIME_STEP_NS = 10_000_000  # no common file system keeps coarser times
_SCRYPT = {"n": 1 << 14, "r": 8, "p": 1, "dklen": 32}


class Key(msgspec.Struct, frozen=True):
    """What is stored of a key."""

    id: str
    name: str
    role: str  # reader, writer, admin, or a name from CREATE ROLE
    salt: bytes
    hash: bytes
    created: datetime
    scram: bytes = b""  # its verifier (scram.py); keys of 799e944 and earlier have none


def read(file: Path) -> list[Key]:
    """An empty list if there is no file. Raises CorruptionError or StorageError."""
    try:
        return msgspec.json.decode(file.read_bytes(), type=list[Key])
    except FileNotFoundError:
        return []
    except OSError as error:
        raise _unreadable(file, error) from None
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise CorruptionError(f"the keys cannot be read: {error}", path=str(file)) from None


def _unreadable(file: Path, error: OSError) -> StorageError:
    return StorageError(
        f"the keys cannot be read ({error.strerror}): the file must belong to the server's user",
        path=str(file),
        errno=error.errno,
    )


def add(directory: Path, name: str, role: AnyRole) -> str:
    """Create a key and return it; it cannot be recovered later. Raises InvalidArgument if the name is taken."""
    if not _NAME.fullmatch(name):
        raise InvalidArgument("a name may have up to 63 letters, digits and . _ @ -")
    number, secret, salt = secrets.token_hex(4), secrets.token_urlsafe(32), secrets.token_bytes(16)
    text = f"phantom_{number}_{secret}"
    with _changing(directory) as keys:
        if any(key.name == name for key in keys):
            raise InvalidArgument(f'there is a key "{name}"; remove it first, or choose another name')
        keys.append(Key(number, name, str(role), salt, _hash(secret, salt), datetime.now(UTC), verifier_of(text)))
    return text


def remove(directory: Path, name: str) -> None:
    """Raises InvalidArgument if there is no key of this name."""
    with _changing(directory) as keys:
        left = [key for key in keys if key.name != name]
        if len(left) == len(keys):
            raise InvalidArgument(f'there is no key "{name}"')
        keys[:] = left


def adopt(directory: Path, data: bytes, changed_ns: int) -> bool:
    """Take over another node's key file if it is newer than the local one. Return whether it was."""

    def is_newer() -> bool:
        return not file.exists() or (changed_ns > file.stat().st_mtime_ns and data != file.read_bytes())

    file = directory / FILE_NAME
    if not changed_ns or not is_newer():
        return False
    msgspec.json.decode(data, type=list[Key])  # refuse a file that cannot be read
    with _locked(directory) as folder:
        if is_newer():
            _write(folder, file, data, changed_ns)
    return True


def replace(directory: Path, data: bytes, changed_ns: int) -> None:
    """Give a joining node its cluster's key file, with that file's time. A copy that the node has brought along would
    be newer than the cluster's, and would bring removed keys back to all nodes."""
    with _locked(directory) as folder:
        _write(folder, directory / FILE_NAME, data, changed_ns)


@contextmanager
def _changing(directory: Path) -> Iterator[list[Key]]:
    """Yield the keys, and write them back afterwards.

    In a cluster the file with the latest time wins. So the new file's time is later than the old one's, even if that
    came from a node whose clock is ahead: else that node would bring a removed key back."""
    with _locked(directory) as folder:
        file = directory / FILE_NAME
        keys = read(file)
        yield keys
        changed_ns = max(time.time_ns(), file.stat().st_mtime_ns + FILE_TIME_STEP_NS if file.exists() else 0)
        _write(folder, file, msgspec.json.format(msgspec.json.encode(keys)) + b"\n", changed_ns)


@contextmanager
def _locked(directory: Path) -> Iterator[int]:
    """One process at a time changes the keys."""
    folder = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        yield folder
    finally:
        os.close(folder)


def _write(folder: int, file: Path, data: bytes, changed_ns: int) -> None:
    """Replace the file atomically."""
    fresh = file.with_name(f"{FILE_NAME}.tmp")
    fresh.unlink(missing_ok=True)
    with private_file(fresh) as target:
        target.write(data)
        target.flush()
        system.sync(target.fileno())
    os.utime(fresh, ns=(changed_ns, changed_ns))
    fresh.replace(file)
    system.sync(folder)


def _hash(secret: str, salt: bytes) -> bytes:
    return hashlib.scrypt(secret.encode(), salt=salt, **_SCRYPT)


class KeyRing:
    """A server's view of the keys, for one thread at a time, except for check(). While the file cannot be read, its
    methods raise CorruptionError or StorageError. `has_existed`: another process of the server has seen the file."""

    def __init__(self, file: Path, *, has_existed: bool = False) -> None:
        self._file, self.folder = file, file.parent
        self._state: tuple[int, ...] | None = None  # of the file when it was read
        self._reported: tuple[int, ...] | None = None  # the state at the last call of have_changed()
        self._has_existed, self._was_read = has_existed, False
        self._may_differ, self._is_current = self.watch(), False  # False: the last look at the file has failed
        self._keys: dict[str, Key] = {}
        self._digests: dict[Key, bytes] = {}  # of the whole text of each verified key

    @property
    def are_required(self) -> bool:
        """Whether there is a file of keys, or has been one, even if no key is left."""
        self._refresh()
        return self._has_existed

    @property
    def is_empty(self) -> bool:
        """Whether no key was ever added, or all were removed."""
        self._refresh()
        return not self._keys

    def watch(self) -> Callable[[], bool]:
        """A cheaper have_changed() for one more thread, which reads no keys."""
        return FileState(os.fsencode(self._file)).has_changed

    def have_changed(self) -> bool:
        """Whether the file has changed since the last call."""
        self._refresh()
        previous, self._reported = self._reported, self._state
        return previous != self._reported

    def _refresh(self) -> None:
        if not self._may_differ() and self._is_current:
            return
        self._is_current = False
        try:
            status = os.stat(self._file)
            state: tuple[int, ...] | None = (status.st_mtime_ns, status.st_size, status.st_ino)
            self._has_existed = True
        except (FileNotFoundError, NotADirectoryError):
            state = None
        except OSError as error:  # there may be keys, so this must not open the server
            raise _unreadable(self._file, error) from None
        if state != self._state:
            before, self._keys = self._keys, {key.id: key for key in read(self._file)}
            if self._was_read:
                _log_changes(set(before.values()), set(self._keys.values()))
            self._digests = {key: digest for key, digest in self._digests.items() if self._keys.get(key.id) == key}
            self._state = state
        self._was_read = self._is_current = True

    def has(self, key: Key) -> bool:
        """Whether the key still exists."""
        self._refresh()
        return self._keys.get(key.id) == key

    def all(self) -> list[Key]:
        self._refresh()
        return list(self._keys.values())

    def _named(self, text: str) -> Key | None:
        self._refresh()
        match = _KEY.fullmatch(text)
        return None if match is None else self._keys.get(match[1])

    def remembered(self, text: str) -> Key | None:
        """The key, if it has been verified before."""
        key = self._named(text)
        return key if key is not None and hmac.compare_digest(self._digests.get(key, b""), _digest(text)) else None

    def candidate(self, text: str) -> Key | None:
        """The key with the id in `text`, if it has yet to be verified. Once it is, any other secret is wrong."""
        key = self._named(text)
        return None if key in self._digests else key

    @staticmethod
    def check(text: str, key: Key) -> bool:
        """Whether `text` is that key. Slow on purpose; any thread may call it."""
        match = _KEY.fullmatch(text)
        return match is not None and hmac.compare_digest(_hash(match[2], key.salt), key.hash)

    def remember(self, text: str, key: Key) -> None:
        if self._keys.get(key.id) == key:  # not if it was removed while it was checked
            self._digests[key] = _digest(text)


def _log_changes(before: set[Key], after: set[Key]) -> None:
    for event, keys in (("key removed", before - after), ("key added", after - before)):
        for key in keys:
            logging.getLogger("phantomdb.server").info(event, extra={"facts": {"name": key.name, "role": key.role}})


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()
