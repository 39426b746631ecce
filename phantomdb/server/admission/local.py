"""Peer authentication: a server without keys trusts the programs of its own user, and nobody else.

Every user of a machine can reach a loopback port, so the address proves nothing. Linux tells whose socket is at the
other end. On a system that does not, the server's user proves itself by a secret, which `phantomdb serve` prints.
"""

from __future__ import annotations

import hmac
import os
import pwd
import socket
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from phantomdb.protocol import sockets
from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.access.roles import ADMINS
from phantomdb.query.roles import BUILT_IN, OWNER

if TYPE_CHECKING:
    from phantomdb.query.catalog.storage import CatalogCache

SECRET_BYTES = 16


def is_own_user(client: tuple[str, int], server: tuple[str, int]) -> bool:
    """Whether the connection between these two socket addresses was opened by the user of this process."""
    return sockets.socket_owner((client[0], client[1]), (server[0], server[1])) == os.geteuid()


@cache
def can_identify_users() -> bool:
    """Whether is_own_user() works on this system. Some kernels and sandboxes of Linux lack the interface, too."""
    with (
        socket.create_server((sockets.LOOPBACK, 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        return is_own_user(client.getsockname(), server.getsockname())


def secret_in(folder: Path) -> str | None:
    """The secret of the server's user. It derives from the server's key, which workers and all nodes of a cluster
    share. None if the system identifies users, or the folder has no such key."""
    from phantomdb.server.node.gate import SECRET_FILE, secret_of

    if not (file := folder / SECRET_FILE).exists() or can_identify_users():
        return None
    return hmac.digest(secret_of(file), b"local user", "sha256")[:SECRET_BYTES].hex()


def refusal_of_stranger() -> str:
    if can_identify_users():
        return "a server without keys only serves its own user: run this as that user, or `phantomdb keys add DIR NAME`"
    return "send the key that `phantomdb serve` has printed, or one from `phantomdb keys add DIR NAME`"


def require_admins_name(user: str, catalogs: CatalogCache) -> None:
    """Raises Unauthorized unless a trusted client that gives this user name means the admin. The name of a role never
    does. Once the database has had users, neither does an unknown name: it is mistyped, or its role was dropped."""
    catalog, advice = catalogs.as_of(0), f'the admin logs in as "{OWNER}"'
    if user in ADMINS:
        return
    if user in BUILT_IN or catalog.role(user) is not None:
        raise Unauthorized(
            f'role "{user}" needs a password (ALTER ROLE ... LOGIN PASSWORD), and the port of `phantomdb serve '
            f"--node-port` rather than that of phantomdb.url(); {advice}"
        )
    if user in ("postgres", "local", _own_name()):  # the defaults of tools and of url()
        is_refused = catalogs.has_dropped_user(user)
    else:
        is_refused = catalogs.has_dropped_user() or any(role.is_user for role in catalog.roles())
    if is_refused:
        raise Unauthorized(f'role "{user}" does not exist; {advice}')


def _own_name() -> str:
    with suppress(KeyError):  # a container may run with a number that has no name
        return pwd.getpwuid(os.geteuid()).pw_name
    return ""
