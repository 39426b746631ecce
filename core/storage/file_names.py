"""Names of a database's files. Other files in its folder belong to others: they are neither read nor removed.

    FORMAT   CURRENT   MANIFEST-000007   LOCK      000000000042.table   000000000043.values   000000000044.log
    OPTIONS            only if somebody has named an option that belongs to the data
    HISTORY            only in a copy, or if there are scheduled backups: history.py
    keys.json          only if there are API keys, which a server reads and every copy takes along
    UNFINISHED         only until a copy or a restore is complete: building.py
    073105582047.run   writes or locks of an open transaction that exceed its memory; any number of these

Numbers have 12 digits and begin with 0, since no counter here comes near a hundred thousand million. So a file that
somebody named 202612221530.log, for the minute, is not a segment of the log.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

MEMORY = ":memory:"  # begins the path of a database without files, as in SQLite and DuckDB
FORMAT, CURRENT, LOCK, OPTIONS = "FORMAT", "CURRENT", "LOCK", "OPTIONS"
HISTORY, UNFINISHED = "HISTORY", "UNFINISHED"
API_KEYS = "keys.json"  # written by phantomdb/server/keys.py
# Used by nodes of a cluster: copies that come and go, and the progress of replacing the database by one.
NODE = "NODE"  # written by cluster/identity.py
GROUPS, GROUP_FOLDERS = "GROUPS", "groups"  # cluster/groups/folders.py
ARRIVING, LEAVING, REPLACE = "arriving", "leaving", "REPLACE"
ATTACHED = "attached-workers"  # a folder while there are workers (attachments.py)
COLUMN_COPIES = "column-copies"  # a folder of derived data (query/executors/copies/files.py)
MANIFEST_NAME = re.compile(r"MANIFEST-(\d{6,12})", re.ASCII)
_NUMBERED = re.compile(r"(0\d{11})\.(table|values|log|run)", re.ASCII)
# Files being written, before FileSystem.write_file_atomically renames them.
_ON_THE_WAY = {f"{name}.tmp" for name in (FORMAT, CURRENT, OPTIONS, HISTORY, REPLACE)}


class Numbered(NamedTuple):
    """`kind`: table, values, log, run."""

    number: int
    kind: str


def table_name(number: int) -> str:
    return f"{number:012d}.table"


def values_name(number: int) -> str:
    return f"{number:012d}.values"


def log_name(number: int) -> str:
    return f"{number:012d}.log"


def run_name(number: int) -> str:
    return f"{number:012d}.run"


def manifest_name(number: int) -> str:
    return f"MANIFEST-{number:06d}"


def numbered(name: str) -> Numbered | None:
    """None: it is not one of these files."""
    match = _NUMBERED.fullmatch(name)
    return None if match is None else Numbered(int(match[1]), match[2])


def all_numbered(names: Iterable[str], *kinds: str) -> list[int]:
    """The numbers of the files of these kinds."""
    return [file.number for name in names if (file := numbered(name)) is not None and file.kind in kinds]


def is_unfinished(name: str) -> bool:
    """Whether the file was being written when a program or the machine died."""
    return name in _ON_THE_WAY


def is_ours(name: str) -> bool:
    return (
        name in (FORMAT, CURRENT, LOCK, OPTIONS, HISTORY, UNFINISHED)
        or is_unfinished(name)
        or numbered(name) is not None
        or MANIFEST_NAME.fullmatch(name) is not None
    )
