"""Results that come in pages. Dropping one before its end frees it on the server."""
from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from phantomdb.client.connection import ServerConnection


def items_of(connection: ServerConnection, answer: list[Any]) -> Iterator[Any]:
    """The items of an answer and of its further pages."""
    _, page, number = answer
    if number is None:
        yield from page
        return
    rest = _Rest(connection, number)
    while page:
        yield from page
        page = rest.page()


class _Rest:
    """The pages that are still on the server."""

    def __init__(self, connection: ServerConnection, number: int) -> None:
        self._connection, self._number = connection, number
        self._is_over = False

    def page(self) -> list[Any]:
        """The next page; empty at the end."""
        _, page, is_more = self._connection.call("next", self._number)
        self._is_over = not is_more
        items: list[Any] = page
        return items

    def __del__(self) -> None:
        if not self._is_over:
            self._connection.forgotten.append(self._number)  # this thread may be in the middle of a call
