"""In a cluster with sharded tables, statements and transactions go straight to the node that leads their rows' group.

    "route" --> which parameters are hashed, and the node of each hash slot
    parameters --> key --> MurmurHash3 --> hash slot --> a connection of that node's pool
    a tenant that only a policy names: "route" tells the hash slot itself, which holds for the session's settings

    a statement on its own      runs on the borrowed connection, which reports the values that it takes of sequences
    a transaction               at its first statement it begins again on that socket, and the session stays there

Only a session that holds nothing is served so. Any node gives the same answer, so what is known here may be outdated.
"""

from __future__ import annotations

import math
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Protocol, TypeVar

from msgspec.structs import replace

from phantomdb.client import pages
from phantomdb.client.connection import Beginning, Connection
from phantomdb.client.states import BEGUN, BLOCK, NONE
from phantomdb.core.errors import OwnSessionNeeded, PhantomError
from phantomdb.protocol.answers import Done, Rows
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
Values = Sequence[Any] | Mapping[str, Any]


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

    def __init__(self, hash_slot: Callable[[Values], int] | None, lasts_s: float) -> None:
        self.hash_slot, self.lasts_s, self.until_s = hash_slot, lasts_s, time.monotonic() + lasts_s


_BY_SETTINGS = _Route(None, math.inf)  # of a text whose routes are kept for each session's settings


class Routes:
    """The routes of one pool, whose threads or tasks share them without a lock. `new_pool` makes a pool for another
    target."""

    def __init__(self, target: Target, new_pool: Callable[[Target, Routes], Pool]) -> None:
        self._target, self._new_pool = target, new_pool
        self.are_used = False  # a server has said that tables are sharded
        self.pools: dict[str, Pool] = {}  # by the address of their node
        self._leaders: Sequence[str | None] = ()  # by hash slot; empty: they are to be asked for
        self._routes: dict[int, _Route] = {}  # by hash, since a text may have megabytes; a collision costs only time
        self._avoided_until: dict[str, float] = {}

    def renew(self) -> None:
        """A server has said that groups or their leaders have changed."""
        self.are_used, self._leaders = self._target.options.get("read") != "nearest", ()

    async def run(
        self,
        operation: Callable[..., Awaitable[T]],
        home: Connection,
        subject: Subject,
        values: Values,
        *arguments: Any,
    ) -> T:
        """Runs the operation on the connection that is best for these values: `home`, unless another is known."""
        session = home.session
        beginning, is_alone = home.take_beginning(), session.transaction is NONE
        if (is_alone or beginning) and not (session.holds_state or session.is_lost or home.has_unanswered):
            address = await self._node_for(home, subject, values)
            if is_alone and address == home.address and session.taken_values is None:  # else a call must bring them
                address = None
            if address is not None and is_alone:
                return await self._run_alone(operation, home, address, arguments)
            if beginning and address is not None and address != home.address and not home.results:
                await self._move_transaction(home, address, beginning)
        return await operation(home, *arguments)

    # ---------------------------------------------------------------- statements on their own

    async def _run_alone(
        self, operation: Callable[..., Awaitable[T]], home: Connection, address: str, arguments: Sequence[object]
    ) -> T:
        if (connection := await self._borrow(address, home)) is not None:
            home.delegate = connection
            try:
                return await operation(connection, *arguments)
            except OwnSessionNeeded:  # it has called currval(), and has had no effect
                pass
            finally:
                home.delegate, home.notices = None, connection.notices
                await self._end_alone(home, connection, address)
        return await operation(home, *arguments)

    async def _end_alone(self, home: Connection, connection: Connection, address: str) -> None:
        """Passes on to `home` what a statement has left in a borrowed session."""
        session = connection.session
        if session.taken_values is not None:
            home.session.taken_values, session.taken_values = (
                (home.session.taken_values or {}) | session.taken_values,
                None,
            )
        if connection.address != address:  # it has gone on at another node, or is lost
            self._avoid(address)
        try:
            if (session.holds_state or session.settings != home.session.settings) and not connection.has_unanswered:
                await pages.fetch_unread(connection)
                await pages.fetch_unread(home)
                await self._exchange(home, connection)
        finally:
            self._give_back(connection)

    @staticmethod
    async def _exchange(home: Connection, connection: Connection) -> None:
        """Gives `home` the session of `connection`, with all values of sequences. Its old one may be borrowed then."""
        try:
            taken = dict(Done.value_of(await home.call("lend", home.session.settings, home.session.isolation)))
        except PhantomError:  # its values are lost, as after any loss of its server
            taken = {}
            home.give_up()
        home.session.end_transaction()
        home.session.report(0)
        home.is_borrowed, connection.is_borrowed, connection.session.taken_values = True, False, taken
        home.exchange(connection)

    # ---------------------------------------------------------------- transactions

    async def _move_transaction(self, home: Connection, address: str, beginning: Beginning) -> None:
        """Begins the transaction of `home` anew at another node, by the call that has begun it."""
        if (connection := await self._borrow(address, home)) is None:
            return
        kind = home.session.transaction
        try:
            await (self._move_begun if kind is BEGUN else self._move_block)(home, connection, beginning)
        except BaseException:  # the program's next statement must not run outside of its transaction
            connection.close()
            home.session.transaction = kind
            home.give_up()
            raise

    async def _move_block(self, home: Connection, connection: Connection, beginning: Beginning) -> None:
        with suppress(PhantomError):  # as from a node that has too many transactions
            connection.learn(Rows.of(await connection.call(*beginning)))
        if connection.session.transaction is BLOCK and home.session.transaction is BLOCK:
            await self._exchange(home, connection)
            self._give_back(connection)
        else:
            connection.close()

    async def _move_begun(self, home: Connection, connection: Connection, beginning: Beginning) -> None:
        has_turn = beginning[2] is not None  # see turns.py: it would wait for itself
        if has_turn:
            await home.call("rollback")
            home.session.end_transaction()
        try:
            snapshot = Done.value_of(await connection.call(*beginning))
        except PhantomError:
            self._give_back(connection)
            if not has_turn:
                return
            snapshot = Done.value_of(await home.call(*beginning))
        else:
            if not has_turn:
                await home.call("rollback")
                home.session.end_transaction()
            await self._exchange(home, connection)
            self._give_back(connection)
        home.session.transaction, home.snapshot_timestamp = BEGUN, snapshot

    # ---------------------------------------------------------------- routes

    async def _node_for(self, home: Connection, subject: Subject, values: Values) -> str | None:
        """Returns the address of the best node for these values, or None if there is none."""
        if not home.is_open:
            return None
        route, leaders, now_s = self._routes.get(hash(subject)), self._leaders, time.monotonic()
        if route is None and isinstance(subject, str):  # many texts never come again
            self._note(hash(subject), _Route(None, 0.0))
            return None
        if route is _BY_SETTINGS:
            route = self._routes.get(_with_settings(subject, home))
        if route is None or now_s >= route.until_s or (route.hash_slot is not None and not leaders):
            route, leaders = await self._ask(home, subject, values, route)
        if route.hash_slot is None or not leaders:
            return None
        try:
            address = leaders[route.hash_slot(values)]
        except (TypeError, ValueError, LookupError, OverflowError):  # the server converts it, or says what is wrong
            return None
        return None if self._avoided_until.get(address or "", 0) > now_s else address

    async def _ask(
        self, home: Connection, subject: Subject, values: Values, before: _Route | None
    ) -> tuple[_Route, Sequence[str | None]]:
        call = ("route", subject, values, True) if isinstance(subject, str) else ("collection_route", *subject)
        columns, leaders, named = None, self._leaders, []
        with suppress(NotSendable):
            columns, leaders, *named = Done.value_of(await home.call(*call, True))
        lasts_s = FRESH_S if all(leaders) else ELECTION_S
        if columns is not None:
            route = _Route(hash_slot_function(columns), lasts_s)
        elif named and (hash_slot := named[0]) is not None:
            route = _Route(lambda _values: hash_slot, lasts_s)
            self._note(hash(subject), _BY_SETTINGS)
        else:  # a function has a route once it has run
            route = _Route(None, FIRST_S if before is None else min(max(2 * before.lasts_s, FIRST_S), FRESH_S))
        is_by_settings = columns is None and self._routes.get(hash(subject)) is _BY_SETTINGS
        self._note(_with_settings(subject, home) if is_by_settings else hash(subject), route)
        self._leaders = leaders
        return route, leaders

    def _note(self, key: int, route: _Route) -> None:
        if len(self._routes) >= ROUTES_MAX:
            self._routes.clear()
        self._routes[key] = route

    # ---------------------------------------------------------------- connections

    async def _borrow(self, address: str, home: Connection) -> Connection | None:
        """Returns a connection to that node with the settings of `home`, or None if there is none to be had."""
        pool, connection, wanted = self._pool_of(address), None, home.session
        try:
            connection = pool.take_idle() or await pool.take()
            session = connection.session
            if (session.settings, session.isolation) != (wanted.settings, wanted.isolation):
                await connection.call("lend", wanted.settings, wanted.isolation)
                session.settings, session.isolation = wanted.settings, wanted.isolation
            return connection
        except PhantomError:  # as from a node that has too many connections
            pass
        except BaseException:
            if connection is not None:
                connection.close()
            raise
        if connection is not None:
            connection.close()
        self._avoid(address)
        return None

    def _give_back(self, connection: Connection) -> None:
        if connection.address is not None and connection.is_open:
            self._pool_of(connection.address).give_back(connection)
        elif not connection.results:
            connection.close()

    def _pool_of(self, address: str) -> Pool:
        if (pool := self.pools.get(address)) is None:
            target, in_order = self._target, self._target.servers.in_order()
            servers = Servers(
                [
                    Server(host_of(address), in_order[0].key),
                    *(server for server in in_order if server.address != host_of(address)),
                ]
            )
            pool = self.pools.setdefault(address, self._new_pool(replace(target, servers=servers), self))
        return pool

    def _avoid(self, address: str) -> None:
        self._avoided_until[address], self._leaders = time.monotonic() + AVOIDED_S, ()
        self.pools[address].target.servers.go_to(address)


def _with_settings(subject: Subject, home: Connection) -> int:
    return hash((subject, frozenset(home.session.settings.items())))


def hash_slot_function(columns: Sequence[Sequence[Any]]) -> Callable[[Any], int]:
    """`columns` are those of the answer to "route": the index or name of a parameter, and its kind."""
    from mmh3 import hash64

    from phantomdb.core._ext.codec import KeyCodec

    encode, keys = KeyCodec([(kind, False, False) for _, kind in columns]).encode, [key for key, _ in columns]
    return lambda values: hash64(encode([values[key] for key in keys]), signed=False)[0] >> 64 - TREE_BITS
