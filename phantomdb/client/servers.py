"""Where the server of a client is: at a URL, or behind a folder."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.file_names import MEMORY
from phantomdb.protocol.link import Link
from phantomdb.protocol.servers import Server, Servers, Target, target_of_url

# Host names, as programs pass them for other databases.
HOST = re.compile(r"localhost|[\w.-]+:\d+|\d+\.\d+\.\d+\.\d+|\[?[\da-f]*::[\da-f:]*\]?")


class FolderServer(Servers):
    """A folder's server, which is started if there is none."""

    def __init__(self, folder: str) -> None:
        from phantomdb.client.folder import SharedFolder

        super().__init__([])
        self.folder = SharedFolder(folder)

    def find(self) -> None:
        """Raises the errors of open()."""
        self._servers = [Server(self.folder.server())]

    def link(self) -> Link:
        self.find()
        return super().link()

    def learn(self, nodes: Iterable[tuple[str, str | None]]) -> None:
        pass


def mistaken(text: str) -> str | None:
    """The error message for a target that is probably not meant as a folder, or None."""
    if text.startswith(MEMORY):
        return f"{text} is for one process, by phantomdb.open(); a shared database needs a folder or a server"
    if text.startswith("~/") and not os.path.exists("~"):
        return f'"{text}": only a shell expands ~; use os.path.expanduser()'
    if HOST.fullmatch(text):
        return (
            f"{text} is a host, and a folder or phantomdb://{text} is expected; ./{text} would be a folder of this name"
        )
    return None


def target_of(target: str | os.PathLike[str], *, key: str = "", database: str | None = None) -> Target:
    """The target for a folder or a URL. `key` and `database` apply if the URL has none. Raises InvalidArgument."""
    text = os.fsdecode(target)
    if mistake := mistaken(text):
        raise InvalidArgument(mistake)
    if "://" not in text:
        folder = os.path.abspath(text)
        return Target(FolderServer(folder), folder, key, database or "main", True)
    return target_of_url(text, key=key, database=database)
