"""phantomdb.url(): the address of a folder, or of an open database, for drivers and for connect()."""

from __future__ import annotations

import os
import re
import threading
from typing import TYPE_CHECKING
from urllib.parse import quote

from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.sockets import LOOPBACK

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.server.node.private_port import PrivatePort

USER = "local"
_POSTGRES = re.compile(r"postgres(ql)?(\+\w+)?")  # SQLAlchemy names its driver after the plus
_JDBC, _MONGODB, _OWN = "jdbc:postgresql", "mongodb", "phantomdb"

_mutex = threading.Lock()
_ports: dict[Database, PrivatePort] = {}  # of the open databases that this process serves; guarded by the mutex


def url(target: str | os.PathLike[str] | Database, scheme: str, name: str | None) -> str:
    """See phantomdb.url()."""
    if scheme not in (_JDBC, _MONGODB, _OWN) and not _POSTGRES.fullmatch(scheme):
        raise InvalidArgument(
            f"the scheme must be postgresql, postgresql+DRIVER, {_JDBC}, {_MONGODB} or {_OWN}, not {scheme!r}"
        )
    if isinstance(target, str | os.PathLike):
        from phantomdb.client.holding import hold

        held = hold(folder_named(target))
        return _spelled(scheme, held.port, held.password, name or "main")
    port = _port_of(target)
    return _spelled(scheme, port.number, port.password, name or target.name)


def environment(port: int, password: str, name: str) -> dict[str, str]:
    """The variables in which programs of any language look for their database."""
    return {
        "DATABASE_URL": _spelled("postgresql", port, password, name),
        "JDBC_DATABASE_URL": _spelled(_JDBC, port, password, name),
        "MONGODB_URI": _spelled(_MONGODB, port, password, name),
        "PGHOST": LOOPBACK,
        "PGPORT": str(port),
        "PGUSER": USER,
        "PGPASSWORD": password,
        "PGDATABASE": name,
        "PGSSLMODE": "disable",  # Go's lib/pq would insist on TLS
    }


def folder_named(target: str | os.PathLike[str]) -> str:
    """The absolute path. Raises InvalidArgument for what is probably not meant as a folder."""
    from phantomdb.client.servers import mistaken
    from phantomdb.core.storage.file_names import MEMORY

    text = os.fsdecode(target)
    if text.startswith(MEMORY):
        raise InvalidArgument(f"{text} is no folder; phantomdb.url(phantomdb.open({text!r})) serves it from a program")
    if "://" in text or mistaken(text):
        raise InvalidArgument("a folder is expected; a server's own node port takes PostgreSQL's and MongoDB's drivers")
    if not text or (text.startswith("~") and not os.path.exists(text)):
        raise InvalidArgument(f'"{text}" is not a folder: "." is the current one, and only a shell expands ~')
    return os.path.abspath(text)


def _spelled(scheme: str, port: int, password: str, name: str) -> str:
    place = f"{LOOPBACK}:{port}/{quote(name, safe='')}"
    if scheme == _JDBC:
        return f"{scheme}://{place}?user={USER}&password={password}"
    if scheme == _OWN:
        return f"{scheme}://{password}@{place}"
    options = "?authMechanism=PLAIN&authSource=%24external&directConnection=true" if scheme == _MONGODB else ""
    return f"{scheme}://{USER}:{password}@{place}{options}"


def _port_of(database: Database) -> PrivatePort:
    """Serves the database from a thread of this process, until the database is closed."""
    from phantomdb.embedded.database import Database
    from phantomdb.server.node.loop import NodeServer

    given: object = database
    if not isinstance(given, Database):
        raise TypeError(f"url() takes a folder, or a database from phantomdb.open(), not {type(given).__name__}")
    database.store.check_usable()
    with _mutex:
        if database not in _ports:
            server = NodeServer(database, [])
            try:
                _ports[database] = server.private_port()
            except BaseException:
                server.close()
                raise
            database.at_close(server.close)
            database.at_close(lambda: _ports.pop(database))
            server.start()
        return _ports[database]
