"""The options that belong to the data, such as retention_s. Whoever names one changes it; all others get it.

    OPTIONS      {"version":3,"options":{"retention_s":86400},"earlier":[...]}, then a line with its crc

A cluster has the same bytes under a key, too, so that they reach every node by the log. A node takes them into its file
when their version is higher than the file's: right after a start, the key that it can read may be an older one.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage import crc32c_of
from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.core.storage.file_names import OPTIONS
from phantomdb.core.storage.options import STORED, Options, StoredValue
from phantomdb.core.storage.timestamps import clock_ts

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.disk import FileSystem

PREFIX, KEY = 0x6F, b"options"  # b"o"
EARLIER_MAX = 16


class StoredOptions(NamedTuple):
    """`values` has only what somebody has named. Names that a later release has added are kept, and not used."""

    version: int
    values: Mapping[str, StoredValue]
    earlier: tuple[tuple[int, Mapping[str, StoredValue]], ...] = ()  # (until, values) of former versions, oldest first

    @property
    def known(self) -> dict[str, StoredValue]:
        return _known(self.values)

    def known_at(self, timestamp: int) -> dict[str, StoredValue]:
        """Returns the options that were in force at the timestamp, for a restore."""
        return _known(next((values for until, values in self.earlier if timestamp < until), self.values))

    def at(self, timestamp: int) -> StoredOptions:
        """Returns the options for a copy as of the timestamp."""
        return StoredOptions(self.version, self.known_at(timestamp))

    def changed(self, named: Mapping[str, StoredValue]) -> StoredOptions:
        """The next version; this one, if it has these values already."""
        values = {**self.values, **named}
        if values == self.values:
            return self
        return StoredOptions(self.version + 1, values, (*self.earlier, (clock_ts(), self.values))[-EARLIER_MAX:])


def _known(values: Mapping[str, StoredValue]) -> dict[str, StoredValue]:
    return {name: value for name, value in values.items() if name in STORED}


NONE = StoredOptions(0, {})


def encode(stored: StoredOptions) -> bytes:
    content = {"version": stored.version, "options": stored.values, "earlier": stored.earlier}
    line = json.dumps(content, separators=(",", ":")).encode()
    return b"%s\n%08x\n" % (line, crc32c_of(line))


def decode(data: bytes, path: str) -> StoredOptions:
    """Raises CorruptionError."""
    line, _, rest = data.partition(b"\n")
    try:
        content = json.loads(line)
        earlier = tuple((int(until), dict(values)) for until, values in dict(content).get("earlier", ()))
        stored = StoredOptions(content["version"], dict(content["options"]), earlier)
        Options().with_values(stored.known)
        if rest == b"%08x\n" % crc32c_of(line) and type(stored.version) is int:
            return stored
    except (ValueError, TypeError, KeyError, RecursionError, InvalidArgument):
        pass
    raise CorruptionError(
        "the stored options are damaged; remove the file, and name them again at the next opening", path=path, offset=0
    )


def read(files: FileSystem, directory: str) -> StoredOptions:
    path = os.path.join(directory, OPTIONS)
    return decode(files.read_file(path), path) if files.exists(path) else NONE


def write(files: FileSystem, directory: str, stored: StoredOptions) -> None:
    files.write_file_atomically(os.path.join(directory, OPTIONS), encode(stored))
