"""The interface that open() and connect() have in common, for annotations: code that is written against it runs at
every size. Database documents the methods, and docs/guides/clients.md the few things that differ.

    Queries --> AnyTransaction
            --> AnySession --> AnyDatabase
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, Self, TypeVar, Unpack, overload, runtime_checkable

if TYPE_CHECKING:
    import os
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
    from contextlib import AbstractContextManager
    from types import TracebackType
    from typing import Any

    from phantomdb.core.consumers.batches import ConsumerBatch
    from phantomdb.core.database import Database
    from phantomdb.core.files.arguments import DialectArguments
    from phantomdb.core.frontends.responses import GraphqlResponse
    from phantomdb.core.notifications.messages import Notification
    from phantomdb.core.options.arguments import OptionArguments
    from phantomdb.core.query.live.queries import LiveUpdate
    from phantomdb.core.query.result import Result
    from phantomdb.core.roles import AnyRole
    from phantomdb.core.storage.feed import Batch
    from phantomdb.core.storage.timestamps import AsOf
    from phantomdb.core.storage.transactions import Isolation
    from phantomdb.core.tables.changes import RowBatch
    from phantomdb.frontends.document.collection import Collection

    Parameters = Sequence[object] | Mapping[str, object]
    Path = str | os.PathLike[str]

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


class Block(Protocol):
    """What a `with` block ends."""

    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None, /
    ) -> None: ...


class Feed(Block, Protocol[T_co]):
    """A subscription."""

    @property
    def is_closed(self) -> bool: ...
    def next(self, timeout_s: float | None = None) -> T_co | None: ...
    def close(self) -> None: ...
    def __iter__(self) -> Iterator[T_co]: ...
    def __next__(self) -> T_co: ...


class KeyReader(Protocol):
    def get(self, key: bytes) -> bytes | None: ...
    def multi_get(self, keys: Iterable[bytes]) -> list[bytes | None]: ...
    def scan(
        self, start: bytes | None = None, stop: bytes | None = None, reverse: bool = False, limit: int | None = None
    ) -> Iterable[tuple[bytes, bytes]]: ...


class Keys(KeyReader, Protocol):
    def put(self, key: bytes, value: bytes) -> None: ...
    def delete(self, key: bytes) -> None: ...
    def write(self, pairs: Iterable[tuple[bytes, bytes | None]] | Mapping[bytes, bytes | None]) -> None: ...
    def delete_range(self, start: bytes | None = None, stop: bytes | None = None) -> None: ...


class TransactionKeys(Keys, Protocol):
    def get_for_update(self, key: bytes, *, timeout_s: float = ...) -> bytes | None: ...


class KeySnapshot(KeyReader, Block, Protocol):
    @property
    def timestamp(self) -> int: ...
    def close(self) -> None: ...


class DatabaseKeys(Keys, Protocol):
    def snapshot(self, as_of: AsOf = None) -> KeySnapshot: ...


class Queries(Block, Protocol):
    """The languages."""

    def sql(self, text: str, parameters: Parameters = ()) -> Result: ...
    def executemany(self, text: str, rows: Iterable[Parameters]) -> Result: ...
    def graphql(
        self, text: str, variables: Mapping[str, object] | None = None, operation_name: str | None = None
    ) -> GraphqlResponse: ...
    def collection(self, name: str) -> Collection: ...
    def __getitem__(self, name: str, /) -> Collection: ...
    @property
    def documents(self) -> Any: ...


@runtime_checkable
class AnyTransaction(Queries, Protocol):
    """A transaction of any database or session."""

    def savepoint(self) -> AbstractContextManager[None]: ...
    def commit(self) -> int: ...
    def rollback(self) -> None: ...
    @property
    def is_open(self) -> bool: ...

    if TYPE_CHECKING:  # isinstance() reads each member, and these may raise or have effects

        @property
        def kv(self) -> TransactionKeys: ...
        @property
        def isolation(self) -> Isolation: ...
        @property
        def snapshot_timestamp(self) -> int: ...
        @property
        def commit_timestamp(self) -> int | None: ...


@runtime_checkable
class AnySession(Queries, Protocol):
    """A session, or a database: all that a program does with a role."""

    @property
    def name(self) -> str: ...
    @property
    def kv(self) -> Keys: ...
    def transaction(self, *, isolation: Isolation = "serializable") -> AnyTransaction: ...
    def run(
        self, function: Callable[[AnyTransaction], T], *, isolation: Isolation = "serializable", timeout_s: float = ...
    ) -> T: ...
    def load(
        self,
        table: str,
        data: object,
        columns: Sequence[str] | None = None,
        *,
        schema: str | None = None,
        create: bool = False,
        **dialect: Unpack[DialectArguments],
    ) -> int: ...
    def create_collection(self, name: str, **options: object) -> Collection: ...
    def list_collection_names(self) -> list[str]: ...
    def live(self, text: str, parameters: Parameters = ()) -> Feed[LiveUpdate]: ...
    def subscribe(
        self, text: str, variables: Mapping[str, object] | None = None, operation_name: str | None = None
    ) -> Feed[GraphqlResponse]: ...
    @overload
    def changes(
        self, tables: Iterable[str] | None = None, since: int | None = None, *, timeout_s: float | None = None
    ) -> Feed[RowBatch]: ...
    @overload
    def changes(
        self,
        tables: Iterable[str] | None = None,
        since: int | None = None,
        *,
        timeout_s: float | None = None,
        consumer: str,
    ) -> Feed[ConsumerBatch[Result]]: ...
    def listen(self, *channels: str, timeout_s: float | None = None) -> Feed[Notification]: ...
    def watch(self, from_ts: int | None = None, *, timeout_s: float | None = None) -> Iterator[Batch]: ...
    def close(self) -> None: ...


@runtime_checkable
class AnyDatabase(AnySession, Protocol):
    """What open() or connect() gives."""

    @property
    def path(self) -> str: ...
    @property
    def kv(self) -> DatabaseKeys: ...
    def session(
        self, name: str | None = None, *, role: AnyRole = ..., claims: Mapping[str, object] | str | None = None
    ) -> AnySession: ...
    def copy(self, path: Path = ..., *, as_of: AsOf = None, **options: Unpack[OptionArguments]) -> Database: ...
    def checkpoint(self, path: Path, since: Path | None = None, as_of: AsOf = None, link: bool = False) -> None: ...
    def stats(self) -> dict[str, Any]: ...
    def sync(self) -> None: ...
    def flush(self) -> None: ...
    def compact(self) -> None: ...
    def verify(self) -> dict[str, int]: ...

    if TYPE_CHECKING:  # isinstance() reads each member, and this asks the server

        @property
        def timestamp(self) -> int: ...
