"""A call that runs inline gives the answer of a thread, and leaves the same behind."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import count
from typing import Any

import pytest

from phantomdb.protocol.link import Link
from phantomdb.server.node import calls
from tests.support.server.relays import Served
from tests.support.spies import calls_of

Call = Callable[..., list[Any]]
SESSION = bytes(16)
ADD = ("sql", "UPDATE item SET n = n + 1 WHERE id = ? RETURNING n", [1])
PUT, GET = ("kv", "put", b"k", b"v"), ("kv", "get", b"k")


def of_notes(method: str, *arguments: object, **named: object) -> tuple[object, ...]:
    return "documents", "note", method, list(arguments), named


@contextmanager
def client(served: Served, **greeting: object) -> Iterator[Call]:
    def call(*message: object, number: int = 0) -> list[Any]:
        link.send([number := number or next(numbers), *message])
        return link.answer(number)[1:]

    with closing(Link(("127.0.0.1", served.port))) as link:
        numbers = count(1)
        assert call("hello", {"version": 3, "session": SESSION, "one_session": True, **greeting})[0] == "done"
        yield call


@contextmanager
def filled() -> Iterator[Served]:
    with closing(Served()) as served:
        served.database.sql("INSERT INTO item VALUES (1, 0)")
        served.database["note"].insert_many([{"_id": number, "shelf": number % 3} for number in range(9)])
        served.database["note"].create_index("shelf")
        yield served


def comparable(message: tuple[object, ...], answer: list[Any]) -> object:
    if message[0] in ("begin", "commit") and answer[0] == "done":
        return type(answer[1])  # a timestamp
    return repr([[] if field == () else field for field in answer])  # PyMongo's results have no equality


# The calls, and the positions of those that need a thread each time.
SCRIPTS: dict[str, tuple[list[tuple[object, ...]], list[int]]] = {
    "few documents": (
        [
            ("find", "note", {"filter": {"shelf": 1}}),
            ("find", "note", {"filter": {"shelf": 2}, "projection": {"_id": 1}, "limit": 2}),
            of_notes("find_one", {"shelf": 2}),
            of_notes("find_one", 4, projection={"_id": 0}),
            of_notes("count_documents", {"shelf": 0}),
            of_notes("delete_one", {"_id": 20}),
            of_notes("insert_one", {"_id": 20}),
        ],
        [6],
    ),
    "any documents": (
        [
            ("find", "note", {"filter": {"shelf": {"$gt": 1}}}),
            ("find", "note", {"filter": {"shelf": 1}, "sort": {"_id": -1}}),
            of_notes("find_one", {"other": 2}),
            of_notes("count_documents", {}),
            of_notes("update_one", {"shelf": 1}, {"$inc": {"n": 1}}),
            of_notes("delete_one", {"shelf": 2}),
        ],
        [0, 1, 2, 3, 4, 5],
    ),
    "wrong arguments": (
        [
            ("find", "note", {"colour": 1}),
            of_notes("update_one", {"_id": 1}),
            of_notes("delete_one", 5),
            ("kv", "get", "k"),
            ("kv", "put", b"k"),
            ("run", True, []),
            ("begin", "at will"),
            ("commit",),
            ("mark",),
        ],
        list(range(9)),
    ),
    "keys": ([PUT, GET, ("begin",), ("kv", "delete", b"k"), GET, ("mark",), ("rollback",), GET], []),
    "keys and rows": ([("begin",), PUT, ADD, ("commit",), GET, ("kv", "delete", b"k"), GET], []),
    "blocks": (
        [
            ("sql", "BEGIN ISOLATION LEVEL SERIALIZABLE"),
            ADD,
            ("sql", "END;"),
            ("sql", "BEGIN"),
            ("sql", "ABORT"),
        ],
        [],
    ),
    "reading only": ([PUT, ("sql", "BEGIN READ ONLY"), GET, PUT, ("sql", "ROLLBACK"), PUT], [3]),
    "the end of a program's transaction": (
        [("sql", "BEGIN"), ("sql", "COMMIT"), ("begin",), ADD, ("sql", "COMMIT"), ("rollback",), ADD],
        [4],
    ),
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_a_call_has_the_same_answer_inline(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    script, slow = SCRIPTS[name]

    def answers(call: Call) -> list[object]:
        return [comparable(message, call(*message)) for message in script]

    with monkeypatch.context() as patch, filled() as served:
        patch.setattr(calls, "_INLINE", {})
        with client(served) as call:
            expected = [answers(call) for _ in range(4)]
    with filled() as served, client(served) as call:
        got, in_threads = [answers(call) for _ in range(3)], calls_of(monkeypatch, calls.Calls, "run")
        assert [*got, answers(call)] == expected
    assert [(one[1], *one[2]) for one in in_threads] == [script[at] for at in slow]


def test_the_rights_to_keys_follow_the_session() -> None:
    with filled() as served, client(served) as call:
        call("sql", "CREATE ROLE guest")
        for text, codes in [
            ("SET default_transaction_read_only = on", [None, "read_only_transaction"]),
            ("SET ROLE guest", ["insufficient_privilege"] * 2),
        ]:
            assert [call(*GET)[0], call(*PUT)[0]] == ["done", "done"]
            call("sql", text)
            assert [answer[1]["code"] if answer[0] == "error" else None for answer in (call(*GET), call(*PUT))] == codes
            call("sql", "RESET ROLE; RESET ALL")


@pytest.mark.parametrize("change", [PUT, of_notes("delete_one", {"_id": 1})])
def test_an_inline_change_has_its_receipt(change: tuple[object, ...]) -> None:
    with filled() as served:
        with client(served) as call:
            call(*of_notes("find_one", 1))
            first = comparable(change, call(*change, number=100))
        served.database.kv.put(b"k", b"later")
        with client(served) as call:
            call("find", "note", {"filter": {"_id": 1}})
            assert comparable(change, call(*change, number=100)) == first
            assert call(*GET) == ["done", b"later"]
