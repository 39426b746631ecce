"""Databases as the command line names them: a folder, or a server's URL."""

from __future__ import annotations

import phantomdb
from phantomdb.client.database import RemoteDatabase
from phantomdb.client.folder import is_served


def opened(target: str, *, create: bool = True, database: str | None = None) -> phantomdb.Database | RemoteDatabase:
    """Connects to a URL, or to a folder that is currently shared; opens any other folder. Raises the errors of open()
    and connect()."""
    if "://" in target or is_served(target):
        return phantomdb.connect(target, database=database)
    return phantomdb.open(target, create=create, database=database or "main")
