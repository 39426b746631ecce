"""A database as PyMongo has it: its collections by name.

Calls run in the session of the thread that makes them, or in the transaction given as `session`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.commands import dispatch
from phantomdb.frontends.document.commands.options import create_collection, described, listed
from phantomdb.frontends.document.cursor import refuse_collation
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.stages.compiler import Pipeline
from phantomdb.frontends.document.watching import ChangeStream

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import CollationArgument, Transaction
    from phantomdb.frontends.document.values import Document, Timestamp
    from phantomdb.plugin import Session


class DocumentDatabase:
    """The counterpart of PyMongo's Database. `session` returns the core session of the calling thread."""

    def __init__(self, session: Callable[[], Session]) -> None:
        self._session = session

    def __eq__(self, other: object) -> bool:
        return isinstance(other, DocumentDatabase) and self._session == other._session

    def __hash__(self) -> int:
        return hash(self._session)

    @property
    def name(self) -> str:
        return self._session().name

    def collection(self, name: str) -> Collection:
        """A collection, or a SQL table as one. It need not exist: the first document creates it."""
        return Collection(self, name)

    get_collection = __getitem__ = collection

    def list_collection_names(
        self, session: Transaction | None = None, filter: Mapping[str, object] | None = None, comment: object = None
    ) -> list[str]:
        """The names of collections, SQL tables and views."""
        return [description["name"] for description in self.list_collections(session, filter)]

    def list_collections(
        self, session: Transaction | None = None, filter: Mapping[str, object] | None = None, comment: object = None
    ) -> Iterator[Document]:
        core, wanted = self._core_session(session), compile_filter(filter)
        return iter([entry for entry in map(described, listed(core, core.catalog)) if wanted.matches(entry)])

    def create_collection(
        self,
        /,
        name: str,
        *,
        session: Transaction | None = None,
        check_exists: bool | None = True,
        validator: Mapping[str, object] | None = None,
        shard_key: Mapping[str, object] | None = None,
        collation: CollationArgument = None,
        **options: object,
    ) -> Collection:
        """Creates a collection. `validator`: a filter, mostly {"$jsonSchema": ...}, that all documents written from
        then on must match. `shard_key`: {"field": "hashed"} shards it over the groups of a cluster. `collation`: of
        its _id, and of all indexes and calls that name none. The other options are MongoDB's: validationLevel and
        validationAction; capped, size and max; viewOn and pipeline, which make it a view. NamespaceExists, a
        CollectionInvalid: the name is taken; without `check_exists` only if the options differ."""
        collection = self.collection(name)
        options |= {"validator": validator, "shard_key": shard_key, "collation": collation}
        create_collection(self._core_session(session), name, options, may_exist=not check_exists)
        return collection

    def command(
        self,
        /,
        command: str | Mapping[str, object],
        value: object = 1,
        session: Transaction | None = None,
        **more: object,
    ) -> Document:
        """Runs one of MongoDB's commands, such as collMod or dbStats. CommandNotSupported lists them."""
        document = {command: value, **more} if isinstance(command, str) else {**command, **more}
        return dispatch.run(self._core_session(session), document)

    def drop_collection(
        self, name_or_collection: str | Collection, session: Transaction | None = None, comment: object = None
    ) -> None:
        """Drops a collection; has no effect if there is none."""
        target = name_or_collection
        (self.collection(target) if isinstance(target, str) else target).drop(session)

    def watch(
        self,
        pipeline: Pipeline | None = None,
        full_document: str | None = None,
        resume_after: Mapping[str, object] | None = None,
        max_await_time_ms: int | None = None,
        batch_size: int | None = None,
        collation: CollationArgument = None,
        start_at_operation_time: Timestamp | None = None,
        session: Transaction | None = None,
        start_after: Mapping[str, object] | None = None,
        comment: object = None,
        full_document_before_change: str | None = None,
        show_expanded_events: bool | None = None,
        *,
        is_everywhere: bool = False,
    ) -> ChangeStream:
        """Collection.watch() for all collections of the database, or of every one."""
        refuse_collation("watch", collation)
        return ChangeStream(
            self._core_session(None),
            None,
            None,
            pipeline,
            full_document,
            full_document_before_change,
            resume_after or start_after,
            start_at_operation_time,
            max_await_time_ms,
            is_everywhere,
        )

    def _core_session(self, transaction: Transaction | None) -> Session:
        """The session in which a call runs."""
        if transaction is None:
            return self._session()
        if not hasattr(transaction, "frontend"):
            raise TypeError("session must be a transaction: with db.transaction() as txn: ...(..., session=txn)")
        inside: DocumentDatabase = transaction.frontend("document")
        return inside._session()
