"""What open() gives connect() gives, too: whoever adds a method or an argument to one alone sees it fail."""

from __future__ import annotations

import inspect
from typing import Any

import pytest

from phantomdb.client.awaited import AsyncDatabase, AsyncTransaction
from phantomdb.client.database import INSTEAD, RemoteDatabase, RemoteTransaction
from phantomdb.client.documents import RemoteCollection, RemoteCursor, RemoteDocuments
from phantomdb.client.key_values import RemoteKeyValue, RemoteSnapshot
from phantomdb.client.streams import RemoteChangeStream, RemoteSubscription
from phantomdb.core._ext.storage.keyspace import Snapshot
from phantomdb.core.database import Database, KeyValue
from phantomdb.core.query.live.hub import ChangeStream as RowStream
from phantomdb.core.query.live.queries import LiveQuery
from phantomdb.core.storage.transactions import TransactionKeyValue
from phantomdb.core.support.hints import Elsewhere
from phantomdb.core.transactions import Transaction
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.cursor import Cursor
from phantomdb.frontends.document.database import DocumentDatabase
from phantomdb.frontends.document.watching import ChangeStream

pytestmark = pytest.mark.variants("no-shortcuts")

# Methods without an underscore that other modules of the engine call, not programs; and what is set in __init__.
OF_THE_ENGINE = {
    Database: "at_close path kv",
    Transaction: "age commit_timestamp snapshot_timestamp holder kv leave_turn lock mark_locks note_obstacle refresh "
    "release_since settle take_obstacle use validate_and_lock begin_waiting has_read_for_good is_programs end_passing "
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


def taken(call: Any) -> list[str] | None:
    """Names of arguments after the first; None: any."""
    parameters = inspect.signature(call).parameters.values()
    if any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters):
        return None
    return [parameter.name.removeprefix("_") for parameter in parameters][1:]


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
        (RemoteDatabase, AsyncDatabase),
        (RemoteTransaction, AsyncTransaction),
    ],
    ids=lambda kind: kind.__name__,
)
def test_remote_classes_have_the_methods_and_arguments_of_local_ones(here: type, there: type) -> None:
    missing = public(here) - public(there) - set(OF_THE_ENGINE.get(here, "").split()) - INSTEAD.keys()
    assert not missing, f"{there.__name__} has them not: add them, or name them above if no program calls them"
    for name in public(here) & public(there):
        if callable(method := getattr(here, name)) and not isinstance(method, type):
            arguments = taken(getattr(there, name))
            wanted = taken(method)
            if (here, name) == (Database, "session"):  # a client's user is that of its key
                wanted = ["name", "role", "claims"]
            assert arguments is None or arguments == wanted, name


def test_an_embedded_only_method_names_its_replacement() -> None:
    assert public(Database).issuperset(INSTEAD)
    database = RemoteDatabase.__new__(RemoteDatabase)
    for name in INSTEAD:
        assert not hasattr(database, name)
        with pytest.raises(AttributeError, match="; here, ") as error:
            getattr(database, name)
        assert error.value.code == "embedded_only"  # type: ignore[attr-defined]
