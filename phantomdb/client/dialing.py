"""Finding the server that takes calls, and telling when it no longer does.

Silence alone proves nothing, since the statement or the network may be slow. So a connection that waits asks:

    quiet for 0.5 s --> PING --> no PONG for 0.5 s --> the other servers: "hello" --> it is deposed or down: go there

A follower sends the client to its leader, unless tables are sharded or the client says that it cannot reach that
leader.

docs/reference/protocol-failover.md has the rule, under "Silence and slowness".
"""

from __future__ import annotations

import errno
import fcntl
import itertools
import struct
import termios
import time
from collections import defaultdict
from typing import NamedTuple

from phantomdb.client.servers import FolderServer
from phantomdb.core.errors import PhantomError
from phantomdb.protocol import link
from phantomdb.protocol.answers import VERSION, Done, Failure, Welcome
from phantomdb.protocol.drivers import Driver
from phantomdb.protocol.errors import ConnectionLost, NotLeader, error_of
from phantomdb.protocol.servers import Server, Target, host_of
from phantomdb.protocol.sockets import Address, shown
from phantomdb.protocol.transport import Patience, Transport, within
from phantomdb.query.errors import FeatureNotSupported

QUIET_S = 0.5  # before a PING, and then before other servers are asked
OWN_PING_S = 10.0  # for so long a PONG on another connection to the same server will do
ASK_PAUSE_S = 0.1
ASK_TIMEOUT_S, LONGEST_ASK_TIMEOUT_S = 0.5, 2.0
SILENCE_MAX_S = 60.0
HINTS_MAX = 5  # redirects before pausing between them
TOO_OLD = "PhantomDB 0.1.", "PhantomDB 0.2.", "PhantomDB 0.3."  # how such a server names itself
HINT_PAUSE_S = 0.05
UNREACHABLE_S = 30.0  # for so long followers are told of a server that could not be reached
ELECTION_TIMEOUT_S = 5.0  # for finding a leader


def is_out_of_files(error: PhantomError) -> bool:
    """Whether it is this process that cannot have another socket."""
    return error.errno in (errno.EMFILE, errno.ENFILE)


class _Found(NamedTuple):
    """A server that has answered `hello` while another was silent."""

    server: Server
    welcome: Welcome
    at_s: float


class _Search:
    """For such a server. One connection asks for all that wait for the silent one."""

    def __init__(self) -> None:
        self.found: _Found | None = None
        self.is_running = False
        self.ended_s = float("-inf")


class _Health:
    """What the connections of one client have found out about a server. Times are monotonic."""

    def __init__(self) -> None:
        self.heard_s = float("-inf")  # its last PONG
        self.failed_s = float("-inf")  # the last attempt to connect, if it has failed
        self.timeout_s = ASK_TIMEOUT_S  # when it is asked about another
        self.for_session, self.for_any = _Search(), _Search()


class Dialer:
    """Makes the connections of one client. Thread-safe."""

    def __init__(self, target: Target) -> None:
        self.target = target
        self.is_cluster = False
        self.health: defaultdict[Address, _Health] = defaultdict(_Health)

    async def dial(self, driver: Driver, greeting: dict[str, object]) -> tuple[Transport, Welcome]:
        """A connection whose `hello`, with these further fields, was answered. Raises ConnectionLost, and a server's
        errors such as Unauthorized."""
        servers, greeting = self.target.servers, {**greeting, **self.target.options}
        if isinstance(servers, FolderServer):
            if servers.in_order():
                try:
                    return await self._dial_any(driver, greeting)
                except ConnectionLost as error:
                    if is_out_of_files(error):
                        raise
            await driver.slowly(servers.find)
        deadline = time.monotonic() + ELECTION_TIMEOUT_S
        for hints in itertools.count(1):
            try:
                return await self._dial_any(driver, greeting)
            except NotLeader as error:
                if time.monotonic() > deadline:
                    raise ConnectionLost(f"no server takes calls: {error}") from None
            if hints >= HINTS_MAX:  # they name a dead leader, or each other
                await driver.sleep(HINT_PAUSE_S)
        raise AssertionError

    async def _dial_any(self, driver: Driver, greeting: dict[str, object]) -> tuple[Transport, Welcome]:
        """Tries each server once, until one answers."""
        servers = self.target.servers
        errors: dict[Server, ConnectionLost] = {}
        while untried := [server for server in servers.in_order() if server not in errors]:
            try:
                transport, welcome = await self._greet(untried[0], driver, greeting, Watch(self, driver).wait)
            except ConnectionLost as error:
                errors[untried[0]] = error
                self.health[untried[0].address].failed_s = time.monotonic()
                servers.avoid(untried[0].address)
            except NotLeader as error:
                self.follow(error, untried[0].address)
                raise
            else:
                servers.prefer(untried[0])
                servers.learn(welcome.nodes)
                self.is_cluster = bool(welcome.nodes)
                return transport, welcome
        first, *others = errors.values()
        if not others or is_out_of_files(first):
            raise first
        raise ConnectionLost("; ".join(map(str, errors.values())))

    async def _greet(
        self, server: Server, driver: Driver, greeting: dict[str, object], patience: Patience
    ) -> tuple[Transport, Welcome]:
        transport = Transport(server.address, server.key, driver)
        await transport.open(patience)
        try:
            transport.send(
                [
                    0,
                    "hello",
                    {
                        "version": VERSION,
                        "key": self.target.key,
                        "database": self.target.database,
                        "unreachable": self._unreachable(),
                        **self.target.identity,
                        **greeting,
                    },
                ]
            )
            answer = await transport.answer(0, patience)
            self.health[server.address].failed_s = float("-inf")
            if answer[1] == Failure.status:
                raise error_of(Failure.of(answer).error)
            welcome = Welcome.of(Done.of(answer).value)
            if welcome.server.startswith(TOO_OLD):
                raise FeatureNotSupported(f"{welcome.server} is too old for this client: upgrade the server first")
            if self.is_cluster and not welcome.nodes:  # it has lost its disk, and come back as an empty database
                raise transport.lost("it is no longer a node of the cluster")
        except BaseException:
            transport.close()
            raise
        transport.message_bytes_max = welcome.message_bytes_max
        return transport, welcome

    def _unreachable(self) -> list[str]:
        since_s = time.monotonic() - UNREACHABLE_S
        return [shown(address) for address, health in list(self.health.items()) if health.failed_s > since_s]

    def follow(self, error: NotLeader, address: Address) -> None:
        """Prefer the leader that a server has named, or else the next server."""
        if error.leader:
            self.target.servers.go_to(error.leader)
        else:
            self.target.servers.avoid(address)

    async def search(self, driver: Driver, silent: Address, *, has_session: bool) -> _Found | None:
        """Asks the other servers, unless that is being done or just was. Returns the latest finding."""
        health = self.health[silent]
        search = health.for_session if has_session else health.for_any
        if not search.is_running and time.monotonic() - search.ended_s >= ASK_PAUSE_S:
            search.is_running = True
            try:
                search.found = await self._ask_others(driver, silent, {} if has_session else self.target.options)
            finally:
                search.is_running, search.ended_s = False, time.monotonic()
        return search.found

    async def _ask_others(self, driver: Driver, silent: Address, greeting: dict[str, object]) -> _Found | None:
        waiting = [server for server in self.target.servers.in_order() if server.address != silent]
        waiting.sort(key=lambda server: self.health[server.address].timeout_s)  # others may be silent, too
        while waiting:
            server = waiting.pop(0)
            health = self.health[server.address]
            try:
                transport, welcome = await self._greet(server, driver, greeting, within(health.timeout_s))
            except NotLeader as error:
                if error.leader:
                    named = host_of(error.leader)
                    if named == silent:
                        return None
                    waiting.sort(key=lambda other: other.address != named)
            except PhantomError:
                health.timeout_s = min(2 * health.timeout_s, LONGEST_ASK_TIMEOUT_S)
            else:
                transport.close()
                return _Found(server, welcome, time.monotonic())
        return None


class Watch:
    """The Patience of one connection. `welcome` is None while it is being made."""

    def __init__(self, dialer: Dialer, driver: Driver, welcome: Welcome | None = None) -> None:
        self._dialer, self._driver, self._welcome = dialer, driver, welcome

    async def wait(self, transport: Transport) -> None:
        """Raises ConnectionLost if the server was replaced, or stays silent."""
        if await transport.becomes_ready(QUIET_S):
            return
        health, began_s = self._dialer.health[transport.address], time.monotonic()
        while transport.is_greeted:
            now_s = time.monotonic()
            if now_s - health.heard_s > QUIET_S or now_s - began_s > OWN_PING_S:
                transport.ping()
                if await transport.becomes_ready(QUIET_S):
                    health.heard_s = time.monotonic()
                    return
                break
            if await transport.becomes_ready(QUIET_S):
                return
        await self._wait_in_doubt(transport)

    async def _wait_in_doubt(self, transport: Transport) -> None:
        began_s = moved_s = time.monotonic()
        silence_s = link.CONNECT_TIMEOUT_S if self._welcome is None else SILENCE_MAX_S
        queued_bytes = _queued_bytes(transport)
        while True:
            if self._welcome is None and not _is_connected(transport):  # as behind a firewall that drops packets
                self._dialer.health[transport.address].failed_s = time.monotonic()
            successor = await self._successor(transport.address, began_s)
            if await transport.becomes_ready(ASK_PAUSE_S if successor is None else 0):
                return
            if successor is not None:
                self._dialer.target.servers.prefer(successor)
                raise transport.lost("another node has taken its place")
            before, queued_bytes = queued_bytes, _queued_bytes(transport)
            if queued_bytes < before:  # a slow link is still carrying the call
                moved_s = time.monotonic()
            if time.monotonic() - moved_s > silence_s:
                raise transport.lost("timed out")

    async def _successor(self, silent: Address, since_s: float) -> Server | None:
        """The server that has replaced the silent one. A connection that is being made has nothing to lose, and takes
        any; one with a session must not take another address of the same node for a successor."""
        own = self._welcome
        if own is not None and own.address is None:  # it is no node of a cluster
            return None
        found = await self._dialer.search(self._driver, silent, has_session=own is not None)
        if found is None or found.at_s < since_s:
            return None
        if own is None:
            return found.server
        if own.leader not in (None, own.address) or self._dialer.target.options.get("read") == "nearest":
            return found.server if own.address in found.welcome.down else None
        return None if (found.welcome.leader or found.welcome.address) in (None, own.address) else found.server


def _is_connected(transport: Transport) -> bool:
    try:
        transport.socket.getpeername()
    except OSError:
        return False
    return True


def _queued_bytes(transport: Transport) -> int:
    """What the system has taken, and the other side has yet to acknowledge; 0 where it does not tell."""
    try:
        return int(struct.unpack("i", fcntl.ioctl(transport.socket.fileno(), termios.TIOCOUTQ, bytes(4)))[0])
    except (OSError, ValueError):
        return 0
