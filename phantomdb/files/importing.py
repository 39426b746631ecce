"""Imports a file into a new or existing table: what `phantomdb import` does, locally or on a server.

    create     the table is created with types inferred from the whole file, and dropped if the load fails
    append     rows are added; replace: the old rows are deleted, in the same transaction
    batch N    at most N rows a commit. Rejected rows are reported, and the others are kept

Without `batch` the import is atomic. source.py detects the file's format. Field names match column names exactly or in
lower case, as SQL reads names without quotes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import asdict

from phantomdb.core.errors import InvalidArgument, LimitExceeded, PhantomError
from phantomdb.core.support.stopping import check
from phantomdb.files.arguments import check_load, check_options, warn_of
from phantomdb.files.detection.source import OPTIONS, SourceFile, opened_source
from phantomdb.files.formats import json
from phantomdb.query.catalog.names import MAX_NAME_BYTES
from phantomdb.query.errors import (
    AmbiguousFile,
    BadFileFormat,
    CharacterNotInRepertoire,
    DatatypeMismatch,
    DuplicateColumn,
    DuplicateTable,
    FeatureNotSupported,
    GeneratedColumn,
    InvalidDefinition,
    QueryError,
    SyntaxFailure,
    UndefinedColumn,
    UndefinedObject,
    UndefinedTable,
)
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.loading.column_names import names_of_columns, unique_names
from phantomdb.query.loading.formats import Dialect
from phantomdb.query.loading.load import load_accepted, load_batches
from phantomdb.query.loading.names import Name, as_collection, find, find_table, name_of
from phantomdb.query.loading.replay import Rereading
from phantomdb.query.loading.values import Batch
from phantomdb.query.values import JSON, TEXT, Type

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import Table

T = TypeVar("T")
SHOWN_ROWS = 10  # of a dry run
FILLING_MODES = "fill", "refill"  # --data-only, and with --replace: sqlite/filling.py
_NO_ROW_AT_FAULT = (
    DatatypeMismatch,
    DuplicateColumn,
    FeatureNotSupported,
    GeneratedColumn,
    InvalidDefinition,
    SyntaxFailure,
    UndefinedColumn,
    UndefinedObject,
    UndefinedTable,
)


class Progress(Protocol):
    """Receives the progress of an import."""

    rows: int

    def set_rows(self, count: int) -> None: ...
    def set_bytes(self, count: int) -> None: ...


class Quiet:
    """Reports no progress, but checks for cancellation."""

    def __init__(self, _label: str, _total_bytes: int) -> None:
        self.rows = 0

    def set_rows(self, count: int) -> None:
        self.rows = count

    def set_bytes(self, count: int) -> None:
        check()

    def __enter__(self) -> Quiet:
        return self

    def __exit__(self, *_error: object) -> None:
        pass


def rows_text(count: int) -> str:
    return f"{count:,} row{'s' * (count != 1)}"


class Import(Struct):
    """One import, as the command line specifies it."""

    path: str  # of the file
    form: Dialect  # named as in the clients' protocol
    name: Name
    mode: str | None = None  # create, append, replace, FILLING_MODES; None: create, unless the table exists
    columns: Sequence[str] = ()  # of the table, in the order of the file's fields
    types: Sequence[str] = ()  # NAME=TYPE
    primary_key: Sequence[str] = ()
    batch_rows: int | None = None
    file_name: str = ""  # its suffix may tell the format
    is_dry_run: bool = False  # nothing is changed; Done has the first rows
    caller: str = "command"  # or copy, load, request: messages spell options as this caller does
    tables: Sequence[str] = ()  # of a SQLite database: all that are imported, in this order

    @property
    def columns_option(self) -> str:
        """How the caller names the columns, for messages."""
        return {"load": "columns=", "copy": "a list of columns", "request": "columns=NAMES"}.get(
            self.caller, "--columns"
        )

    @property
    def definition_options(self) -> str:
        """How the caller gives types and a key, for messages."""
        return "types and a key" if self.caller == "request" else "--type and --primary-key"


class Done(Struct):
    """What an import did."""

    rows: int
    bytes: int
    seconds: float
    refused: list[str]  # the location of each rejected row, and why
    created: str  # the CREATE TABLE statement, if there was one
    notes: Sequence[str] = ()  # what was guessed
    shown: Sequence[Sequence[Any]] = ()  # of a dry run: names of columns, then the first rows


def load_job(
    table: str, path: str, columns: Sequence[str] | None, schema: str, create: bool, dialect: Mapping[str, Any]
) -> Import:
    """What load() asks of an import. May raise InvalidArgument."""
    check_load(columns, dialect, is_file=True)
    mode = "add" if create else "append"
    return Import(path, Dialect(**dialect), Name(schema, table), mode, columns or (), file_name=path, caller="load")


def loaded_rows(done: Done) -> int:
    """What load() returns. It warns of what was guessed, at the line that has called load()."""
    warn_of(done.notes)
    return done.rows


class Importer:
    """Runs one import. `sql`: a SQL session. `progress`: creates a progress bar from a label and the file's size in
    bytes."""

    def __init__(self, sql: Any, job: Import, progress: Callable[[str, int], AbstractContextManager[Progress]]) -> None:
        self.job, self.sql, self.progress = job, sql, progress
        self.session = sql.session
        self.refused: list[str] = []
        self.created, self.is_created = "", False
        self.notes: list[str] = []
        self.source: SourceFile
        self.fields: list[int] = []  # the positions of the file's fields that are read
        self.targets: list[str] = []  # the columns that they go to
        self.types: dict[str, Type] = {}  # of the table's columns
        self.key: Sequence[str] = ()

    def run(self) -> Done:
        job = self.job
        if job.mode in FILLING_MODES:
            return self.fill()
        name = job.file_name or job.path
        folder = self.session.engine.store.options.temporary_folder
        with opened_source(job.path, job.form, name=name, option=OPTIONS[job.caller], folder=folder) as self.source:
            return self.run_source()

    def fill(self) -> Done:
        """Runs --data-only."""
        from phantomdb.files.sqlite.filling import fill

        job, started, size = self.job, time.perf_counter(), Path(self.job.path).stat().st_size
        with self.progress("importing", size) as shown:

            def on_rows(table: Name, count: int) -> None:
                shown.set_rows(shown.rows + count)
                self.notes.append(f"{table}: {rows_text(count)}")

            options = {"may_replace": job.mode == "refill", "is_dry_run": job.is_dry_run}
            left_out = fill(self.session, self.sql.execute, job.path, job.form.sheet, on_rows, **options)
        return Done(shown.rows, size, time.perf_counter() - started, [], "", [*left_out, *self.notes])

    def run_source(self) -> Done:
        job, source = self.job, self.source
        size = Path(job.path).stat().st_size
        started = time.perf_counter()
        if job.caller == "load":
            job.name = name_of(self.session, job.name.name, job.name.schema)
        needs_no_schema = job.is_dry_run and find(self.session, job.name) is None  # it may have no database, either
        table = None if needs_no_schema else self.find()
        mode = job.mode or ("create" if table is None or job.is_dry_run else "")
        if mode == "add":
            mode = "create" if table is None else "append"
        is_collection = table.is_flexible if table is not None else source.is_extended
        if not job.is_dry_run and (not mode or (mode == "create" and table is not None)):
            advice = "use --append to add to it, or --replace"
            if job.caller == "request":
                advice = "choose another name, or the mode that adds to its rows or replaces them"
            raise DuplicateTable(f"{'collection' if is_collection else 'table'} {job.name} already exists: {advice}")
        if mode != "create" and (job.types or job.primary_key):
            raise InvalidArgument(f"{job.definition_options} go with a new table")
        if mode != "create" and table is None and not is_collection:
            option = {"load": "create=True", "request": "mode=create"}.get(job.caller, "--create")
            raise UndefinedTable(f"there is no table {job.name}: use {option} to create it with the file's columns")
        with self.progress("importing", size) as progress:
            try:
                rows, preview = (
                    self.into_collection(mode, progress) if is_collection else self.into_table(table, mode, progress)
                )
            except BaseException as error:
                if self.is_created and not progress.rows:
                    with suppress(PhantomError):  # a failed transaction takes the table back itself
                        self.sql.execute(f"DROP TABLE {job.name} CASCADE")
                if isinstance(error, PhantomError):
                    error.args = (self.explained(error, mode, progress.rows), *error.args[1:])
                raise
        return Done(
            rows, size, time.perf_counter() - started, self.refused, self.created, [*source.notes, *self.notes], preview
        )

    def into_table(self, table: Table | None, mode: str, progress: Progress) -> tuple[int, list[Sequence[object]]]:
        """(the number of rows, the first rows of a dry run)"""
        is_moved = mode == "create" and self.source.kind == "sqlite"
        if is_moved:
            self.check_rules()
        if mode == "create":
            table = self.create()
        elif table is not None:
            self.match_columns(table)
        rows = 0 if self.job.is_dry_run or table is None else self.load(table, mode, progress)
        if is_moved:
            self.keep_schema(progress)
        return rows, self.first_rows() if self.job.is_dry_run else []

    def into_collection(self, mode: str, progress: Progress) -> tuple[int, list[Sequence[object]]]:
        from phantomdb.query.loading.documents import WHOLE, documents_of, import_documents

        job, source = self.job, self.source
        if job.columns and job.caller != "command":
            raise InvalidArgument(f"{job.columns_option} goes with tables, and this is a collection")
        if job.columns or job.types or job.primary_key:
            raise InvalidArgument(
                f"{job.columns_option}, {job.definition_options} go with tables, and this is a collection"
            )
        if source.kind == "jsonl":
            check_options("documents", asdict(job.form), source.option)
            documents = json.documents(source.path, progress.set_bytes)
        else:
            names = unique_names([name or f"column{position}" for position, name in enumerate(source.names, 1)])
            types = source.look(None, [JSON if name == WHOLE else None for name in names])
            documents = documents_of(source.batches(progress.set_bytes), names, types)
        if job.is_dry_run:
            return 0, [["document"], *([str(document)] for document in islice(documents, SHOWN_ROWS))]
        with as_collection(self.session, job.name) as name:
            replaces = mode == "replace"
            count = import_documents(
                self.session, name, documents, replaces=replaces, batch_rows=job.batch_rows, report=progress.set_rows
            )
        return count, []

    def check_rules(self) -> None:
        """The first table of a SQLite database answers for all, so that none is loaded in vain."""
        from phantomdb.files.sqlite.schema import certain_losses

        tables = self.job.tables or [self.source.table]
        if self.source.table == tables[0]:
            self.lose([loss for table in tables for loss in certain_losses(self.source.path, table)])

    def lose(self, losses: Sequence[str]) -> None:
        """Raises FeatureNotSupported, unless the user has agreed to an import without these rules."""
        if losses and not self.job.form.skip_unsupported:
            option = self.source.option("skip_unsupported", "yes")
            raise FeatureNotSupported(f"rules would be lost: {'; '.join(losses)}. Use {option} to import without them")
        self.notes += losses

    def keep_schema(self, progress: Progress) -> None:
        """Gives the new table what the SQLite database declares for it."""
        from phantomdb.files.sqlite.schema import Keeper

        keeper = Keeper(
            self.sql,
            self.source.path,
            self.source.table,
            self.job.name,
            self.job.tables,
            is_dry_run=self.job.is_dry_run,
        )
        keeper.run(self.types, self.key)
        self.created = ";\n".join([self.created, *keeper.statements])
        self.notes += keeper.notes
        self.all_or_nothing(progress, lambda: self.lose(keeper.losses))

    def explained(self, error: PhantomError, mode: str, rows: int) -> str:
        """The error's message, with what became of the import and what to do next."""
        detail = getattr(error, "detail", None)
        text = f"{error}{f' ({detail})' if detail else ''}"
        if self.job.batch_rows is not None:
            return f"{text}; {rows_text(rows)} committed, the import ends here"
        if self.job.caller != "command":
            return text
        outcome = "the old rows are still there" if mode == "replace" else "nothing was imported"
        if isinstance(error, LimitExceeded) and "nested" not in text:
            return f"{text.partition('. A load')[0]}; {outcome}. Use --batch 10000 to commit in parts"
        if isinstance(error, AmbiguousFile | CharacterNotInRepertoire):
            return f"{text}; {outcome}"
        if isinstance(error, BadFileFormat):
            return f"{text}; {outcome}. Fix the file, or specify its format (--delimiter, --quote, --encoding, --skip)"
        if isinstance(error, QueryError) and not isinstance(error, _NO_ROW_AT_FAULT):
            return f"{text}; {outcome}. Fix it, or use --batch 10000 to import the valid rows in parts"
        return f"{text}; {outcome}"

    def find(self) -> Table | None:
        match = find_table(self.session, self.job.name)
        if match is not None:
            self.job.name, table = match
            return table
        return None

    # ---------------------------------------------------------------- columns

    def create(self) -> Table | None:
        job, source = self.job, self.source
        fields = names_of_columns(source.names)
        if not fields:
            raise InvalidArgument("the file is empty: no columns can be found in it")
        self.choose(fields)
        names = self.targets
        declared = dict(item.partition("=")[::2] for item in job.types)
        if unknown := [name for name in (*declared, *job.primary_key) if name not in names]:
            raise UndefinedColumn(f'there is no column "{unknown[0]}"; the file has {", ".join(names)}')
        types = dict(zip(names, self.look([self.type_named(declared.get(name)) for name in names]), strict=True))
        parts = [f"{quote_ident(name)} {declared.get(name) or types[name]}" for name in names]
        self.types, self.key = types, job.primary_key or source.key_among(names)
        if self.key:
            parts.append(f"PRIMARY KEY ({', '.join(map(quote_ident, self.key))})")
        self.created = f"CREATE TABLE {job.name} ({', '.join(parts)})"
        if any(len(name.encode()) > MAX_NAME_BYTES for name in source.names) and not job.columns:
            self.notes.append(
                f"names of more than {MAX_NAME_BYTES} bytes are cut ({self.job.columns_option} says others)"
            )
        if job.is_dry_run:
            return None
        self.sql.execute(self.created)
        self.is_created = True
        return self.find()

    def choose(self, fields: Sequence[str]) -> None:
        """Applies --columns. It names all fields in order; in formats with named fields it selects fields by name."""
        names, source = list(self.job.columns), self.source
        if not names:
            self.fields, self.targets = list(range(len(fields))), list(fields)
        elif source.kind in ("jsonl", "parquet", "arrow", "sqlite"):
            if unknown := [name for name in names if name not in source.names and name not in fields]:
                raise UndefinedColumn(f'the file has no column "{unknown[0]}"; it has {", ".join(source.names)}')
            self.fields = [source.names.index(name) if name in source.names else fields.index(name) for name in names]
            self.targets = names
            source.unused = [name for position, name in enumerate(source.names) if position not in self.fields]
        elif len(names) != len(fields):
            raise UndefinedColumn(
                f"the file has {len(fields)} columns ({', '.join(fields)}), and "
                f"{self.job.columns_option} names {len(names)}"
            )
        else:
            self.fields, self.targets = list(range(len(fields))), names

    def match_columns(self, table: Table) -> None:
        """Maps the file's fields to the columns of an existing table."""
        writable = [column.name for column in table.columns if column.generated is None]
        fields, source = names_of_columns(self.source.names), self.source
        if self.job.columns or source.is_named:
            self.choose(fields)
        elif len(fields) == len(writable):
            self.fields, self.targets = list(range(len(fields))), writable
        else:
            raise UndefinedColumn(
                f"the file has {len(fields)} columns without names, and table {self.job.name} has "
                f"{', '.join(writable)}: {self.job.columns_option} says which ones they are"
            )
        if not self.job.columns and source.is_named:
            nameless = [
                position for position in self.fields if not source.names[position] and fields[position] not in writable
            ]
            if nameless:
                self.notes.append(
                    f"column {nameless[0] + 1} of the file has no name, and is not read "
                    f"({self.job.columns_option} says which one it is)"
                )
            self.fields = [position for position in self.fields if position not in nameless]
            self.targets = [
                source.names[position] if source.names[position] in writable else fields[position]
                for position in self.fields
            ]
        self.targets = [self.column(name, writable) for name in self.targets]
        self.types = {column.name: column.type for column in table.columns}
        self.look([self.types[name] for name in self.targets])

    def column(self, field: str, writable: Sequence[str]) -> str:
        for name in (field, field.lower()):
            if name in writable:
                return name
        raise UndefinedColumn(
            f'table {self.job.name} has no column "{field}" to put data into; it has '
            f"{', '.join(writable)}. {self.job.columns_option} says which ones the file has"
        )

    def type_named(self, text: str | None) -> Type | None:
        """None if it is not a type of values (serial), or is invalid: CREATE TABLE will report that."""
        try:
            return None if text is None else self.sql.execute(f"SELECT CAST(NULL AS {text})").types[0]
        except QueryError:
            return None

    def look(self, targets: Sequence[Type | None]) -> list[Type]:
        """The types of the columns that are read. `targets`: their types where these are already known."""
        field_types: list[Type | None] = [TEXT] * len(self.source.names)
        for position, target in zip(self.fields, targets, strict=True):
            field_types[position] = target
        with self.progress("looking at types", Path(self.source.path).stat().st_size) as progress:
            types = self.source.look(progress.set_bytes, field_types)
        return [types[position] for position in self.fields]

    # ---------------------------------------------------------------- rows

    def chosen(self, batches: Iterable[Batch]) -> Iterator[Batch]:
        """The batches with only the columns that are read."""
        if self.fields == list(range(len(self.source.names))):
            yield from batches
            return
        for batch in batches:
            columns = [batch.columns[position] for position in self.fields]
            yield Batch(self.targets, columns, batch.row_count, batch.locate)

    def first_rows(self) -> list[Sequence[object]]:
        preview: list[Sequence[object]] = [self.targets]
        for batch in self.chosen(self.source.batches()):
            columns = [
                column[:SHOWN_ROWS] if isinstance(column, list) else column.slice(0, SHOWN_ROWS).to_pylist()
                for column in batch.columns
            ]
            preview += [[None if value is None else str(value) for value in row] for row in zip(*columns, strict=True)]
            if len(preview) > SHOWN_ROWS:
                break
        return preview[: SHOWN_ROWS + 1]

    def load(self, table: Table, mode: str, progress: Progress) -> int:
        targets = self.targets
        if self.job.batch_rows is not None:
            if mode == "replace":
                self.sql.execute(f"TRUNCATE {self.job.name}")
            for batch in self.chosen(self.source.batches(progress.set_bytes)):
                for piece in _pieces(batch, self.job.batch_rows):
                    progress.set_rows(progress.rows + self.load_piece(table, targets, piece))
            return progress.rows
        counted = Rereading(self.counted(progress), lambda: self.counted(progress))
        if mode != "replace":
            return self.all_or_nothing(progress, lambda: load_batches(self.session, table, targets, counted))
        self.session.begin()
        try:
            self.sql.execute(f"TRUNCATE {self.job.name}")
            count = self.all_or_nothing(progress, lambda: load_batches(self.session, table, targets, counted))
            self.session.commit()
        except BaseException:
            self.session.rollback()
            raise
        return count

    @staticmethod
    def all_or_nothing(progress: Progress, load: Callable[[], T]) -> T:
        """Runs an atomic load, and resets the progress if it fails."""
        try:
            return load()
        except BaseException:
            progress.set_rows(0)
            raise

    def counted(self, progress: Progress) -> Iterator[Batch]:
        """The batches from the start of the file."""
        if progress.rows:
            progress.set_rows(0)
        for batch in self.chosen(self.source.batches(progress.set_bytes)):
            yield batch
            progress.set_rows(progress.rows + batch.row_count)

    def load_piece(self, table: Table, targets: Sequence[str], piece: Batch) -> int:
        """Commits one piece. If that fails, commits its valid rows. If a foreign key or the total size fails that too,
        bisects the piece until the offending rows are isolated."""
        try:
            return load_batches(self.session, table, targets, [piece])
        except (QueryError, LimitExceeded):
            pass
        refused: Mapping[int, PhantomError]
        try:
            refused = load_accepted(self.session, table, targets, piece)
        except (QueryError, LimitExceeded) as failure:
            if piece.row_count > 1:
                half = (piece.row_count + 1) // 2
                return sum(self.load_piece(table, targets, part) for part in _pieces(piece, half))
            refused = {0: failure}
        for row, error in sorted(refused.items()):
            location, detail = piece.locate(row), getattr(error, "detail", None)
            text = str(error).removeprefix(f"{location}: ")
            self.refused.append(f"{location}: {text}{f' ({detail})' if detail else ''} [{error.code}]")
        return piece.row_count - len(refused)


def _pieces(batch: Batch, row_count: int) -> Iterator[Batch]:
    return (batch.part(start, row_count) for start in range(0, batch.row_count, row_count))
