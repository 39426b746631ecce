"""The types of the arguments of a collection's methods, which collection.py defines."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Protocol, TypedDict

from pymongo.collation import Collation

Filter = Mapping[str, object]
Projection = Mapping[str, object] | Sequence[str] | None
IndexKeys = str | Mapping[str, object] | Iterable[str | Sequence[object]]  # a field, a mapping, or fields and pairs
Sort = IndexKeys | None
Hint = IndexKeys | None  # the name of an index, or its keys
CollationArgument = Mapping[str, object] | Collation | None
UpdateArgument = Mapping[str, object] | Sequence[Any]  # or a pipeline, whose unlike stages mypy takes for objects


class Transaction(Protocol):
    """The argument `session`: a transaction of the same open() or connect()."""

    def frontend(self, name: str) -> Any: ...
    def rollback(self) -> object: ...


class FindOneOptions(TypedDict, total=False):
    projection: Mapping[str, object] | Iterable[str] | None
    skip: int
    limit: int
    sort: Sort
    hint: Hint
    max_time_ms: int | None
    session: Transaction | None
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


class CollectionHandle:
    """A value object: a collection's name in a database, of this process or another. The collection need not exist."""

    database: Any
    name: str

    @property
    def full_name(self) -> str:
        return f"{self.database.name}.{self.name}"

    def __repr__(self) -> str:
        return f"<phantomdb collection {self.name!r}>"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, CollectionHandle) and (self.database, self.name) == (other.database, other.name)

    def __hash__(self) -> int:
        return hash(self.name)

    def __bool__(self) -> bool:
        raise NotImplementedError("a collection has no truth value; compare with None instead")
