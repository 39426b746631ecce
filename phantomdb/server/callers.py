"""The callers of HTTP requests: keys and tokens in headers, and who counts as the server's own user without keys.

That user's browser runs any web page's code, so its headers are checked. A page of another origin is not
the local user (`Origin` or `Sec-Fetch-Site` reveal it), nor is a page whose domain resolves to our address (DNS
rebinding; `Host` reveals it). A request that a page may send without a CORS preflight cannot have a JSON body, which
operations.py requires.

A server that admits the users of an application (users/) has no local user: a proxy in front of it would pass for one.

A key may be removed, and a token expire, while it is in use. New requests with it are refused, and long-running work is
ended by the callback that it has given to Callers.watch().
"""

from __future__ import annotations

import asyncio
import ipaddress
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from contextvars import ContextVar
from functools import lru_cache, partial
from importlib.util import find_spec
from typing import TYPE_CHECKING
from urllib.parse import unquote, urlsplit

import msgspec
from starlette.datastructures import Headers

from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.roles import Role, role_named
from phantomdb.server.admission.authentication import LOCAL, NO_KEYS, NO_KEYS_LEFT, Caller
from phantomdb.server.admission.local import can_identify_users, is_own_user, refusal_of_stranger
from phantomdb.server.failures import Forbidden
from phantomdb.server.users.exposure import Exposure
from phantomdb.server.users.user import anonymous, is_users_role

if TYPE_CHECKING:
    from starlette.types import Scope

    from phantomdb.query.catalog.storage import CatalogCache
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.options import ServerOptions
    from phantomdb.server.requests.workers import Workers
    from phantomdb.server.users.login import Login
    from phantomdb.server.users.tokens import Tokens

ADDRESS: ContextVar[str] = ContextVar("address", default="")  # of the client, in its request's task
TRACE_PARENT: ContextVar[str] = ContextVar("trace_parent", default="")
STRANGER = "phantomdb-stranger"  # a header: the relaying node is the server's user, and its client is not
_NO_KEY = "this server requires a key: Authorization: Bearer KEY"
_NO_TOKEN = "this server requires a token or a key: Authorization: Bearer TOKEN"
_OTHER_ORIGIN = "the cookies of a request from another origin do not count, unless --allow-origin names it"
_NO_LOGIN = "log in first, or send a key: Authorization: Bearer KEY"


@lru_cache(maxsize=64)  # each request asks twice, and to read an address takes long
def is_loopback(host: str) -> bool:
    """Whether a name or an address, as in a URL, means this machine and can mean no other."""
    name = host.strip("[]").partition("%")[0]
    if name == "localhost":
        return True
    try:
        return ipaddress.ip_address(name).is_loopback
    except ValueError:
        return False


@lru_cache(maxsize=64)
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


def local_caller(scope: Scope, headers: Mapping[str, str], allowed: Collection[str] = ()) -> Caller | PhantomError:
    """The server's own user, or the error that says why the request is not accepted as that user's. What a proxy says
    of its client can only count against a request."""
    client = scope.get("client")
    if not client or not is_loopback(client[0]) or ("x-forwarded-for" in headers and not _is_forwarded_locally(scope)):
        return Forbidden(
            "without keys only this machine may use the database", hint="phantomdb keys add DIR NAME makes one"
        )
    if not is_loopback(host_of(headers.get("host", ""))):
        return Forbidden("without keys the server answers to localhost and 127.0.0.1 only")
    if is_cross_site(headers, allowed):
        return Forbidden("a page of another origin may not use a database without keys")
    if STRANGER in headers or not _is_of_own_user(scope):
        return (Forbidden if can_identify_users() else Unauthorized)(refusal_of_stranger())
    return LOCAL


def _is_forwarded_locally(scope: Scope) -> bool:
    """All values count, since a web server may have taken the client's address and port from any of them."""
    values = b",".join([value for name, value in scope["headers"] if name == b"x-forwarded-for"]).decode("latin-1")
    return all(map(is_loopback, filter(None, map(str.strip, values.split(",")))))


def _is_of_own_user(scope: Scope) -> bool:
    if (connection := scope.get("state", {}).get("connection")) is not None:  # ours asks the system only once
        return bool(connection.is_own_user)
    if not (server := scope.get("server")):
        return False
    return _is_within_process(scope, *server) or is_own_user(scope["client"], server)


def _is_within_process(scope: Scope, host: str, port: int | None) -> bool:
    """Whether a test calls the application without a socket. Its transport then names the server as its URL does, which
    no socket would, or has the extension of Starlette's TestClient."""
    is_of_url = host == "localhost" or (port is None and is_loopback(host))
    return is_of_url or "http.response.debug" in scope.get("extensions", ())


def tokens_of(options: ServerOptions) -> Tokens | None:
    """What verifies users' tokens, if the server takes any. Raises InvalidArgument for the options about users."""
    Exposure.of(options)
    for option, role in (("anonymous-role", options.anonymous_role), ("jwt-default-role", options.jwt_default_role)):
        if role is not None and not is_users_role(role):
            raise InvalidArgument(f"--{option} takes a name from CREATE ROLE, not {role!r}")
    if options.jwt_keys is None:
        if options.jwt_audience or options.jwt_issuer or options.jwt_role_claim or options.jwt_default_role:
            raise InvalidArgument("the other options that begin with --jwt need --jwt-keys")
        return None
    if find_spec("jwt") is None or find_spec("cryptography") is None:
        raise InvalidArgument("--jwt-keys needs PyJWT: pip install 'phantomdb[jwt]'")
    from phantomdb.server.users.tokens import Tokens

    return Tokens(options.jwt_keys, options)


def run_as(caller: Caller, headers: Mapping[str, str]) -> Caller | PhantomError:
    """An admin may take another role, and claims, for one request."""
    name, claims = headers.get("phantomdb-role"), headers.get("phantomdb-claims")
    if name is None and claims is None:
        return caller
    if caller.role is not Role.ADMIN:
        return Forbidden("only an admin may run a request as another role")
    if not name:
        return InvalidArgument("the header PhantomDB-Role must name a role")
    try:
        if claims is not None:  # headers are read as Latin-1
            msgspec.json.decode(claims := claims.encode("latin-1").decode(), type=dict)
    except (ValueError, RecursionError, msgspec.DecodeError):
        return InvalidArgument("the header PhantomDB-Claims must be a JSON object")
    role = role_named(unquote(name))
    return caller._replace(name=str(role), role=role, claims=claims, is_impersonated=True)


class Callers:
    """The admission's keys, for the event loop. Keys are checked in `pool`. `catalogs` has the roles of tokens."""

    def __init__(self, admission: Admission, pool: Workers, catalogs: CatalogCache, login: Login | None = None) -> None:
        self._catalogs, self._login = catalogs, login
        self._admission, self._keys, self._pool = admission, admission.keys, pool
        self.knows, self.require = self._keys.knows, self._keys.require
        self._tokens, self._anonymous_role = tokens_of(admission.options), admission.options.anonymous_role

    async def of(self, client: str | None, headers: Mapping[str, str], scope: Scope) -> Caller | PhantomError:
        """The caller of a request, or the error to raise if the route needs a caller."""
        caller = await self._sender(client, headers, scope)
        if self._login is not None:
            caller = await self._or_by_login(caller, client, headers, scope)
        return caller if isinstance(caller, PhantomError) else run_as(caller, headers)

    async def _or_by_login(
        self, caller: Caller | PhantomError, client: str | None, headers: Mapping[str, str], scope: Scope
    ) -> Caller | PhantomError:
        is_anonymous = isinstance(caller, Caller) and caller.user is not None and not caller.user.signer
        if self._login is None or not (is_anonymous or isinstance(caller, Unauthorized)):
            return caller
        if "cookie" in headers and is_cross_site(headers, self._admission.options.allow_origin):
            return caller if is_anonymous else Unauthorized(_OTHER_ORIGIN)
        return await self._login.caller(scope, client or "") or caller

    async def _sender(self, client: str | None, headers: Mapping[str, str], scope: Scope) -> Caller | PhantomError:
        kind, _, key = headers.get("authorization", "").partition(" ")
        try:
            if kind.lower() == "bearer" and key.strip():
                return await self.by_bearer(key.strip())
            if self._anonymous_role is not None and kind.lower() != "bearer":
                return Caller(
                    self._anonymous_role, self._anonymous_role, None, anonymous(self._anonymous_role, client or "")
                )
            if self._tokens is not None:
                return Unauthorized(_NO_TOKEN)
            if self._login is not None:
                return Unauthorized(_NO_LOGIN)
            if self._keys.requires_key:
                return Unauthorized(NO_KEYS_LEFT if self._keys.has_no_keys_left else _NO_KEY)
            if kind:
                return Unauthorized(NO_KEYS)
            return local_caller(scope, headers, self._admission.options.allow_origin)
        except PhantomError as error:
            return error

    async def by_message(self, bearer: str, scope: Scope) -> Caller | PhantomError:
        """By the key or token in a WebSocket's first message, which the login hook gets as a header."""
        try:
            return await self.by_bearer(bearer)
        except Unauthorized as error:
            others = [header for header in scope["headers"] if header[0] != b"authorization"]
            scope = {**scope, "headers": [*others, (b"authorization", f"Bearer {bearer}".encode(errors="replace"))]}
            return await self._or_by_login(error, ADDRESS.get(), Headers(scope=scope), scope)

    async def by_bearer(self, text: str) -> Caller:
        """By a key or a token. Raises Unauthorized or Overloaded."""
        if self._tokens is None or text.count(".") != 2:
            return await self.by_key(text)
        from phantomdb.server.users.tokens import UnknownKey

        try:
            return self._tokens.caller(text, self._catalogs)
        except UnknownKey:  # not in the pool, which has no limit of threads
            return await asyncio.to_thread(self._tokens.renewed_caller, text, self._catalogs)

    async def by_key(self, text: str) -> Caller:
        """Raises the errors of Authenticator.by_key()."""
        if (caller := self._keys.at_once(text)) is not None:
            return caller
        return await asyncio.wrap_future(self._pool.start(partial(self._keys.by_key, text)))

    def watch(self, caller: Caller, end: Callable[[], object]) -> Callable[[], None]:
        """Call `end` in the event loop soon after the caller is no longer admitted, unless the returned function was
        called."""
        loop, is_wanted = asyncio.get_running_loop(), True

        def removed() -> None:
            with suppress(RuntimeError):  # the loop has ended
                loop.call_soon_threadsafe(lambda: is_wanted and end())

        def forget() -> None:
            nonlocal is_wanted
            is_wanted = False
            stop()

        stop = self._admission.watchdog.on_removal(caller, removed)
        return forget
