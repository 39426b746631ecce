"""copy(): the server makes a checkpoint, and the program fetches its files and opens them."""

from __future__ import annotations

import os
import tempfile
from functools import partial
from typing import TYPE_CHECKING, Unpack

from phantomdb.client.connection import Connection
from phantomdb.client.files import download_part
from phantomdb.core._ext.storage.disk import PosixFileSystem
from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.core.storage.building import building
from phantomdb.core.storage.file_names import API_KEYS, MEMORY, is_ours
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.permissions import private_file
from phantomdb.embedded.database import Database
from phantomdb.protocol.answers import Written
from phantomdb.query.support.signatures import take_defaults

if TYPE_CHECKING:
    from phantomdb.core.storage.options.arguments import OptionArguments
    from phantomdb.core.storage.timestamps import AsOf


async def copy(
    connection: Connection,
    name: str,
    /,
    path: str | os.PathLike[str],
    *,
    as_of: AsOf,
    **options: Unpack[OptionArguments],
) -> Database:
    """`name` is that of the caller's database."""
    path = os.fspath(path)
    chosen, slowly = Options.named(options), connection.driver.slowly
    if path == MEMORY:
        with tempfile.TemporaryDirectory(dir=chosen.temporary_folder) as folder:
            await _fetch(connection, folder, as_of)
            return await slowly(_in_memory, folder, name, options)
    if path.startswith(MEMORY):
        raise InvalidArgument(f"a copy in memory has no name: write copy(), not copy({path!r})")
    await _fetch(connection, os.path.abspath(path), as_of)
    return await slowly(partial(Database, path, chosen, name))


take_defaults(copy, Database.copy)


def _in_memory(folder: str, name: str, options: OptionArguments) -> Database:
    """The copy keeps the folder's files open, so the folder may be removed."""
    with Database(folder, None, name) as stored:
        return stored.copy(**options)


async def _fetch(connection: Connection, folder: str, as_of: AsOf) -> None:
    with building(PosixFileSystem(), folder):
        written = Written.of(await connection.call("copy_database", as_of))
        try:
            for name, size in written.sizes:
                if not is_ours(name) and name != API_KEYS:
                    raise CorruptionError(f"the server has sent a file that is no part of a database: {name}")
                with private_file(os.path.join(folder, name)) as file:
                    await download_part(connection, written.file, size, file)
                    file.flush()
                    await connection.driver.slowly(os.fsync, file.fileno())
        finally:
            connection.post("drop_file", written.file)
