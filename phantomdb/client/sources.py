"""Where a method gets its connection, and how one coroutine becomes a method of both the blocking and the awaited API.

    async def get(connection, key): ...      an operation: what travels, and how
    class KeyValue(Api):
        get = method(KeySpace.get, get)      kv.get(key) waits, or gives a coroutine: its Source decides

The signature, the defaults and the docstring are those of the method of phantomdb.open(), its definition.

A Source is a thread's session (threads.py), a task's (awaited/tasks.py), a transaction, or one connection.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, ParamSpec, Protocol, TypeVar, cast, overload

from phantomdb.client.connection import Connection
from phantomdb.protocol.drivers import Arguments, Keywords, Steps
from phantomdb.query.support.signatures import Unbound, like, take_defaults

P = ParamSpec("P")
T = TypeVar("T")
Blocking_co = TypeVar("Blocking_co", covariant=True)
Awaited_co = TypeVar("Awaited_co", covariant=True)
Operation = Callable[..., Steps[Any]]


class Source:
    def apply(self, operation: Operation, arguments: Arguments, named: Keywords) -> Any:
        """Runs operation(connection, ...) in the connection's turn; returns as Driver.finish() does."""
        raise NotImplementedError

    def run(self, operation: Operation, /, *arguments: object, **named: object) -> Any:
        return self.apply(operation, arguments, named)

    def inherited(self) -> dict[str, str]:
        """Returns the role and settings for what the caller begins on another connection, such as a feed."""
        return {}

    @property
    def current(self) -> Connection | None:
        """The connection that has the caller's session, if there is one."""
        return None


class Only(Source):
    """The Source that is one connection."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection

    def apply(self, operation: Operation, arguments: Arguments, named: Keywords) -> Any:
        connection = self.connection
        return connection.driver.run(connection.turn, operation, connection, arguments, named)


class Api:
    """An object of the API."""

    _source: Source


class Awaited:
    """Marks an object of the API whose Source gives coroutines."""


class Method(Protocol[P, Blocking_co, Awaited_co]):
    """The type of a method that both APIs have, with its result in each."""

    @overload
    def __get__(self, instance: Awaited, owner: type) -> Callable[P, Awaited_co]: ...
    @overload
    def __get__(self, instance: object, owner: type) -> Callable[P, Blocking_co]: ...


def method(definition: Unbound[P, object], operation: Callable[..., Steps[T]]) -> Method[P, T, Steps[T]]:
    """The operation as a method of an Api, with the signature of its `definition`. A keyword that the operation lacks
    does not travel: giving it raises TypeError."""

    def call(self: Api, /, *arguments: object, **named: object) -> object:
        return self._source.apply(operation, arguments, named)

    take_defaults(operation, definition)
    if operation is not definition:
        call.__doc__ = operation.__doc__
    return cast("Method[P, T, Steps[T]]", like(definition)(call))
