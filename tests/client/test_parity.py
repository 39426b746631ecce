"""What open() gives connect() gives, too: whoever adds a method, or an argument that does not travel, sees it fail."""

from __future__ import annotations

import inspect
import pydoc
import re
from types import FunctionType
from typing import Any, get_overloads

import pytest

from phantomdb.attached.database import AttachedDatabase
from phantomdb.client.awaited import AsyncDatabase, AsyncTransaction
from phantomdb.client.awaited.database import AsyncKeyValue
from phantomdb.client.awaited.documents import AsyncCollection, AsyncDocuments
from phantomdb.client.database import INSTEAD, RemoteDatabase, RemoteTransaction
from phantomdb.client.documents import RemoteCollection, RemoteCursor, RemoteDocuments
from phantomdb.client.key_values import RemoteKeyValue, RemoteSnapshot
from phantomdb.client.sources import Api, Source, method
from phantomdb.client.streams import RemoteChangeStream, RemoteSubscription
from phantomdb.core._ext.storage.engine import Snapshot
from phantomdb.core.storage.transactions import TransactionKeyValue
from phantomdb.embedded.database import Database, KeyValue
from phantomdb.embedded.sessions import ProgramSession
from phantomdb.embedded.transactions import Transaction
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.cursor import Cursor
from phantomdb.frontends.document.database import DocumentDatabase
from phantomdb.frontends.document.watching import ChangeStream
from phantomdb.protocol.drivers import BLOCKING
from phantomdb.query.feeds.hub import ChangeStream as RowStream
from phantomdb.query.live.queries import LiveQuery
from phantomdb.query.support.hints import Elsewhere

pytestmark = pytest.mark.variants("no-shortcuts")

# Methods without an underscore that other modules of the engine call, not programs; and what is set in __init__.
OF_THE_ENGINE = {
    Database: "at_close path kv",
    Transaction: "age commit_timestamp snapshot_timestamp holder kv leave_turn lock mark_locks note_blocker refresh "
    "release_since settle take_blocker use validate_and_lock begin_waiting has_read_for_good is_programs end_passing "
    "is_passing pass_table_lock core is_holding is_pessimistic isolation renews term exported",
    KeyValue: "changed_since check_open engine snapshot_at",
    Snapshot: "changed_since check_open engine timestamp",
    TransactionKeyValue: "cover get_validated own_writes validate",
    LiveQuery: "names types",
}


def public(kind: type) -> set[str]:
    return {
        name
        for name in dir(kind)
        if not name.startswith("_") and not isinstance(inspect.getattr_static(kind, name), Elsewhere)
    }


def taken(call: Any) -> list[tuple[str, bool, object]]:
    """The arguments as help() shows them: each name, whether it must be named, and its default."""
    return [
        (parameter.name.removeprefix("_"), parameter.kind is parameter.KEYWORD_ONLY, parameter.default)
        for parameter in inspect.signature(call).parameters.values()
        if parameter.name not in ("self", "connection")
    ]


def implementation(derived: Any) -> Any:
    """The function that gets the arguments of a method: its operation, its feed, or its own body."""
    own = inspect.getclosurevars(derived).nonlocals
    if derived.__module__ == "phantomdb.client.sources":
        return own["operation"]
    if "begin" in own:
        return own["begin"]
    body = FunctionType(derived.__code__, {}, None, derived.__defaults__, derived.__closure__)  # without __wrapped__
    body.__kwdefaults__ = derived.__kwdefaults__
    return body


@pytest.mark.parametrize(
    ("here", "there"),
    [
        (Database, RemoteDatabase),
        (Transaction, RemoteTransaction),
        (KeyValue, RemoteKeyValue),
        (TransactionKeyValue, RemoteKeyValue),
        (Snapshot, RemoteSnapshot),
        (Collection, RemoteCollection),
        (DocumentDatabase, RemoteDocuments),
        (Cursor, RemoteCursor),
        (ChangeStream, RemoteChangeStream),
        (LiveQuery, RemoteSubscription),
        (RowStream, RemoteSubscription),
        (Database, AttachedDatabase),
        (RemoteDatabase, AsyncDatabase),
        (RemoteKeyValue, AsyncKeyValue),
        (Collection, AsyncCollection),
        (DocumentDatabase, AsyncDocuments),
        (RemoteTransaction, AsyncTransaction),
    ],
    ids=lambda kind: kind.__name__,
)
def test_remote_classes_have_the_methods_and_arguments_of_local_ones(here: type, there: type) -> None:
    missing = public(here) - public(there) - set(OF_THE_ENGINE.get(here, "").split()) - INSTEAD.keys()
    assert not missing, f"{there.__name__} has them not: add them, or name them above if no program calls them"
    for name in public(here) & public(there):
        if callable(defined := getattr(here, name)) and not isinstance(defined, type):
            derived = getattr(there, name)
            if (here, there, name) == (Database, RemoteDatabase, "session"):  # a client's user is that of its key
                assert [argument for argument, *_ in taken(derived)] == ["name", "role", "claims"]
                continue
            assert taken(derived) == taken(defined), name
            if getattr(derived, "__wrapped__", None) is defined:
                sent = taken(implementation(derived))
                passes_all_on = sent and sent[-1][0] == "named"
                assert passes_all_on or sent == taken(defined), f"an argument of {name}() does not travel"


@pytest.mark.parametrize("kind", [ProgramSession, AttachedDatabase, RemoteDatabase, AsyncDatabase])
@pytest.mark.parametrize("name", ["changes", "listen", "live", "load", "subscribe", "watch"])
def test_each_way_has_the_one_definition_of_a_method(kind: type, name: str) -> None:
    assert inspect.unwrap(getattr(kind, name)) is getattr(Database, name)
    shown = pydoc.plain(pydoc.render_doc(getattr(kind, name)))
    signature, layout = f"{name}{inspect.signature(getattr(Database, name))}", r"""[\s'"]"""
    assert re.sub(layout, "", signature) in re.sub(layout, "", shown)  # newer Pythons wrap it, and omit the quotes
    assert inspect.getdoc(getattr(Database, name)).splitlines()[0] in shown


def test_the_overloads_of_changes_have_all_its_arguments() -> None:
    plain, consuming = ([name for name, *_ in taken(form)] for form in get_overloads(Database.changes))
    assert [*plain, "consumer"] == consuming == [name for name, *_ in taken(Database.changes)]


def test_a_keyword_of_the_definition_alone_is_shown_and_never_dropped_in_silence() -> None:
    def look(self: object, key: str, limit: int = 7, *, fresh: bool = True, local: bool = False) -> None:
        """Looks."""

    async def operation(connection: object, key: str, limit: int, *, fresh: bool) -> object:
        """At the server."""
        return key, limit, fresh

    class Direct(Source):
        def apply(self, operation: Any, arguments: Any, named: Any) -> Any:
            return BLOCKING.finish(operation(None, *arguments, **named))

    client = type("Client", (Api,), {"_source": Direct(), "look": method(look, operation)})()
    assert (client.look("a"), client.look(key="a", limit=1, fresh=False)) == (("a", 7, True), ("a", 1, False))
    assert "local" in inspect.signature(client.look).parameters
    assert inspect.getdoc(client.look) == "Looks.\n\nAt the server."
    with pytest.raises(TypeError, match="unexpected keyword argument 'local'"):
        client.look("a", local=True)


def test_an_embedded_only_method_names_its_replacement() -> None:
    assert public(Database).issuperset(INSTEAD)
    database = RemoteDatabase.__new__(RemoteDatabase)
    for name in INSTEAD:
        assert not hasattr(database, name)
        with pytest.raises(AttributeError, match="; here, ") as error:
            getattr(database, name)
        assert error.value.code == "embedded_only"  # type: ignore[attr-defined]
