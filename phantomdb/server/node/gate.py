"""The server's own key, by which connections to the node port are encrypted. Other machines must use it."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.core.support import system
from phantomdb.protocol.errors import Unauthorized
from phantomdb.protocol.sockets import is_remote


def secret_of(file: Path) -> bytes:
    """The server's secret key, created if there is none. Raises CorruptionError or OSError."""
    from phantomdb.protocol import curve

    if not file.exists():
        fresh = file.with_name(f"{file.name}.{os.getpid()}.tmp")
        with open(os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as target:
            target.write(f"{curve.written(curve.new_key())}\n")
            target.flush()
            system.sync(target.fileno())
        with suppress(FileExistsError):  # another server was faster
            os.link(fresh, file)
        fresh.unlink()
    try:
        return curve.read(file.read_text("ascii").strip())
    except (InvalidArgument, UnicodeError):
        raise CorruptionError(
            "this is not a server's key; remove the file to get a new one, and give its public key to the clients",
            path=str(file),
        ) from None


def public_of(secret: bytes) -> str:
    """The public key, as clients write it in their URLs."""
    from phantomdb.protocol import curve

    return curve.written(curve.public_key(secret))


__all__ = ["SECRET_FILE", "is_remote", "mechanism", "public_of", "secret_of"]

SECRET_FILE = "server.key"  # beside the keys of clients


def mechanism(requested: bytes, secret: bytes | None, *, is_remote: bool) -> bytes:
    """The mechanism to use with a client; one that requested another is turned away. Raises Unauthorized if there is
    none."""
    if secret is None:
        if is_remote:
            raise Unauthorized
        return b"NULL"
    return b"CURVE" if is_remote or requested == b"CURVE" else b"NULL"
