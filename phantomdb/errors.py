"""Every error that a program can meet: of the store, of statements, of documents and of connections.

Nearly each is a PhantomError with a stable `code`; docs/reference/errors.md lists them. The classes are defined in the
layers that raise them. Those that need PyMongo or the client are loaded when they are first asked for.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

from phantomdb.core.errors import *
from phantomdb.protocol.errors import AnswerLost as AnswerLost
from phantomdb.protocol.errors import CallTooLarge as CallTooLarge
from phantomdb.protocol.errors import ConnectionLost as ConnectionLost
from phantomdb.protocol.errors import FileLost as FileLost
from phantomdb.protocol.errors import NodeRemoved as NodeRemoved
from phantomdb.protocol.errors import NotSendable as NotSendable
from phantomdb.protocol.errors import NumberTaken as NumberTaken
from phantomdb.protocol.errors import Overloaded as Overloaded
from phantomdb.protocol.errors import Unauthorized as Unauthorized
from phantomdb.query.errors import *

_DOCUMENTS = "phantomdb.frontends.document.errors"
_ELSEWHERE = {
    "EmbeddedOnly": "phantomdb.client.maintenance",
    "FileGuess": "phantomdb.files.arguments",
    "RequestError": "phantomdb.frontends.graphql.errors",
    "WrongServerKey": "phantomdb.protocol.curve",
    **dict.fromkeys(("BulkWriteError", "InvalidName", "InvalidOperation"), "pymongo.errors"),
    "InvalidDocument": "bson.errors",
}

if TYPE_CHECKING:
    from bson.errors import InvalidDocument as InvalidDocument
    from pymongo.errors import BulkWriteError as BulkWriteError
    from pymongo.errors import InvalidName as InvalidName
    from pymongo.errors import InvalidOperation as InvalidOperation

    from phantomdb.client.maintenance import EmbeddedOnly as EmbeddedOnly
    from phantomdb.files.arguments import FileGuess as FileGuess
    from phantomdb.frontends.document.errors import *
    from phantomdb.frontends.graphql.errors import RequestError as RequestError
    from phantomdb.protocol.curve import WrongServerKey as WrongServerKey
else:  # a type checker that saw __getattr__ would accept any name

    def _is_error(value):
        return isinstance(value, type) and issubclass(value, Exception)

    def __getattr__(name):
        if name == "__all__":  # `import *` asks for it, and so loads all of them
            return __dir__()
        if name[:1].isupper() and _is_error(error := vars(import_module(_ELSEWHERE.get(name, _DOCUMENTS))).get(name)):
            return error
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__():
        members = globals() | vars(import_module(_DOCUMENTS))
        return sorted({*_ELSEWHERE, *(name for name, value in members.items() if _is_error(value))})
