"""Broken and endless messages get an error, and a client that is gone or slow harms nobody."""

from __future__ import annotations

import random
import struct
from contextlib import closing

import pytest

import phantomdb
from phantomdb.query.notifications import hub
from phantomdb.server.admission.admission import Admission
from phantomdb.server.options import ServerOptions
from tests.support.postgresql.wire import (
    COPY_DONE,
    SYNC,
    Wire,
    bind,
    close,
    describe,
    execute,
    letters,
    message,
    parse,
    query,
    served,
    startup,
)
from tests.support.waiting import until

ENDLESS = "SELECT repeat('x', 1000) FROM generate_series(1, 60000)"


@pytest.mark.parametrize(
    ("data", "state"),
    [
        (b"Q\0\0\0\3", "08P01"),
        (b"Q\xff\xff\xff\xff", "08P01"),
        (b"?\0\0\0\4", "08P01"),
        (b"\0\0\0\0\4", "08P01"),
        (b"Q\x7f\xff\xff\xff", "54000"),
        (b"S\0\1\0\0", "54000"),
    ],
)
def test_a_message_without_an_end_ends_the_connection(
    db: phantomdb.Database, wire: Wire, data: bytes, state: str
) -> None:
    wire.ask(query("CREATE TABLE t (n integer)"))
    wire.ask(query("BEGIN; INSERT INTO t VALUES (1); SELECT pg_advisory_xact_lock(1)"))
    assert [answer.essence() for answer in wire.ask(data)] == [("E", "FATAL", state)]
    until(lambda: db.sql("SELECT pg_try_advisory_xact_lock(1)").scalar())
    assert db.sql("TABLE t").fetchall() == []


@pytest.mark.parametrize(
    "data",
    [
        struct.pack(">iI", 60_000, 3 << 16),
        struct.pack(">iI", 3, 3 << 16),
        struct.pack(">iI", 12, 3 << 16) + b"user",
        startup(user=""),
        startup(replication="database"),
        startup(client_encoding="nothing"),
        message(b"", struct.pack(">I", 80877102) + b"\0"),
    ],
    ids=range(7),
)
def test_a_broken_startup_message_is_fatal(port: int, data: bytes) -> None:
    with closing(Wire(port)) as client:
        assert client.ask(data)[-1].fields["S"] == "FATAL"


@pytest.mark.slow
def test_damaged_messages_are_never_a_fault_of_the_server(port: int, caplog: pytest.LogCaptureFixture) -> None:
    """The lengths stay right, so the connection goes on. The undamaged request between them keeps it a known one."""
    chance = random.Random(28)
    whole = [
        parse("SELECT n, $2 FROM t WHERE n = $1", types=[23, 1007]),
        bind(b"\0\0\0\1", struct.pack(">7i", 1, 0, 23, 1, 1, 4, 9), formats=[1], results=[1]),
        describe("P"),
        execute(),
    ]
    others = [query("SELECT n FROM t WHERE n = 1"), close("S", "a"), describe("S"), message(b"F", bytes(10))]
    with closing(Wire(port)) as client:
        client.start()
        client.ask(query("CREATE TABLE t (n integer PRIMARY KEY); INSERT INTO t VALUES (1)"))
        for _ in range(600):
            assert letters(client.ask(*whole, SYNC)) == "12TDCZ"
            messages = list(whole) if chance.random() < 0.8 else [chance.choice(others)]
            place = chance.randrange(len(messages))
            letter, body = messages[place][:1], bytearray(messages[place][5:])
            at = chance.randrange(len(body))
            body[at : at + chance.randrange(3)] = chance.choice([b"", b"\0", b"\xff", b"\x7f\xff", chance.randbytes(1)])
            messages[place] = message(letter, bytes(body))
            answers = client.ask(*messages, b"" if letter in b"QF" else SYNC)
            assert answers[-1] == ("Z", b"I"), messages
            assert "XX000" not in [answer.fields["C"] for answer in answers if answer.letter == "E"], messages
    assert not [record for record in caplog.records if record.exc_info]


def test_copy_beyond_the_file_size_limit_is_refused_and_loads_nothing(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (n integer)")
    with (
        closing(Admission(ServerOptions(file_bytes_max=1000))) as admission,
        served(db, admission=admission) as port,
        closing(Wire(port)) as client,
    ):
        client.start()
        answers = client.ask(query("COPY t FROM STDIN"), message(b"d", b"1\n" * 200) * 50, COPY_DONE)
        assert [answer.essence() for answer in answers[1:]] == [("E", "ERROR", "54000"), ("Z", b"I")]
        assert client.ask(query("SELECT count(*) FROM t"))[1].values == [b"0"]


@pytest.mark.slow
@pytest.mark.parametrize("text", [ENDLESS, f"COPY ({ENDLESS}) TO STDOUT"], ids=["query", "copy"])
def test_an_unread_answer_keeps_its_transaction_open(db: phantomdb.Database, port: int, wire: Wire, text: str) -> None:
    """60 MB do not fit into the buffers, so the transaction cannot end before the client has read, or is gone."""

    def is_free() -> bool:
        return bool(db.sql("SELECT pg_try_advisory_xact_lock(1)").scalar())

    with closing(Wire(port)) as slow:
        slow.start()
        slow.ask(query(f"SELECT pg_advisory_xact_lock(1); {text}"), until="C")
        slow.ask(until="Dd")
        assert letters(wire.ask(query("SELECT 1"))) == "TDCZ" and not is_free()
    until(is_free)


def test_a_listener_that_overflows_gets_feed_lost(
    db: phantomdb.Database, wire: Wire, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hub, "QUEUED_BYTES_MAX", 10_000)
    wire.ask(query("LISTEN a"))
    wire.ask(query("BEGIN"))
    db.sql("SELECT pg_notify('a', n::text) FROM generate_series(1, 100) n")
    answers = wire.ask(query("COMMIT"))
    assert letters(answers) == "CE" and answers[1].fields["R"] == "feed_lost"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(60)", "user request"),
        ("SET statement_timeout = 1; SELECT pg_sleep(60)", "statement timeout"),
    ],
)
def test_an_ended_statement_tells_the_reason_in_postgresqls_words(wire: Wire, text: str, reason: str) -> None:
    answers = wire.ask(query(text))
    assert (answers[-2].fields["C"], answers[-2].fields["M"]) == ("57014", f"canceling statement due to {reason}")


def test_an_error_names_the_schema_and_the_data_type(wire: Wire) -> None:
    wire.ask(query("CREATE DOMAIN positive AS int CHECK (VALUE > 0)"))
    for text, subject in (
        ("SELECT 0::positive", ("public", "positive")),
        ("DO $$ BEGIN RAISE 'no' USING SCHEMA = 's', DATATYPE = 'd'; END $$", ("s", "d")),
    ):
        fields = wire.ask(query(text))[-2].fields
        assert (fields.get("s"), fields.get("d")) == subject
