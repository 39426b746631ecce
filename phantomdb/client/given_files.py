"""Queries that read the program's files, or data frames among their parameters: these are uploaded with the text."""

from __future__ import annotations

import io
from collections.abc import Awaitable, Mapping
from typing import TYPE_CHECKING

from phantomdb.client import files
from phantomdb.client.connection import Connection
from phantomdb.protocol.answers import Message, Rows

if TYPE_CHECKING:
    from phantomdb.query.values.parameters import Parameters


def may_upload(text: str, parameters: Parameters) -> bool:
    """Whether the text may read a file or a frame; this needs no parser."""
    if not isinstance(parameters, list | tuple | Mapping):
        return False
    values = parameters.values() if isinstance(parameters, Mapping) else parameters
    return files.names_reader(text) or any(hasattr(type(value), "__arrow_c_stream__") for value in values)


async def query(connection: Connection, text: str, parameters: Parameters) -> Rows | None:
    """Runs such a text; None for any other."""
    if not may_upload(text, parameters):
        return None
    from phantomdb.frontends.sql.given_files import read_paths, with_frames

    text, parameters, frames = with_frames(text, parameters) or (text, parameters, {})
    paths = read_paths(text, parameters)
    if not paths:
        return None
    sent: list[files.File] = [
        await connection.driver.slowly(_arrow_stream, frames[path]) if path in frames else path for path in paths
    ]

    def run(number: int, sizes: list[int]) -> Awaitable[Message]:
        return connection.call("script", text, parameters, number, list(zip(paths, sizes, strict=True)), [])

    return Rows.of(await files.with_upload(connection, sent, run))


def _arrow_stream(data: object) -> io.BytesIO:
    import pyarrow as pa

    from phantomdb.query.loading.queried import arrow_table

    table, file = arrow_table(data), io.BytesIO()
    with pa.ipc.new_stream(file, table.schema) as writer:
        writer.write_table(table)
    file.seek(0)
    return file
