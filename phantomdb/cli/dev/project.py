"""What the command and its server's process both know."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from phantomdb.server.options import ServerOptions

HOST = "127.0.0.1"
FOLDER = Path(".phantomdb")  # all that the command stores


class Project(NamedTuple):
    """What the command line says."""

    app_name: str
    schema: Path
    role: str | None
    options: ServerOptions
