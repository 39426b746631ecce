"""In a cluster with sharded tables, a statement about one row goes straight to the node that leads the row's group.

    "route" --> which parameters are hashed, and the node of each hash slot
    parameters --> key --> MurmurHash3 --> hash slot --> a connection of that node's pool

Only a session that holds nothing is served so, and only with statements that leave nothing in it. Any node gives the
same answer, so what is known here may be outdated.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Protocol, TypeVar

from phantomdb.client.connection import Connection
from phantomdb.core.errors import PhantomError
from phantomdb.protocol.answers import Done
from phantomdb.protocol.errors import NotSendable
from phantomdb.protocol.servers import Server, Servers, Target, host_of

T = TypeVar("T")
TREE_BITS = 5
FRESH_S = 10.0  # of a route; the table may have been altered, or have become another
FIRST_S = 0.05  # of the answer that there is none; it doubles each time
ELECTION_S = 0.5  # of a route while some group has no leader
AVOIDED_S = 10.0  # for a node that could not be reached
ROUTES_MAX = 1000

Subject = str | tuple[str]  # the text of a statement, or the name of a collection


class Pool(Protocol):
    """The connections to one node: pool.py."""

    target: Target

    def take_idle(self) -> Connection | None: ...
    async def take(self) -> Connection: ...
    def give_back(self, connection: Connection) -> None: ...
    def connections(self) -> list[Connection]: ...


class _Route:
    """`hash_slot` is None if the subject has no route."""

    __slots__ = ("hash_slot", "lasts_s", "until_s")

    def __init__(self, hash_slot: Callable[[Sequence[Any]], int] | None, lasts_s: float) -> None:
        self.hash_slot, self.lasts_s, self.until_s = hash_slot, lasts_s, time.monotonic() + lasts_s


class Routes:
    """The routes of one pool, whose threads or tasks share them without a lock. `new_pool` makes a pool for another
    target."""

    def __init__(self, target: Target, new_pool: Callable[[Target, Routes], Pool]) -> None:
        self._target, self._new_pool = target, new_pool
        self.are_used = False  # a server has said that tables are sharded
        self.pools: dict[str, Pool] = {}  # by the address of their node
        self._leaders: Sequence[str | None] = ()  # by hash slot; empty: they are to be asked for
        self._routes: dict[Subject, _Route] = {}
        self._avoided_until: dict[str, float] = {}

    def renew(self) -> None:
        """A server has said that groups or their leaders have changed."""
        self.are_used, self._leaders = self._target.options.get("read") != "nearest", ()

    async def run(
        self,
        operation: Callable[..., Awaitable[T]],
        home: Connection,
        subject: Subject,
        values: Sequence[Any],
        *arguments: Any,
    ) -> T:
        """Runs the operation on the connection that is best for these values: `home`, unless another is known."""
        address = await self._node_for(home, subject, values)
        if address is None:
            return await operation(home, *arguments)
        pool = self._pool_of(address)
        try:
            connection = pool.take_idle() or await pool.take()
        except PhantomError:  # as from a node that has too many connections
            self._avoid(address)
            return await operation(home, *arguments)
        home.delegate = connection
        try:
            return await operation(connection, *arguments)
        finally:
            home.delegate, home.notices = None, connection.notices
            if connection.address == address:
                pool.give_back(connection)
            else:  # it has gone on at another node, or is lost
                self._avoid(address)
                if not connection.results:
                    connection.close()

    async def _node_for(self, home: Connection, subject: Subject, values: Sequence[object]) -> str | None:
        """Returns the address of the best node for these values; None if no node is better than that of `home`."""
        if not (home.session.is_plain and home.is_open) or home.has_unanswered:
            return None
        route, leaders, now_s = self._routes.get(subject), self._leaders, time.monotonic()
        if route is None or now_s > route.until_s or (route.hash_slot is not None and not leaders):
            if isinstance(subject, str) and subject not in home.statements:
                return None  # a server has the route once it has run the text
            route, leaders = await self._ask(home, subject, values, route)
        if route.hash_slot is None or not leaders:
            return None
        try:
            address = leaders[route.hash_slot(values)]
        except (TypeError, ValueError, LookupError, OverflowError):  # the server converts it, or says what is wrong
            return None
        return None if address in (None, home.address) or self._avoided_until.get(address or "", 0) > now_s else address

    async def _ask(
        self, home: Connection, subject: Subject, values: Sequence[object], before: _Route | None
    ) -> tuple[_Route, Sequence[str | None]]:
        call = ("route", subject, values) if isinstance(subject, str) else ("collection_route", *subject)
        try:
            columns, leaders = Done.value_of(await home.call(*call))
        except NotSendable:
            columns, leaders = None, self._leaders
        if columns is None:  # a statement may need a few runs to become fast
            route = _Route(None, FIRST_S if before is None else min(2 * before.lasts_s, FRESH_S))
        else:
            route = _Route(hash_slot_function(columns), FRESH_S if all(leaders) else ELECTION_S)
        if len(self._routes) >= ROUTES_MAX:
            self._routes.clear()
        self._routes[subject], self._leaders = route, leaders
        return route, leaders

    def _pool_of(self, address: str) -> Pool:
        if (pool := self.pools.get(address)) is None:
            target, in_order = self._target, self._target.servers.in_order()
            servers = Servers(
                [
                    Server(host_of(address), in_order[0].key),
                    *(server for server in in_order if server.address != host_of(address)),
                ]
            )
            pool = self.pools.setdefault(
                address, self._new_pool(Target(servers, target.name, target.key, target.database), self)
            )
        return pool

    def _avoid(self, address: str) -> None:
        self._avoided_until[address], self._leaders = time.monotonic() + AVOIDED_S, ()
        self.pools[address].target.servers.go_to(address)


def hash_slot_function(columns: Sequence[Sequence[int]]) -> Callable[[Sequence[Any]], int]:
    from mmh3 import hash64

    from phantomdb.core._ext.values.key_tuple import KeyCodec

    encode, indexes = KeyCodec([(kind, False, False) for _, kind in columns]).encode, [index for index, _ in columns]
    return lambda values: hash64(encode([values[index] for index in indexes]), signed=False)[0] >> 64 - TREE_BITS
