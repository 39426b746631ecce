"""Authentication for the node port: who is connected, and with which role.

A Unix socket reports its user (loop.py). Over TCP the key decides, as over HTTP; while there are no keys, programs on
this machine may do everything. Other machines need a key and an encrypted connection.
"""
from __future__ import annotations

import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.core.roles import Role
from phantomdb.protocol.errors import ConnectionLost, Unauthorized
from phantomdb.protocol.sockets import is_far

if TYPE_CHECKING:
    from phantomdb.protocol import curve
    from phantomdb.server.keys import Key, KeyRing


def secret_of(file: Path) -> bytes:
    """The server's secret key, created if there is none. Raises CorruptionError or OSError."""
    from phantomdb.protocol import curve
    if not file.exists():
        fresh = file.with_name(f"{file.name}.{os.getpid()}.tmp")
        with open(os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as target:
            target.write(f"{curve.written(curve.new_key())}\n")
            target.flush()
            os.fsync(target.fileno())
        with suppress(FileExistsError):                      # another server was faster
            os.link(fresh, file)
        fresh.unlink()
    try:
        return curve.read(file.read_text("ascii").strip())
    except (InvalidArgument, UnicodeError):
        raise CorruptionError("this is not a server's key; remove the file to get a new one, and give its public key "
                              "to the clients", path=str(file)) from None


def public_of(secret: bytes) -> str:
    """The public key, as clients write it in their URLs."""
    from phantomdb.protocol import curve
    return curve.written(curve.public_key(secret))


__all__ = ["SECRET_FILE", "Gate", "is_far", "public_of", "secret_of"]

SECRET_FILE = "server.key"               # beside the keys of clients
CHECKED_MAX = 100                        # keys that wait to be checked, each with a thread, for a twentieth of a second


class Gate:
    """Thread-safe. `secret` is the server's key for encrypted connections; without it there are none."""

    def __init__(self, keys: KeyRing | None, secret: bytes | None = None) -> None:
        self._keys, self._secret = keys, secret
        self._mutex = threading.Lock()                       # guards the keys
        self.generation = 0                                  # increases when look() finds changed keys
        self._checking = threading.Lock()                    # one check at a time limits what guessing costs us
        self._waiting = threading.Semaphore(CHECKED_MAX)

    def mechanism(self, requested: bytes, *, is_far: bool) -> bytes:
        """The mechanism to use with a client; one that requested another is turned away. Raises Unauthorized if there
        is none."""
        if self._secret is None:
            if is_far:
                raise Unauthorized
            return b"NULL"
        return b"CURVE" if is_far or requested == b"CURVE" else b"NULL"

    def handshake(self) -> curve.Server:
        from phantomdb.protocol import curve
        assert self._secret is not None
        return curve.Server(self._secret)

    def let_in(self, key: str, *, is_far: bool = False) -> tuple[str, Role, bool]:
        """(name, role, whether it came by a key, which each call must check again). Raises Unauthorized."""
        keys = self._keys
        if keys is None:
            if is_far:
                raise Unauthorized("this server only serves programs on its own machine")
            return "local", Role.ADMIN, False
        with self._mutex:
            if keys.is_empty:
                if is_far:
                    raise Unauthorized
                return "local", Role.ADMIN, False
            entry, candidate = keys.remembered(key), keys.candidate(key)
        if entry is None:
            if candidate is None or not self._is_right(keys, key, candidate):
                raise Unauthorized("the key is not valid, or was removed" if key else None)
            with self._mutex:
                keys.remember(key, entry := candidate)
        return entry.name, Role[entry.role.upper()], True

    def _is_right(self, keys: KeyRing, key: str, candidate: Key) -> bool:
        """Raises ConnectionLost if so many checks are waiting that they could occupy all threads."""
        if not self._waiting.acquire(blocking=False):
            raise ConnectionLost("too many new keys are waiting to be checked: connect again")
        try:
            with self._checking:
                return keys.check(key, candidate)
        finally:
            self._waiting.release()

    def look(self) -> None:
        """Check whether the keys have changed; if so, every connection is checked again."""
        if self._keys is not None:
            with self._mutex:
                self.generation += self._keys.have_changed()

    def knows(self, key: str | None) -> bool:
        """Whether a client that was admitted with this key, or without one, would still be admitted."""
        if self._keys is None:
            return True
        with self._mutex:
            return self._keys.is_empty if key is None else self._keys.remembered(key) is not None
