"""`phantomdb import | export`: files into tables, tables and queries into files, a few megabytes in memory at a time.

The work is done where the database is: here, or at a server, which gets the file first.
"""

from __future__ import annotations

import os
import re
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import IO, TYPE_CHECKING

from msgspec.structs import asdict, replace

import phantomdb
from phantomdb.cli.drawing import shown
from phantomdb.cli.exit_status import EXIT_FAILED, fail
from phantomdb.cli.output import print_table, row_progress
from phantomdb.cli.targets import opened
from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.files.export import PACKED, appearing, packing, write_named
from phantomdb.files.importing import FILLING_MODES, Import, Importer, rows_text
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.loading.names import Name

if TYPE_CHECKING:
    from phantomdb.client.database import RemoteDatabase

KINDS = ("csv", "jsonl", "parquet", "arrow", "excel", "text")
_SUFFIXES = {
    ".csv": "csv",
    ".tsv": "csv",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
    ".parquet": "parquet",
    ".arrow": "arrow",
    ".feather": "arrow",
    ".ipc": "arrow",
    ".xlsx": "excel",
    ".json": "jsonl",
}
SHOWN_REFUSALS = 20
RATED_ROWS = 1000  # with fewer rows, start-up time distorts the rate


def format_of(
    path: str,
    kind: str | None,
    *,
    delimiter: str | None = None,
    null: str | None = None,
    quote: str = '"',
    header: bool | None = None,
    encoding: str = "utf-8",
) -> FileFormat:
    """The file's format, from the options or else from its extension. Raises InvalidArgument."""
    from phantomdb.query.loading.formats import encoding_named

    packed = Path(path).suffix.lower() in PACKED
    suffix = Path(Path(path).stem if packed else path).suffix.lower()
    name = kind or _SUFFIXES.get(suffix)
    if name is None:
        raise InvalidArgument(f"the format of {path} is not known: use --format {', '.join(KINDS)}")
    if name not in KINDS:
        raise InvalidArgument(f"there is no format {name}: use --format {', '.join(KINDS)}")
    is_text = name in ("csv", "text")
    if packed and name not in ("csv", "text", "jsonl"):
        raise InvalidArgument(f"{name} has its own compression: leave {Path(path).suffix} out of the name")
    if not is_text and (delimiter is not None or null is not None):
        raise InvalidArgument("--delimiter and --null go with the formats csv and text")
    if header is False and name not in ("csv", "text", "excel"):
        raise InvalidArgument("--no-header goes with the formats csv, text and excel")
    if name in ("parquet", "arrow", "excel") and encoding_named(encoding, is_any=True) != "utf-8":
        raise InvalidArgument("--encoding goes with the formats csv, text and jsonl")
    if delimiter is None:
        delimiter = "\t" if name == "text" or suffix == ".tsv" else ","
    if null is None:
        null = "\\N" if name == "text" else ""
    return FileFormat(
        name,
        mark_of(delimiter) or ",",
        null,
        mark_of(quote) or '"',
        header if header is not None else name == "csv",
        False,
        encoding_named(encoding, is_any=True),
    )


def mark_of(text: str | None) -> str | None:
    """The delimiter or quote character that an option stands for. Raises InvalidArgument."""
    mark = {"\\t": "\t", "tab": "\t"}.get(text or "", text)
    if mark is not None and (len(mark) != 1 or not mark.isascii() or mark in "\r\n"):
        raise InvalidArgument("--delimiter and --quote must be one ASCII character each (\\t is a tab)")
    return mark


def pace(rows: int, size_bytes: int, seconds: float) -> str:
    """The duration, with the rates if there were enough rows."""
    if rows < RATED_ROWS:
        return f"{seconds:.2f} s"
    return f"{seconds:.2f} s ({rows / seconds:,.0f} rows/s, {size_bytes / 1e6 / seconds:,.1f} MB/s)"


def table_name(path: str) -> str:
    """A table name from a file name: my flights-2013.csv.gz becomes my_flights_2013."""
    from phantomdb.files.detection.recognition import COMPRESSED

    stem = Path(path).stem if Path(path).suffix.lower() in COMPRESSED else path
    return re.sub(r"\W+", "_", Path(stem).stem.lower()).strip("_") or "imported"


# -------------------------------------------------------------------- import


def import_file(target: str, job: Import, *, is_named: bool = True) -> None:
    """Exits with status 1 if rows were refused. `is_named`: whether the user has named the table."""
    if not is_named and Path(job.path).is_file() and (tables := _tables_of(job)):
        _import_tables(target, job, tables)
        return
    import typer

    from phantomdb.files.detection.recognition import kind_of
    from phantomdb.files.files import opened as opened_file

    if Path(target).is_file() and not Path(job.path).is_file() and job.path != "-":
        raise InvalidArgument(f"{target} is a file, and the database comes first: phantomdb import {job.path} {target}")
    with _spooled(job.path) as job.path, opened_file(job.path) as file, opened(_target(target, job)) as db:
        if job.form.kind is None and job.mode not in FILLING_MODES and kind_of(job.path, job.file_name) == "sql":
            if _run_script(db, job, is_named=is_named):
                raise typer.Exit(EXIT_FAILED)
            return
        if isinstance(db, phantomdb.Database):
            done = Importer(db.frontend("sql"), job, row_progress).run()
        else:
            from phantomdb.client.files import import_

            log = Path(f"{job.path}-wal")
            if log.exists() and log.stat().st_size:  # only the file itself is sent
                raise InvalidArgument(
                    f"the latest changes are in {log.name}: end the program that uses it, or run "
                    "sqlite3 FILE 'PRAGMA wal_checkpoint(TRUNCATE)'"
                )
            with row_progress("sending", Path(job.path).stat().st_size) as progress:
                done = db._source.run(import_, file, job, progress.set_bytes)
        for note in done.notes:
            print(f"note: {shown(note)}", file=sys.stderr)
        if done.created:
            print(shown(done.created))
        if job.is_dry_run:
            if done.shown:
                print_table(
                    "", list(done.shown[0]), [["" if cell is None else cell for cell in row] for row in done.shown[1:]]
                )
            return
        for text in done.refused[:SHOWN_REFUSALS]:
            fail(text)
        if len(done.refused) > SHOWN_REFUSALS:
            fail(f"and {len(done.refused) - SHOWN_REFUSALS:,} more")
        into = "" if job.mode in FILLING_MODES else f" into {shown(str(job.name))}"
        print(f"{rows_text(done.rows)} imported{into} in {pace(done.rows, done.bytes, done.seconds)}")
        if done.refused:
            fail(f"{rows_text(len(done.refused))} refused: fix the rows named above, and import them with --append")
            raise typer.Exit(EXIT_FAILED)


def _import_tables(target: str, job: Import, tables: list[str]) -> None:
    """Imports the tables of a SQLite database. If one fails, those that were created before it are dropped."""
    created: list[str] = []
    try:
        for name in tables:
            form, ours = replace(job.form, sheet=name), Name("", name.lower())
            import_file(target, replace(job, form=form, name=ours, tables=() if job.form.sheet else tables))
            created.append(str(ours))
    except PhantomError:
        if created and job.mode in (None, "create") and not job.is_dry_run and job.batch_rows is None:
            with opened(target) as db:
                db.sql(f"DROP TABLE {', '.join(created)}")
        raise


def _tables_of(job: Import) -> list[str]:
    """The tables to import from a SQLite database, each under its own name; empty for other files."""
    from phantomdb.files.sqlite import tables as sqlite_files

    with open(job.path, "rb") as file:
        if file.read(len(sqlite_files.MAGIC)) != sqlite_files.MAGIC:
            return []
    return [job.form.sheet] if job.form.sheet else sqlite_files.tables_of(job.path)


def _target(target: str, job: Import) -> str:
    """The database to use. A dry run does not create it."""
    if job.is_dry_run and "://" not in target and not Path(target).exists():
        return ":memory:"
    return target


def _run_script(db: phantomdb.Database | RemoteDatabase, job: Import, *, is_named: bool) -> int:
    """Run a SQL script, such as pg_dump writes; return the exit status."""
    from phantomdb.cli.shell import Shell, read_all
    from phantomdb.files.arguments import check_options
    from phantomdb.files.detection.source import option_of_command
    from phantomdb.files.scripts import opened_script

    check_options("sql", asdict(job.form), option_of_command)
    if is_named or job.mode or job.columns or job.types or job.primary_key or job.batch_rows:
        raise InvalidArgument("a SQL script names its own tables: options for a table or for batches do not apply")
    if job.is_dry_run:
        print("This is a script of SQL: its statements are run one after the other.")
        return 0
    with opened_script(job.path, job.form.encoding) as text, open(os.devnull, "w", encoding="utf-8") as output:
        shell = Shell(db, output, sys.stderr, format_name="table", may_skip=bool(job.form.skip_unsupported))
        try:
            status = read_all(shell, [text], is_file=True)
            if status == 0 and shell.state:  # a dump of SQLite that is cut off, for one
                fail(f"{job.file_name} ends without COMMIT, so its last transaction is undone: is the file cut off?")
                return EXIT_FAILED
        finally:
            shell.sql.session.close()
    if status == 0 and shell.skipped_count:
        print(f"{shown(job.file_name)}: its statements were run, except {shell.skipped_count} named in the warnings")
    elif status == 0:
        print(f"{shown(job.file_name)}: all its statements were run")
    else:
        fail(f"{job.file_name} stopped there; the statements before it were run")
    return status


def _spooled(path: str) -> AbstractContextManager[str]:
    from phantomdb.files.files import opened as opened_file
    from phantomdb.files.files import spooled

    if path == "-":
        return spooled(sys.stdin.buffer)
    if not os.path.exists(path) or os.path.isfile(path) or os.path.isdir(path):
        return nullcontext(path)
    return _piped(opened_file(path), spooled)  # as in `phantomdb import DIR <(curl ...)`


@contextmanager
def _piped(file: IO[bytes], spooled: Callable[[IO[bytes]], AbstractContextManager[str]]) -> Iterator[str]:
    with file, spooled(file) as path:
        yield path


# -------------------------------------------------------------------- export


def export(source: str, what: str, target: str, file_format: FileFormat) -> None:
    """Export a table, given by name, or a query."""
    started = time.perf_counter()
    is_file = target != "-"
    with (
        opened(source, create=False) as db,
        row_progress("exporting") as progress,
        appearing(target) if is_file else nullcontext(sys.stdout.buffer) as plain,
        packing(target, plain) as file,
    ):
        if isinstance(db, phantomdb.Database):
            count = write_named(db.frontend("sql"), what, file, file_format, progress.set_rows)
        else:
            from phantomdb.client.files import export as export_from

            count = db._source.run(export_from, what, file, file_format)
        file.flush()
    if is_file:
        seconds = time.perf_counter() - started
        print(f"{rows_text(count)} exported to {shown(target)} in {pace(count, Path(target).stat().st_size, seconds)}")
