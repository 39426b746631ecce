"""The fast path of a collection's calls, which needs neither the catalog nor a Transaction.

It is valid for one version of the catalog, like the direct runs of statements (query/prepared/statements.py), which
make its writes. A call that it cannot run takes the general path.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.frontends.document.calls.limits import check_of
from phantomdb.frontends.document.datetimes import near_times
from phantomdb.frontends.document.filters.compiler import PLAIN
from phantomdb.frontends.document.storage.documents import Documents, PlainDocuments
from phantomdb.frontends.document.storage.sizes import check_size
from phantomdb.frontends.document.storage.tables import ID, DocumentTable, document_table
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import Bounded, OrderedKeys, Role
from phantomdb.query._ext.rows import STALE
from phantomdb.query._ext.rows.documents import DOCUMENTS, ROWS
from phantomdb.query.prepared.collections import DirectCollection
from phantomdb.query.tables.collections import with_old_times

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.plugin import Catalog, Session, Table

T = TypeVar("T")
_ADMIN = Role.ADMIN
FEW = 100  # documents that one call reads
CACHED = 256  # fast paths; each keeps a catalog
EXACT = 1 << 53  # from here on numbers in an index may be rounded


class FastCollection:
    """The fast path of a collection whose rows the compiled code can read and write."""

    __slots__ = (
        "_collection",
        "_direct",
        "_finds",
        "_indexes",
        "_plain",
        "_writer",
        "documents",
        "table",
        "version_row",
    )

    def __init__(self, collection: DirectCollection, documents: DocumentTable) -> None:
        self.table, self._collection = documents.table.id, collection
        self._direct, self._finds = collection.changes, collection.finds
        self.version_row = self._direct.version_row
        assert documents.plain is not None
        self.documents, self._plain, self._writer = documents, documents.plain, collection.writer
        # path -> number of an index over this path alone, which has all documents
        self._indexes: dict[str, int] = {}
        if documents.layout.expiry is None:
            for number, layout in enumerate(documents.layout.indexes):
                index = layout.index
                if len(index.columns) == 1 and index.is_multi_key and index.predicate is None and index.serves_reads:
                    self._indexes[documents.index_keys(index)[0][0]] = number

    @classmethod
    def of(cls, session: Session, catalog: Catalog, name: str, table: Table) -> FastCollection | None:
        """The fast path of a collection, which all sessions share; None: it has none."""
        engine = session.engine
        cache = engine.shared(_FastCollections)
        if (fast := cache.get(table.id)) is not None and fast.is_for(catalog):
            return fast
        documents = document_table(engine, table)
        if documents.plain is None or documents.locale or catalog.referencing(table.id):
            return None
        return cache.put(table.id, cls(DirectCollection(engine, catalog, table, "documents", name), documents))

    def is_for(self, catalog: Catalog) -> bool:
        return catalog.version == self._direct.catalog.version

    def _is_open_to(self, session: Session) -> bool:
        """Nothing here knows of grants and policies, or notes what a subscription reads."""
        if session.call_stack.reads is not None:
            return False
        if (role := session.identity.role) is _ADMIN or isinstance(role, str):
            return role is _ADMIN
        rights = session.identity.limited_rights(self._direct.catalog)
        return rights is None or rights.sees_all(self.documents.table)

    def write(self, session: Session, work: Callable[[Documents], T]) -> tuple[T] | None:
        """Runs `work` in a transaction: (result,). None: nothing was changed, take the general path."""
        if not self._is_open_to(session):
            return None
        changed = 0

        def apply(core: TransactionCore, _parameters: object, _rows: object = None) -> tuple[T]:
            nonlocal changed
            documents = PlainDocuments(
                core, session.engine, self.documents, session.transaction_state.rows, self._writer
            )
            documents.check = check_of(session)
            result = work(documents)
            changed = documents.changed_count
            return (result,)

        began_s = self._direct.start_clock()
        results: tuple[T] | None = self._direct.change(session, apply, None)
        if results is not None:
            session.engine.statistics.note(self.table, changed)
            self._direct.note(session, began_s, 0)
        return results

    def find_by_id(self, session: Session, filter_: Mapping[str, object]) -> Any:
        """The document for {"_id": value}, or None. STALE: take the general path, for example for another filter."""
        identity = filter_.get(ID)
        rows = session.transaction_state.rows
        if (
            (type(identity) not in PLAIN and not self._is_plain_time(session, identity))
            or len(filter_) > 1
            or session.transaction_state.is_failed
            or not self._is_open_to(session)
            or self.documents.layout.expiry is not None
        ):
            return STALE
        if rows is not None:
            session.transaction_state.renew_for_read(rows)
            if not self.is_for(rows.catalog):
                return STALE
            rows.fence(self.table)
        began_s = self._finds.start_clock()
        core = None if rows is None else rows.transaction.core
        try:
            found = self._plain.get(core, identity, DOCUMENTS, self.version_row)
        except UnicodeEncodeError:  # the general path words the error
            return STALE
        if found is not STALE:
            self._finds.note(session, began_s, 0)
        return found

    def change_by_id(
        self, session: Session, filter_: Mapping[str, object], change: Callable[[Document], Document] | None
    ) -> tuple[int, int] | None:
        """Changes the document for {"_id": value}, or deletes it: (matched, changed). None: as for write()."""
        if type(filter_) is not dict or not self._is_open_to(session):  # the general path refuses other types
            return None
        identity = filter_.get(ID)
        if (
            len(filter_) != 1
            or (type(identity) not in PLAIN and not self._is_plain_time(session, identity))
            or self.documents.validator is not None
            or (self.documents.layout.expiry is not None)
        ):
            return None
        plain, writer = self._plain, self._writer

        def apply(core: TransactionCore, _parameters: object, _rows: object = None) -> tuple[int, int]:
            entry = plain.get(core, identity, ROWS)
            if entry is None:
                return 0, 0
            row_key, data, document, _ = entry
            if change is None:
                writer.delete(core, row_key, data)
                return 1, 1
            check_size(new := change(document), document)
            return 1, int(writer.replace(core, row_key, data, new, with_old_times))

        began_s = self._direct.start_clock()
        counts: tuple[int, int] | None = self._direct.change(session, apply, None)
        if counts is not None:
            session.engine.statistics.note(self.table, counts[1])
            self._direct.note(session, began_s, 0)
        return counts

    def find_by_index(self, session: Session, filter_: Mapping[str, object], limit: int, form: int) -> Any:
        """The DOCUMENTS for {path: value} up to a `limit`, or their COUNT, if an index over the path finds few. STALE:
        take the general path."""
        if len(filter_) != 1 or session.transaction_state.rows is not None or not self._is_open_to(session):
            return STALE
        ((path, value),) = filter_.items()
        number = self._indexes.get(path)
        if number is None or (isinstance(value, int) and not -EXACT < value < EXACT):
            return STALE
        if type(value) is datetime.datetime:
            as_of = session.engine.store.now()
            if self._has_near_times(self.documents.layout.indexes[number].keys, value):
                return STALE
        elif type(value) not in PLAIN:
            return STALE
        began_s, is_enough = self._finds.start_clock(), 0 < limit <= FEW
        try:
            found = self._plain.equal(number, value, limit if is_enough else FEW, is_enough, form, self.version_row)
        except UnicodeEncodeError:  # the general path words the error
            return STALE
        if type(value) is datetime.datetime and session.engine.store.now() != as_of:  # the two reads may disagree
            return STALE
        if found is not STALE and form == DOCUMENTS:  # a count is a statement of its own
            self._finds.note(session, began_s, 0)
        return found

    def _is_plain_time(self, session: Session, identity: object) -> bool:
        """Whether an _id is a time that only its own key matches. Only committed keys can be asked for that."""
        return (
            type(identity) is datetime.datetime
            and session.transaction_state.rows is None
            and not self._has_near_times(self.documents.layout.keys, identity)
        )

    def _has_near_times(self, keys: OrderedKeys, value: datetime.datetime) -> bool:
        """Whether SQL may have stored times that equal the value under other keys."""
        documents = self.documents
        if documents.table.spread_by:
            return True
        for first, last in near_times(value, keys.types[0].kind):
            if next(documents.keys.scan(*keys.range((), first, last), False, 1), None) is not None:
                return True
        return False

    def snapshot(self, session: Session) -> TransactionCore | None:
        """A snapshot, which the caller rolls back; None: the catalog has changed, or rules concern the session."""
        return self._collection.snapshot(session.engine) if self._is_open_to(session) else None


class _FastCollections(Bounded[int, FastCollection]):
    """By the id of the table."""

    def __init__(self) -> None:
        super().__init__(CACHED)
