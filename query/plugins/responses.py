"""GraphQL's responses as programs get them, and the failed mutations of a transaction.

GraphQL reports a failure in the response and raises nothing. A program that looks at the response may go on with its
transaction. One that does not has missed the failure, so its commit raises it instead of storing the rest of the work.
"""

from __future__ import annotations

from typing import Any, Protocol, Self

from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import GraphqlFailed


class GraphqlResponse(Protocol):
    """A GraphQL response. `json` is all of it as UTF-8; the other attributes are its decoded parts."""

    @property
    def json(self) -> bytes: ...
    @property
    def data(self) -> Any: ...
    @property
    def errors(self) -> list[Any] | None: ...
    @property
    def extensions(self) -> dict[str, Any] | None: ...

    def raise_for_errors(self) -> Self:
        """Returns the response if it has no errors. Otherwise raises GraphqlFailed, or RetryableConflict after a
        conflict, so that run() starts again."""


def watched(text: str, response: GraphqlResponse, unread: list[GraphqlResponse]) -> GraphqlResponse:
    """The response for a program that has a transaction open. That of a failed mutation is in `unread` until the
    program looks at it."""
    if not response.errors or "mutation" not in (text or "") or response.data is not None:
        return response
    unread.append(response)
    return _Watched(response, unread)  # type: ignore[return-value]


def unread_error(unread: list[GraphqlResponse]) -> PhantomError:
    """The exception that the commit raises instead of committing."""
    error = GraphqlFailed.of(unread[0].errors or [])
    error.add_note("A mutation has failed, and the program has not read its `errors`: the transaction is rolled back.")
    return error


class _Watched:
    """Stands for a response, and notes the first look at it."""

    def __init__(self, response: GraphqlResponse, unread: list[GraphqlResponse]) -> None:
        self._response, self._unread = response, unread

    def __getattr__(self, name: str) -> object:
        if name.startswith("_"):
            raise AttributeError(name)
        if self._response in self._unread:
            self._unread.remove(self._response)
        return getattr(self._response, name)

    def __repr__(self) -> str:
        return repr(self._response)
