"""Where the server of a client is: what a URL says, and which of several servers to talk to.

phantomdb://KEY@a:8643,b:8643/main?server=...&read=nearest&max_staleness_s=5
                a does not answer --> b, and b first from then on
"""

from __future__ import annotations

import re
import threading
from collections.abc import Iterable, Mapping
from typing import Any, Literal
from urllib.parse import SplitResult, parse_qsl, unquote, urlsplit

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.link import Link
from phantomdb.protocol.sockets import Address, shown
from phantomdb.query.roles import AnyRole, claims_text, role_named

PORT = 8643
Reading = Literal["leader", "nearest"]
READINGS: tuple[Reading, ...] = ("leader", "nearest")


class Server(Struct, frozen=True):
    """`key` is the server's public key, for encrypted connections."""

    address: Address
    key: bytes | None = None


class Servers:
    """A client's list of servers that have the same data. Thread-safe."""

    def __init__(self, servers: list[Server]) -> None:
        self._mutex = threading.Lock()  # guards the list: the one that answered last is the first
        self._servers = servers

    @property
    def addresses(self) -> list[Address]:
        return [server.address for server in self._servers]

    def in_order(self) -> list[Server]:
        with self._mutex:
            return list(self._servers)

    def forked(self) -> None:
        """In a child made by fork: a thread of the parent may have held the mutex."""
        self._mutex = threading.Lock()

    def link(self) -> Link:
        """A link to the first server that answers. Raises ConnectionLost if none does; any other error, such as
        Unauthorized, ends the search."""
        errors: list[ConnectionLost] = []
        for server in self.in_order():
            try:
                link = Link(server.address, server.key)
            except ConnectionLost as error:
                errors.append(error)
                continue
            self.prefer(server)
            return link
        raise errors[0] if len(errors) == 1 else ConnectionLost("; ".join(map(str, errors)))

    def prefer(self, server: Server) -> None:
        """Try this one first, because it has answered."""
        with self._mutex:
            if server in self._servers and self._servers[0] is not server:
                self._servers.remove(server)
                self._servers.insert(0, server)

    def avoid(self, address: Address) -> None:
        """Try this server last, because it was lost or knows no leader."""
        with self._mutex:
            first = self._servers[0]
            if len(self._servers) > 1 and first.address == address:
                self._servers.append(self._servers.pop(0))

    def learn(self, nodes: Iterable[tuple[str, str | None]]) -> None:
        """Append the nodes that a server reports, as (host:port, key); None means the same key as that server's."""
        for address, key in nodes:
            host_port = host_of(address)
            with self._mutex:
                if all(server.address != host_port for server in self._servers):
                    self._servers.append(Server(host_port, self._servers[0].key if key is None else _key(key)))

    def go_to(self, address: str) -> Server:
        """Try this host:port first, because a server has named it."""
        host, port = host_of(address)
        with self._mutex:
            leader = next((server for server in self._servers if server.address == (host, port)), None)
            if leader is None:
                leader = Server((host, port), self._servers[0].key)
            else:
                self._servers.remove(leader)
            self._servers.insert(0, leader)
        return leader


class Target(Struct, frozen=True):
    """All that a client needs to connect. `options` are further fields of `hello`."""

    servers: Servers
    name: str  # for messages
    key: str = ""
    database: str = "main"
    is_folder: bool = False
    options: dict[str, Any] = field(default_factory=dict)
    identity: dict[str, str] = field(default_factory=dict)  # the role and claims of its sessions, for `hello`
    is_session: bool = False  # of session(): all its threads and tasks have one set of settings

    def on(self, database: str | None) -> Target:
        """Returns the target for another database of the same servers; None leaves it as it is."""
        return self if database is None else replace(self, database=database)

    def acting(self, role: AnyRole | None, claims: Mapping[str, object] | str | None) -> Target:
        """Returns the target for sessions with this role and these claims; None leaves either as it is."""
        identity = {
            "role": None if role is None else str(role_named(role)),
            "claims": None if claims is None else claims_text(claims),
        }
        return replace(
            self,
            is_session=True,
            identity=self.identity | {name: text for name, text in identity.items() if text is not None},
        )


def split_url(text: str) -> SplitResult:
    """Like urlsplit(), which refuses a list of hosts if one of them is an IPv6 address."""
    scheme, _, rest = text.partition("://")
    hosts = re.split("[/?#]", rest, maxsplit=1)[0]
    return urlsplit(f"{scheme}://{rest[len(hosts) :]}")._replace(netloc=hosts)


def target_of_url(text: str, *, key: str = "", database: str | None = None) -> Target:
    """`key` and `database` apply if the URL has none. Raises InvalidArgument."""
    parts = split_url(text)
    user, _, hosts = parts.netloc.rpartition("@")
    if parts.scheme in ("http", "https"):
        raise InvalidArgument(
            f"{without_key(text)} is for browsers and HTTP. Programs and the shell take the folder "
            f"of the server, or phantomdb://{parts.hostname}:8643 if it has --node-port 8643"
        )
    if parts.scheme == "phantomdb" and ":" in user:
        raise InvalidArgument(
            "connect() takes a key, not the login of a user: phantomdb://KEY@host:port; "
            "`phantomdb keys add DIR NAME --role ROLE` makes one for a role"
        )
    if parts.scheme != "phantomdb" or not hosts:
        raise InvalidArgument(
            f"{without_key(text)} is not a server's address: phantomdb://[KEY@]host[:port][/name]; "
            "a folder is given as it is, without ://"
        )
    addresses = [host_of(host) for host in hosts.split(",")]
    options, keys = _options(parts.query)
    if len(keys) not in (0, 1, len(addresses)):
        raise InvalidArgument(f"server= has {len(keys)} keys for {len(addresses)} servers: give one, or one each")
    servers = [Server(address, keys[index % len(keys)] if keys else None) for index, address in enumerate(addresses)]
    return Target(
        Servers(servers),
        "phantomdb://" + ",".join(map(shown, addresses)),
        key or unquote(user),
        unquote(parts.path.strip("/")) or database or "main",
        options=options,
    )


def without_key(url: str) -> str:
    """The URL without its key, for display."""
    scheme, _, rest = url.partition("://")
    return f"{scheme}://{rest.rpartition('@')[2]}"


def with_address(url: SplitResult, address: str) -> str:
    """Returns the URL with another host:port."""
    user, mark, _ = url.netloc.rpartition("@")
    return url._replace(netloc=f"{user}{mark}{address}").geturl()


def host_of(text: str) -> tuple[str, int]:
    """Parse host, host:port, [::1] or [::1]:port. Raises InvalidArgument."""
    try:
        parts = urlsplit(f"//{text}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host = port = None
    if not host:
        raise InvalidArgument(f"{text!r} is not a host or host:port")
    return host, PORT if port is None else port


def _key(text: str) -> bytes:
    from phantomdb.protocol import curve

    return curve.read(text)


def _options(query: str) -> tuple[dict[str, object], list[bytes]]:
    """A URL's options, and the keys of its servers. Raises InvalidArgument."""
    options: dict[str, object] = {}
    keys: list[bytes] = []
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name == "server":
            keys += map(_key, value.split(","))
        elif name == "read" and value in READINGS:
            options[name] = value
        elif name == "max_staleness_s" and _seconds(value) is not None:
            options[name] = _seconds(value)
        else:
            raise InvalidArgument(
                f"{name}={value} in the URL: the options are server=KEY, "
                f"read={' or '.join(READINGS)}, and max_staleness_s, a number of seconds"
            )
    return options, keys


def _seconds(text: str) -> float | None:
    try:
        seconds = float(text)
    except ValueError:
        return None
    return seconds if 0 <= seconds < float("inf") else None
