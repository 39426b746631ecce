"""Our parsers as functions of bytes, with valid inputs to start from.

A target returns if its input is read or refused in good order. Any exception that leaves it is a fault.
"""

from __future__ import annotations

import csv
import datetime
import io
import json
from collections.abc import Callable
from contextlib import closing, suppress
from decimal import Decimal
from functools import cache
from typing import Any, NamedTuple
from uuid import UUID

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.embedded.database import Database
from phantomdb.files import _ext as csv_records
from phantomdb.frontends.graphql import _ext as graphql_text
from phantomdb.frontends.postgres.conversation import PostgresConversation
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.protocol import frames as zmtp_frames
from phantomdb.protocol._ext import Frames, framed
from phantomdb.protocol.values import codec, packed, unpacked
from phantomdb.query._ext import text as json_fractions
from phantomdb.query._ext import text as json_parsing
from phantomdb.query._ext.wire import binary_rows, text_rows
from phantomdb.query.errors import QueryError
from phantomdb.query.library._ext import values as hstore_text
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.values import INT, JSON, NUMERIC, TEXT, array
from phantomdb.query.wire.fields import reader_of
from tests.support.postgresql import wire
from tests.support.server.curve_peers import CLIENT_FIELDS, SERVER_FIELDS, meet_our_client, meet_our_server


class Target(NamedTuple):
    run: Callable[[bytes], None]
    seeds: tuple[bytes, ...]


TARGETS: dict[str, Target] = {}


def target(*seeds: bytes) -> Callable[[Callable[[bytes], None]], Target]:
    return lambda run: TARGETS.setdefault(run.__name__, Target(run, seeds))


@cache
def database() -> Database:
    db = phantomdb.open(":memory:")
    db.sql("CREATE EXTENSION hstore; CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')")
    return db


def value(expression: str, text: str) -> Any:
    """The value of an SQL expression of the text x, or None if it is refused."""
    try:
        return database().sql(f"SELECT {expression} FROM (SELECT $1::text AS x) s", [text]).scalar()
    except PhantomError as error:
        assert getattr(error, "sqlstate", "") != "XX000"
        return None


def reads_back(type_name: str, text: str) -> bool:
    """Whether the type takes the text. What it then prints must mean the same."""
    shown = value(f"x::{type_name}::text", text)
    assert shown is None or value(f"x::{type_name}::text", shown) == shown, (type_name, shown)
    return shown is not None


def text_of(data: bytes) -> str:
    return data.decode(errors="replace")


@target(rb'{"a": [1, -2.50, 3e2, true, null], "b\n": {"": "\u00e9\ud83d\ude00"}, "a": 12345678901234567890}', b'["x"]')
def json_texts(data: bytes) -> None:
    numbers = json_fractions.long_fractions(data)
    assert numbers.count(b",") == numbers.count(b"e")
    text = text_of(data)
    if (usual := json_parsing.read_usual(text)) is not None:
        assert usual == json.loads(text, parse_float=Decimal)
    reads_back("jsonb", text)
    value("concat(x::json -> 'a', x::json ->> 0, x::json #> '{a,1}', json_strip_nulls(x::json), x::json::jsonb)", text)


_VALUES = [None, True, -1, 1 << 70, 0.5, "é" * 40, b"\0", {"a": [[]]}, Decimal("1.50"), UUID(int=1)]
_TIMES = [datetime.date(2024, 1, 2), datetime.datetime(2024, 1, 2), datetime.time(3), datetime.timedelta(1)]


@target(packed(_VALUES), packed(_TIMES))
def messagepack(data: bytes) -> None:
    with suppress(PhantomError):
        codec.head(data, 2)
    with suppress(PhantomError):
        unpacked(data)


@target(framed(codec, [1, "rows", ["a"], [[1], ["x" * 300]]]), b"\4\x09\4PING\0\0ab" + framed(codec, [1, *_VALUES]))
def zmtp(data: bytes) -> None:
    def bodies(step: int) -> list[object]:
        frames, found = Frames(1000), list[object]()
        with suppress(PhantomError):
            for at in range(0, len(data), step):
                frames.feed(data[at : at + step])
                found += frames.bodies()
        return found

    assert bodies(3) == bodies(len(data) + 1)
    frames = Frames(1000)
    frames.feed(data)
    with suppress(PhantomError):
        frames.answer(codec, 1)


_CURVE_FIELDS = [
    *[(meet_our_server, field) for field in CLIENT_FIELDS],
    *[(meet_our_client, field) for field in SERVER_FIELDS],
]
_FREE_FIELDS = ("metadata", "payload", "nonce", "key")  # other values than the usual ones may be right
_METADATA = zmtp_frames.properties(b"DEALER") + b"\x08Identity\0\0\0\2ab"


@target(
    *[bytes([number, 0, 0, 1]) for number in range(len(_CURVE_FIELDS))],
    *[bytes([number, 0, 255]) + _METADATA for number, (_, field) in enumerate(_CURVE_FIELDS) if field == "metadata"],
)
def curve_handshakes(data: bytes) -> None:
    """Random bytes would never pass a box. So three bytes choose a field of a right handshake and a part of it, which
    the rest replaces before it is sealed."""
    number, start, size = data[:3].ljust(3, b"\0")
    (meet, field), is_changed = _CURVE_FIELDS[number % len(_CURVE_FIELDS)], False

    def change(name: str, right: bytes) -> bytes:
        nonlocal is_changed
        if name != field:
            return right
        at = start % len(right)
        wrong = right[:at] + data[3:] + right[at + size :]
        is_changed = not wrong.startswith(right) if field == "vouch" else wrong != right  # metadata follows a vouch
        return wrong

    with suppress(PhantomError):
        message = meet(change)
        assert field == "payload" or message == (False, b"text")
        assert not is_changed or field.endswith(_FREE_FIELDS), field


class Host:
    """A server without sockets, keys or threads."""

    is_exposed = needs_key = False
    file_bytes_max = 1 << 20

    def __init__(self, session: object) -> None:
        self.log_in = lambda *_: session

    def run(self, route: str, work: Callable[[], object], kind: str = "statement") -> object:
        return work()

    def begin(self, start: Callable[[], object]) -> None:
        start()

    def _decline(self, *arguments: object) -> None:
        pass

    password_scram = commit = commit_after = rollback = send = wake = interrupt = _decline


def _call(type_name: str, parameter: bytes, is_binary: bool) -> bytes:
    bind = wire.bind(parameter, formats=[is_binary], results=[not is_binary])
    return wire.parse(f"SELECT $1::{type_name}") + bind + wire.describe("P") + wire.execute() + wire.SYNC


_BY_KEY = wire.bind(b"1", name="s") + wire.execute()


@target(
    _BY_KEY + wire.SYNC,
    _BY_KEY * 2 + wire.FLUSH + wire.close("S", "s") + wire.SYNC,
    wire.query("SELECT v FROM t WHERE k = 1"),
    wire.query("BEGIN; COPY t FROM STDIN") + wire.message(b"d", b"2\tb\n") + wire.COPY_DONE,
    _call("int8[]", b"{1,-20}", False),
    _call("text[]", b'{a,"b c"}', False),
    _call("int4[]", bytes.fromhex("00000001 00000000 00000017 00000001 00000001 00000004 00000007"), True),
    _call("numeric", bytes.fromhex("0002 0000 0000 0002 0001 1388"), True),
    _call("timestamptz", bytes(8), True),
    _call("tsquery", b"\0\0\0\3\2\2\1\0\0a\0\1\0\0b\0", True),
    _call("tsvector", b"\0\0\0\1a\0\0\1\0\1", True),
)
def postgres_messages(data: bytes) -> None:
    """They come three times, since the compiled path only answers statements that it has seen."""
    with database().session() as session, closing(PostgresConversation(Host(session))) as conversation:
        conversation.receive(wire.startup())
        known = conversation.receive(wire.parse("SELECT v FROM t WHERE k = $1", "s") + _BY_KEY + wire.SYNC)
        assert b"SELECT 1" in known
        for _ in range(3):
            if conversation.is_open:
                answer = conversation.answer_at_once(data) or conversation.receive(data)
                assert b"\0CXX000\0" not in answer, answer


@target(rb'a=>1, "b \" c"=>NULL, "" => "\\"')
def hstore(data: bytes) -> None:
    pairs = hstore_text.pairs_of(text_of(data))
    assert hstore_text.pairs_of(hstore_text.write_pairs(pairs)) == pairs
    reads_back("hstore", text_of(data))


@target(b"a:*AB & !(b <2> 'c''d' | a <-> b)", b"a:1A,3 b:2", b'"tea pots" or -x@y.org <b>1.5e3 http://a.b/c?d &lt; a-b')
def tsquery(data: bytes) -> None:
    text = text_of(data)
    if reads_back("tsquery", text):
        pair = "'a:1A,4 b:2 c'::tsvector, x::tsquery"
        value(f"concat(ts_rank({pair}), ts_rank_cd({pair}), ts_headline('a b c a', x::tsquery))", text)
    if reads_back("tsvector", text):
        value("x::tsvector || setweight(x::tsvector, 'B') @@ 'a <-> !b'::tsquery", text)
    value("to_tsvector('english', x) @@ websearch_to_tsquery('english', x)", text)


@target(b'a,b\r\n1,"two\r\nlines ""x"""\n 2 , "say \\"hi\\"" ,12" pipe\n')
def csv_files(data: bytes) -> None:
    def records(part: bytes) -> list[list[str]]:
        return list(csv.reader(io.StringIO(part.decode("latin-1"), newline="")))

    for only_first in (False, True):
        end, _, _ = csv_records.records_end(data, *b',"', only_first)
        assert records(data[:end]) + records(data[end:]) == records(data)
    whole, parted = (csv_records.PlainCells(*b',"', True, True) for _ in range(2))
    assert b"".join(parted.read(data[at : at + 3]) for at in range(0, len(data), 3)) == whole.read(data)


@target(rb'{{a,"b\"c"},{NULL, d}}', b'(1,"a ""b")', b"[1,20)", b'["2024-01-02 03:04:05.6+01",)')
def containers(data: bytes) -> None:
    for type_name in ("text[]", "text[][]", "t", "int8range", "daterange", "tstzrange"):
        value(f"x::{type_name}::text", text_of(data))


@target(
    b'1\t\\N\t{"a": [1.5]}\t{a,"b c",NULL}\tx\\x41\\101\\t\r\n\\.\n',
    bytes.fromhex(
        "0005 00000004 00000001 0000000c 00020000 40000002 00011388 00000004 015b315d"
        "0000001d 00000001 00000001 00000019 00000002 00000001 00000001 61 ffffffff 00000001 78"
    ),
)
def copied_rows(data: bytes) -> None:
    types = [INT, NUMERIC, JSON, array(TEXT), TEXT]
    with suppress(QueryError):
        binary_rows(data, [reader_of(type_, True) for type_ in types], 1, 100)
    with suppress(QueryError):
        for type_, (_, ends, texts) in zip(types, text_rows(data, FileFormat(), "abcde", 1)[0], strict=True):
            reader_of(type_, False).stored(memoryview(ends).cast("i"), texts, b"\1" * (len(ends) // 4 - 1))


@target(
    rb"""INSERT INTO "t" VALUES (1, 'a''b', NULL), (-2.5e1, 'c', true); /* /* */ */ SELECT $x$ $x$, E'\'', $1 -- z""",
    b"SELECT v FROM t WHERE k IN (1, 2, '3')",
    rb'query Q($a: [Int] = [1, 2]) { t(where: {v: "a\n", k: -1.5e3}, b: """x""") { ...F } } # c',
)
def statements(data: bytes) -> None:
    text = text_of(data)
    for split in (sql_text.tokens, sql_text.statements, sql_text.constants):
        assert all(0 <= start <= stop <= len(text.encode()) for *_, start, stop in split(text))
    sql_text.lists(text, 2)
    sql_text.lift(text)
    sql_text.lift(text, of_parameters=True)
    if graphql_text.lift(text, str) is not None:
        graphql_text.starts(text)
