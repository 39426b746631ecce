"""The generic call: a remote procedure call of a method of any installed frontend, in the connection's session.

    [7, "frontend", "redis", "execute", ["GET", "greeting"]]  ->  session.frontend("redis").execute("GET", "greeting")

A frontend's interface is written for the program that has the database open, and may trust its caller. So clients reach
only the entry to its language, and the methods that the frontend names in `remote_methods`.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from functools import cache

from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.values import packed
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.plugins import frontend, installed

ENTRIES = ("execute", "__call__")
_OWN_CALLS = {"sql": "sql", "postgres": "sql", "graphql": "graphql"}
Named = dict[str, object]


def own_call(name: str, method: str, arguments: list[object], named: Named) -> tuple[str, list[object]] | None:
    """The call that stands for a method of a frontend that comes with PhantomDB; None for any other frontend. Those
    calls know which arguments a client may pass. Raises InvalidArgument."""
    if name == "document":
        collection, _, method = method.rpartition(".")
        return "documents", [collection or None, method, arguments, named]
    if (call := _OWN_CALLS.get(name)) is None:
        return None
    if method != "execute" or named:
        raise InvalidArgument(f'the frontend "{name}" has the method execute, with the arguments of the call {call}')
    return call, arguments


def call_method(
    interface_of: Callable[[str], object], name: str, method: str, arguments: list[object], named: Named
) -> object:
    """Raises FeatureNotSupported, InvalidArgument and the errors of the frontend."""
    offered, interface = _offered(name), interface_of(name)
    if method not in offered or not callable(function := getattr(interface, method, None)):
        present = ", ".join(one for one in offered if hasattr(interface, one)) or "none"
        raise InvalidArgument(
            f'the frontend "{name}" offers clients no method {method!r}; it offers {present}, '
            "and its class may name more in remote_methods"
        )
    try:
        inspect.signature(function).bind(*arguments, **named)
    except TypeError as error:
        raise InvalidArgument(f"{name}.{method}: {error}") from None
    except ValueError:  # a compiled function may have no signature
        pass
    return function(*arguments, **named)


def require_sendable(value: object) -> None:
    """Raises FeatureNotSupported."""
    try:
        packed(value)
    except (TypeError, ValueError) as error:
        raise FeatureNotSupported(f"the frontend's method has run, but its result cannot be sent: {error}") from None


@cache
def _offered(name: str) -> tuple[str, ...]:
    if name not in installed():  # a client's text must not become the name of a module
        raise FeatureNotSupported(f'no frontend "{name}" is installed')
    return (*ENTRIES, *getattr(frontend(name), "remote_methods", ()))
