"""Each type goes out and comes in as text and in binary, with PostgreSQL's bytes."""

from __future__ import annotations

import io
import random
import struct
from collections.abc import Callable, Iterator
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.frontends.postgres.formats import BINARY_FORMAT, RowFormat
from phantomdb.query.values import decimal
from tests.support.postgresql.server import PostgresServer
from tests.support.postgresql.wire import SYNC, Wire, bind, describe, execute, parse, query, served

pytestmark = pytest.mark.slow

VALUES = {
    "boolean": ["t", "f"],
    "smallint": ["-32768", "7"],
    "integer": ["2147483647", "-1", "0"],
    "bigint": ["-9223372036854775808", "9223372036854775807"],
    "real": ["1.5", "NaN", "-Infinity", "1e-10"],
    "double precision": ["0.1", "-0", "1e+300", "5", "1e-05", "-999999999999999.9", "1e+15", "NaN", "-Infinity"],
    "bytea": ["\\x", "\\x00ff"],
    "numeric": ["0", "0.000", "-12345.00120", "10000", "1" + "0" * 40, "0.00000001", "NaN", "99999999.9999"],
    "numeric(10,3)": ["5", "-0.5", "-0.0001", "1234567.891"],
    "text": ["", "ä€😀", 'a,b "c"\\\n'],
    "varchar(5)": ["abc"],
    "char(4)": ["ab"],
    "date": ["0001-01-01", "2000-01-01", "9999-12-31", "infinity", "-infinity"],
    "time": ["00:00", "23:59:59.999999"],
    "timetz": ["08:30+02", "24:00-09:30"],
    "timestamp": ["1999-12-31 23:59:59.5", "infinity"],
    "timestamptz": [
        "2024-06-01 12:00+05",
        "2024-12-01 00:00:00.01023+00",
        "0099-01-02 00:00+00",
        "1900-01-01 00:00+00",
        "-infinity",
    ],
    "interval": ["1 year -2 days 00:00:00.25", "0"],
    "uuid": ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
    "jsonb": ['{"b": [1, null], "a": "ü"}', "null", '"text"', "[[1], 2]"],
    "bit(10)": ["1000000011"],
    "varbit": ["", "101"],
    "inet": ["10.1.2.3/8", "::1"],
    "cidr": ["10.1.0.0/16"],
    "macaddr": ["08:00:2b:01:02:03"],
    "integer[]": ["{}", "{1,NULL,3}"],
    "integer[][]": ["{{1,2},{3,4}}"],
    "text[]": ['{"a b",NULL,"","NULL"}'],
    "numeric[]": ["{1.50,NULL}"],
    "boolean[]": ["{t,f}"],
    "timestamptz[]": ['{"2024-06-01 12:00+05"}'],
    "jsonb[]": ['{"[1]","{}"}'],
    "oid": ["4294967295"],
    "name": ["x"],
    "json": ["[1, 2]"],
    "varchar": ["x"],
    '"char"': ["r"],
    "oid[]": ["{1,2}"],
}
CASES = [(type_, text) for type_, all_of in VALUES.items() for text in all_of]


@pytest.fixture(scope="module")
def both(postgresql: PostgresServer) -> Iterator[tuple[Wire, Wire]]:
    with (
        phantomdb.open(":memory:") as db,
        served(db) as port,
        closing(Wire(port)) as ours,
        closing(Wire(str(next(Path(postgresql.folder).glob(".s.PGSQL.*[0-9]"))))) as theirs,
    ):
        ours.start(TimeZone="America/St_Johns")
        theirs.start(user="judge", database="postgres", TimeZone="America/St_Johns")
        yield ours, theirs


def echo(client: Wire, type_: str, value: bytes | None, given: int, wanted: int) -> list[tuple[object, ...]]:
    return [
        answer.essence()
        for answer in client.ask(
            parse(f"SELECT $1::{type_} AS v"),
            describe("S"),
            bind(value, formats=[given], results=[wanted]),
            execute(),
            SYNC,
        )
    ]


@pytest.mark.parametrize(("type_", "text"), CASES)
def test_text_and_binary_values_equal_postgresqls(both: tuple[Wire, Wire], type_: str, text: str) -> None:
    ours, theirs = both
    binary = echo(theirs, type_, text.encode(), 0, 1)[4][1]
    assert isinstance(binary, bytes)
    for value, given in ((text.encode(), 0), (binary[6:], 1), (None, 1)):
        for wanted in (0, 1):
            assert echo(ours, type_, value, given, wanted) == echo(theirs, type_, value, given, wanted)


@pytest.mark.parametrize("type_", VALUES)
def test_malformed_binary_values_cause_no_internal_error(both: tuple[Wire, Wire], type_: str) -> None:
    for value in (
        b"",
        b"\1",
        b"\xff" * 4,
        b"\x7f" + b"\xfe" * 7,
        b"\0\0\0\1" * 3,
        b"\x7f" * 16,
        b"\0\0\0\6" + b"\1" * 56,
    ):
        assert ("E", "ERROR", "XX000") not in echo(both[0], type_, value, 1, 0)


def test_binary_numerics_of_any_length_equal_postgresqls(both: tuple[Wire, Wire]) -> None:
    chance = random.Random(1)

    def digits(most: int) -> str:
        return "".join(chance.choices("00019", k=chance.randint(0, most)))

    numbers = [f"{chance.choice('+-')}0{digits(most)}.{digits(most)}" for most in (3, 9, 40) for _ in range(300)]
    request = parse("SELECT n, n::numeric(50, 5) FROM unnest($1::numeric[]) n")
    request += bind(f"{{{','.join(numbers)}}}".encode(), results=[1]) + execute() + SYNC
    ours, theirs = ([answer.body for answer in client.ask(request) if answer.letter == "D"] for client in both)
    assert ours == theirs and len(ours) == len(numbers)


def test_a_binary_numeric_has_the_scale_of_its_column(db: Any) -> None:
    writer = RowFormat(db.session(), (("n",), (decimal(10, 3),)), BINARY_FORMAT, "utf-8").writer
    short, whole = bytearray(), bytearray()
    writer.write(short, [(Decimal("1.5"),)])
    writer.write(whole, [(Decimal("1.500"),)])
    assert short == whole


def test_binary_records_and_object_names_equal_postgresqls(both: tuple[Wire, Wire]) -> None:
    ours, theirs = (
        [
            answer.essence()
            for answer in client.ask(
                parse("SELECT ROW(1, 'a b'::text, NULL::date, ARRAY[1.5]) AS r, 'int4'::regtype AS t"),
                bind(results=[1]),
                describe("P"),
                execute(),
                SYNC,
            )
        ]
        for client in both
    )
    assert ours == theirs


@pytest.mark.parametrize("type_", VALUES)
def test_binary_copy_reads_and_writes_postgresqls_file(
    db: phantomdb.Database, both: tuple[Wire, Wire], type_: str
) -> None:
    """It reads PostgreSQL's file, and writes the same."""
    rows = ", ".join(f"($${text}$$::{type_})" for text in VALUES[type_])
    answers = both[1].ask(query(f"COPY (VALUES {rows}, (NULL)) TO STDOUT (FORMAT binary)"))
    file, written = b"".join(answer.body for answer in answers if answer.letter == "d"), io.BytesIO()
    db.sql(f"CREATE TABLE t (v {type_})")
    assert db.sql("COPY t FROM ? (FORMAT binary, FREEZE)", [io.BytesIO(file)]).row_count == len(VALUES[type_]) + 1
    db.sql("COPY t TO ? (FORMAT binary)", [written])
    assert written.getvalue() == file


@pytest.mark.parametrize("cursor", [psycopg.Cursor, psycopg.ClientCursor], ids=["extended", "simple"])
def test_columns_and_errors_name_their_tables(connect: Callable[..., psycopg.Connection[Any]], cursor: type) -> None:
    client = connect(cursor_factory=cursor)
    client.execute(
        "CREATE SCHEMA own; CREATE TABLE own.t (gone integer, a integer PRIMARY KEY, b text);"
        "ALTER TABLE own.t DROP gone"
    )
    a, b = client.execute(
        "SELECT attrelid, attnum FROM pg_attribute WHERE attrelid = 'own.t'::regclass "
        "AND attname IN ('a', 'b') ORDER BY attname"
    ).fetchall()
    for key in range(4):
        for text, expected in (
            ("SELECT b, a + 1, c FROM (SELECT a AS c, * FROM own.t) s WHERE a > %s", [b, (0, 0), a]),
            ("SELECT a, b FROM own.t WHERE a = %s", [a, b]),
        ):
            result = client.execute(text, [key]).pgresult
            assert result and [(result.ftable(at), result.ftablecol(at)) for at in range(result.nfields)] == expected
    with pytest.raises(psycopg.errors.UniqueViolation) as caught:
        client.execute("INSERT INTO own.t VALUES (%s), (%s)", [1, 1])
    fields = caught.value.diag
    assert (fields.schema_name, fields.table_name, fields.constraint_name) == ("own", "t", "t_pkey")


def test_an_error_of_plpgsql_says_where_it_was_raised(connect: Callable[..., psycopg.Connection[Any]]) -> None:
    client = connect()
    client.execute("CREATE FUNCTION share(n integer) RETURNS integer LANGUAGE plpgsql AS 'BEGIN RETURN 1 / n; END'")
    inner, outer = "function share(integer) line 1 at RETURN", "function inline_code_block line 2 at PERFORM"
    for text, context in (
        ("DO 'BEGIN\nPERFORM share(0); END'", f"PL/pgSQL {inner}\nPL/pgSQL {outer}"),
        *3 * [("SELECT share(0)", f"PL/pgSQL {inner}")],
        ("SELECT 1 / 0", None),
    ):
        with pytest.raises(psycopg.errors.DivisionByZero) as caught:
            client.execute(text)
        assert caught.value.diag.context == context


def test_results_and_parameters_follow_the_sessions_styles(both: tuple[Wire, Wire]) -> None:
    values = "date '1997-12-07', timestamptz '1997-12-07 07:37+00', interval '1 year 2 days 3.5 s', '\\x00615c'::bytea"
    select = f"SELECT {values}, ARRAY[interval '1 day'], daterange('1997-12-07', NULL)"
    run = [bind(b"01/02/2003", name="styled"), execute(), SYNC]

    def answers(client: Wire) -> list[tuple[object, ...]]:
        found = client.ask(parse(f"{select}, $1::date", name="styled"), *run)
        for setting in ("datestyle = German", "intervalstyle = iso_8601", "bytea_output = escape", None):
            for change in [f"SET {setting}"] if setting else ["RESET datestyle", "RESET ALL"]:
                found += client.ask(query(change))
            found += client.ask(*run) + client.ask(*run) + client.ask(query(select))
            found += client.ask(query(f"COPY ({select}) TO STDOUT"))
        return [answer.essence() for answer in found]

    ours, theirs = map(answers, both)
    assert ours == theirs
    assert any(
        b"07.12.1997" in part and b"P1Y2DT3.5S" in part
        for answer in ours
        for part in answer[1:2]
        if isinstance(part, bytes)
    )


@pytest.mark.parametrize("type_", ["text[]", "smallint[]"])
def test_arrays_with_quotes_are_read_as_postgresql_reads_them(both: tuple[Wire, Wire], type_: str) -> None:
    ours, theirs = both
    texts = r"""{"1","-2"} {"1",2} {"1"} {""} {"NULL"} {"1",NULL} {"1,2"} {"é"} {"\"1"} {"1\\"} {"1",} {,"1"} {"} {"1}
        {"1";"2"} {"1"}} {"32768"} {{"1"},{"2"}} {"1"},{"2"} {"{1}"}""".split()
    for text in texts:
        assert echo(ours, type_, text.encode(), 0, 0) == echo(theirs, type_, text.encode(), 0, 0), text


@pytest.mark.parametrize(("type_", "text"), CASES)
def test_values_in_json_equal_postgresqls(both: tuple[Wire, Wire], type_: str, text: str) -> None:
    asked = parse(f"SELECT json_build_array($1::{type_}, NULL::{type_})"), bind(text.encode()), execute(), SYNC
    ours, theirs = ([answer.essence() for answer in client.ask(*asked)] for client in both)
    assert ours == theirs


def declared(client: Wire, oid: int, value: bytes, given: int, wanted: int) -> list[tuple[Any, ...]]:
    """The answers to one text, whose parameter has its type from Parse."""
    sent = bind(value, formats=[given], results=[wanted])
    answers = client.ask(parse("SELECT $1", types=[oid]), sent, describe("P"), execute(), SYNC)
    return [answer.essence() for answer in answers]


@pytest.mark.parametrize(
    "values",
    [
        {26: b"8", 20: b"8"},
        {25: b"a", 1043: b"a"},
        {1028: b"{8}", 1016: b"{8}"},
    ],
)
def test_one_text_keeps_similar_declared_types_apart(both: tuple[Wire, Wire], values: dict[int, bytes]) -> None:
    ours, theirs = both
    for oid, text in values.items():
        binary = declared(theirs, oid, text, 0, 1)[3][1][6:]
        for sent in ((text, 0, 1), (binary, 1, 0)):
            assert declared(ours, oid, *sent) == declared(theirs, oid, *sent)


def test_a_parameter_of_a_missing_type_is_refused_by_name(wire: Wire) -> None:
    error = wire.ask(parse("SELECT $1", types=[604]), SYNC)[0].fields
    assert (error["C"], error["M"]) == ("0A000", "parameters of the type polygon are not supported")


@pytest.mark.parametrize("definition", ["TYPE pair AS", "TABLE pair"])
def test_binary_rows_name_the_domains_of_their_fields(wire: Wire, judge: Wire, definition: str) -> None:
    for client in (judge, wire):
        client.ask(query(f"CREATE DOMAIN small AS int CHECK (VALUE < 9); CREATE {definition} (a small, b small[])"))
        oids = client.ask(query("SELECT oid, typarray FROM pg_type WHERE typname = 'small'"))[1].values
        domain, array = (int(number or b"") for number in oids)
        row = struct.pack(">13I", 2, domain, 4, 7, array, 28, 1, 0, domain, 1, 1, 4, 8)
        for _ in range(4):  # also by the paths for repeated statements
            answers = client.ask(parse("SELECT $1::pair"), bind(row, formats=[1], results=[1]), execute(), SYNC)
            assert answers[2].values == [row]
