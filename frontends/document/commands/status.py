"""serverStatus: what is known of the process. The wire protocol adds its connections and commands."""

from __future__ import annotations

import os
import socket
from collections.abc import Mapping
from typing import TYPE_CHECKING

from bson import Int64

from phantomdb.core.support.clock import started
from phantomdb.plugin import utc_now

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import Session

VERSION = "8.0.0"  # documents have the semantics of this MongoDB


def is_monitor(session: Session) -> bool:
    """Whether the session is told of the machine and of what others do. Users' roles and anonymous visitors are not."""
    return not isinstance(session.identity.role, str)


def run_server_status(session: Session, command: Mapping[str, object]) -> Document:
    """A section is left out if the command gives its name the value 0."""
    now = utc_now()
    uptime_s = (now - started()).total_seconds()
    status: Document = {
        "version": VERSION,
        "process": "phantomdb",
        "uptime": float(int(uptime_s)),
        "uptimeMillis": Int64(uptime_s * 1000),
        "uptimeEstimate": Int64(uptime_s),
        "localTime": now.replace(tzinfo=None, microsecond=now.microsecond // 1000 * 1000),
        "storageEngine": {"name": "phantomdb", "persistent": True},
    }
    if is_monitor(session):
        status |= {"host": socket.gethostname(), "pid": Int64(os.getpid())}
    return {name: value for name, value in status.items() if command.get(name, 1)}
