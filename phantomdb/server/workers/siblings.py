"""The processes of one server, as destinations of relay.py. Each speaks HTTP on a Unix socket in the database's folder,
which only the server's user can reach."""

from __future__ import annotations

import os
from typing import NamedTuple

from phantomdb.core.storage.file_names import ATTACHED

OWNER = 0  # beside the numbers of workers, which differ in all the cluster


class Siblings(NamedTuple):
    directory: str
    own_number: int

    def socket_of(self, number: int) -> str:
        return os.path.abspath(os.path.join(self.directory, ATTACHED, str(number or ""), "http"))
