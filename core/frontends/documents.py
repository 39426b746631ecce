"""What `db.collection()` gives, for type checkers. The core may not import the frontend that implements it.

frontends/document/collection.py has the docstrings; tests/test_public_types.py holds that the two agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Protocol, Self, TypedDict, Unpack

from bson import Timestamp
from pymongo.collation import Collation
from pymongo.operations import (
    IndexModel,
    SearchIndexModel,
)
from pymongo.results import BulkWriteResult, DeleteResult, InsertManyResult, InsertOneResult, UpdateResult

Document = dict[str, Any]
Filter = Mapping[str, object]
Pipeline = Sequence[Mapping[str, object]]
Projection = Mapping[str, object] | Sequence[str] | None
IndexKeys = str | Mapping[str, object] | Iterable[str | Sequence[object]]  # a field, a mapping, or fields and pairs
Sort = IndexKeys | None
Hint = IndexKeys | None  # the name of an index, or its keys
CollationArgument = Mapping[str, object] | Collation | None
UpdateArgument = Mapping[str, object] | Sequence[Any]  # or a pipeline, whose unlike stages mypy takes for objects
InTransaction = Any  # None, or a transaction of the same open() or connect()


class FindOneOptions(TypedDict, total=False):
    projection: Mapping[str, object] | Iterable[str] | None
    skip: int
    limit: int
    sort: Sort
    hint: Hint
    max_time_ms: int | None
    session: InTransaction
    let: Mapping[str, object] | None
    collation: CollationArgument
    comment: object
    batch_size: int
    allow_disk_use: bool | None
    allow_partial_results: bool
    no_cursor_timeout: bool


class FindOptions(FindOneOptions, total=False):
    filter: Filter | None
    cursor_type: int


class AggregateOptions(TypedDict, total=False):
    allowDiskUse: bool | None
    batchSize: int


class IndexOptions(TypedDict, total=False):
    name: str
    unique: bool
    sparse: bool
    partialFilterExpression: Filter
    expireAfterSeconds: float
    hidden: bool
    weights: Mapping[str, int]
    default_language: str
    language_override: str
    background: bool
    commitQuorum: int | str
    maxTimeMS: int


class Cursor(Protocol):
    def sort(self, key_or_list: IndexKeys, direction: object = None) -> Self: ...
    def skip(self, skip: int) -> Self: ...
    def limit(self, limit: int) -> Self: ...
    def hint(self, index: Hint) -> Self: ...
    def collation(self, collation: CollationArgument) -> Self: ...
    def max_time_ms(self, max_time_ms: int | None) -> Self: ...
    def max_await_time_ms(self, max_await_time_ms: int | None) -> Self: ...
    def batch_size(self, batch_size: int) -> Self: ...
    def comment(self, comment: object) -> Self: ...
    def allow_disk_use(self, allow_disk_use: bool) -> Self: ...
    def __iter__(self) -> Iterator[Document]: ...
    def __next__(self) -> Document: ...
    def next(self) -> Document: ...
    def explain(self) -> Document: ...
    def close(self) -> None: ...
    @property
    def alive(self) -> bool: ...
    def rewind(self) -> Self: ...
    def clone(self) -> Cursor: ...
    def to_list(self, length: int | None = None) -> list[Document]: ...
    def distinct(self, key: str) -> list[Any]: ...
    def __getitem__(self, index: int | slice) -> Any: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, *_: object) -> None: ...


class CommandCursor(Protocol):
    def __iter__(self) -> Iterator[Document]: ...
    def __next__(self) -> Document: ...
    def next(self) -> Document: ...
    def to_list(self, length: int | None = None) -> list[Document]: ...
    def explain(self) -> Document: ...
    def close(self) -> None: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, *_: object) -> None: ...


class ChangeStream(Protocol):
    @property
    def resume_token(self) -> Mapping[str, Any]: ...
    @property
    def alive(self) -> bool: ...
    def next(self) -> Document: ...
    def __next__(self) -> Document: ...
    def __iter__(self) -> Iterator[Document]: ...
    def try_next(self) -> Document | None: ...
    def close(self) -> None: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, *_: object) -> None: ...


class Collection(Protocol):
    name: str

    @property
    def database(self) -> Any: ...
    @property
    def full_name(self) -> str: ...
    def insert_one(
        self,
        document: Mapping[str, object],
        bypass_document_validation: bool | None = None,
        session: InTransaction = None,
        comment: object = None,
    ) -> InsertOneResult: ...
    def insert_many(
        self,
        documents: Iterable[Mapping[str, object]],
        ordered: bool = True,
        bypass_document_validation: bool | None = None,
        session: InTransaction = None,
        comment: object = None,
    ) -> InsertManyResult: ...
    def find(self, *arguments: object, **named: Unpack[FindOptions]) -> Cursor: ...
    def find_one(
        self, filter: object = None, *arguments: object, **named: Unpack[FindOneOptions]
    ) -> Document | None: ...
    def count_documents(
        self,
        filter: Filter,
        session: InTransaction = None,
        comment: object = None,
        *,
        skip: int = 0,
        limit: int = 0,
        hint: Hint = None,
        collation: CollationArgument = None,
        maxTimeMS: int | None = None,
    ) -> int: ...
    def estimated_document_count(self, comment: object = None, *, maxTimeMS: int | None = None) -> int: ...
    def distinct(
        self,
        key: str,
        filter: Filter | None = None,
        session: InTransaction = None,
        comment: object = None,
        hint: Hint = None,
        collation: CollationArgument = None,
    ) -> list[Any]: ...
    def aggregate(
        self,
        /,
        pipeline: Pipeline,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        hint: Hint = None,
        collation: CollationArgument = None,
        maxTimeMS: int | None = None,
        **others: Unpack[AggregateOptions],
    ) -> CommandCursor: ...
    def watch(
        self,
        pipeline: Pipeline | None = None,
        full_document: str | None = None,
        resume_after: Mapping[str, object] | None = None,
        max_await_time_ms: int | None = None,
        batch_size: int | None = None,
        collation: CollationArgument = None,
        start_at_operation_time: Timestamp | None = None,
        session: InTransaction = None,
        start_after: Mapping[str, object] | None = None,
        comment: object = None,
        full_document_before_change: str | None = None,
        show_expanded_events: bool | None = None,
    ) -> ChangeStream: ...
    def update_one(
        self,
        filter: Filter,
        update: UpdateArgument,
        upsert: bool = False,
        bypass_document_validation: bool | None = None,
        collation: CollationArgument = None,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        sort: Sort = None,
        comment: object = None,
    ) -> UpdateResult: ...
    def update_many(
        self,
        filter: Filter,
        update: UpdateArgument,
        upsert: bool = False,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        bypass_document_validation: bool | None = None,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
    ) -> UpdateResult: ...
    def replace_one(
        self,
        filter: Filter,
        replacement: Mapping[str, object],
        upsert: bool = False,
        bypass_document_validation: bool | None = None,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        sort: Sort = None,
        comment: object = None,
    ) -> UpdateResult: ...
    def find_one_and_update(
        self,
        filter: Filter,
        update: UpdateArgument,
        projection: Projection = None,
        sort: Sort = None,
        upsert: bool = False,
        return_document: bool = False,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        collation: CollationArgument = None,
    ) -> Document | None: ...
    def find_one_and_replace(
        self,
        filter: Filter,
        replacement: Mapping[str, object],
        projection: Projection = None,
        sort: Sort = None,
        upsert: bool = False,
        return_document: bool = False,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        collation: CollationArgument = None,
    ) -> Document | None: ...
    def find_one_and_delete(
        self,
        filter: Filter,
        projection: Projection = None,
        sort: Sort = None,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
        *,
        collation: CollationArgument = None,
    ) -> Document | None: ...
    def bulk_write(
        self,
        requests: Sequence[object],
        ordered: bool = True,
        bypass_document_validation: bool | None = None,
        session: InTransaction = None,
        comment: object = None,
        let: Mapping[str, object] | None = None,
    ) -> BulkWriteResult: ...
    def delete_one(
        self,
        filter: Filter,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
    ) -> DeleteResult: ...
    def delete_many(
        self,
        filter: Filter,
        collation: CollationArgument = None,
        hint: Hint = None,
        session: InTransaction = None,
        let: Mapping[str, object] | None = None,
        comment: object = None,
    ) -> DeleteResult: ...
    def create_index(
        self, keys: IndexKeys, session: InTransaction = None, comment: object = None, **options: Unpack[IndexOptions]
    ) -> str: ...
    def create_indexes(
        self, /, indexes: Sequence[IndexModel], session: InTransaction = None, comment: object = None, **others: object
    ) -> list[str]: ...
    def drop_index(
        self, /, index_or_name: IndexKeys, session: InTransaction = None, comment: object = None, **others: object
    ) -> None: ...
    def drop_indexes(self, /, session: InTransaction = None, comment: object = None, **others: object) -> None: ...
    def list_indexes(self, session: InTransaction = None, comment: object = None) -> CommandCursor: ...
    def index_information(self, session: InTransaction = None, comment: object = None) -> Document: ...
    def create_search_index(
        self,
        /,
        model: SearchIndexModel | Mapping[str, object],
        session: InTransaction = None,
        comment: object = None,
        **others: object,
    ) -> str: ...
    def create_search_indexes(
        self,
        /,
        models: Sequence[SearchIndexModel],
        session: InTransaction = None,
        comment: object = None,
        **others: object,
    ) -> list[str]: ...
    def update_search_index(
        self,
        /,
        name: str,
        definition: Mapping[str, object],
        session: InTransaction = None,
        comment: object = None,
        **others: object,
    ) -> None: ...
    def drop_search_index(
        self, /, name: str, session: InTransaction = None, comment: object = None, **others: object
    ) -> None: ...
    def list_search_indexes(
        self, /, name: str | None = None, session: InTransaction = None, comment: object = None, **others: object
    ) -> CommandCursor: ...
    def options(self, session: InTransaction = None, comment: object = None) -> Document: ...
    def rename(
        self, new_name: str, session: InTransaction = None, comment: object = None, *, dropTarget: bool = False
    ) -> Document: ...
    def drop(self, session: InTransaction = None, comment: object = None, encrypted_fields: object = None) -> None: ...
