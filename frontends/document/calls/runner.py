"""Runs the calls of a collection: in the transaction of the calling thread, in a given one, or in one of their own.

with runner.read(session) as documents: ...              the documents at one snapshot
runner.write(session, lambda documents: ...)             changes documents, and runs again after a conflict
runner.define(session, lambda core, rows, table: ...)    changes the collection itself
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.core._ext.support import require_thread
from phantomdb.frontends.document.calls.fast import FastCollection
from phantomdb.frontends.document.calls.limits import check_of
from phantomdb.frontends.document.errors import CommandNotSupportedOnView, invalid_text
from phantomdb.frontends.document.storage.documents import Documents, PlainDocuments
from phantomdb.frontends.document.storage.names import create, find, table_in
from phantomdb.frontends.document.storage.opening import documents_of, documents_to_change
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import PhantomError, Role
from phantomdb.query._ext.rows import STALE
from phantomdb.query._ext.rows.documents import DOCUMENTS

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.frontends.document.arguments import Transaction
    from phantomdb.plugin import Catalog, RowTransaction, Session, Table
    from phantomdb.query.support.shortcuts import Reason

T = TypeVar("T")


@contextmanager
def without_receipt(session: Session) -> Iterator[None]:
    """Lets commits in the block write no receipt. Such a commit only prepares a change and may be repeated; the call's
    receipt is for the change itself."""
    commits, session.commits = session.commits, None
    try:
        yield
    finally:
        session.commits = commits


@contextmanager
def all_tables(session: Session) -> Iterator[RowTransaction]:
    """The rows of all tables at one snapshot, which is that of the session's transaction if it has one."""
    state = session.transaction_state
    if (rows := state.rows) is not None:
        if state.is_failed:
            state.refuse()
        state.renew_for_read(rows)
        state.open_reads.append(rows)
        try:
            yield session.guard(rows)
        finally:
            state.open_reads.remove(rows)
        return
    snapshot = session.probe()
    try:
        rows = session.rows_of(snapshot)
        try:
            yield rows
        except GeneratorExit:  # the cursor is closed before its end
            session.end_probe(rows)
            raise
        session.end_probe(rows)
    finally:
        snapshot.rollback()


class Reading:
    """The documents at one snapshot, for a `with` block; None if the collection does not exist. `release`
    gives the snapshot up; `finish` does that instead if the block has come to its end, or its cursor is closed."""

    __slots__ = ("_documents", "_finish", "_release")

    def __init__(
        self,
        documents: Documents | None,
        release: Callable[[], object] | None,
        finish: Callable[[], object] | None = None,
    ) -> None:
        self._documents, self._release, self._finish = documents, release, finish

    def __enter__(self) -> Documents | None:
        return self._documents

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        if error in (None, GeneratorExit) and self._finish is not None:
            self._finish()
        elif self._release is not None:
            self._release()


class CollectionRunner:
    """The runner of one collection. All threads may share it."""

    __slots__ = ("_has_looked", "fast", "name", "session")

    def __init__(self, name: str, session: Callable[[Transaction | None], Session]) -> None:
        """`session` returns the session in which a call runs, given the call's transaction or None."""
        self.name, self.session = name, session
        self.fast: FastCollection | None = None  # for the catalog that a call saw last
        self._has_looked = False

    # ---------------------------------------------------------------- reading

    def read(self, transaction: Transaction | None = None, max_time_ms: int | None = None) -> Reading:
        """Opens the documents for reading. Raises CommandNotSupportedOnView for a view, over which the caller has to
        run a pipeline instead."""
        require_thread()
        core = self.session(transaction)
        rows, fast = core.transaction_state.rows, self.fast or self.look(transaction)
        snapshot: KeyTransaction | TransactionCore | None = None
        documents: Documents
        if rows is None and fast is not None and (plain := fast.snapshot(core)) is not None:
            documents, snapshot = PlainDocuments(plain, core.engine, fast.documents), plain
        else:
            if rows is None:
                snapshot = core.probe()
                rows = core.rows_of(snapshot)
            elif core.transaction_state.is_failed:
                core.transaction_state.refuse()
            else:
                core.transaction_state.renew_for_read(rows)
            try:
                table = table_in(core, rows, self.name)
            except CommandNotSupportedOnView:
                if snapshot is not None:
                    snapshot.rollback()
                raise
            if table is None:
                return Reading(None, None if snapshot is None else snapshot.rollback)
            self._learn(core, rows.catalog, table)
            rows.fence(table.id)
            documents = documents_of(core, rows, table)
        documents.check = check_of(core, max_time_ms)
        if snapshot is not None:
            return Reading(documents, snapshot.rollback, None if rows is None else partial(core.end_probe, rows))
        assert rows is not None
        core.transaction_state.open_reads.append(rows)
        return Reading(documents, partial(core.transaction_state.open_reads.remove, rows))

    def read_tables(self, transaction: Transaction | None = None) -> AbstractContextManager[RowTransaction]:
        return all_tables(self.session(transaction))

    def find_by_id(self, filter_: Mapping[str, object]) -> Any:
        """The document for {"_id": value}, or None. STALE: only the general path can find it."""
        fast = self.fast
        return STALE if fast is None else fast.find_by_id(self.session(None), filter_)

    def find_few(self, filter_: Mapping[str, Any] | None, limit: int = 0) -> list[Document] | None:
        """The documents for {path: value}, up to a `limit`, if the key or an index finds few. None: take the general
        path."""
        if not filter_ or len(filter_) > 1 or (fast := self.fast or self.look()) is None:
            return None
        session = self.session(None)
        if (document := fast.find_by_id(session, filter_)) is not STALE:
            return [] if document is None else [document]
        documents = fast.find_by_index(session, filter_, limit, DOCUMENTS)
        return None if documents is STALE else documents

    # ---------------------------------------------------------------- writing

    def write(
        self, transaction: Transaction | None, work: Callable[[Documents], T], *, creates: bool = False
    ) -> T | None:
        """Runs `work` and returns its result. None: the collection does not exist, and `creates` is false."""
        require_thread()
        core = self.session(transaction)
        fast = self.fast or self.look(transaction)
        if fast is not None and (results := fast.write(core, work)) is not None:
            return results[0]
        self.missed(core, "document_gave_up")

        def run(rows: RowTransaction) -> T | None:
            table = table_in(core, rows, self.name)
            if table is None:
                if not creates:
                    return None
                table = create(core, rows, self.name, least=Role.WRITER)
            else:
                self._learn(core, rows.catalog, table)
            documents = documents_to_change(core, rows, table)
            result = work(documents)
            documents.finish()
            core.engine.statistics.note(table.id, documents.changed_count)
            return result

        return self._run(core, "write", run)

    def define(
        self,
        transaction: Transaction | None,
        work: Callable[[Session, RowTransaction, Table], T],
        *,
        creates: bool = False,
    ) -> T | None:
        """Runs `work` with the table behind the collection and returns its result. None: as for write()."""
        core = self.session(transaction)

        def run(rows: RowTransaction) -> T | None:
            table = table_in(core, rows, self.name)
            if table is None and creates:
                table = create(core, rows, self.name)
            return None if table is None else work(core, rows, table)

        return self._run(core, "define", run)

    def _run(self, core: Session, what: str, run: Callable[[RowTransaction], T]) -> T:
        try:
            return core.backend.run(core, "documents", f"{self.name}.{what}", core.run_statement, run)
        except UnicodeEncodeError as error:
            raise invalid_text(error) from None

    # ---------------------------------------------------------------- the fast path

    def look(self, transaction: Transaction | None = None) -> FastCollection | None:
        """Finds the fast path for the first call, since programs write `db["item"].find_one()`. It reads nothing: the
        path itself notices if the catalog is a later one."""
        if not self._has_looked:
            core = self.session(transaction)
            self._has_looked, catalog = True, core.engine.tables.catalogs.last_seen
            with suppress(PhantomError):  # the general path reports it
                if (table := find(core, catalog, self.name)) is not None:
                    self._learn(core, catalog, table)
        return self.fast

    def prepare_fast(self, core: Session) -> None:
        """Creates the collection before the first of many documents, so that they can take the fast path."""
        if find(core, core.catalog, self.name) is None:
            with without_receipt(core):
                core.backend.run(
                    core,
                    "documents",
                    f"{self.name}.define",
                    core.run_statement,
                    lambda rows: table_in(core, rows, self.name) or create(core, rows, self.name, least=Role.WRITER),
                )
        with self.read():
            pass

    def missed(self, core: Session, reason: Reason) -> None:
        """Counts a call on the general path; `reason` holds if the collection has a fast one."""
        core.engine.shortcuts.missed(reason if self.fast is not None else "document_table")

    def _learn(self, core: Session, catalog: Catalog, table: Table) -> None:
        fast = self.fast
        if core.engine.shortcuts.are_on and (fast is None or fast.table != table.id or not fast.is_for(catalog)):
            self.fast = FastCollection.of(core, catalog, self.name, table)
