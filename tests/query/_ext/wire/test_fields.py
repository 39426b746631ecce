"""The codes of fields give what the functions of their types give, also for damaged input."""

from __future__ import annotations

import io
import re
import struct
from datetime import UTC, timedelta, timezone
from decimal import Decimal
from random import Random
from uuid import UUID

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.errors import CorruptionError
from phantomdb.files.export import write
from phantomdb.files.formats import binary
from phantomdb.query._ext import wire as field_reader
from phantomdb.query._ext.rows.arrow import value_bytes
from phantomdb.query._ext.values.kernels import session_zone
from phantomdb.query._ext.wire import Columns, RowWriter, ValueReader, binary_rows, text_rows
from phantomdb.query.arrow.columns import as_stored, to_arrow, to_python
from phantomdb.query.errors import BadFileFormat, DatetimeOutOfRange, QueryError
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.result import result_of
from phantomdb.query.support.encodings import decoded
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    JSON,
    NUMERIC,
    REAL,
    SMALLINT,
    TEXT,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Kind,
    Type,
    array,
    decimal,
)
from phantomdb.query.values.casts import caster, output_text
from phantomdb.query.values.numbers import EXACT
from phantomdb.query.wire.binary_values import binary_reader, binary_writer
from phantomdb.query.wire.fields import column_of, reader_of, writer_of
from tests.support.oracles import copy_lines as oracle
from tests.support.oracles.outcomes import assert_same, outcome

WORDS = ["", "a", "é☃", "a b", "NULL", "\\N", "\\.", '"', "a,b", "\t\n\r\b\f\v", "\\", "{", "-1", "-x", "=1", "|", "'"]
MOMENTS = ["0001-01-01", "1969-12-31 23:59:59.5", "2000-01-01", "2024-02-29 01:02:03.000004", "9999-12-31 23:59:59"]
DOCUMENTS = [
    '{"bb": [1, -2.50, null], "c": {"": "\\n\\"é"}, "a": true}',
    "null",
    '"x"',
    "1e30",
    "1e-9",
    "[]",
    "7",
    "{}",
    str(dict.fromkeys("jihgfedcba", 0)).replace("'", '"'),
]


def number(chance: Random) -> str:
    digits = lambda: "".join(chance.choices("0019", k=chance.choice([1, 1, 2, 4, 5, 9, 45])))
    return chance.choice([f"{chance.choice(['', '-'])}{digits()}{chance.choice(['', '.' + digits()])}"] * 9 + ["NaN"])


def floating(chance: Random) -> str:
    short = f"{chance.randint(-(10**15), 10**15) // 10 ** chance.randint(0, 15)}e{chance.randint(-12, 3)}"
    return chance.choice([short, short, short, str(chance.uniform(-9, 9)), "-0", "0.0001", "NaN", "-Infinity"])


SCALARS = {
    **{type_: lambda chance: str(chance.randint(-9, 9) ** chance.randint(0, 20)) for type_ in (SMALLINT, INT, BIGINT)},
    **dict.fromkeys((NUMERIC, decimal(6, 2), decimal(2, 2), decimal(2, 4), decimal(9, 0), decimal(38, 9)), number),
    **dict.fromkeys((REAL, DOUBLE), floating),
    **dict.fromkeys((TEXT, Type(Kind.TEXT, length=2, name="varchar"), BYTES), lambda chance: chance.choice(WORDS)),
    **dict.fromkeys((DATE, TIMESTAMP, TIMESTAMPTZ), lambda chance: chance.choice([*MOMENTS, "infinity", "-infinity"])),
    BOOL: lambda chance: chance.choice("tf"),
    UUID_TYPE: lambda chance: str(UUID(int=chance.getrandbits(128))),
    JSON: lambda chance: chance.choice(DOCUMENTS),
}
TYPES = [*SCALARS, *(array(type_) for type_ in SCALARS if type_ != JSON)]


def value_of(type_: Type, chance: Random) -> object:
    if type_.element is not None:
        return [value_of(type_.element, chance) if chance.random() < 0.8 else None for _ in range(chance.randint(0, 3))]
    while True:
        try:
            return caster(TEXT, type_)(SCALARS[type_](chance))
        except QueryError:
            pass


def sent(value: object, type_: Type, is_binary: bool) -> bytes:
    return binary_writer(type_)(value) if is_binary else output_text(value, type_).encode()


def row_of(field: bytes) -> bytes:
    return struct.pack(">hi", 1, len(field)) + field


def damaged(data: bytes, chance: Random) -> bytes:
    at = chance.randint(0, len(data))
    other = bytes(chance.choices(b'\0\1\x27\x7f\x80\xff0-.,"{}\\ N', k=chance.randint(0, 2)))
    return chance.choice([data[:at], data[:at] + other + data[at + len(other) :], data[:at] + other + data[at:]])


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.seeds(3)
def test_values_are_written_as_their_types_write_them(seed, is_binary):
    chance = Random(seed)
    for type_ in TYPES:
        values = [value_of(type_, chance) for _ in range(300 if type_ == DOUBLE else 25)]
        writer = RowWriter([writer_of(type_, is_binary)], session_zone)
        assert writer.bodies(list(zip(values))) == [row_of(sent(value, type_, is_binary)) for value in values], type_


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.seeds(3)
def test_arrows_values_are_written_as_pythons_are(seed, is_binary):
    chance = Random(seed)
    for type_ in TYPES:
        values = [value_of(type_, chance) for _ in range(30)]
        values = [None, *(value for value in values if not re.search("[nN]aN|infinity", output_text(value, type_)))]
        if type_.innermost in (NUMERIC, BYTES):  # which Arrow cannot hold, or Python must write
            continue
        column = to_arrow(values, type_).slice(chance.randint(0, 2))
        for zone in UTC, timezone(timedelta(minutes=0 if type_.innermost != TIMESTAMPTZ else 1)):
            writer = RowWriter([writer_of(type_, is_binary)], lambda zone=zone: zone)
            rows = list(zip(column.to_pylist() if type_.kind is Kind.TEXT else to_python(column, type_)))
            assert writer.bodies(Columns([as_stored(column, type_)], len(rows))) == writer.bodies(rows), type_


@pytest.mark.seeds(3)
def test_a_numeric_of_arrow_gets_its_scale_or_the_one_that_it_needs(seed):
    chance = Random(seed)
    for _ in range(200):
        digits = chance.randint(-9, 9) ** chance.randint(0, 20) * 10 ** chance.randint(0, 18)
        value, scale = EXACT.scaleb(Decimal(digits), -16), chance.choice([None, 0, 1, 2, 16, 20, 70])
        scaled = EXACT.quantize(value, Decimal(10) ** -(scale or 0))
        (got,) = to_python(pa.array([value], pa.decimal128(38, 16)), NUMERIC, pa.array([scale], pa.int32()))
        assert repr(got) == repr(scaled if scaled == value else EXACT.normalize(value))


def test_what_arrow_holds_beyond_our_values_is_refused():
    with pytest.raises(DatetimeOutOfRange):
        RowWriter([writer_of(DATE, False)], session_zone).bodies(
            Columns([as_stored(pa.array([4_000_000], pa.date32()), DATE)], 1)
        )
    with pytest.raises(CorruptionError):
        to_python(column_of([b"\3", struct.pack("3i", 0, 99, 1), b"\0"], 2), JSON)


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.seeds(3)
def test_fields_are_read_and_stored_as_their_types_read_them(seed, is_binary):
    chance = Random(seed)
    for type_ in TYPES:
        parse = caster(TEXT, type_)
        plain = binary_reader(type_) if is_binary else lambda data, parse=parse: parse(decoded(data))
        reader = reader_of(type_, is_binary)
        if type_.element is not None and not is_binary:  # which refuses other dimensions
            reader = reader.with_function(lambda _, parse=parse: parse)
        for _ in range(30):
            source = NUMERIC if type_.kind is Kind.DECIMAL and chance.random() < 0.3 else type_
            data = sent(value_of(source, chance), source, is_binary)
            data = damaged(data, chance) if chance.random() < 0.6 else data
            assert_same(lambda data, reader=reader: ValueReader([reader]).read([data])[0], plain, data)
            try:
                expected = value_bytes(type_.kind, [plain(data)])
            except QueryError:
                continue
            (buffers,), _, _ = binary_rows(row_of(data), [reader], 1, 1)
            assert column_of(buffers, 1).to_pylist() == expected, (type_, data)


@pytest.mark.parametrize(
    ("type_", "text"),
    [
        (decimal(6, 2), "-0012.50"),
        (NUMERIC, "0.000"),
        (JSON, '{"a": [1]}'),
        (array(TEXT), '{a,"b c",NULL}'),
        (array(INT), "{}"),
    ],
)
def test_usual_values_need_no_function(type_, text):
    value = caster(TEXT, type_)(text)
    for data, is_binary in (text.encode(), False), (sent(value, type_, True), True):
        if value != [] or not is_binary:
            reader = reader_of(type_, is_binary).with_function(lambda _: None)
            assert repr(ValueReader([reader]).read([data])) == repr([value])


@pytest.mark.seeds(3)
def test_lines_are_written_by_their_definition(seed):
    chance = Random(seed)
    for _ in range(100):
        is_csv = chance.random() < 0.6
        form = FileFormat(
            "csv" if is_csv else "text",
            chance.choice(",\t|"),
            chance.choice(["", "\\N", "NULL"]),
            chance.choice("\"'"),
            has_header=True,
            encoding=chance.choice(["utf-8", "utf-8-sig", "utf-16"]),
            has_escapes=chance.random() < 0.3,
            is_for_people=is_csv and chance.random() < 0.3,
        )
        text = lambda: "".join(chance.choices([*WORDS, "\0"], k=chance.randint(1, 2)))
        names, file = [text(), text()], io.BytesIO()
        rows = [(text(), chance.choice([None, text()])) for _ in range(5)]
        assert write(result_of(names, [TEXT, TEXT], rows), file, form) == len(rows)
        assert file.getvalue() == "".join(oracle.line_of(row, form) for row in [names, *rows]).encode(form.encoding)


@pytest.mark.seeds(3)
def test_lines_of_text_are_read_by_their_definition(seed):
    def kernel(block, form, names):
        buffers, count, is_ended = text_rows(block, form, names, 1)
        columns = [column_of(one, count, is_text=True).to_pylist() for one in buffers]
        return [[column[row] for column in columns] for row in range(count)], is_ended

    chance = Random(seed)
    pieces = [b"a", b"7", b"f", b"x", b"N", "é".encode(), b"\\\\", b"\\n", b"\\N", b"\\x4", b"\\1", b"\\\t", b"\\v"]
    rare = [b"\\", b"\r", b"\t", b"|", b"\xff", b"\\xc3\\251", b"\\377", b"\0", b"\n", b"\\.", b"\n\\.\n"]
    for _ in range(1000):
        form, width = FileFormat("text", chance.choice("\t|"), chance.choice(["\\N", ""])), chance.randint(0, 3)
        field = lambda: b"".join(chance.choices(pieces * 8 + rare, k=chance.randint(0, 3)))
        lines = [form.delimiter.encode().join(field() for _ in range(width)) for _ in range(chance.randint(0, 3))]
        block = chance.choice([b"\n", b"\r\n"]).join(lines) + chance.choice([b"", b"\n"])
        assert_same(kernel, oracle.text_rows, block, form, "abc"[:width])


@pytest.mark.seeds(3)
def test_binary_rows_may_cross_blocks_and_be_damaged(seed, tmp_path, monkeypatch):
    def loaded(data, block_bytes):
        monkeypatch.setattr(binary, "BLOCK_BYTES", block_bytes)
        (path := tmp_path / "rows").write_bytes(data)
        batches = binary.batches(str(path), "ab", [INT, TEXT], "utf-8")
        return [row for batch in batches for row in zip(*batch.values([INT, TEXT]), strict=True)]

    chance, file = Random(seed), io.BytesIO()
    rows = [(chance.choice([None, at]), "x" * chance.choice([0, 1, 40])) for at in range(9)]
    write(result_of("ab", [INT, TEXT], rows), file, FileFormat("binary"))
    monkeypatch.setattr(binary, "BATCH_ROWS", 2)
    for size in 2, 3, 7, 30, 1000:
        assert loaded(file.getvalue(), size) == loaded(file.getvalue()[:-2], size) == rows
        with pytest.raises(BadFileFormat, match="row 10: received copy data after EOF marker"):
            loaded(file.getvalue() + b"\0", size)
        with pytest.raises(BadFileFormat, match="row 9: unexpected EOF"):
            loaded(file.getvalue()[:-3], size)
    for _ in range(60):
        data = damaged(file.getvalue(), chance)
        assert outcome(loaded, data, 5) == outcome(loaded, data, 1000)


def test_offsets_outside_the_texts_are_refused():
    reader = reader_of(NUMERIC, False)
    assert reader.code == field_reader.READ_NUMERIC
    for ends in (0, 2), (-1, 1), (1, 0), (0,):
        with pytest.raises(ValueError, match="do not fit"):
            reader.stored(memoryview(struct.pack(f"{len(ends)}i", *ends)).cast("i"), b"1", b"\1")


@pytest.mark.parametrize("form", ["text", "csv", "binary"])
def test_a_load_stores_what_an_insert_stores(form):
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TABLE t (id int PRIMARY KEY, d numeric, j jsonb, a text[], n int[][], at timestamp,
                CHECK (d <> 7 AND j <> '7' AND at > '-infinity'));
            INSERT INTO t VALUES (1, 1.50, '{"a": [null], "b": 1.0}', '{a,"b\\\\c",NULL}', '{{1},{2}}', 'infinity'),
                (2, 'NaN', 'null', '{}', NULL, '2024-02-29'), (3, NULL, '{"a": 1, "a": 2}', '{"x y"}', '{}', NULL);
            CREATE TABLE u (LIKE t INCLUDING ALL)""")
        db.sql(f"COPY t TO ? (FORMAT {form})", [file := io.BytesIO()])
        db.sql(f"COPY u FROM ? (FORMAT {form})", [io.BytesIO(file.getvalue())])
        assert repr(db.sql("TABLE u").fetchall()) == repr(db.sql("TABLE t").fetchall())
        assert db.sql("SELECT d FROM u WHERE j @> '{\"b\": 1}'").fetchall() == [(Decimal("1.50"),)]


def test_binary_values_are_fitted_to_their_columns():
    with phantomdb.open(":memory:") as db:

        def loaded(value, type_):
            db.sql(f"DROP TABLE IF EXISTS t; CREATE TABLE t (v {type_})")
            db.sql(f"COPY (SELECT {value}) TO ? (FORMAT binary)", [file := io.BytesIO()])
            db.sql("COPY t FROM ? (FORMAT binary)", [io.BytesIO(file.getvalue())])
            return db.sql("SELECT v::text FROM t").scalar()

        assert loaded("timestamp '2024-01-01 00:00:00.26'", "timestamp(1)") == "2024-01-01 00:00:00.3"
        assert loaded("ARRAY[timestamp '2024-01-01 00:00:00.6']", "timestamp(0)[]") == '{"2024-01-01 00:00:01"}'
        assert loaded("time '01:00:00.6'", "time(0)") == "01:00:01"
        assert loaded("1.255", "numeric(3, 2)") == "1.26"
        assert outcome(loaded, "'abc'", "varchar(2)").startswith("StringTooLong: row 1")
        assert outcome(loaded, "ARRAY[[1]]", "int[]").startswith("DatatypeMismatch: row 1")
        assert outcome(loaded, "ARRAY[1]", "int[][]").startswith("DatatypeMismatch: row 1")
