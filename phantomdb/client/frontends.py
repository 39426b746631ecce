"""The proxy of a frontend that is installed at the server: each of its methods is the call "frontend"."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from phantomdb.client import statements
from phantomdb.client.connection import Connection
from phantomdb.client.maintenance import EmbeddedOnly
from phantomdb.client.sources import Source
from phantomdb.protocol.answers import VALUE_TAG, Rows
from phantomdb.protocol.errors import NotSendable
from phantomdb.query.errors import FeatureNotSupported

_OWN = {
    "sql": "sql()",
    "postgres": "sql()",
    "graphql": "graphql() and subscribe()",
    "document": "documents and collection()",
}


class RemoteFrontend:
    """Its methods wait, or give coroutines, as those of its database do."""

    def __init__(self, source: Source, name: str) -> None:
        if name in _OWN:
            raise EmbeddedOnly(f"this frontend is for the process that has the database open; here, use {_OWN[name]}")
        self._source, self._name = source, name

    def __getattr__(self, method: str) -> Callable[..., object]:
        if method.startswith("_"):
            raise AttributeError(method)
        return partial(self._run, method)

    def __call__(self, /, *arguments: object, **named: object) -> object:
        return self._run("__call__", *arguments, **named)

    def _run(self, method: str, /, *arguments: object, **named: object) -> object:
        return self._source.run(_call, self._name, method, arguments, named)


async def _call(connection: Connection, *call: object) -> object:
    try:
        answer = Rows.of(await connection.call("frontend", *call))
    except NotSendable as error:
        raise FeatureNotSupported(str(error)) from None
    if answer.tag != VALUE_TAG:
        return await statements.whole_result(connection, answer)
    connection.learn(answer)
    assert isinstance(answer.rows, list)
    return answer.rows[0][0]
