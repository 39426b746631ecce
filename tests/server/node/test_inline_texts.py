"""The call "sql" takes no thread for a text that the connection knows, or one that differs only in its values; and
the answers are those that a thread gives."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from typing import Any

import msgpack
import pytest
import zmq

import phantomdb
from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.protocol.link import Link
from phantomdb.server import _ext
from phantomdb.server.node.calls import Calls
from tests.support.server.relays import Served
from tests.support.spies import calls_of

Call = Callable[..., list[Any]]
SCHEMA = """CREATE TABLE ware (id int PRIMARY KEY, name text, n int CHECK (n < 50), about jsonb);
INSERT INTO ware SELECT n, 'w' || n, 0, jsonb_build_object('n', n) FROM generate_series(1, 9) n;
CREATE ROLE guest; GRANT SELECT ON ware TO guest; ALTER TABLE ware ENABLE ROW LEVEL SECURITY;
CREATE POLICY even ON ware USING (id % 2 = 0)"""


@pytest.fixture
def log_in() -> Iterator[Callable[..., Call]]:
    """Gives a plain client of libzmq, by default of a new server."""

    def log_in(served: Served | None = None, **greeting: object) -> Call:
        def call(*message: object, number: int = 0) -> list[Any]:
            dealer.send(msgpack.packb([number or next(numbers), *message]))
            return list(msgpack.unpackb(dealer.recv())[1:])

        port, numbers = (served or stack.enter_context(closing(Served()))).port, itertools.count(1)
        dealer = stack.enter_context(context.socket(zmq.DEALER))
        dealer.linger, dealer.rcvtimeo = 0, 60_000
        dealer.connect(f"tcp://127.0.0.1:{port}")
        assert call("hello", {"version": 3, **greeting})[0] == "done"
        if served is None:
            assert call("sql", SCHEMA)[0] == "rows"
        return call

    with zmq.Context() as context, ExitStack() as stack:
        yield log_in


USES: dict[str, Callable[[int], list[list[object]]]] = {
    "a list": lambda n: [["SELECT name FROM ware WHERE id = ?", [n]]],
    "a map": lambda n: [["SELECT name, :b + 1 AS b FROM ware WHERE id = :a", {"a": n, "b": -n}]],
    "another order": lambda n: [["SELECT name FROM ware WHERE id = $2 AND n < $1", [40, n]]],
    "no parameters": lambda n: [["SELECT name FROM ware WHERE id = 3"]],
    "values": lambda n: [[f"SELECT name FROM ware WHERE id = {n} AND name <> 'it''s {n}'", {}]],
    "json": lambda n: [[f"SELECT about FROM ware WHERE id = {n}"]],
    "changes": lambda n: [
        [f"INSERT INTO ware VALUES ({n + 10}, 'new') RETURNING id"],
        [f"DELETE FROM ware WHERE id = {n}"],
    ],
    "a block": lambda n: [["begin"], ["UPDATE ware SET n = n + ? WHERE id = 1 RETURNING n", [n]], ["COMMIT"]],
}


@pytest.mark.parametrize("use", USES)
def test_a_known_text_takes_no_thread_and_gets_the_answer_of_one(
    log_in: Callable[..., Call], use: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def answers(call: Call, numbers: range) -> list[list[Any]]:
        return [call("sql", *arguments) for number in numbers for arguments in USES[use](number)]

    with monkeypatch.context() as patch:
        patch.setattr(KnownStatements, "learn", lambda *_: None)
        expected = answers(log_in(), range(1, 9))
    call = log_in()
    got, in_threads = answers(call, range(1, 4)), calls_of(monkeypatch, Calls, "run")
    assert got + answers(call, range(4, 9)) == expected and {answer[0] for answer in expected} == {"rows"}
    assert not in_threads


@pytest.mark.slow
def test_texts_that_only_look_known_get_their_own_answers(
    log_in: Callable[..., Call], monkeypatch: pytest.MonkeyPatch
) -> None:
    values = [
        "1",
        "2",
        "3",
        "3000000000",
        "1.5",
        "1.50",
        "'4'",
        "'x'",
        "NULL",
        "-5",
        "1" + "0" * 30,
        "9" * 5000,
        "1e999999999999999999999",
        "6",
        "60",
    ]
    forms = [
        "SELECT {} AS value",
        "SELECT id FROM ware WHERE id <= {} ORDER BY 1 DESC LIMIT 2",
        "SELECT id, name FROM ware WHERE id < 3 ORDER BY {} DESC",
        "UPDATE ware SET n = {} WHERE id = 1 RETURNING n, about",
    ]
    texts = [[form.format(value)] for form in forms for value in values * 2]
    texts += [
        ["SELECT ? AS value", given] for given in ([1], [2], ["a"], [None], [1.5], [], [1, 2], {}, {"a": 1}, 5)
    ] * 2
    texts += [["SELECT :a AS value", given] for given in ({"a": 1}, {"a": 2}, {"b": 1}, [1], {"a": "x"}, {}, None)] * 2
    call = log_in()
    got = [call("sql", *text) for text in texts]
    monkeypatch.setattr(KnownStatements, "learn", lambda *_: None)
    call = log_in()
    assert got == [call("sql", *text) for text in texts]


def test_a_known_text_follows_the_role_and_the_definition(log_in: Callable[..., Call]) -> None:
    call = log_in()

    def seen() -> list[Any]:
        answers = [call("sql", f"SELECT * FROM ware WHERE id = {number}") for number in range(1, 7)]
        return [answer[3] and answer[1][1] for answer in answers]

    assert seen() == ["name"] * 6
    call("sql", "ALTER TABLE ware RENAME name TO title")
    assert seen() == ["title"] * 6
    call("sql", "SET ROLE guest")
    assert seen() == [[], "title"] * 3


def test_a_text_is_not_kept_from_another_scope_among_pipelined_calls() -> None:
    texts = ["SELECT pg_advisory_lock(1)", "SET ROLE guest", *["SELECT id FROM ware WHERE id = 1"] * 2, "RESET ROLE"]
    with closing(Served()) as served, closing(Link(("127.0.0.1", served.port))) as link:
        with phantomdb.connect(f"phantomdb://127.0.0.1:{served.port}") as db:
            db.sql(f"{SCHEMA}; {texts[0]}")
            link.send([1, "hello", {"version": 3}])
            link.answer(1)
            for number, text in enumerate(texts, 2):
                link.send([number, "sql", text])
        assert link.answer(5)[4] == [] and link.answer(6)[1] == "rows"
        link.send([7, "sql", texts[2]])
        assert link.answer(7)[4] == [(1,)]


def test_a_number_that_was_given_without_a_thread_runs_its_text(
    log_in: Callable[..., Call], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_ext, "NUMBERED_TEXTS_MAX", 6)
    call = log_in()
    numbers = [call("sql", f"SELECT name FROM ware WHERE id = {number}")[9] for number in range(1, 8)]
    assert numbers == [1, 2, 3, 4, 5, None, None]
    in_threads = calls_of(monkeypatch, Calls, "run")
    assert call("run", 5, [])[1:4] == [None, None, [["w5"]]] and not in_threads
    call("sql", "ALTER TABLE ware RENAME name TO title; ALTER TABLE ware ADD name int")
    for number in range(1, 4):
        call("sql", f"SELECT name FROM ware WHERE id = {number}")
    assert call("run", 5, [])[1:4] == [["name"], [call("sql", "SELECT 1::int")[2][0]], [[None]]]


def test_a_change_with_its_values_in_the_text_takes_effect_once(log_in: Callable[..., Call]) -> None:
    with closing(Served()) as served:
        call = log_in(served, session=bytes(16))
        call("sql", SCHEMA)
        change = "UPDATE ware SET n = n + {} WHERE id = 1 RETURNING n"
        assert [call("sql", change.format(n), number=100 + n)[3] for n in range(1, 6)][-1] == [[15]]
        again = log_in(served, session=bytes(16))
        assert again("sql", change.format(5), number=105)[1:4:2] == [["n"], [[15]]]
        assert again("sql", "SELECT n FROM ware WHERE id = 1")[3] == [[15]]


def test_a_commit_tells_the_settings_that_it_leaves(log_in: Callable[..., Call]) -> None:
    call = log_in()
    for number in range(3):
        call("sql", "BEGIN")
        call("sql", f"SET app.number = {number}")
        assert call("sql", "COMMIT")[10] == {"app.number": str(number)}


def test_a_commit_without_a_thread_has_its_timestamp_its_receipt_and_its_conflicts(
    log_in: Callable[..., Call], monkeypatch: pytest.MonkeyPatch
) -> None:
    with closing(Served()) as served, phantomdb.connect(f"phantomdb://127.0.0.1:{served.port}") as db:
        db.sql(SCHEMA)
        counts = "SELECT xact_rollback FROM pg_stat_database WHERE datname = 'main'"
        call, rollbacks = log_in(served, session=bytes(16), one_session=True), db.sql(counts).scalar()
        in_threads = calls_of(monkeypatch, Calls, "run")
        call("begin")
        call("sql", "UPDATE ware SET n = n + 1 WHERE id = 1")
        _, timestamp = call("commit", number=100)
        assert timestamp == db.timestamp and "commit" not in [one[1] for one in in_threads]
        assert db.sql(counts).scalar() == rollbacks
        assert call("outcome", bytes(16), 100) == ["done", timestamp]
        call("begin")
        call("sql", "UPDATE ware SET n = (SELECT n FROM ware WHERE id = 1) WHERE id = 2")
        db.sql("UPDATE ware SET n = n + 1 WHERE id = 1")
        assert call("commit", number=101)[1]["code"] == "conflict"
        assert call("outcome", bytes(16), 101) == ["done", None]
        assert db.sql("SELECT n FROM ware WHERE id < 3 ORDER BY id").fetchall() == [(2,), (0,)]


def test_a_commit_checks_deferred_constraints(log_in: Callable[..., Call]) -> None:
    call = log_in(one_session=True)
    call("sql", "CREATE TABLE part (ware int REFERENCES ware DEFERRABLE INITIALLY DEFERRED)")
    for begin, commit in ((["begin"], ["commit"]), (["sql", "BEGIN"], ["sql", "COMMIT"])):
        for ware in (1, 2, 3, 99):
            call(*begin)
            call("sql", "INSERT INTO part VALUES (?)", [ware])
            assert (call(*commit)[0] == "error") == (ware == 99)
    assert call("sql", "SELECT count(*) FROM part")[3] == [[6]]


@pytest.mark.slow
def test_an_update_of_a_document_by_its_id_takes_no_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    def outcomes(notes: Any) -> list[object]:
        found: list[object] = []
        for key, update in updates:
            try:
                found.append(notes.update_one({"_id": key}, update).raw_result)
            except phantomdb.PhantomError as error:
                found.append(type(error))
        return [*found, *notes.find()]

    updates = [(1, {"$inc": {"n": 2}}), (1, {"$set": {"n": 2}}), (9, {"$set": {"n": 1}}), (2, {"$set": {"a.b": 1}})]
    refused = [(2, {"$inc": {"name": 1}}), (2, {"$set": {"name": "ann"}}), (1, {"$set": {"name.first": "a"}})]
    updates += [*refused, (1, {"$inc": {"n": (1 << 63) - 1}})]
    with closing(Served()) as served, phantomdb.connect(f"phantomdb://127.0.0.1:{served.port}") as db:
        with phantomdb.open(":memory:") as here:
            for notes in (db["note"], here["note"]):
                notes.create_index("name", unique=True)
                notes.insert_many([{"_id": 1, "name": "ann", "n": 0}, {"_id": 2, "name": "ben"}])
                notes.update_one({"_id": 2}, {"$set": {"n": 0}})
            in_threads = calls_of(monkeypatch, Calls, "run")
            assert outcomes(db["note"]) == outcomes(here["note"])
        assert [call[1] for call in in_threads] == ["documents"] * 4 + ["find"]
        with db.session(role="reader") as reader, pytest.raises(phantomdb.errors.InsufficientPrivilege):
            reader["note"].find_one({"_id": 1})
            reader["note"].update_one({"_id": 1}, {"$set": {"n": 7}})
