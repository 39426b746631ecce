"""Authentication: who sends a request, and with which role.

With keys (keys.py), a caller must present one. Without keys, the server trusts only users of the same machine.

A browser on that machine runs any web page's code, so its headers are checked. A page of another origin is not the
local user (`Origin` or `Sec-Fetch-Site` reveal it), nor is a page whose domain resolves to our address (DNS rebinding;
`Host` reveals it). A request that a page may send without a CORS preflight cannot have a JSON body, which operations.py
requires.

A key may be removed while it is in use. New requests with it are refused, and long-running work is ended by the
callback that it has given to Callers.watch().
"""
from __future__ import annotations

import asyncio
import ipaddress
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from urllib.parse import urlsplit

from phantomdb.core.errors import CorruptionError, PhantomError
from phantomdb.core.roles import Role
from phantomdb.server.failures import Forbidden, Overloaded, Unauthorized
from phantomdb.server.keys import Key, KeyRing

CHECKS_MAX = 32                          # keys that wait to be checked; each takes a twentieth of a second
LOOK_S = 0.5                             # between checks for removed keys, while any caller is watched


@dataclass(frozen=True, slots=True)
class Caller:
    """`name` is what current_user returns and the log shows. `key` is None for the local user of a server without
    keys."""

    name: str
    role: Role
    key: Key | None = None


LOCAL = Caller("local", Role.ADMIN)


def is_loopback(host: str) -> bool:
    """Whether a name or an address, as in a URL, means this machine and can mean no other."""
    name = host.strip("[]").partition("%")[0]
    if name == "localhost":
        return True
    try:
        return ipaddress.ip_address(name).is_loopback
    except ValueError:
        return False


def host_of(authority: str) -> str:
    """The host of "host:port"."""
    try:
        return urlsplit(f"//{authority}").hostname or ""
    except ValueError:
        return ""


def is_cross_site(headers: Mapping[str, str], allowed: Collection[str] = ()) -> bool:
    """Whether a browser sends the request for a page that is neither ours nor of an `allowed` origin."""
    if headers.get("origin") in allowed:
        return False
    if headers.get("sec-fetch-site", "same-origin") not in ("same-origin", "none"):
        return True
    origin = headers.get("origin")
    return origin is not None and origin.partition("://")[2] != headers.get("host")


def local_caller(client: str | None, headers: Mapping[str, str], allowed: Collection[str] = ()
                 ) -> Caller | PhantomError:
    """The local user, or the error that says why the request is not accepted as local. `client` is its address."""
    if client is None or not is_loopback(client):
        return Forbidden("without keys only this machine may use the database",
                         hint="phantomdb keys add DIR NAME makes one")
    if not is_loopback(host_of(headers.get("host", ""))):
        return Forbidden("without keys the server answers to localhost and 127.0.0.1 only")
    if is_cross_site(headers, allowed):
        return Forbidden("a page of another origin may not use a database without keys")
    return LOCAL


class Callers:
    """Authenticates the callers of one server."""

    def __init__(self, keys: KeyRing, allowed_origins: Collection[str] = ()) -> None:
        self._keys, self._allowed_origins = keys, allowed_origins
        self._checker = ThreadPoolExecutor(1, "phantomdb-keys")      # one thread limits what guessing costs us
        self._waiting = 0
        self._watched: dict[object, tuple[Caller, Callable[[], object]]] = {}
        self._timer: asyncio.TimerHandle | None = None

    async def of(self, client: str | None, headers: Mapping[str, str]) -> Caller | PhantomError:
        """The caller of a request, or the error to raise if the route needs a caller."""
        kind, _, key = headers.get("authorization", "").partition(" ")
        try:
            if kind.lower() == "bearer":
                return await self.by_key(key.strip())
            return local_caller(client, headers, self._allowed_origins) if self._keys.is_empty else Unauthorized()
        except PhantomError as error:
            return error

    async def by_key(self, text: str) -> Caller:
        """A WebSocket sends its key in the first message. Raises Unauthorized, Overloaded or CorruptionError."""
        key = self._keys.remembered(text)
        if key is None:
            candidate = self._keys.candidate(text)
            if candidate is None or not await self._check(text, candidate):
                raise Unauthorized("the key is not valid, or was removed")
            self._keys.remember(text, key := candidate)
        return Caller(key.name, Role[key.role.upper()], key)

    def knows(self, caller: Caller) -> bool:
        """Whether an admitted caller would still be admitted."""
        try:
            return self._keys.is_empty if caller.key is None else self._keys.has(caller.key)
        except CorruptionError:
            return False

    def require(self, caller: Caller) -> None:
        """Raises Unauthorized if the caller is no longer admitted."""
        if not self.knows(caller):
            raise Unauthorized("the key was removed" if caller.key else "the server has keys now: send one")

    def watch(self, caller: Caller, end: Callable[[], object]) -> Callable[[], None]:
        """Call `end` soon after the caller's key is removed. The returned function cancels the watch."""
        token = object()
        self._watched[token] = caller, end
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(LOOK_S, self._look)

        def forget() -> None:
            self._watched.pop(token, None)

        return forget

    def _look(self) -> None:
        self._timer = None
        for token, (caller, end) in list(self._watched.items()):
            if not self.knows(caller):
                self._watched.pop(token, None)
                end()
        if self._watched:
            self._timer = asyncio.get_running_loop().call_later(LOOK_S, self._look)

    async def _check(self, text: str, key: Key) -> bool:
        if self._waiting >= CHECKS_MAX:
            raise Overloaded
        self._waiting += 1
        try:
            return await asyncio.get_running_loop().run_in_executor(self._checker, self._keys.check, text, key)
        finally:
            self._waiting -= 1

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._checker.shutdown(wait=False)
