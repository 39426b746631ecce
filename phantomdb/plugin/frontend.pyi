# Made by docs/make_plugin.py.
"""What a frontend is, how it finds others, and what a server gives to one that has a protocol."""

from phantomdb.core.frontends import frontend, installed
from phantomdb.core.frontends.interfaces import (
    Connection,
    Conversation,
    Frontend,
    Greeting,
    Host,
    HostedFrontend,
    RequestKind,
    Scram,
    WireFrontend,
)
from phantomdb.core.frontends.services import Inliner, Interpreter, Validator, service
from phantomdb.core.support.bounded import Bounded
from phantomdb.core.support.hints import lead as add_hints
from phantomdb.core.support.structs import PublicStruct
from phantomdb.core.version import __version__

__all__ = [
    "Bounded",
    "Connection",
    "Conversation",
    "Frontend",
    "Greeting",
    "Host",
    "HostedFrontend",
    "Inliner",
    "Interpreter",
    "PublicStruct",
    "RequestKind",
    "Scram",
    "Validator",
    "WireFrontend",
    "__version__",
    "add_hints",
    "frontend",
    "installed",
    "service",
]
