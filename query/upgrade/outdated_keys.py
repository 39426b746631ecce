"""Builds outdated indexes and primary keys again (query/indexes/formats.py).

A database does so before its first statement, and a cluster's leader once the upgrade is finalized. Each key has a
transaction of its own, so the work may end at any time. An index that enforces nothing is built in the background if
its table is large. A key that cannot be built, such as a unique one whose values are now duplicates, stays as it is:
the log and stats() name it, and REINDEX or the next opening tries again.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING, Protocol, TypeVar, cast

from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.query.catalog.objects import Column, Table
from phantomdb.query.catalog.work import Change
from phantomdb.query.indexes.formats import outdated, rebuilt
from phantomdb.query.indexes.quoted_texts import QUOTED_TEXTS
from phantomdb.query.indexes.stems import STEMS, stems_warning, with_marks
from phantomdb.query.support.library_contents import service

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.tables.maintenance import Maintenance
    from phantomdb.query.tables.rows import RowTransaction, TableStore

LOGGER = "phantomdb.indexes"
T = TypeVar("T")


class _Engine(Protocol):
    tables: TableStore

    @property
    def maintenance(self) -> Maintenance: ...


class _Session(Protocol):
    def run_statement(self, function: Callable[[RowTransaction], T]) -> T: ...
    def define(self, rows: RowTransaction, apply: Callable[[Catalog], Change]) -> Change: ...
    def close(self) -> None: ...


def rebuild_outdated(engine: _Engine, open_session: Callable[[str], _Session]) -> None:
    """`open_session`: gives a session of the admin in the database of that name."""
    catalog = engine.tables.catalogs.as_of(0)
    tables = [item for item in catalog.objects.values() if isinstance(item, Table)]
    keys = [(table, key) for table in tables for key in outdated(table)]
    for table, number in keys:
        database = catalog.objects[catalog.schema_by_id(table.schema).database]
        try:
            with closing(open_session(database.name)) as session:
                session.run_statement(partial(_rebuild, session, table.id, number))
        except DatabaseClosed:
            return
        except PhantomError as error:
            _report(engine, table, number, error)
    if keys:
        engine.maintenance.resume_builds()
    warn_of_stems(engine)


def warn_of_stems(engine: _Engine) -> None:
    """Names each table that still has stems of another stemmer, in the log and in stats()."""
    for table in engine.tables.catalogs.as_of(0).objects.values():
        if isinstance(table, Table) and (message := stems_warning(table)) is not None:
            import logging

            logging.getLogger(LOGGER).warning(message)
            engine.maintenance.note_outdated(table.id, STEMS, message)


def _rebuild(session: _Session, table: int, number: int, rows: RowTransaction) -> None:
    from phantomdb.query.tables.work import put_off_builds

    session.define(rows, lambda catalog: put_off_builds(rows, rebuilt(catalog, table, number))[0])
    if number == STEMS:
        restem = cast("Callable[[RowTransaction, Table, Column], bool]", service("restemming"))
        marked = [column for column in rows.catalog.table(table).columns if column.has_other_stems]
        left = [column for column in marked if not restem(rows, rows.catalog.table(table), column)]
        if left != marked:
            session.define(rows, lambda catalog: Change(catalog.with_object(with_marks(catalog.table(table), left))))


def _report(engine: _Engine, table: Table, number: int, error: PhantomError) -> None:
    import logging

    name = next((index.name for index in table.indexes if index.id == number), table.primary_key_name)
    cause = " ".join(filter(None, (f"{error}.", getattr(error, "detail", None))))
    computed = {STEMS: "stems", QUOTED_TEXTS: "texts of ->>"}.get(number)
    what = f"a generated column or index with {computed}" if computed else f'index "{name}"'
    message = (
        f'{what} of table "{table.name}" has an outdated format and could not be built again: {cause} '
        f'No row is lost. Mend the cause, then run REINDEX TABLE "{table.name}"'
    )
    logging.getLogger(LOGGER).warning(message)
    engine.maintenance.note_outdated(table.id, number, message)
