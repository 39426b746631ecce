"""Where a method gets its connection, and how one coroutine becomes a method of both the blocking and the awaited API.

    async def get(connection, key): ...         an operation, written once
    class KeyValue(Api):  get = method(get)     kv.get(key) waits, or gives a coroutine: its Source decides

A Source is a thread's session (threads.py), a task's (awaited/tasks.py), a transaction, or one connection.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, cast, overload

from phantomdb.client.connection import Connection
from phantomdb.protocol.drivers import Arguments, Keywords, Steps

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


def method(operation: Callable[Concatenate[Connection, P], Steps[T]]) -> Method[P, T, Steps[T]]:
    """The operation as a method of an Api."""

    @functools.wraps(operation)
    def call(self: Api, /, *arguments: object, **named: object) -> Any:
        return self._source.apply(operation, arguments, named)

    return cast("Method[P, T, Steps[T]]", call)
