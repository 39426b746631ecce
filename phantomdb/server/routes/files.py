"""POST /import: loads a file into a table, like `phantomdb import`. The console uses it."""

from __future__ import annotations

from typing import IO, Any, Literal

import msgspec
from starlette.responses import Response

from phantomdb.core.support import system
from phantomdb.query.sessions.session import Session
from phantomdb.server.failures import WrongMediaType
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.operations import Call, HttpOperation, json_response

MEDIA_TYPE = "application/octet-stream"


class Upload(msgspec.Struct, forbid_unknown_fields=True):
    """`table`: optionally with its schema. `file`: the file's name, whose extension may give the format. `dry_run`:
    change nothing. `columns`: names with commas between them. `primary_key`, a column, and `type`, as NAME=TYPE, are
    for a new table, and may be repeated. The others describe the file where that cannot be detected
    (docs/guides/import-export.md)."""

    table: str
    file: str = ""
    mode: Literal["create", "append", "replace"] = "create"
    dry_run: bool = False
    columns: str = ""
    primary_key: str | None = None
    type: str | None = None
    format: str | None = None
    delimiter: str | None = None
    null: str | None = None
    header: bool | None = None
    encoding: str | None = None
    skip: int | None = None
    decimal: str | None = None
    dates: str | None = None
    sheet: str | None = None
    skip_unsupported: bool | None = None


class Imported(msgspec.Struct):
    """`created`: the statement that created the table, or would. `notes`: what was guessed. `shown`: in a dry run, the
    column names and the first rows. `types`: of these columns. `primary_key`: of a new table."""

    rows: int
    created: str
    notes: list[str]
    shown: list[list[str | None]]
    types: list[str]
    primary_key: list[str]


async def post(call: Call[None]) -> Response:
    """The body is the file. Another site's page cannot send this media type without a CORS preflight."""
    if call.request.headers.get("content-type", "").partition(";")[0].strip().lower() != MEDIA_TYPE:
        raise WrongMediaType(f"send the file with Content-Type: {MEDIA_TYPE}")
    caller, options = call.service.caller(call.request), call.service.database.options
    with system.temporary_file(options.temporary_folder) as file:
        async for piece in call.request.stream():  # 64 KiB
            call.service.callers.require(caller)
            file.write(piece)
        file.flush()
        return json_response(
            await call.service.run(
                call.request, lambda session: _load(session, call, file), call.service.options.file_timeout_s
            )
        )


def _load(session: Session, call: Call[None], file: IO[bytes]) -> Imported:
    from phantomdb.files.importing import Import, Importer, Quiet
    from phantomdb.query.loading.formats import Dialect
    from phantomdb.query.loading.names import Name

    session.identity.require_writing("load files")
    upload: Upload = call.query
    dialect = Dialect(
        upload.format,
        upload.delimiter,
        None,
        upload.null,
        upload.header,
        upload.encoding,
        upload.skip,
        upload.decimal,
        upload.dates,
        upload.sheet,
        upload.skip_unsupported,
    )
    job = Import(
        system.path_of(file),
        dialect,
        Name.parse(upload.table),
        upload.mode,
        [name.strip() for name in upload.columns.split(",")] if upload.columns else (),
        call.request.query_params.getlist("type"),
        call.request.query_params.getlist("primary_key"),
        file_name=upload.file or "file",
        is_dry_run=upload.dry_run,
        caller="request",
    )
    importer = Importer(session.frontend("sql"), job, Quiet)
    done = importer.run()
    types = [str(importer.types[name]) for name in importer.targets if name in importer.types]
    preview: list[Any] = [list(row) for row in done.shown]
    return Imported(done.rows, done.created, list(done.notes), preview, types, list(importer.key))


OPERATIONS = (
    HttpOperation(
        "POST",
        "/import",
        post,
        "Load a file into a table; the body is the file",
        Traits(effect="changes", takes_file=True),
        query=Upload,
        file_type=MEDIA_TYPE,
        answer=Imported,
    ),
)
