"""Connections of phantomdb.dbapi to a database that several programs use."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NoReturn, cast

from phantomdb.client.pool import Pool
from phantomdb.client.servers import target_of
from phantomdb.client.session import RemoteSession
from phantomdb.dbapi.connection import Connection
from phantomdb.dbapi.errors import TRANSLATED, NotSupportedError, translated
from phantomdb.protocol.drivers import BLOCKING, Driver

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import Isolation


class SharedConnection(Connection):
    """Made by phantomdb.dbapi.connect() with the address of a server, or with shared=True."""

    def __init__(
        self,
        target: str | os.PathLike[str],
        autocommit: bool,
        isolation: Isolation,
        name: str | None,
        driver: Driver | None = None,
    ) -> None:
        self._database = None
        try:
            pool = Pool(target_of(target, database=name), driver or BLOCKING)
            self._remote = session = RemoteSession(pool, isolation)
        except TRANSLATED as error:
            raise translated(error) from error
        self._session = self._sql = self._database = cast("Any", session)
        self._autocommit = autocommit

    @property
    def database(self) -> NoReturn:
        """Raises NotSupportedError: the database is open in another process."""
        raise NotSupportedError("the database is open in another process: phantomdb.connect() reaches it")

    @property
    def closed(self) -> bool:
        """Whether the connection is closed, or was lost."""
        return self._database is None or not self._remote.is_open

    def _register(self, name: str, *_: object) -> NoReturn:
        raise NotSupportedError("the database is open in another process, and code is never sent there")

    def _read(self, function: Callable[..., object]) -> NoReturn:
        """Raises NotSupportedError, like `database`."""
        raise NotSupportedError("the catalog is in another process: ask information_schema")

    def _hang_up(self) -> None:
        """Like close(), without any waiting."""
        self._database = None
        self._remote.hang_up()

    def close(self) -> None:
        """Rolls back what is open. Closing twice is fine."""
        if self._is_collected and not self._remote._pool.driver.blocks:  # a finalizer cannot await
            self._hang_up()
        elif self._database is not None:
            self._database = None
            self._session.close()
