"""A collection with PyMongo's methods, arguments, results and errors.

    db.collection("person").insert_one({"name": "Ada"})

Each call is a transaction of its own, unless the thread's session has one open or `session` names one. After a conflict
the call runs again. All threads may share a collection.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial, wraps
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, Protocol, TypeVar, Unpack

from bson import ObjectId
from pymongo.errors import InvalidOperation
from pymongo.operations import IndexModel, SearchIndexModel
from pymongo.results import BulkWriteResult, DeleteResult, InsertManyResult, InsertOneResult, UpdateResult

from phantomdb.core._ext.support import is_inline, require_thread
from phantomdb.frontends.document.arguments import CollectionHandle
from phantomdb.frontends.document.calls import bulk, parts
from phantomdb.frontends.document.calls.distinct import one_of_each
from phantomdb.frontends.document.calls.operations import Delete, FilterArgument, Insert, Outcome, Projection, Update
from phantomdb.frontends.document.calls.runner import CollectionRunner, all_tables
from phantomdb.frontends.document.collation import collated, locale_of
from phantomdb.frontends.document.column_order import Types, below, ordered, with_keys
from phantomdb.frontends.document.commands import search_indexes
from phantomdb.frontends.document.cursor import (
    CommandCursor,
    Cursor,
    SortArgument,
    locale_for,
    refuse_collation,
    refuse_others,
    sort_pairs,
)
from phantomdb.frontends.document.errors import (
    CommandNotSupportedOnView,
    DuplicateKey,
    IndexNotFound,
    InvalidOptions,
    NamespaceExists,
    NamespaceNotFound,
)
from phantomdb.frontends.document.filters.compiler import TRUE, compile_filter
from phantomdb.frontends.document.hints import COLLECTION
from phantomdb.frontends.document.indexes.definitions import definition, described, existing
from phantomdb.frontends.document.indexes.labels import is_search_index, label_of
from phantomdb.frontends.document.indexes.names import ID_INDEX, generated_name
from phantomdb.frontends.document.pipelines import Aggregation, find_as_pipeline, locale_of_source, writes
from phantomdb.frontends.document.scores import unscored
from phantomdb.frontends.document.search.indexes import described as described_search_indexes
from phantomdb.frontends.document.sorting import Empty, path_values
from phantomdb.frontends.document.stages.compiler import Pipeline
from phantomdb.frontends.document.storage.names import check_name, find, find_view, is_listed, rename_table, table_in
from phantomdb.frontends.document.storage.tables import ID, document_table, is_of_id
from phantomdb.frontends.document.tailing import Batch, read_on
from phantomdb.frontends.document.updates.compiler import fast_update
from phantomdb.frontends.document.values import MISSING, Document, OrderKey, Timestamp, order_key
from phantomdb.frontends.document.watching import ChangeStream
from phantomdb.plugin import Definitions, Holding, LimitExceeded, UniqueViolation, counted, spooled
from phantomdb.query._ext.rows import STALE
from phantomdb.query._ext.rows.documents import COUNT, DOCUMENTS
from phantomdb.query.engine.counts import FEW_ROWS
from phantomdb.query.support.hints import lead as add_hints

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import (
        AggregateOptions,
        CollationArgument,
        FindOneOptions,
        FindOptions,
        Hint,
        IndexKeys,
        IndexOptions,
        Transaction,
        UpdateArgument,
    )
    from phantomdb.plugin import RowTransaction, Session, Table

P = ParamSpec("P")
T = TypeVar("T")
FIRST_BATCH = 101  # documents, as MongoDB has it
MANY = 100  # documents, for which insert_many() creates the collection beforehand


class CollectionOwner(Protocol):
    """What a collection uses of its DocumentDatabase."""

    @property
    def name(self) -> str: ...
    def collection(self, name: str) -> Collection: ...
    def create_collection(self, name: str, **options: Any) -> Collection: ...
    def list_collections(self, session: Transaction | None, filter: Mapping[str, object]) -> Iterator[Document]: ...
    def _core_session(self, transaction: Transaction | None) -> Session: ...


def _statement(method: Callable[Concatenate[Collection, P], T]) -> Callable[Concatenate[Collection, P], T]:
    """Decorates a method that may take long, so that its call is shown, counted and logged, and can be cancelled."""

    @wraps(method)
    def run(self: Collection, /, *arguments: P.args, **named: P.kwargs) -> T:
        if arguments and type(first := arguments[0]) is dict and type(first.get(ID)) in (int, str, ObjectId):
            return method(self, *arguments, **named)  # one document: the fast path stays as fast
        if is_inline():  # a server's loop gives up where it would take long
            return method(self, *arguments, **named)
        core = self._runner.session(named.get("session"))  # type: ignore[arg-type]
        return core.backend.run(
            core, "documents", f"{self.name}.{method.__name__}", partial(method, self, *arguments, **named)
        )

    return run


def _distinct_values(documents: Iterable[Document], path: tuple[str, ...], types: Types) -> list[Any]:
    by_key: dict[OrderKey, object] = {}
    held = Holding("distinct").counted
    for document in documents:
        for value in path_values(document, path):
            if value is MISSING or isinstance(value, Empty):
                continue
            if (key := order_key(with_keys(value, types) if types else value)) not in by_key:
                by_key[key] = held(value)
    return [by_key[order] for order in sorted(by_key)]


def _aggregated(core: Session, aggregation: Aggregation, hint: Hint) -> Iterator[Document]:
    with all_tables(core) as rows:
        for document in aggregation.run(rows, hint):
            yield document if type(document) is dict else unscored(document)
    aggregation.close()


class Collection(CollectionHandle):
    """A collection, as Database.collection() returns it."""

    def __init__(self, database: CollectionOwner, name: str) -> None:
        check_name(name)
        self.database, self.name = database, name
        self._runner = CollectionRunner(name, database._core_session)

    # ---------------------------------------------------------------- adding

    def insert_one(
        self,
        document: Mapping[str, object],
        bypass_document_validation: bool | None = None,
        session: Transaction | None = None,
        comment: object = None,
    ) -> InsertOneResult:
        """Inserts a document. Without an _id it gets an ObjectId, which is also set in `document`. Raises
        DuplicateKeyError."""
        insert = Insert(document, not bypass_document_validation)
        self._runner.write(session, insert.run, creates=True)
        return InsertOneResult(insert.identity, True)

    def insert_many(
        self,
        documents: Iterable[Mapping[str, object]],
        ordered: bool = True,
        bypass_document_validation: bool | None = None,
        session: Transaction | None = None,
        comment: object = None,
    ) -> InsertManyResult:
        """Inserts documents. Raises BulkWriteError if some could not be inserted. With `ordered` those before the first
        failure stay, and without it all others do; inside a transaction none does."""
        added = [] if isinstance(documents, Mapping) else list(documents)
        if not added:
            raise TypeError("documents must be a non-empty list")
        inserts = [Insert(document, not bypass_document_validation) for document in added]
        core = self._runner.session(session)
        if self._runner.look(session) is None and core.rows is None and len(added) >= MANY:
            self._runner.prepare_fast(core)
        fast = self._runner.fast
        if fast is not None and fast.documents.validator is None:
            results = fast.write(core, lambda target: target.insert_all(added))
            if results is not None:
                return InsertManyResult(results[0], True)
        bulk.run(self._runner, inserts, ordered, session)
        return InsertManyResult([insert.identity for insert in inserts], True)

    # ---------------------------------------------------------------- finding

    def find(self, *arguments: Any, **named: Unpack[FindOptions]) -> Cursor:
        """A cursor. Arguments as in PyMongo: filter, projection, skip, limit, sort, hint, session, ..."""
        return Cursor(self, *arguments, **named)

    def _read_on(self, query: Mapping[str, object], place: Sequence[int], count: int, wait_s: float) -> Batch:
        """The next batch of a tailable cursor."""
        return read_on(self._runner, query, place, count, wait_s)

    def find_one(self, filter: object = None, *arguments: object, **named: Unpack[FindOneOptions]) -> Document | None:
        """The first document that matches, or None. A filter that is not a mapping is an _id."""
        wanted = filter if filter is None or isinstance(filter, (dict, Mapping)) else {ID: filter}
        if wanted and not arguments and not named and (fast := self._runner.fast or self._runner.look()):
            session = self._runner.session(None)
            if (document := fast.find_by_id(session, wanted)) is not STALE:
                return document  # type: ignore[no-any-return]
            if (several := fast.find_by_index(session, wanted, 1, DOCUMENTS)) is not STALE:
                return several[0] if several else None
        cursor = self.find(wanted, *arguments, **named)
        if (arguments or named) and (few := cursor._few(1)) is not None:
            return few[0] if few else None
        require_thread()
        with cursor.limit(-1):
            core = self._runner.session(named.get("session"))
            found: list[Document] = core.backend.run(core, "documents", f"{self.name}.find", list, cursor)
            return found[0] if found else None

    @_statement
    def count_documents(
        self,
        filter: FilterArgument,
        session: Transaction | None = None,
        comment: object = None,
        *,
        skip: int = 0,
        limit: int = 0,
        hint: Hint = None,
        collation: CollationArgument = None,
        maxTimeMS: int | None = None,  # noqa: N803
    ) -> int:
        is_plain = type(filter) is dict and session is None and hint is None and collation is None
        fast = self._runner.fast if is_plain else None
        count: Any = STALE if fast is None else fast.find_by_index(self._runner.session(None), filter, 0, COUNT)
        try:
            if count is STALE:
                with self._runner.read(session, maxTimeMS) as documents, collated(locale_for(collation, documents)):
                    compiled = compile_filter(filter, allows_text=True)
                    count = 0 if documents is None else documents.count(compiled, hint)
        except CommandNotSupportedOnView:
            stages = [*find_as_pipeline(filter, (), 0, 0), {"$count": "n"}]
            counts = self.aggregate(stages, session, hint=hint, collation=collation, maxTimeMS=maxTimeMS)
            count = sum(document["n"] for document in counts)
        left: int = max(count - skip, 0)
        return min(left, limit) if limit else left

    def estimated_document_count(self, comment: object = None, *, maxTimeMS: int | None = None) -> int:  # noqa: N803
        """The number of documents. For a large collection it is the last count, if few documents have changed since."""
        core = self._runner.session(None)
        if find_view(core, core.catalog, self.name) is not None:
            return self.count_documents({}, maxTimeMS=maxTimeMS)
        table = find(core, core.catalog, self.name)
        if (
            table is not None
            and (rights := core.identity.limited_rights(core.catalog)) is not None
            and not rights.sees_all(table)
        ):
            return self.count_documents({}, maxTimeMS=maxTimeMS)  # the last count includes hidden documents
        count = 0 if table is None else counted(core.engine, table).row_count
        return count if count > FEW_ROWS else self.count_documents({}, maxTimeMS=maxTimeMS)

    @_statement
    def distinct(
        self,
        key: str,
        filter: FilterArgument | None = None,
        session: Transaction | None = None,
        comment: object = None,
        hint: Hint = None,
        collation: CollationArgument = None,
    ) -> list[Any]:
        """The distinct values of a field. Each element of an array is a value."""
        if not isinstance(key, str):
            raise TypeError(f"key must be an instance of str, not {type(key).__name__}")
        path = tuple(key.split("."))
        try:
            reading = self._runner.read(session)
        except CommandNotSupportedOnView:
            found = self.aggregate(find_as_pipeline(filter, (), 0, 0), session, hint=hint, collation=collation)
            with found, collated(locale_of_source(self._runner.session(session), self.name)):
                return _distinct_values(found, path, {})
        with reading as documents, collated(locale_for(collation, documents)):
            compiled = compile_filter(filter, allows_text=True)
            sources: Iterable[Document] | None = () if documents is None else None
            if documents is not None and compiled.tree == TRUE and not compiled.locale and compiled.text is None:
                sources = one_of_each(documents, key)
            if documents is not None and sources is None:
                sources = (match.document for match in documents.find(compiled, hint=hint))
            types = {} if documents is None else ordered(below(documents.table.operands.types, key))
            return _distinct_values(sources or (), path, types)

    @_statement
    def aggregate(
        self,
        /,
        pipeline: Pipeline,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        hint: Hint = None,
        collation: CollationArgument = None,
        maxTimeMS: int | None = None,  # noqa: N803
        **others: Unpack[AggregateOptions],
    ) -> CommandCursor:
        """Runs a pipeline. It returns when the first documents are computed, or $out or $merge has written all."""
        refuse_others("aggregate", others)
        core = self._runner.session(session)
        aggregation = Aggregation(core, self.name, pipeline, let, maxTimeMS, locale_of(collation))
        locale = aggregation.locale
        if writes(pipeline):
            try:
                core.run_statement(lambda rows: list(aggregation.run(rows, hint)))
            except LimitExceeded:
                if core.rows is not None:
                    raise
                parts.aggregate(self._runner, pipeline, let, hint, maxTimeMS, locale, self._replace_collection)
            return CommandCursor(())

        def explain() -> Document:
            with self._runner.read_tables(session) as rows:
                return Aggregation(core, self.name, pipeline, let, None, locale).explain(rows, hint)

        documents = _aggregated(core, aggregation, hint)
        first = spooled(itertools.islice(documents, FIRST_BATCH), "result")
        return CommandCursor(first if len(first) < FIRST_BATCH else itertools.chain(first, documents), explain)

    def _replace_collection(self, name: str, documents: Sequence[Document]) -> None:
        """Replaces all documents of a collection; others see it happen at once. Indexes and validator stay."""
        database = self.database
        target, new = database.collection(name), database.collection(f"tmp.out.{ObjectId()}")
        indexes = [{**index, "key": list(index["key"].items())} for index in target.list_indexes()][1:]
        core = self._runner.session(None)
        table = find(core, core.catalog, name)
        try:
            database.create_collection(new.name, **target.options())
            if indexes:
                new.create_indexes(
                    [
                        IndexModel(
                            index.pop("key"), **{option: value for option, value in index.items() if option != "v"}
                        )
                        for index in indexes
                    ]
                )
            for index in () if table is None else described_search_indexes(table):
                new.create_search_index(SearchIndexModel(index["latestDefinition"], index["name"], index["type"]))
            for part in parts.of_documents(core, documents):
                new.insert_many(part)
            new.rename(name, dropTarget=True)
        except BaseException:
            with suppress(Exception):
                new.drop()
            raise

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
    ) -> ChangeStream:
        """A change stream, as in PyMongo: the changes that are committed from now on, or after a token."""
        refuse_collation("watch", collation)
        core = self._runner.session(None)
        table = find(core, core.catalog, self.name)
        return ChangeStream(
            core,
            self.name,
            None if table is None else table.id,
            pipeline,
            full_document,
            full_document_before_change,
            resume_after or start_after,
            start_at_operation_time,
            max_await_time_ms,
        )

    # ---------------------------------------------------------------- changing

    def update_one(
        self,
        filter: FilterArgument,
        update: UpdateArgument,
        upsert: bool = False,
        bypass_document_validation: bool | None = None,
        collation: CollationArgument = None,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        sort: SortArgument | None = None,
        comment: object = None,
    ) -> UpdateResult:
        fast = self._runner.fast or self._runner.look(session)
        if fast is not None and filter and not (upsert or collation or array_filters or hint or session):
            change = fast_update(update)
            if (
                change is not None
                and (counts := fast.change_by_id(self._runner.session(None), filter, change.apply_plain)) is not None
            ):
                matched, modified = counts
                return UpdateResult(
                    {"n": matched, "nModified": modified, "ok": 1.0, "updatedExisting": matched > 0}, True
                )
        return self._update(
            session,
            Update(
                filter,
                update,
                upsert=upsert,
                array_filters=array_filters,
                let=let,
                sort=sort,
                hint=hint,
                collation=collation,
                validates=not bypass_document_validation,
            ),
        )

    @_statement
    def update_many(
        self,
        filter: FilterArgument,
        update: UpdateArgument,
        upsert: bool = False,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        bypass_document_validation: bool | None = None,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
    ) -> UpdateResult:
        return self._update(
            session,
            Update(
                filter,
                update,
                is_many=True,
                upsert=upsert,
                array_filters=array_filters,
                let=let,
                hint=hint,
                collation=collation,
                validates=not bypass_document_validation,
            ),
        )

    def replace_one(
        self,
        filter: FilterArgument,
        replacement: Mapping[str, object],
        upsert: bool = False,
        bypass_document_validation: bool | None = None,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        sort: SortArgument | None = None,
        comment: object = None,
    ) -> UpdateResult:
        return self._update(
            session,
            Update(
                filter,
                replacement,
                is_replacement=True,
                upsert=upsert,
                let=let,
                sort=sort,
                hint=hint,
                collation=collation,
                validates=not bypass_document_validation,
            ),
        )

    def _update(self, session: Transaction | None, update: Update) -> UpdateResult:
        outcome = self._changed(session, update) or Outcome()
        result = {
            "n": outcome.matched,
            "nModified": outcome.modified,
            "ok": 1.0,
            "updatedExisting": outcome.matched > 0,
        }
        if outcome.upserted is not MISSING:
            result |= {"n": 1, "upserted": outcome.upserted}
        return UpdateResult(result, True)

    def _changed(self, session: Transaction | None, operation: Update | Delete) -> Outcome | None:
        try:
            return self._runner.write(session, operation.run, creates=operation.creates)
        except LimitExceeded:
            if not operation.is_many or self._runner.session(session).rows is not None:
                raise
            return parts.change_many(self._runner, operation)

    def find_one_and_update(
        self,
        filter: FilterArgument,
        update: UpdateArgument,
        projection: Projection = None,
        sort: SortArgument | None = None,
        upsert: bool = False,
        return_document: bool = False,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        collation: CollationArgument = None,
    ) -> Document | None:
        """The document before the update, or with return_document=ReturnDocument.AFTER after it; None: none matches."""
        return self._find_and_modify(
            session,
            Update(
                filter,
                update,
                upsert=upsert,
                array_filters=array_filters,
                let=let,
                sort=sort,
                hint=hint,
                collation=collation,
                projection=projection,
                gives_new=bool(return_document),
            ),
        )

    def find_one_and_replace(
        self,
        filter: FilterArgument,
        replacement: Mapping[str, object],
        projection: Projection = None,
        sort: SortArgument | None = None,
        upsert: bool = False,
        return_document: bool = False,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        collation: CollationArgument = None,
    ) -> Document | None:
        return self._find_and_modify(
            session,
            Update(
                filter,
                replacement,
                is_replacement=True,
                upsert=upsert,
                let=let,
                sort=sort,
                hint=hint,
                collation=collation,
                projection=projection,
                gives_new=bool(return_document),
            ),
        )

    def find_one_and_delete(
        self,
        filter: FilterArgument,
        projection: Projection = None,
        sort: SortArgument | None = None,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        collation: CollationArgument = None,
    ) -> Document | None:
        return self._find_and_modify(
            session, Delete(filter, let=let, sort=sort, hint=hint, collation=collation, projection=projection)
        )

    def _find_and_modify(self, session: Transaction | None, operation: Update | Delete) -> Document | None:
        outcome = self._runner.write(session, operation.run, creates=operation.creates)
        return None if outcome is None else outcome.document

    @_statement
    def bulk_write(
        self,
        requests: Sequence[object],
        ordered: bool = True,
        bypass_document_validation: bool | None = None,
        session: Transaction | None = None,
        comment: object = None,
        let: Mapping[str, object] | None = None,
    ) -> BulkWriteResult:
        """Runs InsertOne, UpdateOne, ... of PyMongo in one call. Fails as insert_many() does."""
        gathered = bulk.Requests(not bypass_document_validation, let)
        for request in requests:
            if not hasattr(request, "_add_to_bulk"):
                raise TypeError(f"{request!r} is not a valid request")
            request._add_to_bulk(gathered)
        if not gathered.operations:
            raise InvalidOperation("No operations to execute")
        return BulkWriteResult(bulk.run(self._runner, gathered.operations, ordered, session), True)

    # ---------------------------------------------------------------- removing

    def delete_one(
        self,
        filter: FilterArgument,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
    ) -> DeleteResult:
        fast = self._runner.fast or self._runner.look(session)
        if (
            fast is not None
            and filter
            and not (collation or hint or session)
            and (counts := fast.change_by_id(self._runner.session(None), filter, None)) is not None
        ):
            return DeleteResult({"n": counts[1], "ok": 1.0}, True)
        return self._delete(session, Delete(filter, let=let, hint=hint, collation=collation))

    @_statement
    def delete_many(
        self,
        filter: FilterArgument,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
    ) -> DeleteResult:
        return self._delete(session, Delete(filter, is_many=True, let=let, hint=hint, collation=collation))

    def _delete(self, session: Transaction | None, delete: Delete) -> DeleteResult:
        outcome = self._changed(session, delete)
        return DeleteResult({"n": 0 if outcome is None else outcome.removed, "ok": 1.0}, True)

    # ---------------------------------------------------------------- indexes

    def create_index(
        self, keys: Any, session: Transaction | None = None, comment: object = None, **options: Unpack[IndexOptions]
    ) -> str:
        """Creates an index and returns its name. Options: name, unique, sparse, partialFilterExpression,
        expireAfterSeconds, collation, hidden; of a text index also weights, default_language, language_override."""
        return self.create_indexes([IndexModel(keys, **options)], session)[0]

    @_statement
    def create_indexes(
        self,
        /,
        indexes: Sequence[IndexModel],
        session: Transaction | None = None,
        comment: object = None,
        **others: object,
    ) -> list[str]:
        """Creates indexes and returns their names. Writers need not wait for that. Raises DuplicateKeyError if
        documents have the same key of a unique index."""
        refuse_others("createIndexes", others)
        for index in indexes:
            if not isinstance(index, IndexModel):
                raise TypeError(f"{index!r} is not an instance of pymongo.operations.IndexModel")

        def work(core: Session, rows: RowTransaction, table: Table) -> list[str]:
            for index in indexes:
                now = document_table(core.engine, rows.catalog.table(table.id))
                if existing(now, index.document) is None:
                    Definitions(core, rows).create_index(table.id, definition(now, index.document))
            return [index.document["name"] for index in indexes]

        try:
            return self._runner.define(session, work, creates=True) or []
        except UniqueViolation as error:
            raise DuplicateKey(f"E11000 duplicate key error collection: {self.name}: {error}") from error

    @_statement
    def drop_index(
        self, /, index_or_name: IndexKeys, session: Transaction | None = None, comment: object = None, **others: object
    ) -> None:
        """Drops an index, given its name or keys. Raises OperationFailure if there is none."""
        refuse_others("dropIndexes", others)
        name = index_or_name if isinstance(index_or_name, str) else generated_name(sort_pairs(index_or_name))

        def work(core: Session, rows: RowTransaction, table: Table) -> bool:
            documents = document_table(core.engine, table)
            listed = [index for index in table.indexes if not is_search_index(index)]
            if name == "*":
                doomed = [index.name for index in listed if not (index.is_constraint or is_of_id(index, table))]
            else:
                doomed = [index.name for index in listed if documents.index_name(index) == name]
                if not doomed and not isinstance(index_or_name, str):
                    doomed = [
                        index.name
                        for index in listed
                        if label_of(index) and documents.index_keys(index) == sort_pairs(index_or_name)
                    ]
            if name == ID_INDEX:
                raise InvalidOptions("cannot drop _id index")
            if not doomed and name != "*":
                raise IndexNotFound(f"index not found with name [{name}]")
            for stored in doomed:
                Definitions(core, rows).drop_index(table.id, stored)
            return True

        if self._runner.define(session, work) is None:
            raise NamespaceNotFound(f"ns not found {self.full_name}")

    def drop_indexes(self, /, session: Transaction | None = None, comment: object = None, **others: object) -> None:
        """Drops all indexes except that of _id."""
        with suppress(NamespaceNotFound):
            self.drop_index("*", session, **others)

    def list_indexes(self, session: Transaction | None = None, comment: object = None) -> CommandCursor:
        with self._runner.read_tables(session) as rows:
            core = self._runner.session(session)
            table = table_in(core, rows, self.name)
            if table is None or not is_listed(core, rows.catalog, table):
                return CommandCursor([])
            return CommandCursor(described(document_table(core.engine, table)))

    def index_information(self, session: Transaction | None = None, comment: object = None) -> Document:
        """The indexes by name."""
        return {index.pop("name"): {**index, "key": list(index["key"].items())} for index in self.list_indexes(session)}

    # ---------------------------------------------------------------- search indexes

    def create_search_index(
        self,
        /,
        model: SearchIndexModel | Mapping[str, Any],
        session: Transaction | None = None,
        comment: object = None,
        **others: object,
    ) -> str:
        """Creates an index for $search or $vectorSearch, and returns its name when it is ready."""
        model = model if isinstance(model, SearchIndexModel) else SearchIndexModel(**model)
        return self.create_search_indexes([model], session, **others)[0]

    def create_search_indexes(
        self,
        /,
        models: Sequence[SearchIndexModel],
        session: Transaction | None = None,
        comment: object = None,
        **others: object,
    ) -> list[str]:
        for model in models:
            if not isinstance(model, SearchIndexModel):
                raise TypeError(f"{model!r} is not an instance of pymongo.operations.SearchIndexModel")
        command = {"createSearchIndexes": self.name, "indexes": [model.document for model in models], **others}
        answer = search_indexes.run_create(self._runner.session(session), command)
        return [index["name"] for index in answer["indexesCreated"]]

    def update_search_index(
        self,
        /,
        name: str,
        definition: Mapping[str, object],
        session: Transaction | None = None,
        comment: object = None,
        **others: object,
    ) -> None:
        """Gives a search index another definition. The old one serves searches until the new one is ready."""
        command = {"updateSearchIndex": self.name, "name": name, "definition": definition, **others}
        search_indexes.run_update(self._runner.session(session), command)

    def drop_search_index(
        self, /, name: str, session: Transaction | None = None, comment: object = None, **others: object
    ) -> None:
        with suppress(NamespaceNotFound):
            search_indexes.run_drop(
                self._runner.session(session), {"dropSearchIndex": self.name, "name": name, **others}
            )

    def list_search_indexes(
        self, /, name: str | None = None, session: Transaction | None = None, comment: object = None, **others: Any
    ) -> CommandCursor:
        return self.aggregate([{"$listSearchIndexes": {"name": name}}], session=session, **others)

    # ---------------------------------------------------------------- the collection itself

    def options(self, session: Transaction | None = None, comment: object = None) -> Document:
        """The options of create_collection()."""
        for description in self.database.list_collections(session, {"name": self.name}):
            return dict(description["options"])
        return {}

    @_statement
    def rename(
        self,
        new_name: str,
        session: Transaction | None = None,
        comment: object = None,
        *,
        dropTarget: bool = False,  # noqa: N803
    ) -> Document:
        """Renames the collection. Raises OperationFailure if it does not exist, or the name is taken."""
        check_name(new_name)

        def work(core: Session, rows: RowTransaction, table: Table) -> bool:
            if find_view(core, rows.catalog, new_name) is not None:
                raise NamespaceExists(f"a view already exists with that name: {new_name}")
            taken = table_in(core, rows, new_name)
            if taken is not None:
                if not dropTarget or taken is table:
                    raise NamespaceExists("target namespace exists")
                Definitions(core, rows).drop([taken.id])
            rename_table(core, rows, table, new_name)
            return True

        if self._runner.define(session, work) is None:
            raise NamespaceNotFound(f"Source collection {self.full_name} does not exist")
        return {"ok": 1.0}

    @_statement
    def drop(self, session: Transaction | None = None, comment: object = None, encrypted_fields: object = None) -> None:
        """Drops the collection or view; has no effect if it does not exist."""
        core = self._runner.session(session)

        def work(rows: RowTransaction) -> None:
            doomed = find_view(core, rows.catalog, self.name) or table_in(core, rows, self.name)
            if doomed is not None:
                Definitions(core, rows).drop([doomed.id])

        core.run_statement(work)


add_hints(Collection, COLLECTION)
