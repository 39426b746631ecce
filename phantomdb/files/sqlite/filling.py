"""`phantomdb import --data-only`: the rows of a SQLite database go into tables that the application has made itself.

Its migrations know the names and types that its models need, which the SQLite file does not tell: a `char(32)` may be
a uuid. All tables are filled in one transaction, and their sequences go on behind the imported keys.
"""

from __future__ import annotations

import graphlib
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.files.sqlite import tables as files
from phantomdb.files.sqlite.conversion import Conversion
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import NotInThatState, UndefinedColumn, UndefinedTable
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.loading.load import load_batches
from phantomdb.query.loading.names import Name, find_table
from phantomdb.query.loading.replay import Rereading
from phantomdb.query.loading.values import Batch
from phantomdb.query.values import Kind

if TYPE_CHECKING:
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session

Execute = Callable[..., "Result"]  # runs SQL in the session


class _Target(NamedTuple):
    """A table and the one of the file that fills it. `columns`: from the file's names to the table's."""

    theirs: str
    name: Name
    table: Table
    columns: dict[str, str]


def fill(
    session: Session,
    execute: Execute,
    path: str,
    only: str | None,
    on_rows: Callable[[Name, int], None],
    *,
    may_replace: bool,
    is_dry_run: bool,
) -> list[str]:
    """Fills all tables, or `only` one, and returns notes on those that it leaves out, and on values that it changes.
    `on_rows` is told the number of each table's rows. Without `may_replace`, the tables must be empty."""
    notes: list[str] = []
    with open(path, "rb") as file:
        if file.read(len(files.MAGIC)) != files.MAGIC:
            raise InvalidArgument("--data-only goes with a SQLite database; other files take --append")
    session.begin()
    try:
        execute("SET CONSTRAINTS ALL DEFERRED; SET LOCAL TimeZone = UTC")
        targets = _parents_first(list(_targets(session, path, only, notes)))
        _empty(execute, targets, may_replace=may_replace)
        for target in targets:
            on_rows(target.name, _load(session, path, target, notes))
        execute("SET CONSTRAINTS ALL IMMEDIATE")
        if not is_dry_run:
            for target in targets:
                _advance_sequences(execute, path, target)
            session.commit()
    except PhantomError as error:
        detail = getattr(error, "detail", None)
        if session.in_transaction:  # the outcome of a commit that has failed may be unknown
            error.args = (f"{error}{f' ({detail})' if detail else ''}; nothing was imported", *error.args[1:])
        raise
    finally:
        session.rollback()
    return notes


def _targets(session: Session, path: str, only: str | None, notes: list[str]) -> Iterator[_Target]:
    """Raises UndefinedTable or UndefinedColumn if some data of the file has no place."""
    for theirs in [only] if only else files.tables_of(path):
        if (match := find_table(session, Name("", theirs))) is None:
            if only or list(files.rows_of(path, f"SELECT 1 FROM {files.quoted(theirs)} LIMIT 1")):
                raise UndefinedTable(f'there is no table "{theirs}": run the application\'s migrations first')
            notes.append(f"{theirs} is left out: it is empty, and there is no such table here")
            continue
        name, table = match
        columns = {}
        for (field,) in files.rows_of(path, "SELECT name FROM pragma_table_xinfo(?) WHERE hidden <> 1", theirs):
            if (column := table.column(field) or table.column(field.lower())) is None:
                raise UndefinedColumn(f'table {name} has no column "{field}": give both databases the same migrations')
            if column.generated is None:
                columns[field] = column.name
        yield _Target(theirs, name, table, columns)


def _parents_first(targets: Sequence[_Target]) -> Sequence[_Target]:
    """Only the foreign keys that cannot be deferred count, so most circles do not."""
    by_id = {target.table.id: target for target in targets}
    parents = {
        number: {key.target for key in target.table.foreign_keys if not key.is_deferrable} & by_id.keys() - {number}
        for number, target in by_id.items()
    }
    try:
        return [by_id[number] for number in graphlib.TopologicalSorter(parents).static_order()]
    except graphlib.CycleError:
        return targets


def _empty(execute: Execute, targets: Sequence[_Target], *, may_replace: bool) -> None:
    if may_replace and targets:
        execute(f"TRUNCATE {', '.join([str(target.name) for target in targets])}")
    elif full := [str(one.name) for one in targets if execute(f"SELECT EXISTS (TABLE {one.name})").scalar()]:
        raise NotInThatState(f"there are rows in {', '.join(full)} already: --replace puts the file's in their place")


def _load(session: Session, path: str, target: _Target, notes: list[str]) -> int:
    names = list(target.columns.values())
    by_name = {column.name: column.type for column in target.table.columns}
    types = [by_name[name] for name in names]
    conversion = Conversion(target.theirs, names, types)

    def read() -> Iterator[Batch]:
        return map(conversion.of, files.batches(path, target.theirs, list(target.columns), types))

    count = load_batches(session, session.catalog.table(target.table.id), names, Rereading(read(), read))
    notes += conversion.notes.values()
    return count


def _advance_sequences(execute: Execute, path: str, target: _Target) -> None:
    """Moves each sequence of the table behind its column's values, and behind those that AUTOINCREMENT has given."""
    counts = list(files.rows_of(path, "SELECT 1 FROM sqlite_master WHERE name = 'sqlite_sequence'"))
    given = list(files.rows_of(path, "SELECT seq FROM sqlite_sequence WHERE name = ?", target.theirs)) if counts else []
    for column in target.table.columns:
        if column.type.kind is not Kind.INT:
            continue
        if sequence := execute("SELECT pg_get_serial_sequence(?, ?)", [str(target.name), column.name]).scalar():
            least = given[0][0] if given and target.table.primary_key == (column.id,) else None
            execute(
                f"SELECT setval(?, used) FROM (SELECT greatest(max({quote_ident(column.name)}), ?::bigint) AS used "
                f"FROM {target.name}) AS imported WHERE used >= (SELECT last_value FROM {sequence})",
                [sequence, least],
            )
