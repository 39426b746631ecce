"""Compares what two functions do."""

from __future__ import annotations

from collections.abc import Callable

from phantomdb.query.errors import QueryError


def outcome(function: Callable[..., object], *arguments: object) -> str:
    """The result with its class and all its digits, or the error with its message."""
    try:
        return repr(function(*arguments))
    except QueryError as error:
        return f"{type(error).__name__}: {error}"


def assert_same(kernel: Callable[..., object], oracle: Callable[..., object], *arguments: object) -> None:
    assert outcome(kernel, *arguments) == outcome(oracle, *arguments), (oracle, arguments)
