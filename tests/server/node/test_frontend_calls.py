"""A client reaches any installed frontend by one call: with nothing but pyzmq and msgpack, and by connect()."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from typing import Any

import msgpack
import pytest
import zmq

import phantomdb
import phantomdb.aio
from phantomdb import errors
from tests.support.frontends import installed
from tests.support.server.relays import Served

Call = Callable[..., list[Any]]
PLUGIN = """
class Notes:
    def __init__(self, session):
        self._sql = session.frontend("sql").execute

    def execute(self, text):
        return self._sql(text)

    def add(self, number, who="ann"):
        self._sql("INSERT INTO note VALUES (?, ?)", [number, who])
        return {"added": number}

    def become(self, role):
        self._sql(f"SET ROLE {role}")

    def odd(self):
        return object()

    def trusting(self):
        return "for the owner"

class NotesFrontend:
    name, remote_methods = "notes", ("add", "become", "odd")
    session = Notes

class TwiceFrontend:
    name = "twice"

    def session(self, session):
        return lambda value: [value, value]
"""
SCHEMA = """CREATE TABLE note (id int PRIMARY KEY, who text); INSERT INTO note VALUES (1, 'ann'), (2, 'ben');
CREATE ROLE ann; GRANT SELECT ON note TO ann; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (who = current_user)"""
IDS = "SELECT id FROM note ORDER BY id"


@pytest.fixture(scope="module", autouse=True)
def _plugins(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    entries = {"notes": "remote_notes:NotesFrontend", "twice": "remote_notes:TwiceFrontend"}
    with installed(tmp_path_factory.mktemp("plugins"), {"remote_notes": PLUGIN}, entries):
        yield


@pytest.fixture
def port() -> Iterator[int]:
    with closing(Served()) as served:
        with phantomdb.connect(f"phantomdb://127.0.0.1:{served.port}") as db:
            db.sql(SCHEMA)
        yield served.port


@pytest.fixture
def log_in(port: int) -> Iterator[Callable[..., Call]]:
    def log_in(**greeting: object) -> Call:
        def call(*message: object) -> list[Any]:
            dealer.send(msgpack.packb([1, *message]))
            return list(msgpack.unpackb(dealer.recv())[1:])

        dealer = stack.enter_context(context.socket(zmq.DEALER))
        dealer.linger, dealer.rcvtimeo = 0, 60_000
        dealer.connect(f"tcp://127.0.0.1:{port}")
        assert call("hello", {"version": 3, **greeting})[0] == "done"
        return call

    with zmq.Context() as context, ExitStack() as stack:
        yield log_in


def test_pyzmq_gets_rows_and_values_of_a_plugin_in_its_transaction(log_in: Callable[..., Call]) -> None:
    call = log_in()
    assert call("frontend", "twice", "__call__", [b"x"])[3:5] == [[[[b"x", b"x"]]], "VALUE"]
    call("begin")
    assert call("frontend", "notes", "add", [3], {"who": "cy"})[3] == [[{"added": 3}]]
    kind, names, _, rows, tag, *_ = call("frontend", "notes", "execute", [IDS])
    assert (kind, names, rows, tag) == ("rows", ["id"], [[1], [2], [3]], "SELECT")
    call("rollback")
    assert call("frontend", "notes", "execute", [IDS])[3] == [[1], [2]]


@pytest.mark.slow
def test_the_same_call_reaches_the_frontends_that_come_with_phantomdb(log_in: Callable[..., Call]) -> None:
    call = log_in()
    assert call("frontend", "sql", "execute", ["SELECT who FROM note WHERE id = ?", [2]])[3] == [["ben"]]
    assert b'"who":"ben"' in call("frontend", "graphql", "execute", ["{ note { who } }"])[1]
    assert call("frontend", "document", "note.count_documents", [{}]) == ["done", 2]
    assert call("frontend", "document", "list_collection_names", []) == ["done", ["item", "note"]]


def test_a_plugin_has_the_rights_of_its_caller(log_in: Callable[..., Call]) -> None:
    call = log_in(role="ann")
    assert call("frontend", "notes", "execute", [IDS])[3] == [[1]]
    assert call("frontend", "notes", "add", [3])[1]["code"] == "insufficient_privilege"


def test_a_repeated_call_of_a_plugin_takes_effect_once(log_in: Callable[..., Call]) -> None:
    answers = [log_in(session=bytes(16))("frontend", "notes", "add", [3])[3] for _ in range(2)]
    assert answers == [[[{"added": 3}]]] * 2


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        *[(["notes", method, []], "invalid_argument") for method in ("trusting", "_sql", "__init__", "__call__", "")],
        (["notes", "add", []], "invalid_argument"),
        (["notes", "add", [3], {"unknown": 1}], "invalid_argument"),
        (["notes", "odd", []], "feature_not_supported"),
        *[([name, "execute", []], "feature_not_supported") for name in ("missing", "sql.binding", "")],
        (["sql", "define", []], "invalid_argument"),
        (["graphql", "execute", ["{ note { id } }"], {"limits": None}], "invalid_argument"),
        (["document", "note.watch", []], "invalid_argument"),
    ],
)
def test_what_is_not_offered_is_refused(log_in: Callable[..., Call], arguments: list[object], code: str) -> None:
    kind, error = log_in()("frontend", *arguments)
    assert (kind, error["code"]) == ("error", code)


def test_connect_has_the_frontend_as_open_has(port: int) -> None:
    with phantomdb.connect(f"phantomdb://127.0.0.1:{port}") as db:
        notes = db.frontend("notes")
        with db.transaction() as txn:
            assert txn.frontend("notes").add(3, who="cy") == {"added": 3}
        assert notes.execute(IDS).fetchall() == [(1,), (2,), (3,)]
        assert db.frontend("twice")(None) == [None, None]
        assert notes.become("ann") is None
        assert db._connection().session.settings["role"] == "ann", "or another thread would inherit the role"
        with pytest.raises(errors.EmbeddedOnly, match="use sql"):
            db.frontend("sql")


@pytest.mark.slow
def test_an_awaited_method_gives_all_pages(port: int) -> None:
    async def count() -> int:
        async with phantomdb.aio.connect(f"phantomdb://127.0.0.1:{port}") as db:
            return len((await db.frontend("notes").execute("SELECT * FROM generate_series(1, 25000)")).fetchall())

    assert asyncio.run(count()) == 25_000
