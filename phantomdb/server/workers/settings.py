"""What a worker is told at its start, on its standard input."""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct

from phantomdb.cluster.transactions.requests import Method
from phantomdb.server.options import ServerOptions

HTTP, NODE = "http", ""  # names of ports, beside those of frontends

READY = Method("server.ready", bool, type(None))  # a worker serves from now on
CANCEL = Method("server.cancel", bytes, bool)  # the key of PostgreSQL's request; the owner passes it to all


class Settings(Struct):
    """The numbers are descriptors that the worker has inherited. `ports` has those on which it gets its clients."""

    options: ServerOptions
    log_level: str
    certificate: str | None
    certificate_key: str | None
    secret: bytes
    secrets: str  # the folder of the key files
    started: datetime
    count: int  # of workers
    owner: int
    ports: dict[str, int]
    requires_key: bool = False  # the server has had keys, so the loss of their file must not open it
    app: tuple[str, str] | None = None  # MODULE:NAME of the App, and the version that the owner runs
